//! Feeds socket events, disk completions and timers to a server's state machine.
//!
//! Inputs wait in the host's inbox until `run_batch` delivers them. Any input can trigger a planned
//! crash, so these methods return a [`Step`] that says whether the server is still alive. The
//! `cx.notes.record` calls only link causes to effects in the debugging trace.

use super::{ConnKind, Context, Host, Step, Waiting, catch_panic, origin};
use replica::io::Input;
use replica::{ConnId, PeerPort, Replica, accepted_link};
use sim_environment::{ConnNumber, Domain, Port, Side, SocketEvent, SocketIo};
use sim_oracles::rule::Rule;
use sim_oracles::service::Traffic;
use sim_oracles::violation::Violation;
use sim_script::fault::CrashKind;
use sim_trace::trace::Recorder;

impl Host {
    /// Queues an event, unless it is addressed to a process that has crashed.
    pub(crate) fn on_socket_event(&mut self, event: SocketEvent, cx: &mut Context<'_>) {
        if event.process == self.process && self.replica.is_some() {
            if let SocketIo::Accepted(Port::Election | Port::Quorum) = event.io {
                self.add_peer_link(event.conn, event.side, cx);
            }
            self.inbox.push_back(Waiting::Socket(event));
            self.wake(cx);
        }
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        self.timer_due = None;
        if cx.settings.crowd.is_some() {
            // A long turn delays timers too, including those of heartbeats.
            self.wake(cx);
            return Ok(Step::Alive);
        }
        self.run_batch(cx)
    }

    /// Delivers one batch of inputs, and charges simulated CPU time for it.
    pub(crate) fn run_batch(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        self.is_batch_scheduled = false;
        if !self.is_active() {
            return Ok(Step::Alive);
        }
        let now = cx.queue.now();
        let batch_max = cx.settings.batch_max.max(1);
        let mut delivered = 0;
        while delivered < batch_max {
            let Some(waiting) = self.next_input() else {
                break;
            };
            delivered += 1;
            if let Step::Crashes(crash) = self.deliver_or_defer(waiting, cx)? {
                return Ok(Step::Crashes(crash));
            }
        }
        let key = (self.process_key(), self.batches);
        self.batches += 1;
        let (low, high) = cx.settings.input_cost;
        let cost = cx.noise.range(Domain::Cost, key, low, high);
        self.busy_until = now + cost * (delivered + 1) * self.cpu_slowdown;
        let step = self.end_batch(cx)?;
        self.schedule_next_step(step, cx)
    }

    /// Translates an inbox entry into an [`Input`], and passes it to `handle`.
    pub(super) fn deliver(
        &mut self,
        waiting: Waiting,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        match waiting {
            Waiting::Kerberos(link, answer) => {
                self.handle(Input::PeerKerberos { link, answer }, cx)
            }
            Waiting::ClientKerberos(conn, answer) => {
                self.handle(Input::ClientKerberos { conn, answer }, cx)
            }
            Waiting::File(ticket, update) => {
                cx.notes.record(Recorder::handles_nothing);
                self.update_file(ticket, update, cx)
            }
            Waiting::DiskFull(free) => {
                self.log_lacks_space |= free.log_waits;
                self.out_of_space
                    .take_if(|directory| *directory == free.directory);
                cx.notes.record(Recorder::handles_nothing);
                cx.oracles.on_out_of_space(self.index);
                self.handle(Input::DiskFull(free), cx)
            }
            Waiting::Disk { lane, id, bytes } => {
                self.log_lacks_space &= lane != super::disk_lanes::LOG_LANE;
                cx.notes
                    .record(|recorder| recorder.disk_completion_received(self.index, id));
                let step = self.handle(Input::DiskDone { id, bytes }, cx)?;
                if !self.must_stop {
                    return Ok(step);
                }
                if self.disk.external_changes() == 0 && !cx.oracles.is_corrupt(self.index) {
                    return Err(Rule::Restart
                        .violated("an intact snapshot could not be loaded".to_owned())
                        .server(self.index));
                }
                Ok(Step::Crashes(
                    self.disk_crash(CrashKind::Refusal, cx.settings),
                ))
            }
            Waiting::Socket(event) => self.deliver_socket_event(event, cx),
        }
    }

    fn deliver_socket_event(
        &mut self,
        event: SocketEvent,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let SocketEvent { conn, side, io, .. } = event;
        let kind = self.conn_kinds.get(&conn).copied();
        cx.notes.record(|recorder| match &io {
            SocketIo::Bytes(bytes) => {
                recorder.received(self.index, conn, side.other(), bytes.len());
            }
            SocketIo::Closed if kind.is_some() => recorder.lost(self.index, conn),
            SocketIo::Closed | SocketIo::Accepted(_) | SocketIo::Connected | SocketIo::Sent(_) => {
                recorder.handles_nothing();
            }
        });
        match (io, kind) {
            (SocketIo::Accepted(port), None) => self.accept(conn, side, port, cx),
            (SocketIo::Connected, Some(ConnKind::Peer(link))) => {
                self.records.connected(link);
                self.handle(Input::PeerConnected { link }, cx)
            }
            (SocketIo::Bytes(bytes), Some(ConnKind::Peer(link))) => {
                let bytes = &bytes;
                if let Some(end) = self.peer_links.get(&conn).copied() {
                    cx.oracles
                        .on_peer_read(self.index, cx.queue.now(), end, bytes);
                }
                self.handle(Input::PeerBytes { link, bytes }, cx)
            }
            (SocketIo::Bytes(bytes), Some(ConnKind::Client(conn))) => {
                let bytes = &bytes;
                self.handle(Input::ClientBytes { conn, bytes }, cx)
            }
            (SocketIo::Sent(bytes), Some(ConnKind::Client(conn))) => {
                self.handle(Input::ClientSent { conn, bytes }, cx)
            }
            (SocketIo::Closed, Some(ConnKind::Peer(link))) => {
                self.conn_kinds.remove(&conn);
                self.links.remove(&link);
                self.peer_links.remove(&conn);
                cx.oracles.on_peer_lost(self.index, cx.queue.now(), conn);
                self.handle(Input::PeerClosed { link }, cx)
            }
            (SocketIo::Closed, Some(ConnKind::Client(id))) => {
                self.conn_kinds.remove(&conn);
                self.observe_traffic(id, Traffic::ClosedByClient, cx)?;
                self.conns.remove(&id);
                self.handle(Input::ClientClosed { conn: id }, cx)
            }
            // Ignore late events of closed connections, and send progress on peer links.
            _ => Ok(Step::Alive),
        }
    }

    fn accept(
        &mut self,
        conn: ConnNumber,
        side: Side,
        port: Port,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        cx.net.accepted(self.index, port);
        let port = match port {
            Port::Election => PeerPort::Election,
            Port::Quorum => PeerPort::Quorum,
            Port::Client => {
                self.accepted_clients += 1;
                let id = ConnId(self.accepted_clients);
                self.conn_kinds.insert(conn, ConnKind::Client(id));
                self.conns.insert(id, conn);
                let origin = origin(cx.net, conn);
                let port = 1024 + u16::try_from(conn % 60_000).expect("below 60 000");
                let (conn, ip) = (id, origin.ip);
                let step = self.handle(Input::ClientConnected { conn, ip, port }, cx)?;
                // Probes also test that a server without x509 ignores their certificates.
                let has_certificates = step == Step::Alive
                    && (cx.settings.policy.has_x509 || cx.settings.probes.is_some());
                return match origin.subject.filter(|_| has_certificates) {
                    Some(subject) => self.handle(Input::ClientCertificate { conn, subject }, cx),
                    None => Ok(step),
                };
            }
        };
        let link = accepted_link(self.accepted_peers);
        self.accepted_peers += 1;
        self.records.connected(link);
        self.conn_kinds.insert(conn, ConnKind::Peer(link));
        self.links.insert(link, (conn, side));
        let ends = cx.net.ends(conn);
        let ip = ends.map(|(dialler, _, _)| cx.net.location(dialler).ip());
        self.handle(Input::PeerAccepted { link, port, ip }, cx)
    }

    /// Fires the server's timer if it is due, and sends `BatchEnd`.
    pub(super) fn end_batch(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        let now = cx.queue.now();
        cx.notes.record(Recorder::handles_all);
        let step = self.apply_outputs(cx)?;
        if step != Step::Alive {
            return Ok(step);
        }
        let due = self.replica.as_ref().and_then(Replica::next_deadline);
        if due.is_some_and(|due| due <= self.clock.local(now)) {
            self.charge_work(cx)?;
            let step = self.handle(Input::Timeout, cx)?;
            if step != Step::Alive {
                return Ok(step);
            }
        }
        let step = self.handle(Input::BatchEnd, cx)?;
        self.deliver_deferred(step, cx)
    }

    pub(super) fn schedule_next_step(
        &mut self,
        step: Step,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        if step == Step::Alive {
            if let Some(crash) = self.take_clean_stop(cx) {
                return self.stop_cleanly(crash, cx);
            }
            self.charge_work(cx)?;
            self.check_memory(cx)?;
            self.check_invariants()?;
            cx.oracles.on_batch_end(self.index, cx.queue.now());
            self.answer_kerberos_tokens(cx.queue.now());
            self.set_timer(cx);
            if !self.inbox.is_empty() {
                self.wake(cx);
            }
        }
        Ok(step)
    }

    /// Steps the state machine with one input, and carries out its outputs.
    pub(super) fn handle(
        &mut self,
        input: Input<'_>,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let now = cx.queue.now();
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        self.observe_input(&input, cx)?;
        let Some(replica) = self.replica.as_mut() else {
            return Ok(Step::Alive);
        };
        self.last_input_at = now;
        self.records.input(local, wall, &input);
        Rule::NoServerPanic.checked();
        catch_panic(self.index, || replica.step(local, wall, input))?;
        cx.oracles
            .set_withdrawn(self.index, replica.has_withdrawn());
        cx.oracles
            .set_calling_back(self.index, replica.links().has_callback());
        self.apply_outputs(cx)
    }
}
