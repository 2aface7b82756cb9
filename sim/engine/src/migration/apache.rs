//! A model of an Apache ensemble: one history, and a leader whose uncommitted proposals may be lost
//! with it.
//!
//! ```text
//! Electing --> Syncing --a quorum has the leader's log--> Serving --the leader fails--> Electing
//!    ^            |
//!    +------------+ the new leader fails too, after it has sent uncommitted proposals to its learners
//! ```
//!
//! The old servers' own protocol is not modelled: every server that is up serves the committed
//! state.

mod clients;
mod learners;
mod pipeline;
mod state;

use self::clients::Connection;
use self::learners::Learner;
use self::pipeline::{Lease, Work};
use self::state::{Logged, State};
use crate::event::ApacheEvent;
use crate::host::Context;
use sim_environment::{ConnNumber, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::settings::migration::{Release, Setup, VOTERS, host};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use zk_types::{Epoch, SessionId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Electing,
    Syncing,
    Serving,
    /// The operator has stopped every server.
    Stopped,
}

/// The old ensemble.
#[derive(Clone)]
pub(super) struct Apache {
    setup: Setup,
    first_node: Node,
    rng: Rng,
    has_faults: bool,
    is_up: Vec<bool>,
    phase: Phase,
    leader: usize,
    epoch: Epoch,
    /// Whether the leader has lost its quorum, and has yet to notice.
    is_isolated: bool,
    log: Vec<Logged>,
    committed: State,
    /// The state after the leader's uncommitted proposals.
    proposed: State,
    /// Uncommitted proposals of the last leader that served. Each server has logged a prefix of
    /// them.
    orphans: Vec<Logged>,
    /// How many of them the syncing leader has logged.
    adopted: usize,
    pipeline: VecDeque<Work>,
    leases: BTreeMap<SessionId, Lease>,
    sessions_opened: i64,
    learners: BTreeMap<ConnNumber, Learner>,
    connections: BTreeMap<ConnNumber, Connection>,
}

impl Apache {
    pub(super) fn new(seed: u64, setup: Setup, first_node: Node) -> Apache {
        let is_up = (0..setup.servers()).map(|server| setup.down != Some(server));
        let state = State::new(setup);
        Apache {
            setup,
            first_node,
            rng: Rng::new(seed, Stream::Migration, 1),
            has_faults: false,
            is_up: is_up.collect(),
            phase: Phase::Serving,
            leader: usize::from(setup.down == Some(0)),
            epoch: Epoch(1),
            is_isolated: false,
            log: Vec::new(),
            committed: state.clone(),
            proposed: state,
            orphans: Vec::new(),
            adopted: 0,
            pipeline: VecDeque::new(),
            leases: BTreeMap::new(),
            sessions_opened: 0,
            learners: BTreeMap::new(),
            connections: BTreeMap::new(),
        }
    }

    pub(super) fn node(&self, server: usize) -> Node {
        self.first_node + server
    }

    pub(super) fn knows_containers(&self) -> bool {
        self.setup.release != Release::V3_4
    }

    pub(super) fn begin(&mut self, cx: &mut Context<'_>) {
        self.has_faults = !cx.settings.faults.is_empty();
        for server in 0..self.is_up.len() {
            cx.net.up(self.node(server), 1);
        }
        if let Some(server) = self.setup.down {
            cx.net.process_down(self.node(server));
        }
        cx.queue.after(cx.settings.tick, ApacheEvent::Tick.into());
    }

    pub(super) fn heal(&mut self) {
        self.has_faults = false;
    }

    /// Stops every server for good.
    pub(super) fn stop(&mut self, cx: &mut Context<'_>) {
        self.end_term(cx);
        self.phase = Phase::Stopped;
        for server in 0..self.is_up.len() {
            cx.net.process_down(self.node(server));
        }
    }

    pub(super) fn receive(
        &mut self,
        event: SocketEvent,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let (conn, server) = (event.conn, event.node - self.first_node);
        let leads = server == self.leader && matches!(self.phase, Phase::Syncing | Phase::Serving);
        match event.io {
            SocketIo::Accepted(Port::Client) => self.accept_client(conn, server, cx),
            SocketIo::Accepted(Port::Quorum) if leads => {
                self.learners.insert(conn, Learner::new(cx.queue.now()));
            }
            SocketIo::Accepted(_) | SocketIo::Closed => self.close(conn, cx),
            SocketIo::Bytes(bytes) if self.learners.contains_key(&conn) => {
                self.on_learner_bytes(conn, &bytes, cx)?;
            }
            SocketIo::Bytes(bytes) => self.on_client_bytes(conn, &bytes, cx),
            SocketIo::Connected | SocketIo::Sent(_) => {}
        }
        Ok(())
    }

    pub(super) fn on_event(
        &mut self,
        event: ApacheEvent,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let is_current = |epoch| epoch == self.epoch && self.phase != Phase::Electing;
        match event {
            _ if self.phase == Phase::Stopped => {}
            ApacheEvent::Tick => self.tick(cx),
            ApacheEvent::Commit(epoch) if is_current(epoch) && !self.is_isolated => {
                return self.drain_pipeline(cx);
            }
            ApacheEvent::Establish(epoch) if is_current(epoch) => return self.establish(cx),
            ApacheEvent::Depose(epoch) if is_current(epoch) => self.depose(cx),
            ApacheEvent::Commit(_) | ApacheEvent::Establish(_) | ApacheEvent::Depose(_) => {}
            ApacheEvent::Elect => self.elect(cx),
            ApacheEvent::Restart(server) => {
                self.is_up[server] = true;
                cx.net.up(self.node(server), 1);
            }
        }
        Ok(())
    }

    fn tick(&mut self, cx: &mut Context<'_>) {
        cx.queue.after(cx.settings.tick, ApacheEvent::Tick.into());
        self.ping_learners(cx);
        self.close_idle_connections(cx);
        if self.phase != Phase::Serving {
            return;
        }
        self.expire_sessions(cx);
        if cx.oracles.has_cut_over() && self.rng.percent(20) {
            self.accept_stray_write(cx);
        }
        if self.has_faults && self.rng.percent(4) {
            let server = self.rng.index(self.is_up.len());
            if server == self.leader || self.rng.percent(60) {
                self.isolate_leader(cx);
            } else {
                self.crash(server, cx);
            }
        }
    }

    /// The leader goes on proposing for a while, and commits nothing.
    fn isolate_leader(&mut self, cx: &mut Context<'_>) {
        if !std::mem::replace(&mut self.is_isolated, true) {
            let delay = self.rng.range(1, cx.settings.tick * 3);
            cx.queue
                .after(delay, ApacheEvent::Depose(self.epoch).into());
        }
    }

    /// Does nothing if another server is down: the rest must remain a quorum.
    fn crash(&mut self, server: usize, cx: &mut Context<'_>) {
        if self.is_up.contains(&false) {
            return;
        }
        self.note(server, "crashes", cx);
        self.is_up[server] = false;
        self.connections
            .retain(|_, connection| connection.server != server);
        if self.rng.percent(50) {
            cx.net.process_down(self.node(server));
        } else {
            cx.net.power_off(self.node(server));
        }
        let delay = self.rng.range(1, cx.settings.tick * 10);
        cx.queue.after(delay, ApacheEvent::Restart(server).into());
    }

    fn depose(&mut self, cx: &mut Context<'_>) {
        if self.phase == Phase::Serving {
            let pipeline = std::mem::take(&mut self.pipeline);
            self.orphans = pipeline
                .into_iter()
                .filter_map(Work::into_proposal)
                .collect();
        }
        let text = format!(
            "stops leading, {} proposals are uncommitted",
            self.orphans.len()
        );
        self.note(self.leader, text, cx);
        self.end_term(cx);
        if self.rng.percent(40) {
            self.crash(self.leader, cx);
        }
        let delay = self.rng.range(1, cx.settings.tick * 2);
        cx.queue.after(delay, ApacheEvent::Elect.into());
    }

    fn end_term(&mut self, cx: &mut Context<'_>) {
        (self.phase, self.is_isolated) = (Phase::Electing, false);
        let conns = self.learners.keys().chain(self.connections.keys());
        for conn in conns.copied().collect::<Vec<_>>() {
            self.close(conn, cx);
        }
    }

    fn elect(&mut self, cx: &mut Context<'_>) {
        let voters: Vec<usize> = (0..VOTERS).filter(|server| self.is_up[*server]).collect();
        self.leader = self.rng.pick(&voters);
        self.epoch = self.epoch.successor().expect("runs are short");
        self.phase = Phase::Syncing;
        self.adopted = self.rng.index(self.orphans.len() + 1);
        self.proposed = self.committed.clone();
        for orphan in &self.orphans[..self.adopted] {
            self.proposed.apply(&orphan.header, &orphan.txn);
        }
        let text = format!(
            "is elected for epoch {} with {} uncommitted proposals",
            self.epoch.0, self.adopted
        );
        self.note(self.leader, text, cx);
        let outcome = if self.has_faults && self.rng.percent(40) {
            ApacheEvent::Depose(self.epoch)
        } else {
            ApacheEvent::Establish(self.epoch)
        };
        let delay = self.rng.range(1, cx.settings.tick * 3);
        cx.queue.after(delay, outcome.into());
    }

    /// The leader's log becomes the history, and the other servers truncate theirs to it.
    fn establish(&mut self, cx: &mut Context<'_>) -> Result<(), Violation> {
        let text = format!(
            "leads, {} proposals are truncated",
            self.orphans.len() - self.adopted
        );
        self.note(self.leader, text, cx);
        for orphan in std::mem::take(&mut self.orphans)
            .into_iter()
            .take(self.adopted)
        {
            self.committed.apply(&orphan.header, &orphan.txn);
            self.record_commit(orphan, cx)?;
        }
        (self.phase, self.adopted) = (Phase::Serving, 0);
        self.renew_leases(cx.queue.now());
        self.activate_learners(cx);
        Ok(())
    }

    fn close(&mut self, conn: ConnNumber, cx: &mut Context<'_>) {
        self.learners.remove(&conn);
        self.connections.remove(&conn);
        cx.net.close(conn, Side::Accepter);
    }

    fn note(&self, server: usize, text: impl Display, cx: &mut Context<'_>) {
        let now = cx.queue.now();
        cx.notes
            .add(now, "fault".to_owned(), format!("{} {text}", host(server)));
    }
}
