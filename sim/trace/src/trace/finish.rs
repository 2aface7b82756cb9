//! Completes a trace with transaction details, the violation, and the intervals of faults.

use super::subject::{self, Origin};
use super::{Band, Kind, LaneId, Recorder, Trace, TraceEvent};
use sim_model::txn::{self, Change};
use sim_oracles::ledger::Ledger;
use sim_oracles::violation::Violation;
use std::collections::BTreeMap;
use zk_types::RecordBody;

impl Recorder {
    pub fn finish(&mut self, violation: Option<&Violation>, ledger: &Ledger) -> Trace {
        let origins = origins(ledger);
        add_sessions_and_paths(&mut self.trace.events, &origins);
        if let Some(violation) = violation {
            self.violation(violation, &origins);
        }
        let mut trace = std::mem::take(&mut self.trace);
        trace.bands = bands(&trace);
        trace
    }

    fn violation(&mut self, violation: &Violation, origins: &BTreeMap<u64, Origin>) {
        let causes = subject::causes(&self.trace, violation, origins);
        let named = violation.who.iter().find_map(|name| self.trace.lane(name));
        let lane = named.unwrap_or_else(|| self.actor());
        let words = format!("{}: {}", violation.rule, violation.seen);
        let step = self.trace.offence(violation).map(|(_, event)| event.step);
        let id = self.push(lane, Kind::Violation, words);
        let event = self.event(id);
        event.causes = causes;
        event.step = step.unwrap_or(event.step);
        let zxids = (violation.zxids.iter().min(), violation.zxids.iter().max());
        if let (Some(first), Some(last)) = zxids {
            event.zxids = Some((*first, *last));
        }
        self.trace.violation = Some(id);
    }

    /// The lane that acted last in this step.
    fn actor(&self) -> LaneId {
        let here = self.touched();
        let last = self.trace.events.last().map(|event| event.lane);
        last.filter(|lane| here.contains(lane))
            .unwrap_or(self.global_lane())
    }
}

/// The origin of each committed transaction, by zxid.
fn origins(ledger: &Ledger) -> BTreeMap<u64, Origin> {
    ledger
        .entries()
        .iter()
        .filter_map(|entry| match &entry.record.body {
            RecordBody::Txn(payload) => txn::read(payload).ok(),
            RecordBody::Marker | RecordBody::Config(_) => None,
        })
        .map(|entry| {
            let origin = Origin {
                session: entry.session,
                xid: entry.cxid,
                path: path_of(&entry.change),
            };
            (entry.zxid, origin)
        })
        .collect()
}

/// Labels each event of a single transaction with that transaction's session and path.
fn add_sessions_and_paths(events: &mut [TraceEvent], origins: &BTreeMap<u64, Origin>) {
    for event in events {
        let Some((first, last)) = event.zxids.filter(|_| event.kind != Kind::Settled) else {
            continue;
        };
        let Some(Origin { session, path, .. }) = origins.get(&last).filter(|_| first == last)
        else {
            continue;
        };
        event.session = event
            .session
            .or(Some(*session).filter(|session| *session != 0));
        // A reply has the path of its request, not of the last write.
        if event.path.is_none() && !event.words.starts_with("reply to ") {
            event.path.clone_from(path);
        }
    }
}

fn path_of(change: &Change) -> Option<String> {
    match change {
        Change::Create(created) => Some(created.path.to_string()),
        Change::Delete { path }
        | Change::Reap { path, .. }
        | Change::SetData { path, .. }
        | Change::SetAcl { path, .. } => Some(path.to_string()),
        Change::Multi(parts) => parts.iter().find_map(path_of),
        Change::CloseSession { paths } => paths.first().map(ToString::to_string),
        Change::CreateSession { .. }
        | Change::Members { .. }
        | Change::Check
        | Change::Error(_) => None,
    }
}

/// The intervals in which servers were down, paused or partitioned.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most kinds neither begin nor end a stretch of time"
)]
fn bands(trace: &Trace) -> Vec<Band> {
    let mut bands: Vec<Band> = Vec::new();
    let mut open: BTreeMap<(LaneId, Kind), usize> = BTreeMap::new();
    for (id, event) in trace.numbered() {
        let (ends, begins): (&[Kind], Option<Kind>) = match event.kind {
            Kind::Crash => (&[Kind::Pause, Kind::Crash], Some(Kind::Crash)),
            Kind::Start => (&[Kind::Crash], None),
            Kind::Pause => (&[], Some(Kind::Pause)),
            Kind::Resume => (&[Kind::Pause], None),
            Kind::Cut => (&[Kind::Cut], Some(Kind::Cut)),
            Kind::Healed => (&[Kind::Cut], None),
            _ => continue,
        };
        for kind in ends {
            if let Some(at) = open.remove(&(event.lane, *kind)) {
                bands[at].to = Some(id);
            }
        }
        if let Some(kind) = begins {
            open.insert((event.lane, kind), bands.len());
            bands.push(Band {
                lane: event.lane,
                from: id,
                to: None,
                kind,
            });
        }
    }
    bands
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_ends_a_pause_and_lasts_until_the_start() {
        let mut recorder = Recorder::new(1, 0);
        for kind in [Kind::Pause, Kind::Crash, Kind::Start] {
            recorder.add_note(kind, "s1", "");
        }
        let shown: Vec<_> = bands(&recorder.trace)
            .into_iter()
            .map(|band| (band.kind, band.from, band.to))
            .collect();
        assert_eq!(
            shown,
            [(Kind::Pause, 0, Some(1)), (Kind::Crash, 1, Some(2))]
        );
    }

    #[test]
    fn a_violation_is_caused_by_the_events_of_its_transactions() {
        let mut recorder = Recorder::new(2, 0);
        for (step, (server, zxid)) in [(0, 7), (0, 8), (1, 7), (0, 9)].into_iter().enumerate() {
            recorder.step(u64::try_from(step).expect("few"));
            recorder.applied(server, zxid);
        }
        recorder.step(9);
        recorder.violation(
            &sim_oracles::rule::Rule::Integrity
                .violated("seen".to_owned())
                .server(0)
                .at(7),
            &BTreeMap::new(),
        );
        let event = recorder.trace.events.last().expect("it is there");
        assert_eq!((event.kind, event.lane), (Kind::Violation, 0));
        assert_eq!(event.causes, [0, 3]);
    }
}
