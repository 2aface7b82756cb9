//! Completes a trace with transaction details, the violation, and the intervals of faults.

use super::{Band, EventId, Kind, LaneId, Recorder, Trace, TraceEvent};
use sim_model::collections::SortedMap;
use sim_model::txn::Change;
use sim_model::{collections, txn};
use sim_oracles::ledger::Ledger;
use sim_oracles::violation::Violation;
use zk_types::RecordBody;

/// The greatest number of events per lane that count as causes of a violation.
const CAUSES_MAX: usize = 4;

impl Recorder {
    pub fn finish(&mut self, violation: Option<&Violation>, ledger: &Ledger) -> Trace {
        if let Some(violation) = violation {
            self.violation(violation);
        }
        let mut trace = std::mem::take(&mut self.trace);
        add_sessions_and_paths(&mut trace.events, ledger);
        trace.bands = bands(&trace);
        trace
    }

    fn violation(&mut self, violation: &Violation) {
        let who: Vec<LaneId> = violation
            .who
            .iter()
            .filter_map(|name| self.trace.lane(name))
            .collect();
        let mut causes = Vec::new();
        let lanes: Vec<LaneId> = if who.is_empty() {
            (0..self.global_lane()).collect()
        } else {
            who.clone()
        };
        for lane in lanes {
            causes.extend(self.recent_events(lane, &violation.zxids));
        }
        collections::sort(&mut causes);
        causes.dedup();
        let lane = who.first().copied().unwrap_or_else(|| self.actor());
        let words = format!("{}: {}", violation.rule, violation.seen);
        let id = self.push(lane, Kind::Violation, words);
        let event = self.event(id);
        event.causes = causes;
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

    /// A lane's last events that are in this step or concern these transactions.
    fn recent_events(&self, lane: LaneId, zxids: &[u64]) -> Vec<EventId> {
        let concerns = |event: &TraceEvent| zxids.iter().any(|zxid| event.concerns(*zxid));
        let now = self.trace.events.last().map(|event| event.step);
        let of_lane = |(_, event): &(EventId, &TraceEvent)| {
            event.lane == lane && !event.is_heartbeat() && event.kind != Kind::Dropped
        };
        let here: Vec<(EventId, &TraceEvent)> = self.trace.numbered().filter(of_lane).collect();
        let mut found: Vec<EventId> = here
            .iter()
            .rev()
            .filter(|(_, event)| Some(event.step) == now || concerns(event))
            .take(CAUSES_MAX)
            .map(|(id, _)| *id)
            .collect();
        if found.is_empty() {
            found.extend(here.last().map(|(id, _)| *id));
        }
        found
    }
}

/// Labels each event of a single transaction with that transaction's session and path.
fn add_sessions_and_paths(events: &mut [TraceEvent], ledger: &Ledger) {
    let subjects: SortedMap<u64, (i64, Option<String>)> = ledger
        .entries()
        .iter()
        .filter_map(|entry| match &entry.record.body {
            RecordBody::Txn(payload) => txn::read(payload).ok(),
            RecordBody::Marker | RecordBody::Config(_) => None,
        })
        .map(|entry| (entry.zxid, (entry.session, path_of(&entry.change))))
        .collect();
    for event in events {
        let Some((first, last)) = event.zxids.filter(|_| event.kind != Kind::Settled) else {
            continue;
        };
        let Some((session, path)) = subjects.get(&last).filter(|_| first == last) else {
            continue;
        };
        event.session = event
            .session
            .or(Some(*session).filter(|session| *session != 0));
        if event.path.is_none() {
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
    let mut open: SortedMap<(LaneId, Kind), usize> = SortedMap::new();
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
        );
        let event = recorder.trace.events.last().expect("it is there");
        assert_eq!((event.kind, event.lane), (Kind::Violation, 0));
        assert_eq!(event.causes, [0, 3]);
    }
}
