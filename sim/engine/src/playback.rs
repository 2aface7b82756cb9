//! Follows what becomes of each line of a scenario, so that none is dropped unnoticed.

mod awaited;
mod replies;

pub(crate) use self::awaited::Awaited;
use crate::report::Report;
use crate::scenario::{Outcome, surprise};
use client_core::{ClientError, Response, Ticket};
use sim_core::internal::Micros;
use sim_script::names::client_name;
use sim_script::options::Tracing;
use sim_script::scenario::{Scenario, print_request};
use sim_script::script::{Ask, Line, Op};
use sim_trace::notes::{Note, Notes};

/// An action that did not happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skipped {
    pub line: Line,
    /// Completes "because …".
    pub why: String,
}

#[derive(Clone, Default)]
pub struct Playback {
    /// How many of the script's requests have had their turn.
    pub ops: usize,
    /// How many of the script's faults have had their turn.
    pub faults: usize,
    /// How many `when` lines have had their turn.
    pub(crate) anchored: usize,
    /// Why the fault that is being applied has no effect.
    pub(crate) miss: Option<String>,
    unanswered: Vec<(Ticket, Op)>,
    /// Faults that have had no effect yet.
    pub(crate) awaited: Vec<(Awaited, Line)>,
    skipped: Vec<Skipped>,
    /// Kept apart from the run's notes, so that a scenario has the report and the trace of its seed.
    notes: Vec<Note>,
}

impl Playback {
    pub fn skip(&mut self, now: Micros, line: &Line, why: &str) {
        self.notes.push(Note {
            time: now,
            who: "skipped".to_owned(),
            what: format!("line {} (`{}`), because {why}", line.number, line.text),
        });
        let (line, why) = (line.clone(), why.to_owned());
        self.skipped.push(Skipped { line, why });
    }

    /// Adds a request and its outcome to the transcript.
    pub fn settle(&mut self, now: Micros, op: &Op, outcome: &str) {
        let request = print_request(&op.ask).unwrap_or_else(|_| "a request".to_owned());
        self.notes.push(Note {
            time: now,
            who: client_name(op.client),
            what: format!("{request} -> {outcome}"),
        });
    }

    pub(crate) fn on_submitted(&mut self, ticket: Ticket, op: Op) {
        match op.ask {
            Ask::Request(_) => self.unanswered.push((ticket, op)),
            // The client's next state shows the outcome.
            Ask::Close => self.settle(op.at, &op, "closing"),
        }
    }

    /// Settles the requests for which `answer` has a result, given the client and the ticket.
    pub(crate) fn collect_answers(
        &mut self,
        now: Micros,
        mut answer: impl FnMut(usize, Ticket) -> Option<Result<Response, ClientError>>,
    ) {
        for (ticket, op) in std::mem::take(&mut self.unanswered) {
            match answer(op.client, ticket) {
                Some(result) => self.settle(now, &op, &replies::describe(&result)),
                None => self.unanswered.push((ticket, op)),
            }
        }
    }

    /// Compares the run with what the scenario demands. `notes` are those of the run.
    pub fn into_outcome(mut self, scenario: &Scenario, report: Report, notes: &Notes) -> Outcome {
        let last_note = notes.kept().last().into_iter().chain(self.notes.last());
        let end = last_note.fold(report.sim_ms * 1_000, |end, note| end.max(note.time));
        for (_, op) in std::mem::take(&mut self.unanswered) {
            self.settle(end, &op, "no reply");
        }
        let wrong_verdict = surprise(&scenario.expect, &report);
        // After an unexpected violation, the rest of the file does not matter.
        if !(wrong_verdict.is_some() && report.failed()) {
            self.skip_the_rest(scenario, end, report.failed());
        }
        self.skipped.sort_by_key(|it| it.line.number);
        let complaints = self
            .skipped
            .iter()
            .filter_map(|it| it.line.complaint(&it.why));
        let surprises = Vec::from_iter(wrong_verdict.into_iter().chain(complaints));
        let mut notes = Vec::from_iter(notes.kept().iter().chain(&self.notes));
        notes.sort_by_key(|note| note.time);
        let mut transcript = Notes::new(Tracing::Off, 0, 0);
        for note in notes {
            transcript.add(note.time, note.who.clone(), note.what.clone());
        }
        Outcome {
            report,
            transcript: transcript.lines(),
            skipped: self.skipped,
            surprise: (!surprises.is_empty()).then(|| surprises.join("\n")),
        }
    }

    /// Skips the lines whose turn never came.
    fn skip_the_rest(&mut self, scenario: &Scenario, end: Micros, has_failed: bool) {
        let script = &scenario.script;
        let too_late = if has_failed {
            "the violation had ended the run"
        } else {
            "it does not come before `faults end`"
        };
        let ops = script.ops[self.ops..].iter().map(|op| &op.line);
        for line in ops.chain(script.faults[self.faults..].iter().map(|it| &it.line)) {
            self.skip(end, line, too_late);
        }
        let unreached = &scenario.anchored[self.anchored..];
        if let Some((first, later)) = unreached.split_first() {
            let why = format!("`{}` never held while the faults lasted", first.fact);
            self.skip(end, &first.line, &why);
            for anchored in later {
                let why = format!("it waits for line {}", first.line.number);
                self.skip(end, &anchored.line, &why);
            }
        }
        for (awaited, line) in std::mem::take(&mut self.awaited) {
            self.skip(end, &line, awaited.why_missed());
        }
    }
}
