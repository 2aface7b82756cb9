//! A server as the ports for operators see it.

use crate::http::Response;
use replica::io::RestoreError;
use replica::{Command, Replica, RestoreStep};
use shell_std::{Clock, Inspector};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Mutex, oneshot};
use tokio::time::{sleep, timeout};
use zk_types::Instant;
use zk_types::Zxid;

/// A server that may still be starting.
#[derive(Clone, Debug)]
pub struct ServerHandle(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    inspector: OnceLock<Inspector>,
    clock: Clock,
    /// For questions whose answers may be long.
    views: Turn,
    /// For probes and metrics, which must not wait behind a long answer: whoever asks takes the server for dead then.
    signs: Turn,
    /// For what the super user waits for.
    work: Turn,
}

/// A queue of questions to the server's thread, which answers one at a time.
#[derive(Debug)]
struct Turn {
    /// From when on the server's thread may be asked again.
    free_at: Mutex<Instant>,
    /// How much longer the server's thread is left alone than it was asked.
    pause_per_look: u32,
}

impl Turn {
    fn new(pause_per_look: u32) -> Turn {
        Turn {
            free_at: Mutex::new(Instant::ZERO),
            pause_per_look,
        }
    }
}

/// Why there is no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Silence {
    /// The server still reads its data.
    Starting,
    /// The server's thread does not react.
    Late,
}

impl ServerHandle {
    /// A server that will start.
    pub(crate) fn new() -> ServerHandle {
        ServerHandle(Arc::new(Inner {
            inspector: OnceLock::new(),
            clock: Clock::start(),
            views: Turn::new(PAUSE_PER_VIEW),
            signs: Turn::new(PAUSE_PER_SIGN),
            work: Turn::new(PAUSE_PER_WORK),
        }))
    }

    /// The server has started.
    pub fn started(&self, inspector: Inspector) {
        let before = self.0.inspector.set(inspector);
        before.expect("a server starts once");
    }

    /// What `look` finds out. Clients of the ensemble wait while the server's thread runs `look`, so it
    /// copies values and does nothing else; and however many programs ask, the thread spends a twentieth of
    /// its time on them at most.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Silence> {
        self.ask_in(|inner| &inner.views, look).await
    }

    /// As [`ServerHandle::ask`], for what takes no more than some microseconds: does not wait until the thread has recovered
    /// from longer questions.
    pub(crate) async fn ask_briefly<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Silence> {
        self.ask_in(|inner| &inner.signs, look).await
    }

    /// As [`ServerHandle::ask`], for a part of what the super user waits for. Others cannot ask for that, so it may take a
    /// quarter of the thread's time.
    pub(crate) async fn ask_at_work<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Silence> {
        self.ask_in(|inner| &inner.work, look).await
    }

    async fn ask_in<T: Send + 'static>(
        &self,
        turn: fn(&Inner) -> &Turn,
        look: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Silence> {
        let inner = Arc::clone(&self.0);
        // The pause has to be kept even if whoever asks is gone by then.
        let asked = tokio::spawn(async move { inner.ask(turn(&inner), look).await });
        asked.await.map_err(|_| Silence::Late)?
    }

    /// Proposes one batch of restore operations, and waits for its outcome.
    pub(crate) async fn restore(&self, steps: Vec<RestoreStep>) -> Result<Zxid, RestoreError> {
        let inspector = self.0.inspector.get().ok_or(RestoreError::Unknown)?;
        let (done, outcome) = oneshot::channel();
        // The caller may have timed out.
        inspector.submit_restore(steps, |result| done.send(result).unwrap_or_default());
        outcome.await.unwrap_or(Err(RestoreError::Unknown))
    }

    /// Tells the server what an operator asks for.
    pub(crate) fn command(&self, command: Command) {
        if let Some(inspector) = self.0.inspector.get() {
            inspector.command(command);
        }
    }
}

impl Inner {
    async fn ask<T: Send + 'static>(
        &self,
        turn: &Turn,
        look: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Silence> {
        let clock = &self.clock;
        let inspector = self.inspector.get().ok_or(Silence::Starting)?;
        let mut free_at = turn.free_at.lock().await;
        sleep(clock.until(*free_at)).await;
        let (found, on_found) = oneshot::channel();
        let own = *clock;
        inspector.inspect(move |replica| {
            let began = own.now();
            let answer = look(replica);
            // The asking task may have ended.
            let _ = found.send((answer, own.now().since(began)));
        });
        let found = timeout(PATIENCE, on_found).await;
        let (answer, took) = found
            .map_err(|_| Silence::Late)?
            .map_err(|_| Silence::Late)?;
        *free_at = clock.now() + took * turn.pause_per_look;
        Ok(answer)
    }
}

impl Silence {
    /// The reason for whoever asked.
    pub(crate) fn sentence(self) -> &'static str {
        match self {
            Silence::Starting => "the server is loading its data",
            Silence::Late => "the server is not responding",
        }
    }
}

impl From<Silence> for Response {
    fn from(silence: Silence) -> Response {
        Response::sentence(503, silence.sentence())
    }
}

const PATIENCE: Duration = Duration::from_secs(5);
/// With these pauses views take a twenty-fifth of the thread's time at most, and signs of life a hundredth: a twentieth
/// together.
const PAUSE_PER_VIEW: u32 = 24;
const PAUSE_PER_SIGN: u32 = 99;
const PAUSE_PER_WORK: u32 = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use shell_std::{DataDirectories, ServerSettings, WhenMissing};
    use vivarium_server::Hosted;
    use zk_types::ServerId;

    #[tokio::test]
    async fn neither_a_probe_nor_the_super_user_waits_behind_a_long_view() {
        let home = tempfile::tempdir().unwrap();
        let directories = DataDirectories::open(home.path(), home.path(), WhenMissing::Create);
        let mut settings =
            ServerSettings::new(replica::Config::new(ServerId(1)), directories.unwrap());
        settings.client_address = ([127, 0, 0, 1], 0).into();
        let server = Hosted::start(settings).unwrap();
        let subject = ServerHandle::new();
        subject.started(server.inspector());
        let long = |_: &Replica| {
            let clock = Clock::start();
            while clock.now().since(Instant::ZERO) < Duration::from_millis(300) {
                std::hint::spin_loop();
            }
        };
        // The next view has to wait for seven seconds after this one.
        subject.ask(long).await.unwrap();
        let probe = timeout(PATIENCE, subject.ask_briefly(|_| ()));
        assert_eq!(probe.await, Ok(Ok(())));
        // What the super user waits for goes on within a second.
        subject.ask_at_work(long).await.unwrap();
        let next = timeout(PATIENCE, subject.ask_at_work(|_| ()));
        assert_eq!(next.await, Ok(Ok(())));
        server.stop().await.unwrap();
    }
}
