//! A drawing of a short stretch of a run: a lane per server and client from top to bottom, one
//! row per event, arrows for messages, bands for crashes, pauses and partitions.

use crate::trace::{
    Band, EventId, Kind, LaneId, LaneKind, ServerRole, State, Trace, TraceEvent, clock,
};
use crate::view::wrap::wrap;
use html_escape::encode_double_quoted_attribute as escaped;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

const PAGE_WIDTH: usize = 1_000;
const MARGIN: usize = 16;
const LEFT: usize = 92;
/// Lanes become narrower when they would take more than `LANES_WIDTH_MAX` together.
const LANE_WIDTH_MAX: usize = 96;
const LANES_WIDTH_MAX: usize = 440;
/// Upper bounds for a character of the labels' and of the title's monospaced font.
const LABEL_CHAR_WIDTH: usize = 7;
const TITLE_CHAR_WIDTH: usize = 8;
const LINE_HEIGHT: usize = 14;
const ROW_HEIGHT: usize = 20;

/// Draws the events that explain the violation, or else the end of the run, in at most `rows` rows.
pub fn drawing(trace: &Trace, rows: usize) -> String {
    let mut events: Vec<EventId> = trace.explanation().into_iter().collect();
    if events.is_empty() {
        let shown = trace.numbered().filter(|(_, event)| is_shown(event));
        events.extend(shown.map(|(id, _)| id));
    }
    let omitted = events.len().saturating_sub(rows);
    Diagram::new(trace, &events[omitted..], omitted).draw()
}

struct Diagram<'c> {
    trace: &'c Trace,
    title: Vec<String>,
    rows: BTreeMap<EventId, Row>,
    /// By lane, its column.
    lanes: BTreeMap<LaneId, usize>,
    lane_width: usize,
    /// The edges of the rows.
    top: usize,
    bottom: usize,
}

struct Row {
    top: usize,
    label: Vec<String>,
}

fn is_shown(event: &TraceEvent) -> bool {
    !event.is_heartbeat() && !matches!(event.kind, Kind::Disk | Kind::Note | Kind::Dropped)
}

fn lanes(trace: &Trace, rows: &[EventId]) -> BTreeMap<LaneId, usize> {
    let used: BTreeSet<LaneId> = rows
        .iter()
        .filter_map(|id| trace.event(*id))
        .flat_map(|event| [Some(event.lane), event.peer])
        .flatten()
        .collect();
    let shown = (0u16..).zip(&trace.lanes).filter(|(number, lane)| {
        lane.kind == LaneKind::Server || (lane.kind == LaneKind::Client && used.contains(number))
    });
    shown.map(|(number, _)| number).zip(0..).collect()
}

impl<'c> Diagram<'c> {
    fn new(trace: &'c Trace, events: &[EventId], omitted: usize) -> Self {
        let header = &trace.header;
        let mut title = match &header.rule {
            Some(rule) if omitted > 0 => format!("{rule} ({omitted} earlier events are omitted)"),
            Some(rule) => rule.clone(),
            None => header.title(),
        };
        if header.is_bare() && header.rule.is_some() {
            title = format!("{}: {title}", header.title());
        }
        let title = wrap(&title, (PAGE_WIDTH - 2 * MARGIN) / TITLE_CHAR_WIDTH);
        let lanes = lanes(trace, events);
        let top = 52 + LINE_HEIGHT * title.len();
        let mut diagram = Diagram {
            trace,
            title,
            rows: BTreeMap::new(),
            lane_width: LANE_WIDTH_MAX.min(LANES_WIDTH_MAX / lanes.len().max(1)),
            lanes,
            top,
            bottom: top,
        };
        let room = (PAGE_WIDTH - MARGIN - diagram.label_x()) / LABEL_CHAR_WIDTH;
        for id in events {
            let event = trace.event(*id).expect("rows are events");
            let (top, label) = (diagram.bottom, wrap(&trace.label(event), room));
            diagram.bottom += ROW_HEIGHT + LINE_HEIGHT * (label.len() - 1);
            diagram.rows.insert(*id, Row { top, label });
        }
        diagram
    }

    fn label_x(&self) -> usize {
        LEFT + self.lane_width * self.lanes.len() + 8
    }

    fn width(&self) -> usize {
        let length = |line: &String| line.chars().count();
        let labels = self.rows.values().flat_map(|row| &row.label);
        let label = labels.map(length).max().unwrap_or(0) * LABEL_CHAR_WIDTH;
        let title = self.title.iter().map(length).max().unwrap_or(0) * TITLE_CHAR_WIDTH;
        (self.label_x() + label).max(MARGIN + title) + MARGIN
    }

    fn x(&self, lane: LaneId) -> Option<usize> {
        let column = self.lanes.get(&lane)?;
        Some(LEFT + self.lane_width * column + self.lane_width / 2)
    }

    fn y(&self, id: EventId) -> Option<usize> {
        self.rows.get(&id).map(|row| row.top + ROW_HEIGHT / 2)
    }

    fn draw(&self) -> String {
        let (width, height) = (self.width(), self.bottom + MARGIN);
        let mut svg = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" \
             width=\"{width}\" height=\"{height}\" font-family=\"ui-monospace, 'DejaVu Sans Mono', \
             monospace\" font-size=\"11\">\n{}\n<rect width=\"{width}\" height=\"{height}\" \
             class=\"bg\"/>\n",
            style()
        );
        add_text(&mut svg, (MARGIN, 22), "title", &self.title);
        self.draw_lanes(&mut svg);
        for band in &self.trace.bands {
            self.draw_band(&mut svg, band);
        }
        for id in self.rows.keys() {
            self.draw_arrow(&mut svg, *id);
        }
        let mut last = 0;
        for id in self.rows.keys() {
            self.draw_event(&mut svg, *id, &mut last);
        }
        svg + "</svg>\n"
    }

    fn draw_lanes(&self, svg: &mut String) {
        let (top, bottom) = (self.top, self.bottom);
        let last = self.rows.keys().last().copied().unwrap_or_default();
        for lane in self.lanes.keys() {
            let x = self.x(*lane).expect("it is shown");
            add_text(svg, (x, top - 18), "name", &[self.trace.name(*lane)]);
            if let Some((_, State::Server(state))) = self.trace.state_at(*lane, last)
                && state.role == Some(ServerRole::Leading)
            {
                add_text(svg, (x, top - 6), "band", &["leader"]);
            }
            add(
                svg,
                format_args!(
                    "<line x1=\"{x}\" y1=\"{top}\" x2=\"{x}\" y2=\"{bottom}\" class=\"lane\"/>\n"
                ),
            );
        }
    }

    fn draw_band(&self, svg: &mut String, band: &Band) {
        let (Some(x), Some((first, _)), Some((last, _))) = (
            self.x(band.lane),
            self.rows.first_key_value(),
            self.rows.last_key_value(),
        ) else {
            return;
        };
        if band.from > *last || band.to.is_some_and(|to| to < *first) {
            return;
        }
        let top_at = |id: EventId| self.rows.range(id..).next().map(|(_, row)| row.top);
        let from = top_at(band.from).unwrap_or(self.top);
        let to = band.to.and_then(top_at).unwrap_or(self.bottom);
        let tall = to.saturating_sub(from).max(4);
        let (class, word) = if band.kind == Kind::Crash {
            ("down", "down")
        } else if band.kind == Kind::Pause {
            ("pause", "paused")
        } else {
            ("cut", "cut off")
        };
        let left = x - if class == "cut" { 16 } else { 11 };
        let wide = if class == "cut" { 32 } else { 22 };
        add(
            svg,
            format_args!(
                "<rect x=\"{left}\" y=\"{from}\" width=\"{wide}\" height=\"{tall}\" rx=\"3\" class=\"{class}\"/>\n"
            ),
        );
        if tall > 40 {
            let (tx, ty) = (left - 4, from + tall / 2);
            add(
                svg,
                format_args!(
                    "<text x=\"{tx}\" y=\"{ty}\" class=\"band\" transform=\"rotate(-90 {tx} {ty})\">{word}</text>\n"
                ),
            );
        }
    }

    fn draw_arrow(&self, svg: &mut String, id: EventId) {
        let event = self.trace.event(id).expect("rows are events");
        if !matches!(event.kind, Kind::Received | Kind::Dropped) {
            return;
        }
        let Some(sending) = event.causes.first().copied() else {
            return;
        };
        let from = self.trace.event(sending).and_then(|sent| self.x(sent.lane));
        let (Some(x1), Some(y1), Some(x2), Some(y2)) =
            (from, self.y(sending), self.x(event.lane), self.y(id))
        else {
            return;
        };
        let class = if event.kind == Kind::Dropped {
            "arrow"
        } else {
            "hot"
        };
        let x2 = if x2 > x1 { x2 - 6 } else { x2 + 6 };
        add(
            svg,
            format_args!(
                "<line x1=\"{x1}\" y1=\"{y1}\" x2=\"{x2}\" y2=\"{y2}\" class=\"{class}\" marker-end=\"url(#{class})\"/>\n"
            ),
        );
    }

    fn draw_event(&self, svg: &mut String, id: EventId, last: &mut u64) {
        let event = self.trace.event(id).expect("rows are events");
        let y = self.y(id).expect("rows have places");
        let text_y = y + 4;
        if event.time / 1_000 != *last / 1_000 || *last == 0 {
            let time = clock(event.time);
            add(
                svg,
                format_args!(
                    "<text x=\"16\" y=\"{text_y}\" class=\"time\">{}</text>\n",
                    time.trim()
                ),
            );
            *last = event.time;
        }
        let kind = event.kind.name();
        let sign = event_symbol(event.kind, self.x(event.lane).unwrap_or(LEFT), y);
        add(svg, format_args!("<g class=\"hot {kind}\">{sign}</g>\n"));
        let label = &self.rows[&id].label;
        add_text(
            svg,
            (self.label_x(), text_y),
            &format!("words {kind}"),
            label,
        );
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most kinds are dots")]
fn event_symbol(kind: Kind, x: usize, y: usize) -> String {
    match kind {
        Kind::Violation => format!("<circle cx=\"{x}\" cy=\"{y}\" r=\"8\" class=\"ring\"/>"),
        Kind::Crash => format!(
            "<path d=\"M{} {}l10 10m0 -10l-10 10\" class=\"cross\"/>",
            x - 5,
            y - 5
        ),
        Kind::Start => format!("<path d=\"M{} {}l9 5l-9 5z\"/>", x - 4, y - 5),
        Kind::Durable => format!(
            "<rect x=\"{}\" y=\"{}\" width=\"8\" height=\"8\"/>",
            x - 4,
            y - 4
        ),
        Kind::Committed => format!("<path d=\"M{x} {}l5 5l-5 5l-5 -5z\"/>", y - 5),
        Kind::Became => format!(
            "<rect x=\"{}\" y=\"{}\" width=\"12\" height=\"8\" rx=\"4\"/>",
            x - 6,
            y - 4
        ),
        _ => format!("<circle cx=\"{x}\" cy=\"{y}\" r=\"3\"/>"),
    }
}

fn add_text(svg: &mut String, (x, y): (usize, usize), class: &str, lines: &[impl AsRef<str>]) {
    add(
        svg,
        format_args!("<text x=\"{x}\" y=\"{y}\" class=\"{class}\">"),
    );
    for (index, line) in lines.iter().enumerate() {
        let line = escaped(line.as_ref());
        if index == 0 {
            svg.push_str(&line);
        } else {
            add(
                svg,
                format_args!(" <tspan x=\"{x}\" dy=\"{LINE_HEIGHT}\">{line}</tspan>"),
            );
        }
    }
    svg.push_str("</text>\n");
}

fn add(svg: &mut String, arguments: std::fmt::Arguments<'_>) {
    svg.write_fmt(arguments)
        .expect("writing to a string cannot fail");
}

fn style() -> &'static str {
    "<style>\
     .bg{fill:#fff}.title{font-size:13px;font-weight:600;fill:#1d2126}\
     .name{text-anchor:middle;font-size:12px;font-weight:600;fill:#1d2126}\
     .lane{stroke:#b9c0c7;stroke-width:1.5}.time{fill:#98a1ab;font-size:10px}\
     .words{fill:#1d2126}.words.durable,.words.committed{font-weight:600}.words.broken{fill:#c62839;font-weight:600}\
     .arrow{stroke:#98a1ab;stroke-dasharray:4}line.hot{stroke:#2457c5;stroke-width:1.6}\
     g.hot{fill:#2457c5}g.crashed,g.fault,g.broken{fill:#c62839}g.started,g.committed{fill:#1d7f4e}\
     g.durable{fill:#0f8a8a}g.became{fill:#8445b5}\
     .ring{fill:none;stroke:#c62839;stroke-width:3}.cross{fill:none;stroke:#c62839;stroke-width:2.5}\
     .down{fill:#c62839;fill-opacity:.16}.pause{fill:#b86a00;fill-opacity:.18}.cut{fill:#8445b5;fill-opacity:.13}\
     .band{text-anchor:middle;font-size:10px;fill:#5c6570}\
     </style><defs>\
     <marker id=\"hot\" viewBox=\"0 0 8 8\" refX=\"7\" refY=\"4\" markerWidth=\"7\" markerHeight=\"7\" \
     orient=\"auto\"><path d=\"M0 1l8 3l-8 3z\" fill=\"#2457c5\"/></marker>\
     <marker id=\"arrow\" viewBox=\"0 0 8 8\" refX=\"7\" refY=\"4\" markerWidth=\"7\" markerHeight=\"7\" \
     orient=\"auto\"><path d=\"M0 1l8 3l-8 3z\" fill=\"#98a1ab\"/></marker></defs>"
}
