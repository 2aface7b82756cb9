//! Opens, replaces and closes the shell's ZooKeeper session, and runs commands on it with a
//! timeout.

use crate::arguments::ShellArguments;
use crate::four_letter;
use crate::status::memory_warning;
use crate::stderr::err;
use crate::zkcli::commands::Call;
use crate::zkcli::failure::Failure;
use crate::zkcli::handles::Handles;
use crate::zkcli::reply::Reply;
use crate::zkcli::run;
use futures::stream::BoxStream;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time;
use vivarium_client::tls::Connector;
use vivarium_client::{
    Addresses, BlockingClient, Client, ConnectSettings, ConnectionState, ErrorCode, OpenError,
    ReadOnlyServers, WatchedEvent, ZnodePath,
};

/// How long a failed command waits for each server to say whether the memory is full.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct ShellSession {
    servers: String,
    settings: ConnectSettings,
    tls: Option<Connector>,
    /// Whether to keep retrying while no server is available.
    waits: bool,
    handles: Option<Handles>,
    event_task: Option<JoinHandle<()>>,
}

impl ShellSession {
    pub(crate) fn new(arguments: &ShellArguments) -> Result<ShellSession, Failure> {
        let timeout = Duration::from_millis(u64::from(arguments.timeout.max(1)));
        let mut settings = ConnectSettings::default();
        settings.session_timeout = timeout;
        settings.connect_within = timeout;
        if arguments.read_only {
            settings.read_only_servers = ReadOnlyServers::Accepted;
        }
        let options = &arguments.session;
        options.apply(&mut settings).map_err(Failure::Sentence)?;
        let tls = options.tls_options().map_err(Failure::Sentence)?;
        let tls = tls.as_ref().map(Connector::new).transpose();
        Ok(ShellSession {
            tls: tls.map_err(|error| Failure::Sentence(error.to_string()))?,
            servers: arguments.server.clone(),
            settings,
            waits: arguments.wait,
            handles: None,
            event_task: None,
        })
    }

    /// The connection string, for the prompt.
    pub(crate) fn servers(&self) -> &str {
        &self.servers
    }

    pub(crate) fn request_bytes_max(&self) -> usize {
        self.settings.frame_bytes_max
    }

    /// The state, for the prompt.
    pub(crate) fn state(&self) -> &'static str {
        let handles = self.handles.as_ref();
        match handles.map(|handles| handles.root.session().state) {
            Some(ConnectionState::Connected) => "CONNECTED",
            Some(ConnectionState::ConnectedReadOnly) => "CONNECTEDREADONLY",
            Some(ConnectionState::Connecting) => "CONNECTING",
            Some(ConnectionState::Over(_)) | None => "CLOSED",
        }
    }

    /// Sets the connection string of the next session.
    pub(crate) fn set_servers(&mut self, servers: &str) {
        self.servers = servers.to_owned();
    }

    /// Replaces the session. If no server is available, the new one keeps connecting in the
    /// background.
    pub(crate) fn connect(&mut self) -> Result<(), Failure> {
        self.end_session();
        let addresses = Addresses::parse(&self.servers).map_err(OpenError::from)?;
        let servers = addresses.servers.join(",");
        let root = BlockingClient::start(&servers, self.settings.clone())?;
        let chroot = addresses.chroot.unwrap_or_else(ZnodePath::root);
        self.handles = Some(Handles::new(root, chroot));
        self.wait_connected()
    }

    /// Blocks until the session is connected. Fails if no server is available or the session has
    /// ended.
    pub(crate) fn wait_connected(&self) -> Result<(), Failure> {
        let client = &self.handles()?.root;
        let attempts = async {
            let deadline = time::Instant::now() + self.settings.connect_within;
            loop {
                match time::timeout_at(deadline, client.connected()).await {
                    Ok(Err(OpenError::Unserved(_)))
                        if self.waits && time::Instant::now() < deadline =>
                    {
                        time::sleep(RETRY_PAUSE).await;
                    }
                    Ok(connected) => return connected.map_err(Failure::from),
                    Err(_) => return Err(OpenError::Unserved(client.faults().await).into()),
                }
            }
        };
        client.wait(self.with_wait_notice(client, attempts))
    }

    fn handles(&self) -> Result<&Handles, Failure> {
        let closed = || Failure::Sentence("Not connected: enter `connect`".to_owned());
        self.handles.as_ref().ok_or_else(closed)
    }

    /// The events of the session; `None` without a session.
    pub(crate) fn events(&self) -> Option<BoxStream<'static, WatchedEvent>> {
        self.handles.as_ref().map(Handles::events)
    }

    /// Runs the task that shows the events of the session.
    #[expect(
        clippy::async_yields_async,
        reason = "the task is spawned here and awaited later"
    )]
    pub(crate) fn spawn_event_printer(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let handles = self.handles.as_ref();
        self.event_task = handles.map(|handles| handles.root.wait(async { tokio::spawn(task) }));
    }

    pub(crate) fn run(&self, call: &Call) -> Result<Reply, Failure> {
        let handles = self.handles()?;
        let timeout = self.settings.connect_within;
        // A recursive command may exceed the timeout as long as the session stays connected.
        let keep_waiting = || {
            let state = handles.root.session().state;
            let is_served = matches!(
                state,
                ConnectionState::Connected | ConnectionState::ConnectedReadOnly
            );
            is_served && call.is_recursive()
        };
        let outcome = handles.root.wait(async {
            let run = with_renewed_timeout(run::run(handles, call), timeout, keep_waiting);
            match self.with_wait_notice(&handles.root, run).await {
                Some(Err(failure)) if failure.code() == Some(ErrorCode::NoNode) => {
                    let missing = time::timeout(timeout, handles.missing_chroot()).await;
                    Err(missing.ok().flatten().unwrap_or(failure))
                }
                Some(outcome) => outcome,
                None => Err(Failure::Sentence(format!(
                    "no response within {} ms; the command may still take effect",
                    timeout.as_millis()
                ))),
            }
        });
        let code = outcome.as_ref().err().and_then(Failure::code);
        if matches!(
            code,
            Some(ErrorCode::QuotaExceeded | ErrorCode::BadArguments)
        ) {
            self.warn_of_full_memory();
        }
        outcome
    }

    /// The memory limit has no error code of its own, so a server has to be asked.
    fn warn_of_full_memory(&self) {
        let tls = self.tls.as_ref();
        let servers = four_letter::servers(&self.servers);
        // Apache would log the query as an error.
        let is_vivarium = |server: &&String| {
            four_letter::ask_by(tls, server, "srvr", DIAGNOSIS_TIMEOUT)
                .is_ok_and(|answer| answer.contains("vivarium"))
        };
        let report = servers
            .iter()
            .filter(is_vivarium)
            .find_map(|server| four_letter::ask_ensemble(tls, server, DIAGNOSIS_TIMEOUT).ok());
        if let Some(shortage) = report.and_then(|report| report.memory_shortage) {
            err(&memory_warning(&shortage));
        }
    }

    /// Awaits `work`. If it is slow because the session is disconnected, prints the reason.
    async fn with_wait_notice<T>(&self, client: &Client, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        if let Ok(done) = time::timeout(NOTICE_DELAY, &mut work).await {
            return done;
        }
        if client.session().state == ConnectionState::Connecting {
            let faults = client.faults().await;
            let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
            err(&format!("waiting for a server: {}", faults.join("; ")));
        }
        work.await
    }

    /// Lists a znode's children for tab completion. Returns nothing on an error or a timeout.
    pub(crate) fn children(&self, path: &str) -> Vec<String> {
        let Some(handles) = &self.handles else {
            return Vec::new();
        };
        let asked = handles.root.wait(async {
            time::timeout(COMPLETION_TIMEOUT, handles.chrooted.get_children(path)).await
        });
        asked
            .ok()
            .and_then(Result::ok)
            .map_or_default(|children| children.names)
    }

    /// Ends the session after its last event was shown.
    pub(crate) fn end_session(&mut self) {
        let Some(handles) = self.handles.take() else {
            return;
        };
        let event_task = self.event_task.take();
        handles.root.wait(async {
            // A timeout is harmless: the server then lets the session expire.
            let end = async {
                handles.root.close().await;
                if let Some(event_task) = event_task {
                    let _ = event_task.await;
                }
            };
            let _ = time::timeout(CLOSE_TIMEOUT, end).await;
        });
    }
}

/// Waits for `work`, restarting the timeout as long as `keep_waiting` is true. Returns `None` on a
/// timeout.
async fn with_renewed_timeout<T>(
    work: impl Future<Output = T>,
    timeout: Duration,
    keep_waiting: impl Fn() -> bool,
) -> Option<T> {
    let mut work = std::pin::pin!(work);
    loop {
        match time::timeout(timeout, &mut work).await {
            Ok(done) => return Some(done),
            Err(_) if keep_waiting() => {}
            Err(_) => return None,
        }
    }
}

const NOTICE_DELAY: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn the_timeout_restarts_while_the_condition_holds() {
        let (end, on_end) = oneshot::channel();
        let end = Cell::new(Some(end));
        // The work finishes after the first timeout.
        let keep_waiting = || end.take().is_some_and(|end| end.send(()).is_ok());
        let worked = with_renewed_timeout(on_end, Duration::ZERO, keep_waiting).await;
        assert_eq!(worked, Some(Ok(())));
        let stuck = with_renewed_timeout(future::pending::<()>(), Duration::ZERO, || false);
        assert_eq!(stuck.await, None);
    }
}
