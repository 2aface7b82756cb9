//! Follows what becomes of each line of a scenario, so that none is dropped unnoticed.

mod awaited;
mod expected;
mod loads;
pub(crate) mod replies;

pub(crate) use self::awaited::Awaited;
use self::expected::{Search, Turn};
use crate::report::Report;
use crate::scenario::{Outcome, surprise};
use client_core::{ClientError, Response, Ticket};
use sim_environment::{Micros, SECOND};
use sim_script::fault::Fault;
use sim_script::names::client_name;
use sim_script::scenario::{Scenario, escape_controls, print_request};
use sim_script::script::{Ask, Line, Op};
use sim_trace::transcript::Transcript;
use std::collections::BTreeMap;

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
    /// How often each client has had each watch event.
    pub(crate) events: BTreeMap<(usize, String), u64>,
    /// Why the fault that is being applied has no effect.
    pub(crate) miss: Option<String>,
    unanswered: Vec<(Ticket, Op)>,
    /// Faults that have had no effect yet.
    pub(crate) awaited: Vec<(Awaited, Line)>,
    skipped: Vec<Skipped>,
    /// From then on, a reply is too late to count as a stated one, unless that has its own deadline.
    pub(crate) have_faults_ended: bool,
    /// The complaints about stated replies, by line number.
    wrong_replies: BTreeMap<usize, String>,
    /// The complaints about set-up requests, by the index of the reply in the transcript.
    failed_set_ups: BTreeMap<usize, String>,
    /// Those of all actions but `point`, in their order.
    turns: Vec<Turn>,
}

/// Adds a request and its outcome to the transcript.
pub fn settle(transcript: &mut Transcript, now: Micros, op: &Op, outcome: &str) {
    let request = print_request(&op.ask).unwrap_or_else(|_| "a request".to_owned());
    transcript.add(
        now,
        &client_name(op.client),
        format_args!("{request} -> {outcome}"),
    );
}

fn seconds(time: Micros) -> String {
    format!("{}.{:06} s", time / SECOND, time % SECOND)
}

impl Playback {
    /// A request, or a fault other than `point`, is about to happen or to be skipped.
    pub fn on_turn(&mut self, transcript: &Transcript, line: &Line) {
        self.turns.push(Turn {
            index: transcript.lines().len(),
            number: line.number,
        });
    }

    /// Checks the reply to a set-up request. The transcript's last line shows that reply.
    pub fn check_set_up(&mut self, transcript: &Transcript, line: &Line, reply: &str) {
        if let Some(complaint) = line.failed_set_up(reply)
            && let Some(index) = transcript.lines().len().checked_sub(1)
        {
            self.failed_set_ups.insert(index, complaint);
        }
    }

    /// The first action that happened, or else the first that was skipped.
    fn first_action(&self) -> Option<Turn> {
        let has_happened =
            |turn: &&Turn| self.skipped.iter().all(|it| it.line.number != turn.number);
        let first = self.turns.iter().find(has_happened);
        first.or(self.turns.first()).copied()
    }

    pub fn skip(&mut self, transcript: &mut Transcript, now: Micros, line: &Line, why: &str) {
        let text = format!("line {} (`{}`), because {why}", line.number, line.text);
        transcript.add(now, "skipped", text);
        let (line, why) = (line.clone(), why.to_owned());
        self.skipped.push(Skipped { line, why });
    }

    pub(crate) fn on_submitted(&mut self, transcript: &mut Transcript, ticket: Ticket, op: Op) {
        match op.ask {
            Ask::Request(_) => self.unanswered.push((ticket, op)),
            // The client's next state shows the outcome.
            Ask::Close => settle(transcript, op.at, &op, "closing"),
            Ask::Auth(_) => settle(transcript, op.at, &op, "authenticating"),
        }
    }

    /// Settles the request, if it is one of the script's.
    pub(crate) fn on_reply(
        &mut self,
        transcript: &mut Transcript,
        now: Micros,
        (client, ticket): (usize, Ticket),
        result: &Result<Response, ClientError>,
    ) {
        let is_answered = |(it, op): &mut (Ticket, Op)| (op.client, *it) == (client, ticket);
        let Some((_, op)) = self.unanswered.extract_if(.., is_answered).next() else {
            return;
        };
        let reply = replies::reply_text(result);
        settle(transcript, now, &op, &reply);
        self.check_set_up(transcript, &op.line, &reply);
        let seen = format!("was answered `{reply}` at {}", seconds(now));
        let missed = match op.line.reply.as_ref().and_then(|it| it.within) {
            Some(within) => {
                let deadline = op.at.saturating_add(within);
                (now > deadline).then(|| format!("by its deadline at {}", seconds(deadline)))
            }
            None => (self.have_faults_ended).then(|| "before the faults ended".to_owned()),
        };
        match missed {
            Some(when) => {
                self.check_reply(&op.line, None, &format!("got no reply {when}; it {seen}"));
            }
            None => self.check_reply(&op.line, Some(&reply), &seen),
        }
    }

    fn check_reply(&mut self, line: &Line, reply: Option<&str>, seen: &str) {
        if line.reply.as_ref().is_some_and(|it| !it.matches(reply)) {
            let complaint = format!("line {} (`{}`) {seen}", line.number, line.text);
            self.wrong_replies
                .insert(line.number, escape_controls(&complaint));
        }
    }

    /// Compares the run with what the scenario demands.
    pub fn into_outcome(
        mut self,
        scenario: &Scenario,
        report: Report,
        mut transcript: Transcript,
    ) -> Outcome {
        let last_time = transcript.lines().last().map_or(0, |note| note.time);
        let end = last_time.max(report.sim_ms * 1_000);
        for (_, op) in std::mem::take(&mut self.unanswered) {
            settle(&mut transcript, end, &op, "no reply");
            self.check_reply(&op.line, None, "got no reply");
        }
        let wrong_verdict = surprise(scenario, &report);
        // After an unexpected violation, the rest of the file does not matter.
        let has_unexpected_violation = wrong_verdict.is_some() && report.failed();
        let mut expected_lines = &[][..];
        let mut contradictions = Vec::new();
        if has_unexpected_violation {
            self.failed_set_ups.clear();
        } else {
            contradictions.extend(self.wrong_replies.values().cloned());
            expected_lines = &scenario.expected_lines;
            for (line, why) in self.unplayed(scenario) {
                let why = if report.failed() {
                    "the violation had ended the run"
                } else {
                    &why
                };
                self.skip(&mut transcript, end, &line, why);
            }
        }
        self.skipped.sort_by_key(|it| it.line.number);
        let lines = transcript.lines();
        let search = Search::new(expected_lines, lines, self.first_action());
        self.failed_set_ups
            .retain(|index, _| !search.states_reply_at(*index));
        let hint = match scenario.script.knobs.neighbours {
            true => "; with neighbours, write `expect REQUEST -> error` for that",
            false => "",
        };
        contradictions.splice(..0, self.failed_set_ups.into_values().map(|it| it + hint));
        let mut surprises = Vec::from_iter(wrong_verdict);
        surprises.extend(
            self.skipped
                .iter()
                .filter_map(|it| it.line.complaint(&it.why)),
        );
        contradictions.extend(search.contradictions(end));
        surprises.extend_from_slice(&contradictions);
        surprises.extend(search.complaint());
        let has_load = scenario.faults().any(|it| matches!(it, Fault::Load { .. }));
        Outcome {
            report,
            transcript: match has_load {
                true => loads::abbreviate(lines, &search.found),
                false => lines.iter().map(ToString::to_string).collect(),
            },
            skipped: self.skipped,
            missing: search.missing().cloned(),
            contradictions,
            has_unexpected_violation,
            surprise: (!surprises.is_empty()).then(|| surprises.join("\n")),
        }
    }

    /// The lines whose turn or effect never came, with the reason in a run that reached its end.
    fn unplayed(&self, scenario: &Scenario) -> Vec<(Line, String)> {
        let mut lines = Vec::new();
        let mut add = |line: &Line, why: &str| lines.push((line.clone(), why.to_owned()));
        let script = &scenario.script;
        let ops = script.ops[self.ops..].iter().map(|op| &op.line);
        for line in ops.chain(script.faults[self.faults..].iter().map(|it| &it.line)) {
            add(line, "it does not come before `faults end`");
        }
        let (reached, unreached) = scenario.anchored.split_at(self.anchored);
        if let Some((first, later)) = unreached.split_first() {
            let period = match reached.last() {
                Some(last) => format!(
                    "between line {} and the end of the faults",
                    last.line.number
                ),
                None => "while the faults lasted".to_owned(),
            };
            add(
                &first.line,
                &format!("`{}` never held {period}", first.fact),
            );
            for anchored in later {
                add(
                    &anchored.line,
                    &format!("it waits for line {}", first.line.number),
                );
            }
        }
        for (awaited, line) in &self.awaited {
            add(line, awaited.why_missed());
        }
        lines
    }
}
