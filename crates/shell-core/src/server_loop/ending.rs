//! The one way in which a server ends, whether it is stopped, fails, panics or loses its runtime.

use super::ServerLoop;
use crate::event::ServerEvent;
use crate::failure::ServerFailure;
use crate::io::Io;
use crate::reporter::Reporter;
use replica::Notice;
use replica::io::{Input, Output};
use std::ops::{Deref, DerefMut};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::{mem, thread};

/// Owns a server loop, and [ends the server](crate#how-a-server-ends) when it is dropped.
///
/// Dropping `I` must close the shell's queue, and wait for its file operations. So the drop blocks,
/// and an async shell calls [`Running::end`] and then drops this on another thread.
pub struct Running<I: Io> {
    /// `None` only during the drop.
    parts: Option<(ServerLoop<I>, Ended)>,
    outcome: Option<Result<(), ServerFailure>>,
}

type Ended = Box<dyn FnOnce(Result<(), ServerFailure>) + Send>;

impl<I: Io> Running<I> {
    /// `ended` is called last, when the directories and ports are free. Unless [`Running::end`] has
    /// given it an outcome, the server has panicked or lost its runtime.
    pub fn new(
        server: ServerLoop<I>,
        ended: impl FnOnce(Result<(), ServerFailure>) + Send + 'static,
    ) -> Running<I> {
        Running {
            parts: Some((server, Box::new(ended))),
            outcome: None,
        }
    }

    /// Calls [`ServerLoop::hang_up`] and closes the ports, without waiting for the disk. After a
    /// clean stop, the disk first gets the tasks of [`Input::ShutDown`].
    pub fn end(&mut self, outcome: Result<(), ServerFailure>) {
        if outcome.is_ok() {
            self.step(Input::ShutDown);
        }
        self.outcome = Some(outcome);
        self.hang_up();
        self.io.listen(Vec::new());
    }
}

impl<I: Io> Drop for Running<I> {
    fn drop(&mut self) {
        let (mut server, ended) = self.parts.take().expect("it is dropped once");
        let outcome = match self.outcome.take() {
            _ if thread::panicking() => Err(ServerFailure::Panicked),
            Some(outcome) => outcome,
            None => Err(ServerFailure::RuntimeGone),
        };
        server.hang_up();
        // The sink goes last, because an owner may learn of the end from a channel that it holds.
        let mut reporter = mem::replace(&mut server.reporter, Reporter::new(drop));
        let freed = catch_unwind(AssertUnwindSafe(|| {
            if outcome.is_ok() {
                return server.finish_files(&mut reporter);
            }
            let _replica = { server }.replica;
            if matches!(outcome, Err(ServerFailure::Panicked)) {
                // A recording notes a panic only if it is dropped during one.
                resume_unwind(Box::new(()));
            }
        }));
        drop(reporter);
        ended(freed.map_or(Err(ServerFailure::Panicked), |()| outcome));
    }
}

impl<I: Io> Deref for Running<I> {
    type Target = ServerLoop<I>;

    fn deref(&self) -> &ServerLoop<I> {
        &self.parts.as_ref().expect("it is not being dropped").0
    }
}

impl<I: Io> DerefMut for Running<I> {
    fn deref_mut(&mut self) -> &mut ServerLoop<I> {
        &mut self.parts.as_mut().expect("it is not being dropped").0
    }
}

impl<I: Io> ServerLoop<I> {
    /// Stops serving for good: reports the role `Looking`, drops the waiting queries, and closes
    /// all connections without notifying the replica.
    pub fn hang_up(&mut self) {
        self.reporter.end();
        self.queries.clear();
        self.restores.clear();
        self.evictions.clear();
        self.sockets.clear();
    }

    /// Waits for the file updates in progress, and runs those that are queued behind them.
    /// Otherwise a stop just after two quick reconfigurations leaves the older list in the file.
    fn finish_files(mut self, reporter: &mut Reporter) {
        drop(self.io);
        let Some(write) = self.file_writer else {
            return;
        };
        let mut outcomes = mem::take(&mut *self.written.outcomes());
        while let Some((ticket, why)) = outcomes.pop() {
            let outcome = why.as_deref().map_or(Ok(()), Err);
            let input = Input::FileUpdated { ticket, outcome };
            self.replica.step(self.now, self.wall, input);
            while let Some(output) = self.replica.poll_vectored() {
                if let Output::UpdateFile { ticket, update } = output {
                    outcomes.push((ticket, write(&update).err().map(|it| it.to_string())));
                } else if let Output::Notice(notice @ Notice::FileNotUpdated { .. }) = output {
                    reporter.report(ServerEvent::Replica(notice));
                }
            }
        }
    }
}
