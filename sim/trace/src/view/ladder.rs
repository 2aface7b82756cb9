//! Draws a ladder: a sequence diagram for terminals, with a column per server and a line per change
//! of state.

use crate::trace::{
    EventId, Kind, LaneId, LaneKind, ServerRole, ServerState, State, Status, Trace, TraceEvent,
    clock,
};
use crate::view::wrap::{truncate, wrap};
use std::collections::BTreeSet;
use std::fmt::Write as _;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Paint {
    Colours,
    Plain,
}

/// The part of a run that a ladder shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ladder {
    /// Columns of the terminal.
    pub width: usize,
    /// Only this many of the last lines are shown.
    pub lines: usize,
    /// Show only what explains the violation, if there is one.
    pub only_causes: bool,
    pub paint: Paint,
}

/// Width of number, time and mark before the columns.
const GUTTER: usize = 22;
const CELL_MIN: usize = 4;
const CELL_MAX: usize = 8;

pub fn ladder(trace: &Trace, options: &Ladder) -> String {
    let causes = trace.explanation();
    let rows = rows(trace, &causes, options);
    let servers: Vec<LaneId> = (0u16..)
        .zip(&trace.lanes)
        .filter(|(_, lane)| lane.kind == LaneKind::Server)
        .map(|(number, _)| number)
        .collect();
    let cell = cell_width(options.width, servers.len());
    let mut text = String::new();
    write_header(&mut text, trace, &servers, cell, options);
    let mut glyphs = vec![Glyph::Down; servers.len()];
    let mut from = trace.first;
    for id in rows {
        update_glyphs(trace, &servers, from..id + 1, &mut glyphs);
        from = id + 1;
        let is_cause = causes.contains(&id);
        let event = trace.event(id).expect("rows are events");
        let mut line = format!("{} #{id:<6} ", clock(event.time));
        line.push(if is_cause { '*' } else { ' ' });
        for (column, server) in servers.iter().enumerate() {
            let cell_text = if *server == event.lane {
                label(event)
            } else {
                glyphs[column].text()
            };
            write!(line, " {}", pad_to_width(cell_text, cell))
                .expect("writing to a string cannot fail");
        }
        let indent = line.chars().count();
        let room = options.width.saturating_sub(indent + 2).max(24);
        for words in describe(trace, id, event, room) {
            let whole = format!("{line:<indent$}  {words}");
            text.push_str(&colourize(whole.trim_end(), event, is_cause, options.paint));
            text.push('\n');
            line.clear();
        }
    }
    text
}

fn rows(trace: &Trace, causes: &BTreeSet<EventId>, options: &Ladder) -> Vec<EventId> {
    let is_row = |(id, event): &(EventId, &TraceEvent)| {
        let is_cause = causes.contains(id);
        if options.only_causes && !causes.is_empty() {
            return is_cause;
        }
        let of_server = trace.lanes[usize::from(event.lane)].kind != LaneKind::Client;
        (event.kind.is_transition() && of_server && event.kind != Kind::Dropped) || is_cause
    };
    let mut rows: Vec<EventId> = trace
        .numbered()
        .rev()
        .filter(is_row)
        .take(options.lines)
        .map(|(id, _)| id)
        .collect();
    rows.reverse();
    rows
}

fn cell_width(width: usize, servers: usize) -> usize {
    let half = width.saturating_sub(GUTTER) / 2;
    (half / servers.max(1))
        .saturating_sub(1)
        .clamp(CELL_MIN, CELL_MAX)
}

fn write_header(
    text: &mut String,
    trace: &Trace,
    servers: &[LaneId],
    cell: usize,
    options: &Ladder,
) {
    let mut head = " ".repeat(GUTTER - 1);
    for server in servers {
        write!(head, " {}", pad_to_width(trace.name(*server), cell))
            .expect("writing to a string cannot fail");
    }
    head.push_str("  event [resulting state]");
    text.push_str(&truncate(&head, options.width));
    text.push('\n');
}

/// The state of a server, in its column beside the events of other lanes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Glyph {
    Down,
    Paused,
    Looking,
    Joining,
    Leading,
    Following,
}

impl Glyph {
    fn of(state: &ServerState) -> Self {
        match (state.status, state.role) {
            (Status::Down, _) => Glyph::Down,
            (Status::Paused, _) => Glyph::Paused,
            (Status::Up, Some(ServerRole::Leading)) => Glyph::Leading,
            (Status::Up, Some(ServerRole::Following)) => Glyph::Following,
            (Status::Up, Some(ServerRole::Looking)) => Glyph::Looking,
            (Status::Up, _) => Glyph::Joining,
        }
    }

    fn text(self) -> &'static str {
        match self {
            Glyph::Down => "·",
            Glyph::Paused => "‖",
            Glyph::Looking => "?",
            Glyph::Joining => "┆",
            Glyph::Leading => "║",
            Glyph::Following => "│",
        }
    }
}

fn update_glyphs(
    trace: &Trace,
    servers: &[LaneId],
    ids: std::ops::Range<EventId>,
    glyphs: &mut [Glyph],
) {
    for event in ids.filter_map(|id| trace.event(id)) {
        let column = servers.iter().position(|server| *server == event.lane);
        if let (Some(column), Some(State::Server(state))) = (column, &event.state) {
            glyphs[column] = Glyph::of(state);
        }
    }
}

fn label(event: &TraceEvent) -> &'static str {
    match event.kind {
        Kind::Sent => "send",
        Kind::Received => "read",
        Kind::Dropped => "drop",
        Kind::Lost => "lost",
        Kind::Disk => "disk",
        Kind::Durable => "durable",
        Kind::Logged => "log",
        Kind::Committed => "commit",
        Kind::Applied => "apply",
        Kind::Became => "role",
        Kind::Crash => "CRASH",
        Kind::Start => "START",
        Kind::Pause => "PAUSE",
        Kind::Resume => "RESUME",
        Kind::Cut => "CUT",
        Kind::Healed => "HEALED",
        Kind::Violation => "VIOLATED",
        Kind::Fault | Kind::Invoked | Kind::Settled | Kind::Watch | Kind::Session | Kind::Note => {
            "note"
        }
    }
}

/// The lines of an event's label. The resulting state gets only the room that is left.
fn describe(trace: &Trace, id: EventId, event: &TraceEvent, room: usize) -> Vec<String> {
    let label = trace.label(event);
    if trace.violation.is_some() && label.chars().count() + 2 >= room {
        return wrap(&label, room);
    }
    let state = match trace.state_at(event.lane, id) {
        Some((at, state @ State::Server(_))) if at == id => format!(" [{}]", state.line()),
        _ => String::new(),
    };
    vec![truncate(&(label + &state), room)]
}

fn pad_to_width(text: &str, width: usize) -> String {
    format!("{:<width$}", truncate(text, width))
}

fn colourize(line: &str, event: &TraceEvent, is_cause: bool, paint: Paint) -> String {
    let code = match (paint, event.kind) {
        (Paint::Plain, _) => return line.to_owned(),
        (Paint::Colours, Kind::Violation) => "1;31",
        (Paint::Colours, Kind::Crash | Kind::Fault | Kind::Cut | Kind::Pause) => "31",
        (Paint::Colours, Kind::Start | Kind::Healed | Kind::Resume) => "32",
        (Paint::Colours, Kind::Became) => "35",
        (Paint::Colours, _) if is_cause => "33",
        (Paint::Colours, _) => return line.to_owned(),
    };
    format!("\u{1b}[{code}m{line}\u{1b}[0m")
}
