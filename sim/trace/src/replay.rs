//! The debugger: moves through a trace, stops at breakpoints and explains events.

mod breakpoint;

mod why;

use self::breakpoint::Breakpoint;
use crate::trace::{EventId, LaneId, Trace, clock};
use crate::view::{Ladder, Paint, ladder};
use serde_json::{Value, json};

/// Lines that the `ladder` command prints.
const LADDER_LINES: usize = 30;

pub const HELP: &str = "\
goto EVENT | goto 12.5s     go to an event, or to a time
goto broken                 go to the violation
step [N], back [N]          move forwards or backwards
break on CONDITION, clear   set or clear breakpoints: durable s2 1.2 · sent s1 proposal 1.3 · became s3 leading
run                         continue to the next breakpoint, the violation or the end
show [s2]                   show the state of one server or client, or of all
diff A B [s2]               compare a state at two events
why zxid 1.2                trace a transaction through all servers
why [EVENT]                 list the causes of an event
events [N], find TEXT       list the next events, or those that contain TEXT
ladder                      the last transitions, a column per server
help, quit";

/// A debugger session.
#[derive(Clone, Debug)]
pub struct Replay {
    pub trace: Trace,
    at: EventId,
    breakpoints: Vec<Breakpoint>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    pub text: String,
    /// The same result, for `--json`.
    pub value: Value,
    /// Whether the command ends the session.
    pub is_last: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CommandError(String);

impl CommandError {
    fn new(what: impl Into<String>) -> Self {
        CommandError(what.into())
    }
}

impl Replay {
    /// Starts at the first event.
    pub fn new(trace: Trace) -> Self {
        Replay {
            at: trace.first,
            trace,
            breakpoints: Vec::new(),
        }
    }

    pub fn at(&self) -> EventId {
        self.at
    }

    /// Executes one command.
    ///
    /// # Errors
    /// [`CommandError`] when the command is unknown, or names a missing event or lane.
    pub fn execute(&mut self, command: &str) -> Result<Answer, CommandError> {
        let words: Vec<&str> = command.split_whitespace().collect();
        match words.as_slice() {
            [] => self.here(),
            ["goto", place] => self.goto(place),
            ["step"] => self.shift(1),
            ["step", count] => self.shift(signed(count)?),
            ["back"] => self.shift(-1),
            ["back", count] => self.shift(-signed(count)?),
            ["break", "on", rest @ ..] | ["break", rest @ ..] => self.add_breakpoint(rest),
            ["clear"] => {
                self.breakpoints.clear();
                Ok(answer("no breakpoints".to_owned(), json!({"anchors": []})))
            }
            ["run"] => self.run(),
            ["show"] => self.show_all(),
            ["show", name] => self.show(self.lane(name)?),
            ["diff", from, to] => self.diff(event(from)?, event(to)?, None),
            ["diff", from, to, name] => {
                let lane = self.lane(name)?;
                self.diff(event(from)?, event(to)?, Some(lane))
            }
            ["why", "zxid", zxid] => self.why_zxid(breakpoint::zxid(zxid)?),
            ["why"] => self.why(self.at),
            ["why", id] => self.why(event(id)?),
            ["events"] => self.events(20),
            ["events", count] => self.events(signed(count)?.unsigned_abs()),
            ["find", ..] => self.find(command.trim_start().trim_start_matches("find").trim()),
            ["ladder"] => self.ladder(),
            ["help" | "?"] => Ok(answer(HELP.to_owned(), json!({"help": HELP}))),
            ["quit" | "exit" | "q"] => Ok(Answer {
                is_last: true,
                ..answer(String::new(), Value::Null)
            }),
            [word, ..] => Err(CommandError::new(format!(
                "unknown command {word}; type help for a list"
            ))),
        }
    }

    fn here(&self) -> Result<Answer, CommandError> {
        let found = self.trace.event(self.at);
        let event = found.ok_or_else(|| CommandError::new("the run has no event"))?;
        let text = self.line(self.at);
        Ok(answer(text, json!({"at": self.at, "event": event})))
    }

    fn goto(&mut self, place: &str) -> Result<Answer, CommandError> {
        let last = self.trace.end().saturating_sub(1);
        self.at = match place.strip_suffix('s') {
            _ if place == "end" => last,
            _ if place == "broken" => self
                .trace
                .violation
                .ok_or_else(|| CommandError::new("no rule was violated"))?,
            Some(seconds) => self.at_time(seconds)?,
            None if place.contains('.') => self.at_time(place)?,
            None => event(place)?.clamp(self.trace.first, last),
        };
        self.here()
    }

    fn at_time(&self, seconds: &str) -> Result<EventId, CommandError> {
        let time = micros(seconds)?;
        let after = self.trace.numbered().find(|(_, event)| event.time >= time);
        Ok(after.map_or(self.trace.end().saturating_sub(1), |(id, _)| id))
    }

    fn shift(&mut self, by: i64) -> Result<Answer, CommandError> {
        let (first, last) = (self.trace.first, self.trace.end().saturating_sub(1));
        let at = (i64::from(self.at) + by).clamp(i64::from(first), i64::from(last));
        self.at = EventId::try_from(at).expect("between two events");
        self.here()
    }

    fn add_breakpoint(&mut self, words: &[&str]) -> Result<Answer, CommandError> {
        let breakpoint = Breakpoint::parse(words, &self.trace)?;
        let text = format!("breakpoint set: {}", words.join(" "));
        self.breakpoints.push(breakpoint);
        let count = self.breakpoints.len();
        Ok(answer(text, json!({"anchors": count})))
    }

    fn run(&mut self) -> Result<Answer, CommandError> {
        let stops = |id: EventId| {
            let event = self.trace.event(id).expect("it is between two events");
            self.trace.violation == Some(id) || self.breakpoints.iter().any(|a| a.matches(event))
        };
        let last = self.trace.end().saturating_sub(1);
        self.at = (self.at + 1..=last).find(|id| stops(*id)).unwrap_or(last);
        self.here()
    }

    fn show(&self, lane: LaneId) -> Result<Answer, CommandError> {
        let name = self.trace.name(lane);
        let end = self.end_of_step();
        let Some((since, state)) = self.trace.state_at(lane, end) else {
            return Ok(answer(
                format!("{name} has not started"),
                json!({"lane": name, "state": null}),
            ));
        };
        let rows = state.rows();
        let mut text = format!("{name}, since #{since}");
        for (row, value) in &rows {
            text.push_str(&format!("\n  {row:<20} {}", value.replace('\n', "; ")));
        }
        Ok(answer(
            text,
            json!({"lane": name, "since": since, "state": state}),
        ))
    }

    fn show_all(&self) -> Result<Answer, CommandError> {
        let end = self.end_of_step();
        let mut lines = Vec::new();
        let mut values = Vec::new();
        for lane in 0..u16::try_from(self.trace.lanes.len()).expect("few lanes") {
            let Some((since, state)) = self.trace.state_at(lane, end) else {
                continue;
            };
            let name = self.trace.name(lane);
            lines.push(format!("{name:<4} {}", state.line()));
            values.push(json!({"lane": name, "since": since, "state": state}));
        }
        Ok(answer(lines.join("\n"), Value::Array(values)))
    }

    /// States are recorded once per step, with its last event.
    fn end_of_step(&self) -> EventId {
        let step = self.trace.event(self.at).map(|event| event.step);
        let same = |id: &EventId| self.trace.event(*id).map(|event| event.step) == step;
        (self.at..self.trace.end())
            .take_while(same)
            .last()
            .unwrap_or(self.at)
    }

    fn diff(&self, from: EventId, to: EventId, of: Option<LaneId>) -> Result<Answer, CommandError> {
        let lane = match of {
            Some(lane) => lane,
            None => self
                .trace
                .event(to)
                .map(|event| event.lane)
                .ok_or_else(|| CommandError::new(format!("there is no event #{to}")))?,
        };
        let name = self.trace.name(lane);
        let before = self.trace.state_at(lane, from).map(|(_, state)| state);
        let Some((_, after)) = self.trace.state_at(lane, to) else {
            return Err(CommandError::new(format!(
                "{name} has not started at #{to}"
            )));
        };
        let differences = after.differences(before);
        let lines: Vec<String> = differences
            .iter()
            .map(|(row, was, is)| {
                let (was, is) = (was.replace('\n', "; "), is.replace('\n', "; "));
                format!("  {row:<20} {was} -> {is}")
            })
            .collect();
        let text = if lines.is_empty() {
            format!("{name} is the same at #{from} and #{to}")
        } else {
            format!("{name} from #{from} to #{to}\n{}", lines.join("\n"))
        };
        Ok(answer(
            text,
            json!({"lane": name, "differences": differences}),
        ))
    }

    fn events(&mut self, count: u64) -> Result<Answer, CommandError> {
        let count = EventId::try_from(count).unwrap_or(EventId::MAX);
        let end = self.at.saturating_add(count).min(self.trace.end());
        Ok(self.list(&(self.at..end).collect::<Vec<_>>()))
    }

    fn find(&self, text: &str) -> Result<Answer, CommandError> {
        let keywords =
            |(_, event): &(EventId, &crate::trace::TraceEvent)| event.words.contains(text);
        let from = self.trace.numbered().filter(|(id, _)| *id > self.at);
        let found: Vec<EventId> = from.filter(keywords).map(|(id, _)| id).take(20).collect();
        Ok(self.list(&found))
    }

    fn ladder(&self) -> Result<Answer, CommandError> {
        let mut until_here = self.trace.clone();
        let end = usize::try_from(self.at + 1 - until_here.first).expect("an index");
        until_here.events.truncate(end);
        until_here.violation = until_here
            .violation
            .filter(|violation| *violation <= self.at);
        let options = Ladder {
            width: 140,
            lines: LADDER_LINES,
            only_causes: false,
            paint: Paint::Plain,
        };
        let text = ladder(&until_here, &options);
        let value = json!({"ladder": text.lines().collect::<Vec<_>>()});
        Ok(answer(text.trim_end().to_owned(), value))
    }

    fn list(&self, ids: &[EventId]) -> Answer {
        let lines: Vec<String> = ids.iter().map(|id| self.line(*id)).collect();
        let events: Vec<Value> = ids
            .iter()
            .map(|id| json!({"id": id, "event": self.trace.event(*id)}))
            .collect();
        let text = if lines.is_empty() {
            "nothing".to_owned()
        } else {
            lines.join("\n")
        };
        answer(text, Value::Array(events))
    }

    fn line(&self, id: EventId) -> String {
        let line = self.trace.line(id);
        match self.trace.event(id).and_then(|event| event.state.as_ref()) {
            Some(state) => format!("{line}\n        {}", state.line()),
            None => line,
        }
    }

    fn lane(&self, name: &str) -> Result<LaneId, CommandError> {
        let found = self.trace.lane(name);
        found.ok_or_else(|| CommandError::new(format!("there is no {name}")))
    }
}

fn answer(text: String, value: Value) -> Answer {
    Answer {
        text,
        value,
        is_last: false,
    }
}

fn event(text: &str) -> Result<EventId, CommandError> {
    let number = text.trim_start_matches('#').parse();
    number.map_err(|_| CommandError::new(format!("{text} is not an event number")))
}

fn signed(text: &str) -> Result<i64, CommandError> {
    text.parse()
        .map_err(|_| CommandError::new(format!("{text} is not a number")))
}

fn micros(seconds: &str) -> Result<u64, CommandError> {
    let invalid = || CommandError::new(format!("{seconds} is not a time in seconds"));
    let (whole, part) = seconds.split_once('.').unwrap_or((seconds, ""));
    let whole: u64 = whole.parse().map_err(|_| invalid())?;
    let part: u64 = format!("{part:0<6.6}").parse().map_err(|_| invalid())?;
    whole
        .checked_mul(1_000_000)
        .and_then(|micros| micros.checked_add(part))
        .ok_or_else(invalid)
}

fn at_clock(time: u64) -> String {
    clock(time).trim().to_owned()
}
