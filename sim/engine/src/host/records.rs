//! Records a server's inputs, in the order in which the tokio shell would deliver them.

use super::{Context, Host, Purpose, Step, Waiting};
use recording::{RecordTo, Recorder, record};
use replica::io::{Input, Output};
use replica::{Replica, Settings, StartError};
use sim_core::internal::{SocketEvent, SocketIo};
use sim_oracles::collections::SortedSet;
use sim_oracles::violation::Violation;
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
    up: SortedSet<LinkId>,
    late: Vec<SocketEvent>,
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
        // The audit log must not change what a server does, and its requests must all end.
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
        self.up.clear();
        self.late.clear();
    }

    pub(super) fn connected(&mut self, link: LinkId) {
        self.up.insert(link);
    }

    /// Defers the events that a shell delivers after a batch: sent bytes and closed connections.
    pub(super) fn defers(&mut self, event: &SocketEvent, purpose: Option<Purpose>) -> bool {
        let waits = match (&event.io, purpose) {
            (SocketIo::Sent(_), _) | (SocketIo::Closed, Some(Purpose::Client(_))) => true,
            (SocketIo::Closed, Some(Purpose::Link(link))) => self.up.contains(&link),
            (SocketIo::Closed, None)
            | (SocketIo::Accepted(_) | SocketIo::Connected | SocketIo::Bytes(_), _) => false,
        };
        let keeps = waits && self.directory.is_some();
        if keeps {
            self.late.push(event.clone());
        }
        keeps
    }

    /// The deferred events, with the closes last.
    pub(super) fn take_late(&mut self) -> Vec<SocketEvent> {
        let mut late = std::mem::take(&mut self.late);
        late.sort_by_key(|event| event.io == SocketIo::Closed);
        late
    }
}

impl Host {
    pub(super) fn take(
        &mut self,
        waiting: Waiting,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        if let Waiting::Socket(event) = &waiting {
            let purpose = self.purposes.get(&event.conn).copied();
            if self.records.defers(event, purpose) {
                return Ok(Step::Alive);
            }
        }
        self.take_now(waiting, cx)
    }

    /// Delivers the deferred events as a separate batch.
    pub(super) fn after_batch(
        &mut self,
        mut step: Step,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let late = self.records.take_late();
        let any = !late.is_empty();
        for event in late {
            if step == Step::Alive {
                step = self.take_now(Waiting::Socket(event), cx)?;
            }
        }
        if any && step == Step::Alive {
            step = self.handle(Input::BatchEnd, cx)?;
        }
        Ok(step)
    }
}
