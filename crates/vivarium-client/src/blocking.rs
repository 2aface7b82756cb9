//! A client for programs without an async runtime.

use crate::{Client, ConnectSettings, OpenError};
use std::fmt;
use std::io;
use std::ops::Deref;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time;

/// A client whose session lives on a thread of its own. Has the methods of [`Client`];
/// [`BlockingClient::wait`] waits for the answer of a call. Dropping it closes the session, and
/// blocks for up to two seconds.
///
/// ```no_run
/// use vivarium_client::{BlockingClient, ConnectSettings};
///
/// # fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let zk = BlockingClient::open("127.0.0.1:2181", ConnectSettings::default())?;
/// let children = zk.wait(zk.get_children("/"))?;
/// println!("{:?}", children.names);
/// # Ok(())
/// # }
/// ```
#[must_use = "the session is closed when this is dropped"]
pub struct BlockingClient {
    client: Client,
    runtime: Arc<Runtime>,
}

impl BlockingClient {
    /// As [`Client::open`].
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(addresses: &str, settings: impl Into<ConnectSettings>) -> Result<Self, OpenError> {
        let runtime = Arc::new(Runtime::start()?);
        let client = runtime.handle.block_on(Client::open(addresses, settings))?;
        Ok(BlockingClient { client, runtime })
    }

    /// As [`Client::start`].
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn start(addresses: &str, settings: impl Into<ConnectSettings>) -> Result<Self, OpenError> {
        let runtime = Arc::new(Runtime::start()?);
        let entered = runtime.handle.enter();
        let client = Client::start(addresses, settings)?;
        drop(entered);
        Ok(BlockingClient { client, runtime })
    }

    /// As [`Client::new_session`]. Both sessions share the thread, which ends with the last of
    /// them.
    pub fn new_session(&self) -> Self {
        let _entered = self.runtime.handle.enter();
        BlockingClient {
            client: self.client.new_session(),
            runtime: Arc::clone(&self.runtime),
        }
    }

    /// Waits for the answer to a request.
    ///
    /// # Panics
    /// If called within an async runtime. Use [`Client`] there.
    pub fn wait<T>(&self, answer: impl Future<Output = T>) -> T {
        self.runtime.handle.block_on(answer)
    }
}

impl Deref for BlockingClient {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl fmt::Debug for BlockingClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.client.fmt(f)
    }
}

impl Drop for BlockingClient {
    fn drop(&mut self) {
        // `block_on` would panic in async code, and in the destructor of a thread-local.
        let (done, is_done) = mpsc::channel::<()>();
        let client = self.client.clone();
        // The session's own thread cannot wait for itself, so there the task keeps it alive.
        let own_thread = self.runtime.is_current().then(|| Arc::clone(&self.runtime));
        // Kept nodes may live on in a successor session, for as long as the thread does.
        let is_last = Arc::strong_count(&self.runtime) == 1 + usize::from(own_thread.is_some());
        let successor = is_last.then(|| client.end_succession()).flatten();
        let waits = own_thread.is_none();
        self.runtime.handle.spawn(async move {
            // Without an answer the server lets the session expire.
            let _ = time::timeout(CLOSE_TIMEOUT, client.close_with(successor)).await;
            drop((done, own_thread));
        });
        if waits {
            let _ = is_done.recv();
        }
    }
}

/// A thread that runs the tasks of a client.
struct Runtime {
    handle: Handle,
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Runtime {
    fn start() -> Result<Runtime, OpenError> {
        let failed = |error: io::Error| OpenError::Thread(error.to_string());
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(failed)?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel();
        let thread = thread::Builder::new().name("session".to_owned());
        let thread = thread.spawn(move || {
            let _ = runtime.block_on(ended);
            // A normal shutdown would wait for a hanging DNS lookup.
            runtime.shutdown_background();
        });
        let thread = Some((end, thread.map_err(failed)?));
        Ok(Runtime { handle, thread })
    }

    fn is_current(&self) -> bool {
        let own = self.thread.as_ref().map(|(_, it)| it.thread().id());
        own == Some(thread::current().id())
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        // On the thread itself, dropping the sender suffices.
        if !self.is_current()
            && let Some((end, thread)) = self.thread.take()
        {
            let _ = end.send(());
            let _ = thread.join();
        }
    }
}

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
