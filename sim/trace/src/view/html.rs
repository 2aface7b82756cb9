//! A self-contained HTML page that shows a run.

use crate::trace::{Header, LaneKind, State, Trace};
use serde::Serialize;
use std::collections::BTreeMap;

const PAGE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
const SCRIPT: [&str; 4] = [
    include_str!("page/model.js"),
    include_str!("page/draw.js"),
    include_str!("page/panel.js"),
    include_str!("page/main.js"),
];

pub fn page(trace: &Trace) -> String {
    let header = &trace.header;
    let title = match &header.rule {
        Some(rule) => format!("{}: {rule}", header.title()),
        None => header.title(),
    };
    let data = serde_json::to_string(&Data::of(trace)).expect("plain data serialises");
    // Escape `<`, or `</script>` in the data would end the element.
    let data = data.replace('<', "\\u003c");
    let parts = [
        ("{{title}}", html_escape::encode_text(&title).into_owned()),
        ("{{style}}", STYLE.to_owned()),
        ("{{data}}", data),
        ("{{script}}", SCRIPT.join("\n")),
    ];
    let mut page = String::new();
    let mut rest = PAGE;
    for (mark, part) in &parts {
        let (before, after) = rest.split_once(mark).expect("the page has every mark");
        page.push_str(before);
        page.push_str(part);
        rest = after;
    }
    page + rest
}

/// The input of the page's script, by column. Times and steps are delta-encoded, and strings are
/// indexes into one table (-1 for none).
#[derive(Serialize)]
struct Data<'c> {
    header: &'c Header,
    lanes: Vec<LaneData<'c>>,
    first: u32,
    #[serde(rename = "broken")]
    violation: Option<u32>,
    /// The events that explain the violation.
    explanation: Vec<u32>,
    kinds: Vec<&'static str>,
    rows: Vec<&'static str>,
    strings: Vec<String>,
    time: Vec<u64>,
    step: Vec<u64>,
    lane: Vec<u16>,
    kind: Vec<usize>,
    words: Vec<i64>,
    peer: Vec<i32>,
    zxids: Vec<i64>,
    session: Vec<i64>,
    path: Vec<i64>,
    /// How far back each cause is.
    causes: Vec<Vec<u32>>,
    /// The event, and the changed rows of its lane's state with their values.
    states: Vec<(u32, Vec<(usize, i64)>)>,
    /// Crashes, pauses and partitions: the lane, the first and last event, and the kind.
    bands: Vec<(u16, u32, Option<u32>, usize)>,
}

#[derive(Serialize)]
struct LaneData<'c> {
    name: &'c str,
    kind: &'static str,
}

/// A table of interned strings.
#[derive(Default)]
struct Strings {
    known: BTreeMap<String, i64>,
    all: Vec<String>,
}

impl Strings {
    fn index(&mut self, text: &str) -> i64 {
        if let Some(index) = self.known.get(text) {
            return *index;
        }
        let index = i64::try_from(self.all.len()).expect("few strings");
        self.all.push(text.to_owned());
        self.known.insert(text.to_owned(), index);
        index
    }

    fn maybe(&mut self, text: Option<&str>) -> i64 {
        text.map_or(-1, |text| self.index(text))
    }
}

impl<'c> Data<'c> {
    fn of(trace: &'c Trace) -> Self {
        let mut strings = Strings::default();
        let events = &trace.events;
        let mut rows = Vec::new();
        let states = state_changes(trace, &mut rows, &mut strings);
        Data {
            header: &trace.header,
            lanes: trace.lanes.iter().map(lane_data).collect(),
            first: trace.first,
            violation: trace.violation,
            explanation: trace.explanation().into_iter().collect(),
            kinds: crate::trace::Kind::ALL.map(|kind| kind.name()).to_vec(),
            rows,
            time: delta_encode(events.iter().map(|event| event.time)),
            step: delta_encode(events.iter().map(|event| event.step)),
            lane: events.iter().map(|event| event.lane).collect(),
            kind: events.iter().map(|event| kind_index(event.kind)).collect(),
            words: events
                .iter()
                .map(|event| strings.index(&event.words))
                .collect(),
            peer: events
                .iter()
                .map(|event| event.peer.map_or(-1, i32::from))
                .collect(),
            zxids: events
                .iter()
                .map(|event| strings.maybe(event.zxid_text().as_deref()))
                .collect(),
            session: events
                .iter()
                .map(|event| {
                    let session = event.session.map(|session| format!("{session:#x}"));
                    strings.maybe(session.as_deref())
                })
                .collect(),
            path: events
                .iter()
                .map(|event| strings.maybe(event.path.as_deref()))
                .collect(),
            causes: trace
                .numbered()
                .map(|(id, event)| event.causes.iter().map(|cause| id - cause).collect())
                .collect(),
            states,
            bands: trace
                .bands
                .iter()
                .map(|band| (band.lane, band.from, band.to, kind_index(band.kind)))
                .collect(),
            strings: strings.all,
        }
    }
}

fn lane_data(lane: &crate::trace::Lane) -> LaneData<'_> {
    LaneData {
        name: &lane.name,
        kind: match lane.kind {
            LaneKind::Server => "server",
            LaneKind::Client => "client",
            LaneKind::World => "world",
        },
    }
}

fn kind_index(kind: crate::trace::Kind) -> usize {
    let found = crate::trace::Kind::ALL
        .iter()
        .position(|known| *known == kind);
    found.expect("every kind is listed")
}

fn delta_encode(numbers: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut before = 0;
    numbers
        .map(|number| {
            // Only the last can be smaller: a violation that names an earlier step.
            let step = number.saturating_sub(before);
            before = number;
            step
        })
        .collect()
}

fn state_changes(
    trace: &Trace,
    rows: &mut Vec<&'static str>,
    strings: &mut Strings,
) -> Vec<(u32, Vec<(usize, i64)>)> {
    let mut last: Vec<Option<&State>> = vec![None; trace.lanes.len()];
    let mut states = Vec::new();
    for (at, event) in (0u32..).zip(&trace.events) {
        let Some(state) = &event.state else { continue };
        let before = last[usize::from(event.lane)].replace(state);
        let changed = match before {
            Some(before) => state.differences(Some(before)),
            None => {
                let all = state.rows().into_iter();
                all.map(|(name, now)| (name, String::new(), now)).collect()
            }
        };
        let changed = changed.iter().map(|(name, _, now)| {
            let row = rows.iter().position(|row| row == name).unwrap_or_else(|| {
                rows.push(name);
                rows.len() - 1
            });
            (row, strings.index(now))
        });
        states.push((at, changed.collect()));
    }
    states
}
