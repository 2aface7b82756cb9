//! Faults that have an effect only if something else happens later.

use super::Playback;
use crate::environment::Environment;
use crate::host::Host;
use sim_environment::{ConnNumber, IoFault, Micros, Side, SocketEvent, SocketIo};
use sim_script::fault::{Crash, Fault, Task};
use std::collections::BTreeMap;

/// What an injected fault waits for.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Awaited {
    Crash(usize, Crash),
    /// This many more bytes from one side.
    Bytes(ConnNumber, Side, usize),
    /// A server's start before this time.
    Start(usize, Micros),
    /// Any of these dials succeeds.
    Connection(Vec<ConnNumber>),
    /// A server has a quorum connection at this time.
    Link(usize, Micros),
    /// A server reaches the step at which this task is held.
    Step(usize, Task),
    /// One more of a server's disk operations fails with this error.
    DiskFailure {
        server: usize,
        error: IoFault,
        /// How many had failed before.
        failures: u64,
        until: Micros,
    },
}

impl Awaited {
    /// `running` and `open` are the servers and connections from before the fault.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most faults act at once")]
    pub(crate) fn by(
        fault: &Fault,
        running: &[usize],
        open: &[ConnNumber],
        hosts: &[Host],
        env: &Environment,
    ) -> Option<Self> {
        let end = |duration: Micros| (env.queue.now() + duration).min(env.settings.faults_end);
        Some(match *fault {
            Fault::CrashAtOutput { server, crash, .. }
            | Fault::CrashAfterStart { server, crash, .. }
            | Fault::CrashAtFile { server, crash, .. }
            | Fault::CrashInRecovery { server, crash, .. }
            | Fault::DiskError { server, crash, .. } => Awaited::Crash(server, crash),
            Fault::ResetAfter { conn, side, bytes }
            | Fault::BlackholeAfter { conn, side, bytes }
                if bytes > 0 =>
            {
                Awaited::Bytes(env.net.open_by_name(conn)?, side, bytes)
            }
            Fault::SlowCpu {
                server, duration, ..
            }
            | Fault::SlowSyncs {
                server, duration, ..
            }
            | Fault::FillDisk {
                server, duration, ..
            }
            | Fault::StallFiles { server, duration }
                if !running.contains(&server) =>
            {
                Awaited::Start(server, end(duration))
            }
            Fault::IoErrors {
                server,
                error,
                duration,
                ..
            } => Awaited::DiskFailure {
                server,
                error,
                failures: disk_failures(hosts.get(server)?, error),
                until: end(duration),
            },
            Fault::Storm { .. } => {
                let mut dials = env.net.open();
                dials.retain(|conn| Some(conn) > open.last());
                Awaited::Connection(dials)
            }
            Fault::ResetLinks { server, after } => Awaited::Link(server, end(after)),
            Fault::Hold { server, task, .. } => Awaited::Step(server, task),
            _ => return None,
        })
    }

    /// Completes "it was skipped, because …".
    pub(super) fn why_missed(&self) -> &'static str {
        match self {
            Awaited::Crash(..) => "the server never reached the point of the crash",
            Awaited::Bytes(..) => "that many bytes never arrived while the faults lasted",
            Awaited::Start(..) => "the server was down for the whole time",
            Awaited::Connection(_) => "the server accepted none of the connections",
            Awaited::Step(..) => "the server never reached that step while the faults lasted",
            Awaited::Link(..) => "the server had no quorum connection then",
            Awaited::DiskFailure {
                error: IoFault::Full | IoFault::SnapshotsFull,
                ..
            } => {
                "no disk operation failed (the server was down, or needed no new space: write \
                 more than `segment_bytes`, or request a snapshot, while the disk is full)"
            }
            Awaited::DiskFailure { .. } => {
                "no disk operation failed (the server was down, or did not use that part of its \
                 disk: send a write, or request a snapshot, while the fault lasts)"
            }
        }
    }
}

fn disk_failures(host: &Host, error: IoFault) -> u64 {
    let mut counts = BTreeMap::new();
    host.disk.counters().add_to(&mut counts);
    counts.get(error.name()).copied().unwrap_or_default()
}

impl Playback {
    /// Runs after each event, since a server's steps, its recovery and the operator all use a disk.
    pub(crate) fn follow_disks(&mut self, hosts: &[Host], now: Micros) {
        self.awaited.retain_mut(|(it, _)| {
            let Awaited::DiskFailure {
                server,
                error,
                failures,
                until,
            } = it
            else {
                return true;
            };
            // The count goes back if the disk is replaced by an earlier copy.
            let before = std::mem::replace(failures, disk_failures(&hosts[*server], *error));
            *failures <= before || now > *until
        });
    }

    /// A server has crashed within one of its own steps.
    pub(crate) fn on_crash(&mut self, server: usize, crash: Crash) {
        // A later plan replaces an earlier one.
        let plan = Awaited::Crash(server, crash);
        if let Some(index) = self.awaited.iter().rposition(|(it, _)| *it == plan) {
            self.awaited.remove(index);
        }
    }

    pub(crate) fn on_hold(&mut self, server: usize, task: Task) {
        let plan = Awaited::Step(server, task);
        if let Some(index) = self.awaited.iter().position(|(it, _)| *it == plan) {
            self.awaited.remove(index);
        }
    }

    pub(crate) fn on_start(&mut self, server: usize, now: Micros) {
        self.awaited.retain(
            |(it, _)| !matches!(*it, Awaited::Start(of, until) if of == server && now < until),
        );
    }

    pub(crate) fn on_links_reset(&mut self, server: usize, now: Micros) {
        self.awaited
            .retain(|(it, _)| *it != Awaited::Link(server, now));
    }

    pub(crate) fn on_socket_event(&mut self, event: &SocketEvent) {
        // A later byte count replaces an earlier one.
        let reached =
            self.awaited
                .iter_mut()
                .enumerate()
                .rev()
                .find_map(|(index, (it, _))| match (it, &event.io) {
                    (Awaited::Bytes(conn, side, left), SocketIo::Bytes(bytes))
                        if (*conn, side.other()) == (event.conn, event.side) =>
                    {
                        *left = left.saturating_sub(bytes.len());
                        Some((*left == 0).then_some(index))
                    }
                    (Awaited::Connection(dials), SocketIo::Connected) => {
                        dials.contains(&event.conn).then_some(Some(index))
                    }
                    _ => None,
                });
        if let Some(index) = reached.flatten() {
            self.awaited.remove(index);
        }
    }
}
