//! A trace as text: one line per event.

use super::{EventId, Kind, Trace, TraceEvent, clock};
use std::fmt::Write as _;

impl Trace {
    /// A line per event: the number, the time, the lane, the kind and words of the event, and its
    /// causes.
    pub fn text(&self) -> String {
        let cone = self.violation_cone();
        let mut text = String::new();
        if self.header.is_bare() {
            text = format!("A {}\n", self.header.title());
        }
        for (id, _) in self.numbered() {
            let mark = if cone.contains(&id) { '*' } else { ' ' };
            writeln!(text, "{mark}{}", self.line(id)).expect("writing to a string cannot fail");
        }
        text
    }

    pub fn line(&self, id: EventId) -> String {
        let Some(event) = self.event(id) else {
            return format!("there is no event #{id}");
        };
        let mut line = format!(
            "#{id:<6} {}  {:<5} {:<9} {}",
            clock(event.time),
            self.name(event.lane),
            event.kind.name(),
            event.words
        );
        if let Some(peer) = event.peer {
            let towards = if event.kind == Kind::Sent {
                "to"
            } else {
                "from"
            };
            write!(line, " {towards} {}", self.name(peer))
                .expect("writing to a string cannot fail");
        }
        if !event.causes.is_empty() {
            let causes: Vec<String> = event.causes.iter().map(|id| format!("#{id}")).collect();
            write!(line, "  <- {}", causes.join(" ")).expect("writing to a string cannot fail");
        }
        line
    }

    /// The label of an event in a diagram.
    pub(crate) fn label(&self, event: &TraceEvent) -> String {
        let (name, words) = (self.name(event.lane), &event.words);
        match (event.kind, event.peer.map(|peer| self.name(peer))) {
            (Kind::Sent, Some(peer)) => format!("{name} sends to {peer}: {words}"),
            (Kind::Received, Some(peer)) => format!("{name} reads from {peer}: {words}"),
            (Kind::Dropped, Some(peer)) => format!("{name} never gets from {peer}: {words}"),
            (Kind::Invoked, _) => format!("{name} asks: {words}"),
            (Kind::Settled, _) => format!("{name} completes {words}"),
            (Kind::Watch, _) => format!("{name} is notified: {words}"),
            (Kind::Logged, _) => format!("{name} memory: {words}"),
            (Kind::Durable, _) => format!("{name} disk: {words}"),
            (Kind::Fault, _) => format!("fault: {words}"),
            (Kind::Violation, _) if !self.header.seen.is_empty() => {
                format!("violation: {}", self.header.seen)
            }
            (Kind::Violation, _) => format!("violation: {words}"),
            _ => format!("{name} {words}"),
        }
    }

    pub fn name(&self, lane: super::LaneId) -> &str {
        self.lanes
            .get(usize::from(lane))
            .map_or("?", |lane| &lane.name)
    }
}
