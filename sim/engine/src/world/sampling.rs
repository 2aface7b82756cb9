//! Samples the state of servers and clients for the debugging trace, which has one lane (timeline)
//! for each of them.

use crate::host::Host;
use crate::workload::client::SimClient;
use crate::world::World;
use replica::Replica;
use sim_oracles::violation::Violation;
use sim_trace::trace::{LaneId, Recorder, ServerRole, ServerState, State, Status, Trace};
use zab_core::{LearnerSummary, Role};

impl World {
    /// Samples the lanes that the last event touched, or every lane if `all` is set.
    pub(crate) fn sample_states(&mut self, all: bool) {
        let Some(mut recorder) = self.env.notes.recorder.take() else {
            return;
        };
        let net = &self.env.net;
        recorder.sweep(|conn| net.ends(conn).is_none());
        if all {
            recorder.cuts(|from, to, port| net.is_blocked(from, to, port));
        }
        let lanes = if all {
            (0..recorder.global_lane()).collect()
        } else {
            recorder.touched()
        };
        for lane in lanes {
            self.sample_lane(lane, &mut recorder);
        }
        self.env.notes.recorder = Some(recorder);
    }

    fn sample_lane(&self, lane: LaneId, recorder: &mut Recorder) {
        let index = usize::from(lane);
        let servers = self.ensemble.hosts.len();
        if let Some(host) = self.ensemble.hosts.get(index) {
            recorder.disk_seen(index, &host.disk);
            let on_disk = recorder.on_disk(index);
            recorder.state(lane, State::Server(Box::new(trace_state(host, on_disk))));
        } else if let Some(client) = self.workload.clients.get(index - servers) {
            recorder.state(lane, State::Client(SimClient::trace_state(client)));
        }
    }

    /// Ends the recording, and returns it if the run was recorded.
    pub(crate) fn take_trace(&mut self, violation: Option<&Violation>) -> Option<Box<Trace>> {
        self.sample_states(true);
        let mut recorder = self.env.notes.recorder.take()?;
        Some(Box::new(
            recorder.finish(violation, &self.ensemble.oracles.ledger),
        ))
    }
}

fn trace_state(host: &Host, on_disk: u64) -> ServerState {
    let (inputs, disk_operations) = host.queues();
    let state = ServerState {
        starts: host.process,
        on_disk,
        inputs,
        disk_operations,
        ..ServerState::default()
    };
    match host.replica() {
        Some(replica) if host.is_active() => running_state(replica, Status::Up, &state),
        Some(replica) => running_state(replica, Status::Paused, &state),
        None => state,
    }
}

pub fn running_state(replica: &Replica, status: Status, state: &ServerState) -> ServerState {
    let observed = replica.observe();
    let zab = &observed.zab;
    let (role, leader) = match zab.role {
        Role::Looking => (ServerRole::Looking, None),
        Role::LeadingPrepare { .. } => (ServerRole::PreparingToLead, None),
        Role::Leading { .. } => (ServerRole::Leading, None),
        Role::FollowingPrepare { leader } => (ServerRole::Joining, Some(leader.0)),
        Role::Following { leader, .. } => (ServerRole::Following, Some(leader.0)),
    };
    ServerState {
        status,
        role: Some(role),
        leader,
        phase: format!("{:?}", zab.phase).to_lowercase(),
        standing: format!("{:?}", zab.standing).to_lowercase(),
        accepted: zab.accepted.0,
        current: zab.current.0,
        logged: zab.last.0,
        durable: zab.durable.0,
        committed: zab.committed.0,
        applied: observed.applied.0,
        window_start: zab.window_start.0,
        vote: zab
            .vote
            .map(|vote| (vote.epoch.0, vote.zxid.0, vote.leader.0)),
        round: zab.round,
        learners: zab.learners.iter().map(describe_learner).collect(),
        sessions: observed.sessions.len(),
        nodes: observed.tree.node_count(),
        ..state.clone()
    }
}

fn describe_learner(learner: &LearnerSummary) -> String {
    format!(
        "s{} {}: sent {:?}, acked {:?}{}",
        learner.server.0,
        format!("{:?}", learner.state).to_lowercase(),
        learner.sent,
        learner.acked,
        if learner.counted { "" } else { ", not counted" }
    )
}
