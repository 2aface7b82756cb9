//! A server's inputs: bytes, connections, completed disk operations and timers.

use super::{Context, Host, Purpose, Step, Waiting, origin};
use crate::panics;
use replica::io::Input;
use replica::{ConnId, PeerPort, Replica, accepted_link};
use sim_core::internal::{ConnNumber, Domain, Port, Side, SocketEvent, SocketIo};
use sim_oracles::rule::Rule;
use sim_oracles::service::Traffic;
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use sim_trace::trace::Recorder;
use wal::FreeSpace;

impl Host {
    pub(crate) fn on_socket_event(&mut self, event: SocketEvent, cx: &mut Context<'_>) {
        if event.process == self.process && self.replica.is_some() {
            if let SocketIo::Accepted(Port::Election | Port::Quorum) = event.io {
                self.add_peer_link(event.conn, event.side, cx);
            }
            self.inbox.push_back(Waiting::Socket(event));
            self.wake(cx);
        }
    }

    /// The replica's deadline may have come.
    pub(crate) fn timer(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        self.timer_due = None;
        self.run(cx)
    }

    /// Handles one batch of waiting inputs, then the due timers.
    pub(crate) fn run(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        self.run_due = false;
        if !self.is_active() {
            return Ok(Step::Alive);
        }
        let now = cx.queue.now();
        let batch = cx.settings.batch_max.max(1);
        let mut taken = 0;
        while taken < batch {
            let Some(waiting) = self.inbox.pop_front() else {
                break;
            };
            taken += 1;
            if let Step::Crashes(crash) = self.take(waiting, cx)? {
                return Ok(Step::Crashes(crash));
            }
        }
        let key = (self.process_key(), self.batches);
        self.batches += 1;
        let (low, high) = cx.settings.input_cost;
        let cost = cx.noise.range(Domain::Cost, key, low, high);
        self.busy_until = now + cost * (taken + 1) * self.cpu_slowdown;
        let step = self.drain(cx)?;
        self.finish_step(step, cx)
    }

    pub(super) fn take_now(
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
                self.out_of_space
                    .take_if(|directory| *directory == free.directory);
                cx.notes.record(|recorder| {
                    recorder.disk_completion_received(self.index, FreeSpace::TASK);
                });
                cx.oracles.on_out_of_space(self.index);
                self.handle(Input::DiskFull(free), cx)
            }
            Waiting::Disk { id, bytes } => {
                cx.notes
                    .record(|recorder| recorder.disk_completion_received(self.index, id));
                self.handle(Input::DiskDone { id, bytes }, cx)
            }
            Waiting::Socket(SocketEvent { conn, side, io, .. }) => {
                let purpose = self.purposes.get(&conn).copied();
                cx.notes.record(|recorder| match &io {
                    SocketIo::Bytes(bytes) => {
                        recorder.received(self.index, conn, side.other(), bytes.len());
                    }
                    SocketIo::Closed if purpose.is_some() => recorder.lost(self.index, conn),
                    SocketIo::Closed
                    | SocketIo::Accepted(_)
                    | SocketIo::Connected
                    | SocketIo::Sent(_) => {
                        recorder.handles_nothing();
                    }
                });
                match (io, purpose) {
                    (SocketIo::Accepted(port), None) => self.accept(conn, side, port, cx),
                    (SocketIo::Connected, Some(Purpose::Link(link))) => {
                        self.records.connected(link);
                        self.handle(Input::PeerConnected { link }, cx)
                    }
                    (SocketIo::Bytes(bytes), Some(Purpose::Link(link))) => {
                        let bytes = &bytes;
                        if let Some(end) = self.peer_links.get(&conn).copied() {
                            cx.oracles
                                .on_peer_read(self.index, cx.queue.now(), end, bytes);
                        }
                        self.handle(Input::PeerBytes { link, bytes }, cx)
                    }
                    (SocketIo::Bytes(bytes), Some(Purpose::Client(conn))) => self.handle(
                        Input::ClientBytes {
                            conn,
                            bytes: &bytes,
                        },
                        cx,
                    ),
                    (SocketIo::Sent(bytes), Some(Purpose::Client(conn))) => {
                        self.handle(Input::ClientSent { conn, bytes }, cx)
                    }
                    (SocketIo::Closed, Some(Purpose::Link(link))) => {
                        self.purposes.remove(&conn);
                        self.links.remove(&link);
                        self.peer_links.remove(&conn);
                        cx.oracles.on_peer_lost(self.index, cx.queue.now(), conn);
                        self.handle(Input::PeerClosed { link }, cx)
                    }
                    (SocketIo::Closed, Some(Purpose::Client(id))) => {
                        self.purposes.remove(&conn);
                        self.show_traffic(id, Traffic::ClosedByClient, cx)?;
                        self.conns.remove(&id);
                        self.handle(Input::ClientClosed { conn: id }, cx)
                    }
                    // Late events of a closed connection, and send progress on peer links, which the server does not
                    // use.
                    (
                        SocketIo::Accepted(_)
                        | SocketIo::Connected
                        | SocketIo::Bytes(_)
                        | SocketIo::Sent(_)
                        | SocketIo::Closed,
                        _,
                    ) => Ok(Step::Alive),
                }
            }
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
        let peer_port = match port {
            Port::Election => PeerPort::Election,
            Port::Quorum => PeerPort::Quorum,
            Port::Client => {
                self.clients += 1;
                let id = ConnId(self.clients);
                self.purposes.insert(conn, Purpose::Client(id));
                self.conns.insert(id, conn);
                let origin = origin(cx.net, conn);
                let port = 1024 + u16::try_from(conn % 60_000).expect("below 60 000");
                let (conn, ip) = (id, origin.ip);
                let step = self.handle(Input::ClientConnected { conn, ip, port }, cx)?;
                let has_certificates = step == Step::Alive && cx.settings.probes.is_some();
                return match origin.subject.filter(|_| has_certificates) {
                    Some(subject) => self.handle(Input::ClientCertificate { conn, subject }, cx),
                    None => Ok(step),
                };
            }
        };
        let link = accepted_link(self.accepted);
        self.accepted += 1;
        self.records.connected(link);
        self.purposes.insert(conn, Purpose::Link(link));
        self.links.insert(link, (conn, side));
        self.handle(
            Input::PeerAccepted {
                link,
                port: peer_port,
                ip: cx
                    .net
                    .ends(conn)
                    .map(|(from, _, _)| cx.net.location(from).ip()),
            },
            cx,
        )
    }

    pub(super) fn drain(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        let now = cx.queue.now();
        cx.notes.record(Recorder::handles_all);
        let step = self.apply_outputs(cx)?;
        if step != Step::Alive {
            return Ok(step);
        }
        let due = self.replica.as_ref().and_then(Replica::next_deadline);
        if due.is_some_and(|due| due <= self.clock.local(now)) {
            let step = self.handle(Input::Timeout, cx)?;
            if step != Step::Alive {
                return Ok(step);
            }
        }
        let step = self.handle(Input::BatchEnd, cx)?;
        self.after_batch(step, cx)
    }

    pub(super) fn finish_step(
        &mut self,
        step: Step,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        if step == Step::Alive {
            cx.oracles.on_batch_end(self.index, cx.queue.now());
            self.answer_kerberos_tokens();
            self.set_timer(cx);
            if !self.inbox.is_empty() {
                self.wake(cx);
            }
        }
        Ok(step)
    }

    pub(super) fn handle(
        &mut self,
        input: Input<'_>,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let now = cx.queue.now();
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        self.show_input(&input, cx)?;
        let Some(replica) = self.replica.as_mut() else {
            return Ok(Step::Alive);
        };
        self.records.input(local, wall, &input);
        Rule::NoServerPanic.checked();
        if let Err(panic) = panics::catch(|| replica.step(local, wall, input)) {
            let seen = format!("{} panicked: {panic}", server_name(self.index));
            return Err(Rule::NoServerPanic.violated(seen).server(self.index));
        }
        self.apply_outputs(cx)
    }
}
