//! Records a replica's inputs and outputs for later replay. Entries are encoded into a buffer,
//! which is handed over to a shared queue after each batch of inputs. A writer thread drains that
//! queue to disk.

use crate::digest;
use crate::entry::{Ending, Entry, FORMAT_VERSION, Moment, RecordedInput, file_key};
use crate::secrets::Redactor;
use crate::session_passwords::SessionPasswords;
use replica::io::{Input, Output};
use replica::{Replica, Settings, StartError};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;
use wal::{Disk, DiskOp, File};
use zk_types::{Instant, WallTime};

/// Records one run of a server. The server never waits for the recorder and never fails because of
/// it: a recording that falls behind ends.
#[derive(Debug)]
pub struct Recorder {
    buffer: Vec<u8>,
    moment: Moment,
    output_hash: u64,
    outputs_since_hash: u32,
    secrets: Redactor,
    session_passwords: SessionPasswords,
    pending: Arc<Pending>,
    has_stopped: bool,
    reason_taken: bool,
}

/// Recorded entries that are not written to a file yet.
#[derive(Debug, Default)]
pub struct Pending {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    bytes: Vec<u8>,
    recorder_done: bool,
    writer_done: bool,
    stop_reason: Option<String>,
}

impl Recorder {
    /// A recorder, and the queue of its entries.
    pub fn new() -> (Recorder, Arc<Pending>) {
        let pending = Arc::new(Pending::default());
        let recorder = Recorder {
            buffer: Vec::new(),
            moment: Moment::default(),
            output_hash: 0,
            outputs_since_hash: 0,
            secrets: Redactor::default(),
            session_passwords: SessionPasswords::default(),
            pending: Arc::clone(&pending),
            has_stopped: false,
            reason_taken: false,
        };
        (recorder, pending)
    }

    /// Returns why recording has stopped, once.
    pub fn take_reason(&mut self) -> Option<String> {
        if !self.has_stopped || self.reason_taken {
            return None;
        }
        self.reason_taken = true;
        self.pending.lock().stop_reason.clone()
    }

    /// Recovers and starts a replica, as [`Replica::start`] does.
    ///
    /// # Errors
    /// Those of [`Replica::start`].
    pub fn start<D: Disk>(
        &mut self,
        settings: impl Into<Settings>,
        disk: &mut D,
        now: Instant,
        wall: WallTime,
    ) -> Result<Replica, StartError<D::Error>>
    where
        D::Error: core::fmt::Debug + core::fmt::Display,
    {
        let settings = settings.into();
        self.begin(&settings, now, wall);
        let recorder = self;
        Replica::start(settings, &mut RecordingDisk { disk, recorder }, now, wall)
    }

    fn begin(&mut self, settings: &Settings, now: Instant, wall: WallTime) {
        self.moment = Moment::new(now, wall);
        self.secrets = Redactor::new(settings.config.auth.digest);
        self.session_passwords = SessionPasswords::new(settings, wall);
        let mut settings = settings.clone();
        settings.config.auth = settings.config.auth.without_passwords();
        settings.peer_auth = settings.peer_auth.without_passwords();
        let settings = serde_json::to_string(&settings).expect("settings are valid JSON");
        self.push(&Entry::Start {
            form: FORMAT_VERSION,
            moment: self.moment,
            settings: &settings,
        });
    }

    /// Records an input, before the replica has it.
    pub fn record_input(&mut self, now: Instant, wall: WallTime, input: &Input<'_>) {
        let moment = Moment::new(now, wall);
        let (local, wall) = moment.since(self.moment);
        self.moment = moment;
        let mut recorded = RecordedInput::of(input);
        let redacted;
        if let Input::ClientClosed { conn } = *input {
            self.secrets.forget(conn);
            self.session_passwords.forget(conn);
        }
        if let Input::ClientConnected { .. } = input
            && let Some(hash) = self.session_passwords.draw()
        {
            self.push(&Entry::DrawnPassword(hash.0));
        }
        if let Input::ClientBytes { conn, bytes } = *input
            && !self.has_stopped
        {
            let replaced = self.session_passwords.replace_in_input(conn, bytes);
            if let Some(hash) = replaced.as_ref().and_then(|replaced| replaced.hash) {
                self.push(&Entry::PresentedPassword(conn.0, hash.0));
            }
            let replaced = replaced.map(|replaced| replaced.bytes);
            let bytes = replaced.as_deref().unwrap_or(bytes);
            let (digests, redacted_copy) = self.secrets.redact(conn, bytes);
            for id in &digests {
                self.push(&Entry::Digest(conn.0, id));
            }
            redacted = redacted_copy.or(replaced);
            if let Some(bytes) = &redacted {
                recorded = RecordedInput::ClientBytes(conn.0, bytes);
            }
        }
        self.push(&Entry::Input {
            local,
            wall,
            recorded,
        });
    }

    /// Records an output.
    pub fn record_output(&mut self, output: &Output) {
        if self.has_stopped {
            return;
        }
        let replaced = self.session_passwords.replace_in_output(output);
        let output = replaced.as_ref().unwrap_or(output);
        let Some((seen, hash)) = digest::summarise(output) else {
            return self.push(&Entry::Notice(&digest::text(output)));
        };
        self.output_hash = digest::extend_hash(self.output_hash, hash);
        self.push(&Entry::Output(seen));
        self.outputs_since_hash += 1;
        if self.outputs_since_hash == CHAIN_EVERY {
            self.outputs_since_hash = 0;
            self.push(&Entry::Chain(self.output_hash));
        }
    }

    /// Makes the recorded entries available to the writing thread.
    pub fn hand_over(&mut self) {
        let pending = Arc::clone(&self.pending);
        self.enqueue(&pending, pending.lock());
    }

    /// As [`Recorder::hand_over`], but waits briefly if the queue is half full. Only recovery may
    /// wait like this.
    fn hand_over_blocking(&mut self) {
        let pending = Arc::clone(&self.pending);
        let full =
            |state: &mut State| state.bytes.len() > QUEUE_BYTES_MAX / 2 && !state.writer_done;
        let waited = pending
            .changed
            .wait_timeout_while(pending.lock(), START_TIMEOUT, full);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        self.enqueue(&pending, state);
    }

    fn enqueue(&mut self, pending: &Pending, mut state: MutexGuard<'_, State>) {
        if state.writer_done {
            self.has_stopped = true;
        } else if state.bytes.len() + self.buffer.len() > QUEUE_BYTES_MAX {
            state.stop_reason = Some("it is written more slowly than the server works".to_owned());
            state.recorder_done = true;
            self.has_stopped = true;
            pending.changed.notify_all();
        } else {
            let wake = state.bytes.len() < WAKE_BYTES;
            state.bytes.extend_from_slice(&self.buffer);
            if wake && state.bytes.len() >= WAKE_BYTES {
                pending.changed.notify_all();
            }
        }
        self.buffer.clear();
        self.buffer.shrink_to(WAKE_BYTES);
    }

    pub(crate) fn push(&mut self, entry: &Entry<'_>) {
        if self.has_stopped {
            return;
        }
        postcard::to_extend(entry, &mut self.buffer).expect("encoding into a Vec cannot fail");
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        if self.has_stopped {
            return;
        }
        self.push(&Entry::Chain(self.output_hash));
        self.push(&Entry::End(if thread::panicking() {
            Ending::ServerPanicked
        } else {
            Ending::ServerEnded
        }));
        self.hand_over();
        let pending = Arc::clone(&self.pending);
        let mut state = pending.lock();
        state.recorder_done = true;
        pending.changed.notify_all();
        // Waits for the writing thread: the process may exit at once.
        let unwritten = |state: &mut State| !state.writer_done;
        let _ = pending
            .changed
            .wait_timeout_while(state, SHUTDOWN_TIMEOUT, unwritten);
    }
}

impl Pending {
    fn lock(&self) -> MutexGuard<'_, State> {
        // Each change is a single statement, so the state is consistent even if the lock is
        // poisoned.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for [`WAKE_BYTES`] or for [`WRITE_EVERY`]. Returns the pending bytes, and whether more
    /// may follow.
    pub(crate) fn take(&self) -> (Vec<u8>, bool) {
        let keep_waiting =
            |state: &mut State| state.bytes.len() < WAKE_BYTES && !state.recorder_done;
        let waited = self
            .changed
            .wait_timeout_while(self.lock(), WRITE_EVERY, keep_waiting);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let bytes = std::mem::take(&mut state.bytes);
        self.changed.notify_all();
        (bytes, !state.recorder_done)
    }

    /// Collects all bytes until the recorder has finished.
    #[cfg(test)]
    pub(crate) fn take_all(&self) -> Vec<u8> {
        let mut all = Vec::new();
        loop {
            let (bytes, has_more) = self.take();
            all.extend(bytes);
            if !has_more {
                self.close(None);
                return all;
            }
        }
    }

    /// Called when the writer thread stops.
    pub(crate) fn close(&self, why: Option<String>) {
        let mut state = self.lock();
        state.writer_done = true;
        state.stop_reason = state.stop_reason.take().or(why);
        state.bytes = Vec::new();
        self.changed.notify_all();
    }
}

/// Begins the text of a disk error that [`Disk::is_unreadable`].
pub(crate) const UNREADABLE: &str = "unreadable sector: ";

/// Records a disk's results during recovery.
struct RecordingDisk<'a, D> {
    disk: &'a mut D,
    recorder: &'a mut Recorder,
}

impl<D: Disk> RecordingDisk<'_, D>
where
    D::Error: core::fmt::Display,
{
    fn finish_operation<T>(&mut self, answer: Result<T, D::Error>) -> Result<T, D::Error> {
        if let Err(error) = &answer {
            let kind = if D::is_unreadable(error) {
                UNREADABLE
            } else {
                ""
            };
            let why = format!("{kind}{error}");
            self.recorder.push(&Entry::DiskFailed { why: &why });
        }
        self.recorder.hand_over_blocking();
        answer
    }
}

impl<D: Disk> Disk for RecordingDisk<'_, D>
where
    D::Error: core::fmt::Display,
{
    type Error = D::Error;

    fn is_unreadable(error: &D::Error) -> bool {
        D::is_unreadable(error)
    }

    fn list(&mut self) -> Result<Vec<(File, u64)>, D::Error> {
        let answer = self.disk.list();
        if let Ok(files) = &answer {
            let files = files.iter().map(|(file, bytes)| (file_key(file), *bytes));
            self.recorder.push(&Entry::Listed {
                files: files.collect(),
            });
        }
        self.finish_operation(answer)
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, D::Error> {
        let answer = self.disk.run(op);
        if let Ok(bytes) = &answer {
            let length = bytes.iter().rposition(|byte| *byte != 0);
            let length = length.map_or(0, |last| last + 1);
            self.recorder.push(&Entry::Ran {
                op: digest::hash_disk_op(op),
                zeros: bytes.len() - length,
                bytes: &bytes[..length],
            });
        }
        self.finish_operation(answer)
    }

    fn take_back(&mut self, bytes: Vec<u8>) {
        self.disk.take_back(bytes);
    }
}

/// The interval of writes to the file. A killed process loses the entries of one interval.
const WRITE_EVERY: Duration = Duration::from_millis(20);
/// The queue size that wakes the writer thread early.
const WAKE_BYTES: usize = 1 << 20;
const QUEUE_BYTES_MAX: usize = 64 << 20;
const START_TIMEOUT: Duration = Duration::from_secs(2);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(500);
/// The number of outputs between two [`Entry::Chain`] entries.
const CHAIN_EVERY: u32 = 1024;
