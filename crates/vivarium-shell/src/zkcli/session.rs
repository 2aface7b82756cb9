//! The session of a shell.

use crate::arguments::ShellArguments;
use crate::options::SessionOptions;
use crate::zkcli::answer::Answer;
use crate::zkcli::commands::Call;
use crate::zkcli::err;
use crate::zkcli::failure::Failure;
use crate::zkcli::handles::Handles;
use crate::zkcli::run;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time;
use vivarium_client::{
    Addresses, BlockingClient, Client, ConnectSettings, ConnectionState, ErrorCode, Events,
    OpenError, ZnodePath,
};

/// At most one session at a time.
pub(crate) struct Sessions {
    servers: String,
    settings: ConnectSettings,
    /// Whether to go on trying when no server serves.
    waits: bool,
    handles: Option<Handles>,
    /// The task that shows events.
    showing: Option<JoinHandle<()>>,
}

impl Sessions {
    pub(crate) fn new(
        arguments: &ShellArguments,
        options: &SessionOptions,
    ) -> Result<Sessions, Failure> {
        let timeout = Duration::from_millis(u64::from(arguments.timeout.max(1)));
        let mut settings = ConnectSettings::default();
        settings.session_timeout = timeout;
        settings.connect_within = timeout;
        options.apply(&mut settings).map_err(Failure::Sentence)?;
        Ok(Sessions {
            servers: arguments.server.clone(),
            settings,
            waits: options.wait,
            handles: None,
            showing: None,
        })
    }

    /// The connection string, for the prompt.
    pub(crate) fn servers(&self) -> &str {
        &self.servers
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

    /// Ends the session and begins the next. When no server serves, the session looks for one in the background.
    pub(crate) fn connect(&mut self) -> Result<(), Failure> {
        self.end_session();
        let addresses = Addresses::parse(&self.servers).map_err(OpenError::from)?;
        let servers = addresses.servers.join(",");
        let root = BlockingClient::start(&servers, self.settings.clone())?;
        let chroot = addresses.chroot.unwrap_or_else(ZnodePath::root);
        self.handles = Some(Handles::new(root, chroot));
        self.connected()
    }

    /// Waits until a server serves the session.
    ///
    /// # Errors
    /// When every server was tried in vain, or the session is over.
    pub(crate) fn connected(&self) -> Result<(), Failure> {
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
        client.wait(self.noted(client, attempts))
    }

    fn handles(&self) -> Result<&Handles, Failure> {
        let closed = || Failure::Sentence("Not connected: enter `connect`".to_owned());
        self.handles.as_ref().ok_or_else(closed)
    }

    /// The events of the session; `None` without a session.
    pub(crate) fn events(&self) -> Option<Events> {
        let handles = self.handles.as_ref()?;
        Some(handles.root.wait(handles.view.events()))
    }

    /// Runs the task that shows the events of the session.
    #[expect(
        clippy::async_yields_async,
        reason = "the task goes on when the wait for its start is over"
    )]
    pub(crate) fn show(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let handles = self.handles.as_ref();
        self.showing = handles.map(|handles| handles.root.wait(async { tokio::spawn(task) }));
    }

    pub(crate) fn run(&self, call: &Call) -> Result<Answer, Failure> {
        let handles = self.handles()?;
        let timeout = self.settings.connect_within;
        let goes_on = || {
            let state = handles.root.session().state;
            let is_served = matches!(
                state,
                ConnectionState::Connected | ConnectionState::ConnectedReadOnly
            );
            is_served && call.is_of_subtree()
        };
        handles.root.wait(async {
            let run = with_renewed_timeout(run::run(handles, call), timeout, goes_on);
            match self.noted(&handles.root, run).await {
                Some(Err(failure)) if failure.code() == Some(ErrorCode::NoNode) => {
                    Err(handles.missing_chroot().await.unwrap_or(failure))
                }
                Some(outcome) => outcome,
                None => Err(Failure::Sentence(format!(
                    "no response within {} ms; the command may still take effect",
                    timeout.as_millis()
                ))),
            }
        })
    }

    /// Says why no answer comes while no server serves the session.
    async fn noted<T>(&self, client: &Client, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        if let Ok(done) = time::timeout(SILENCE, &mut work).await {
            return done;
        }
        if client.session().state == ConnectionState::Connecting {
            let faults = client.faults().await;
            let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
            err(&format!("waiting for a server: {}", faults.join("; ")));
        }
        work.await
    }

    /// The children of a node for the completion of paths, none when the server is slow.
    pub(crate) fn children(&self, path: &str) -> Vec<String> {
        let Some(handles) = &self.handles else {
            return Vec::new();
        };
        let asked = handles.root.wait(async {
            time::timeout(COMPLETION_TIMEOUT, handles.view.get_children(path)).await
        });
        asked
            .ok()
            .and_then(Result::ok)
            .map(|children| children.names)
            .unwrap_or_default()
    }

    /// Ends the session after its last event was shown.
    pub(crate) fn end_session(&mut self) {
        let Some(handles) = self.handles.take() else {
            return;
        };
        let showing = self.showing.take();
        handles.root.wait(async {
            // Without an answer the server lets the session expire.
            let end = async {
                handles.root.close().await;
                if let Some(showing) = showing {
                    let _ = showing.await;
                }
            };
            let _ = time::timeout(CLOSE_TIMEOUT, end).await;
        });
    }
}

/// Waits for `work`, restarting the timeout as long as `goes_on` is true. Returns `None` on a timeout.
async fn with_renewed_timeout<T>(
    work: impl Future<Output = T>,
    timeout: Duration,
    goes_on: impl Fn() -> bool,
) -> Option<T> {
    let mut work = std::pin::pin!(work);
    loop {
        match time::timeout(timeout, &mut work).await {
            Ok(done) => return Some(done),
            Err(_) if goes_on() => {}
            Err(_) => return None,
        }
    }
}

const SILENCE: Duration = Duration::from_millis(500);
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
    async fn long_work_has_time_while_it_goes_on() {
        let (end, on_end) = oneshot::channel();
        let end = Cell::new(Some(end));
        // The work ends behind its first time.
        let goes_on = || end.take().is_some_and(|end| end.send(()).is_ok());
        let worked = with_renewed_timeout(on_end, Duration::ZERO, goes_on).await;
        assert_eq!(worked, Some(Ok(())));
        let stuck = with_renewed_timeout(future::pending::<()>(), Duration::ZERO, || false);
        assert_eq!(stuck.await, None);
    }
}
