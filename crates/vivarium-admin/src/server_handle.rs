//! Lets the HTTP ports run queries on the server thread, which also serves ZooKeeper clients. Each
//! queue pauses after a query in proportion to its duration, which caps the queue's share of that
//! thread.
//!
//! Each kind of request has its own queue, which pauses after a query to keep its share:
//!
//! - Health probes: `/livez`, `/readyz`, and the commands `ruok`, `is_read_only`, `server_stats`,
//!   `leader` and `zabstate`.
//! - Scrapes: `/metrics` and `monitor`.
//! - Reports, or general queries: `connections`, `dump`, `stats`, `watches`, `watches_by_path`, and
//!   the console's znodes.
//! - Brief queries: the other commands, and the console's overview.
//!
//! A probe waits for the queries that the server is running, but never for the pause after another
//! kind. Probes that wait together share one query, and those queries are at most 0.1 s apart.

mod counts;
mod health;
mod status;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use health::Health;

use crate::http::Response;
use replica::io::RestoreError;
use replica::{AuditEntry, Command, Notice, Replica, RestoreStep};
use server_metrics::ProcessCounts;
use shell_core::{Clock, Inspector, ServerEvent};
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
    counts: std::sync::Mutex<ProcessCounts>,
    /// For queries that may take long.
    general: Queue,
    /// For metrics, which walk every quota, and must not wait for the pause after a report.
    scrapes: Queue,
    /// For queries whose cost does not grow with the data.
    brief: Queue,
    /// For [`Health`] alone. A probe that waits makes the server seem dead.
    probes: Queue,
    /// The latest answer to the probes, and when it was taken.
    health: Mutex<Option<(Instant, Arc<Health>)>>,
    /// For the super user's commands.
    privileged: Queue,
}

/// A queue of queries, which the server's thread runs one at a time.
#[derive(Debug)]
struct Queue {
    /// When the next query may start.
    next_start: Arc<Mutex<Instant>>,
    /// The pause after a query, as a multiple of the query's duration.
    pause_factor: u32,
    pause_max: Duration,
    /// Whether it also pauses while there is no session. The super user's queue does not: there is no
    /// client to spare, and a pause would only lengthen the outage that a restore ends.
    pauses_without_sessions: bool,
}

impl Queue {
    fn new(pause_factor: u32) -> Queue {
        Queue {
            next_start: Arc::new(Mutex::new(Instant::ZERO)),
            pause_factor,
            pause_max: Duration::MAX,
            pauses_without_sessions: true,
        }
    }

    fn brief() -> Queue {
        Queue {
            pause_max: BRIEF_PAUSE_MAX,
            ..Queue::new(BRIEF_PAUSE_FACTOR)
        }
    }
}

/// Why a query could not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unavailable {
    /// The server is loading its data.
    Starting,
    /// The server's thread did not respond in time.
    TimedOut,
}

impl ServerHandle {
    /// A handle to a server that has not started yet.
    pub(crate) fn new() -> ServerHandle {
        ServerHandle(Arc::new(Inner {
            inspector: OnceLock::new(),
            clock: Clock::start(),
            counts: std::sync::Mutex::default(),
            general: Queue::new(GENERAL_PAUSE_FACTOR),
            scrapes: Queue::new(SCRAPE_PAUSE_FACTOR),
            brief: Queue::brief(),
            probes: Queue::brief(),
            health: Mutex::default(),
            privileged: Queue {
                pauses_without_sessions: false,
                ..Queue::new(PRIVILEGED_PAUSE_FACTOR)
            },
        }))
    }

    /// Attaches the server once it has started.
    pub fn started(&self, inspector: Inspector) {
        let before = self.0.inspector.set(inspector);
        before.expect("a server starts once");
    }

    /// Runs `query` on the server's thread. Clients wait meanwhile, so it should only copy values.
    /// However many requests arrive, their queries take at most 5% of the thread's time.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.query_in(|inner| &inner.general, query).await
    }

    /// As [`ServerHandle::query`], for all the metrics.
    pub(crate) async fn scrape<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.query_in(|inner| &inner.scrapes, query).await
    }

    /// As [`ServerHandle::query`], for a query of a few microseconds, which does not wait behind
    /// longer ones.
    pub(crate) async fn query_briefly<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.query_in(|inner| &inner.brief, query).await
    }

    /// As [`ServerHandle::query`], for the super user, who may take a quarter of the thread's time,
    /// or all of it while there is no session.
    pub(crate) async fn query_privileged<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.query_in(|inner| &inner.privileged, query).await
    }

    async fn query_in<T: Send + 'static>(
        &self,
        queue: fn(&Inner) -> &Queue,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        let (queue, clock) = (queue(&self.0), self.0.clock);
        let inspector = self.0.inspector.get().ok_or(Unavailable::Starting)?;
        // A request that is cancelled up to here leaves the queue, so the limit on connections
        // bounds the queue's length.
        let mut next_start = Arc::clone(&queue.next_start).lock_owned().await;
        // Even a sleep of no length waits for the timer's next millisecond.
        if *next_start > clock.now() {
            sleep(clock.until(*next_start)).await;
        }
        let always_pauses = queue.pauses_without_sessions;
        let (reply, receiver) = oneshot::channel();
        inspector.inspect(move |replica| {
            let began = clock.now();
            let answer = query(replica);
            let has_sessions = !replica.sessions().is_empty() || replica.local_sessions_open() > 0;
            let charged = (always_pauses || has_sessions).then(|| clock.now().since(began));
            // The asking task may have ended.
            let _ = reply.send((answer, charged.unwrap_or_default()));
        });
        let (pause_factor, pause_max) = (queue.pause_factor, queue.pause_max);
        // A separate task, so that the pause applies even if the request is cancelled.
        let task = tokio::spawn(async move {
            let (answer, took) = timeout(TIMEOUT, receiver).await.ok()?.ok()?;
            *next_start = clock.now() + pause_max.min(took * pause_factor);
            Some(answer)
        });
        task.await.ok().flatten().ok_or(Unavailable::TimedOut)
    }

    /// Proposes one batch of restore operations, and waits for its outcome.
    pub(crate) async fn restore(&self, steps: Vec<RestoreStep>) -> Result<Zxid, RestoreError> {
        let inspector = self.0.inspector.get().ok_or(RestoreError::Unknown)?;
        let (done, outcome) = oneshot::channel();
        // The caller may have timed out.
        inspector.submit_restore(steps, |result| done.send(result).unwrap_or_default());
        outcome.await.unwrap_or(Err(RestoreError::Unknown))
    }

    /// Writes an entry to the audit log, if there is one.
    pub(crate) fn audit(&self, entry: AuditEntry) {
        if let Some(inspector) = self.0.inspector.get() {
            inspector.report(ServerEvent::Replica(Notice::Audit(entry)));
        }
    }

    /// Passes an operator's command to the server.
    pub(crate) fn command(&self, command: Command) {
        if let Some(inspector) = self.0.inspector.get() {
            inspector.command(command);
        }
    }
}

impl Unavailable {
    pub(crate) fn message(self) -> &'static str {
        match self {
            Unavailable::Starting => "the server is loading its data",
            Unavailable::TimedOut => "the server is not responding",
        }
    }
}

impl From<Unavailable> for Response {
    fn from(why: Unavailable) -> Response {
        Response::text(503, why.message())
    }
}

const TIMEOUT: Duration = Duration::from_secs(5);
/// These factors limit general queries to 3% of the server thread's time, scrapes to 1%, brief
/// queries and probes to 0.5% each, and the super user to 25%.
const GENERAL_PAUSE_FACTOR: u32 = 33;
const SCRAPE_PAUSE_FACTOR: u32 = 99;
const BRIEF_PAUSE_FACTOR: u32 = 199;
const PRIVILEGED_PAUSE_FACTOR: u32 = 3;
/// The pause after half a millisecond. A brief query takes longer only if the thread was
/// descheduled, and a busy machine must not multiply that delay.
const BRIEF_PAUSE_MAX: Duration = Duration::from_millis(100);
