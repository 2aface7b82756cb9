//! Reports a server's client traffic and role changes to `oracles.service`, which checks how
//! clients are served.

use super::{Context, Host, Waiting};
use replica::io::{Input, Output};
use replica::{ConnId, HoldFailure, MemoryPressure, Need, Notice, Reading};
use sim_environment::{ConnNumber, Micros, Port, Side};
use sim_oracles::service::{Eviction, Process, RoleChange, Status, Traffic};
use sim_oracles::violation::Violation;
use sim_script::members::id;
use zab_core::io::Note;
use zk_types::Standing;

impl Process for Host {
    fn status(&self, now: Micros) -> Option<Status> {
        let replica = self.replica()?;
        let members = replica.members();
        Some(Status {
            applied: replica.applied().0,
            is_applying: replica.is_applying(),
            is_loading: self.is_reloading(),
            snapshot: replica.newest_snapshot().map(|id| id.zxid.0),
            wall_ms: self.clock.wall(now).0,
            is_member: !replica.is_unlisted()
                && (members.is_empty() || members.get(replica.config().me).is_some()),
            is_migrating: replica.migration().is_some(),
        })
    }

    fn has_empty_queues(&self) -> bool {
        self.is_active() && self.queues() == (0, 0)
    }

    fn awaits_kerberos(&self, conn: ConnNumber) -> bool {
        let mut answers = self.tokens.iter().map(|(_, it)| it).chain(&self.inbox);
        answers.any(
            |it| matches!(it, Waiting::ClientKerberos(id, _) if self.conns.get(id) == Some(&conn)),
        )
    }

    fn has_due_timer(&self, now: Micros) -> bool {
        let deadline = self.replica().and_then(|replica| replica.next_deadline());
        deadline.is_some_and(|deadline| deadline <= self.clock.local(now))
    }

    fn last_input_at(&self) -> Micros {
        self.last_input_at
    }

    fn has_durable_log(&self) -> bool {
        self.replica()
            .map(|replica| replica.summary())
            .is_some_and(|zab| zab.durable == zab.last)
    }

    fn has_its_data(&self) -> bool {
        self.replica()
            .filter(|replica| !replica.has_withdrawn() && !self.is_reloading())
            .is_some_and(|replica| replica.summary().standing == Standing::Member)
    }

    fn delays_reconfiguration_of(&self, sender: usize) -> bool {
        self.replica()
            .is_some_and(|replica| replica.reconfiguring_servers().any(|it| it == id(sender)))
    }

    fn peer_conns(&self) -> impl Iterator<Item = ConnNumber> {
        self.links.values().map(|(conn, _)| *conn)
    }

    fn sessions(&self) -> impl Iterator<Item = (i64, i32)> {
        let sessions = self
            .replica()
            .into_iter()
            .flat_map(|replica| replica.sessions().iter());
        sessions.map(|(id, timeout_ms)| (id.0, timeout_ms))
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the others do not concern clients"
)]
impl Host {
    pub(super) fn observe_input(
        &self,
        input: &Input<'_>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        match *input {
            Input::ClientConnected { conn, ip, .. } => {
                self.observe_traffic(conn, Traffic::Accepted(ip), cx)
            }
            Input::ClientBytes { conn, bytes } => {
                self.observe_traffic(conn, Traffic::Received(bytes), cx)
            }
            Input::ClientSent { conn, bytes } => {
                self.observe_traffic(conn, Traffic::Flushed(bytes), cx)
            }
            Input::PeerBytes { link, bytes } => {
                if let Some((conn, _)) = self.links.get(&link) {
                    cx.oracles.service.peer_received(*conn, bytes.len());
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn observe_output(
        &mut self,
        output: &Output,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        match output {
            Output::ClientSend { conn, bytes } => {
                self.observe_traffic(*conn, Traffic::Sent(bytes), cx)?;
            }
            Output::ClientClose { conn } | Output::ClientCut { conn } => {
                self.observe_traffic(*conn, Traffic::ClosedByServer, cx)?;
            }
            Output::ClientResetOnClose { conn } => {
                self.observe_traffic(*conn, Traffic::Reset, cx)?;
            }
            Output::ClientReading {
                conn,
                reading: Reading::Paused,
            } => self.observe_traffic(*conn, Traffic::Paused, cx)?,
            Output::ClientReading { conn, .. } => {
                self.observe_traffic(*conn, Traffic::Resumed, cx)?;
            }
            Output::PeerSend { link, bytes } => {
                if let Some(&(conn, side)) = self.links.get(link) {
                    match cx.net.ends(conn) {
                        Some((_, _, Port::Election | Port::Client)) => {}
                        ends => {
                            let dialled =
                                ends.map(|(_, to, _)| to).filter(|_| side == Side::Dialler);
                            cx.oracles
                                .service
                                .peer_sent(self.index, conn, dialled, bytes.len());
                        }
                    }
                }
            }
            Output::Notice(Notice::Memory(MemoryPressure::Disconnected {
                conn,
                bytes,
                watch_bytes,
                ..
            })) => {
                let pool = self
                    .replica()
                    .expect("only a running server reports")
                    .client_memory();
                let eviction = Eviction {
                    bytes: *bytes,
                    has_watches: *watch_bytes > 0,
                    pool_used: pool.used + bytes,
                    pool_capacity: pool.capacity,
                };
                self.observe_traffic(*conn, Traffic::Evicted(eviction), cx)?;
            }
            Output::Notice(Notice::Role(role)) => {
                let now = cx.queue.now();
                let replica = self
                    .replica
                    .as_mut()
                    .expect("only a running server reports");
                let unconfirmed = self
                    .clock
                    .local(now)
                    .micros_since(replica.hooks().confirmed_at());
                let change = RoleChange {
                    role: *role,
                    applied: replica.applied().0,
                    unconfirmed: if replica.members().is_empty() {
                        0
                    } else {
                        unconfirmed
                    },
                    voters: replica.members().voters().count(),
                    sync_timeout: cx.settings.timing(self.index).tick
                        * u64::from(replica.config().sync_limit),
                    outstanding_max: replica.config().outstanding_max,
                };
                cx.oracles.service.role_changed(self.index, now, change);
            }
            Output::Notice(
                Notice::Removed
                | Notice::Admitted
                | Notice::Diverged { .. }
                | Notice::Waiting {
                    need: Need::Cutover,
                    ..
                }
                | Notice::Note(Note::DiskStalled)
                | Notice::ConnectionsClosed {
                    why: HoldFailure::Snapshot | HoldFailure::NotServing,
                    ..
                },
            ) => cx.oracles.service.dismisses_clients(self.index),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn observe_traffic(
        &self,
        conn: ConnId,
        traffic: Traffic<'_>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        match self.conns.get(&conn) {
            Some(conn) => cx
                .oracles
                .service
                .traffic(self.index, *conn, cx.queue.now(), traffic),
            None => Ok(()),
        }
    }
}
