//! Writes a simulated server's inputs to a recording that can be replayed. The production I/O layer
//! (the tokio shell) delivers some socket events only after a batch, so a recorded host defers
//! those events too.

use super::{ConnKind, Context, Host, Step, Waiting};
use recording::{RecordTo, Recorder, record};
use replica::io::{Input, Output};
use replica::{Replica, Settings, StartError};
use sim_environment::{SocketEvent, SocketIo};
use sim_oracles::violation::Violation;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use wal::Disk;
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

/// Does nothing for a host that is not recorded.
#[derive(Default)]
pub(super) struct Records {
    directory: Option<PathBuf>,
    recorder: Option<Recorder>,
    connected_links: BTreeSet<LinkId>,
    deferred: Vec<SocketEvent>,
}

impl Clone for Records {
    /// A branch of a run is not recorded.
    fn clone(&self) -> Self {
        Records::default()
    }
}

impl Records {
    pub(super) fn new(directory: PathBuf) -> Records {
        Records {
            directory: Some(directory),
            ..Records::default()
        }
    }

    pub(super) fn start<D: Disk>(
        &mut self,
        mut server: Settings,
        disk: &mut D,
        now: Instant,
        wall: WallTime,
    ) -> Result<Replica, StartError<D::Error>>
    where
        D::Error: core::fmt::Debug + core::fmt::Display,
    {
        self.recorder = self.directory.clone().map(|directory| {
            let bytes_max = u64::MAX;
            let recorder: io::Result<Recorder> = record(&RecordTo {
                directory,
                bytes_max,
            });
            recorder.expect("a directory for recordings can be written")
        });
        // Enable the audit log for a quarter of all starts: it must not change behaviour or leak
        // requests.
        server.audits = server.config.seed[0].is_multiple_of(4);
        match &mut self.recorder {
            None => Replica::start(server, disk, now, wall),
            Some(recorder) => recorder.start(server, disk, now, wall),
        }
    }

    pub(super) fn input(&mut self, now: Instant, wall: WallTime, input: &Input<'_>) {
        if let Some(recorder) = &mut self.recorder {
            if matches!(input, Input::BatchEnd) {
                recorder.hand_over();
            }
            recorder.record_input(now, wall, input);
        }
    }

    pub(super) fn output(&mut self, output: &Output) {
        if let Some(recorder) = &mut self.recorder {
            recorder.record_output(output);
        }
    }

    /// Ends the recording, because the process has stopped or a test hook has changed its state.
    pub(super) fn end(&mut self) {
        self.recorder = None;
        self.connected_links.clear();
        self.deferred.clear();
    }

    pub(super) fn connected(&mut self, link: LinkId) {
        self.connected_links.insert(link);
    }

    /// Defers the events that a shell delivers after a batch: sent bytes and closed connections.
    pub(super) fn try_defer(&mut self, event: &SocketEvent, kind: Option<ConnKind>) -> bool {
        let follows_batch = match (&event.io, kind) {
            (SocketIo::Sent(_), _) | (SocketIo::Closed, Some(ConnKind::Client(_))) => true,
            (SocketIo::Closed, Some(ConnKind::Peer(link))) => self.connected_links.contains(&link),
            (SocketIo::Closed, None)
            | (SocketIo::Accepted(_) | SocketIo::Connected | SocketIo::Bytes(_), _) => false,
        };
        let is_deferred = follows_batch && self.directory.is_some();
        if is_deferred {
            self.deferred.push(event.clone());
        }
        is_deferred
    }

    /// The deferred events, with the closes last.
    pub(super) fn take_deferred(&mut self) -> Vec<SocketEvent> {
        let mut deferred = std::mem::take(&mut self.deferred);
        deferred.sort_by_key(|event| event.io == SocketIo::Closed);
        deferred
    }
}

impl Host {
    pub(super) fn deliver_or_defer(
        &mut self,
        waiting: Waiting,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        if let Waiting::Socket(event) = &waiting {
            let kind = self.conn_kinds.get(&event.conn).copied();
            if self.records.try_defer(event, kind) {
                return Ok(Step::Alive);
            }
        }
        self.deliver(waiting, cx)
    }

    /// Delivers the deferred events as a separate batch.
    pub(super) fn deliver_deferred(
        &mut self,
        mut step: Step,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let deferred = self.records.take_deferred();
        let has_deferred = !deferred.is_empty();
        for event in deferred {
            if step == Step::Alive {
                step = self.deliver(Waiting::Socket(event), cx)?;
            }
        }
        if has_deferred && step == Step::Alive {
            step = self.handle(Input::BatchEnd, cx)?;
        }
        Ok(step)
    }
}
