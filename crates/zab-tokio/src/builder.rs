//! Configures and starts a node.

use crate::changes::{AnyDepth, Feed, FeedLimits};
use crate::driver::{self, Channels, Event};
use crate::handle::Shared;
use crate::lifecycle::{InUse, Lifecycle, NodeThread};
use crate::network::{Listeners, Network};
use crate::notice::{self, Notify};
use crate::requests::Requests;
use crate::status::Publisher;
use crate::stream::Transport;
use crate::waiting::Waiting;
use crate::{Handle, Members, Notice, StartError};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use tokio::sync::{mpsc, oneshot, watch};
use wal_fs::WhenMissing;
use zab_node::{MemberAddress, ServerId, Settings, StateMachine, Wal};

/// Serde recurses into nested states, with large frames in an unoptimised build. Only the part that
/// is used takes memory.
pub(crate) const STACK_BYTES: usize = 64 << 20;

/// The configuration of a node.
#[must_use]
pub struct Builder {
    settings: Settings,
    keeps_seed: bool,
    directory: PathBuf,
    when_missing: WhenMissing,
    listen: Option<MemberAddress>,
    #[cfg(feature = "tls")]
    tls: Option<tls::TlsOptions>,
    notify: Notify,
    feed_limits: FeedLimits,
}

impl Builder {
    /// Node `id` of a cluster, with its data in `directory`, which is created if it is missing. A
    /// new cluster starts once all of its `members` are running.
    ///
    /// After a membership change, pass the new [`crate::Status::members`] at the next start. An old
    /// list is harmless while the node has its data, but nodes that have lost their disks could
    /// bootstrap a second cluster from it. The node does not save the list for you, because a copy
    /// in `directory` would be lost with the data. It warns with [`Notice::MembersChanged`] after
    /// each change, and after each start with an old list.
    pub fn new(id: ServerId, directory: impl Into<PathBuf>, members: &Members) -> Builder {
        let members = members.iter().map(|(id, address)| (*id, address.clone()));
        Builder {
            settings: Settings::new(id, members, rand::random()),
            keeps_seed: false,
            directory: directory.into(),
            when_missing: WhenMissing::Create,
            listen: None,
            #[cfg(feature = "tls")]
            tls: None,
            notify: Arc::new(move |notice| notice::log(id, &notice)),
            feed_limits: FeedLimits {
                changes: 4_096,
                bytes: 32 << 20,
            },
        }
    }

    /// Listens here instead of at this node's address in the member list. A node that is not a
    /// member yet needs this.
    pub fn listen(mut self, address: MemberAddress) -> Builder {
        self.listen = Some(address);
        self
    }

    /// Whether a directory that is missing, or that no node has used, is set up as a new one. If
    /// not, the start fails with [`StartError::Directory`]. Pass `false` after a node's first
    /// start, so that a volume that is not mounted cannot pass for a lost disk. Default: `true`.
    pub fn create_directory(mut self, create: bool) -> Builder {
        self.when_missing = match create {
            true => WhenMissing::Create,
            false => WhenMissing::Refuse,
        };
        self
    }

    /// Changes timeouts, limits and other [`Settings`]. [`Settings::reports_changes`] is always on,
    /// because [`Handle::changes`] would otherwise miss every change.
    pub fn settings(mut self, change: impl FnOnce(&mut Settings)) -> Builder {
        change(&mut self.settings);
        self
    }

    /// Uses [`Settings::seed`] as it is, for a reproducible test. By default, each start mixes
    /// fresh randomness into it. Clusters that begin with equal seeds cannot tell their data apart.
    pub fn keep_seed(mut self) -> Builder {
        self.keeps_seed = true;
        self
    }

    /// Requires mutual TLS between nodes, from PEM files that are read at the start. Both sides
    /// must present a certificate issued by `ca`, and a dialled node's certificate must name its
    /// host in the member list. A certificate with an extended key usage needs both `serverAuth`
    /// and `clientAuth`.
    ///
    /// Any client certificate from `ca` can act as any node, so use a separate CA for each cluster.
    #[cfg(feature = "tls")]
    pub fn tls(
        mut self,
        ca: impl Into<PathBuf>,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Builder {
        let pem = |path: PathBuf, key_path| {
            let mut store = tls::Store::new(path);
            (store.kind, store.key_path) = (Some(tls::StoreKind::Pem), key_path);
            Some(store)
        };
        let mut options = tls::TlsOptions::default();
        options.key_store = pem(certificate.into(), Some(key.into()));
        options.trust_store = pem(ca.into(), None);
        options.trusts_system = false;
        self.tls = Some(options);
        self
    }

    /// Passes notices to `handler`, which must not block. By default they go to `tracing`, and if
    /// there is no global subscriber, warnings go to standard error.
    pub fn on_notice(mut self, handler: impl Fn(Notice) + Send + Sync + 'static) -> Builder {
        self.notify = Arc::new(handler);
        self
    }

    /// How many changes stay in memory for the slowest subscriber of [`Handle::changes`]. It is
    /// rounded up to a power of two, and is at most 2^20. Default: 4,096.
    pub fn change_capacity(mut self, changes: usize) -> Builder {
        self.feed_limits.changes = changes.clamp(1, 1 << 20).next_power_of_two();
        self
    }

    /// The most that the encoded commands of those changes may take. The latest change always
    /// stays. Default: 32 MiB.
    pub fn change_bytes_max(mut self, bytes: usize) -> Builder {
        self.feed_limits.bytes = bytes;
        self
    }

    /// Opens the ports, recovers from the directory, and returns without waiting for a leader. The
    /// state machine runs on a thread of its own, and the sockets on the current runtime.
    ///
    /// # Errors
    /// When the configuration is invalid, a port or the directory is in use, or recovery fails.
    ///
    /// # Panics
    /// Outside a tokio runtime with I/O and timers enabled.
    pub async fn start<M>(self) -> Result<Handle<M>, StartError>
    where
        M: StateMachine<Command: Clone + Send, Reply: Send> + 'static,
    {
        let started = self.launch().await;
        started.map_err(StartError::or_too_many_open_files)
    }

    async fn launch<M>(mut self) -> Result<Handle<M>, StartError>
    where
        M: StateMachine<Command: Clone + Send, Reply: Send> + 'static,
    {
        self.settings.reports_changes = true;
        if !self.keeps_seed {
            self.settings.seed = self.settings.seed.map(|byte| byte ^ rand::random::<u8>());
        }
        let (transport, id) = (self.transport().await?, self.settings.me);
        let address = self.listen.as_ref().or(self.settings.members.get(&id));
        let listeners = Listeners::bind(address.ok_or(StartError::NoAddress(id))?).await?;

        let (events, inbox) = std::sync::mpsc::channel();
        let (dials, dials_received) = mpsc::unbounded_channel();
        let (stopped, lifecycle) = watch::channel(None);
        let waiting = Arc::new(Waiting::new(events.clone()));
        let channels = Channels {
            inbox,
            events: events.clone(),
            dials,
            requests: Requests::new(Arc::clone(&waiting), self.settings.requests_max),
            status: Publisher::new(&self.settings),
            feed: watch::Sender::new(Feed::default()),
            feed_limits: self.feed_limits,
            notify: Arc::clone(&self.notify),
        };
        // The handle exists before the thread, so that dropping this future stops the thread.
        let handle = Handle(Arc::new(Shared {
            events: events.clone(),
            waiting,
            status: channels.status.sender.subscribe(),
            feed: channels.feed.subscribe(),
            decoder: Arc::new(AnyDepth),
            lifecycle: Lifecycle(lifecycle),
        }));

        let _status = channels.status.sender.clone();
        let ports_in_use = Arc::new(InUse { _status, stopped });
        let in_use = Arc::clone(&ports_in_use);
        let (started, recovered) = oneshot::channel();
        let ((to_task, ended), (to_drop, ended_blocking)) =
            (oneshot::channel(), std::sync::mpsc::channel());
        let (settings, directory, missing) = (self.settings, self.directory, self.when_missing);
        thread::Builder::new()
            .name(format!("zab-node-{id}"))
            .stack_size(STACK_BYTES)
            .spawn(move || {
                let stopped = &in_use.stopped;
                driver::run(settings, directory, missing, channels, started, stopped);
                drop((in_use, to_drop, to_task));
            })
            .map_err(StartError::Thread)?;
        recovered.await.expect("the thread catches panics")?;

        let to_node = events.clone();
        let thread = NodeThread {
            stop: Box::new(move || drop(to_node.send(Event::RuntimeGone))),
            ended: (ended, ended_blocking),
            _in_use: ports_in_use,
        };
        let report = Box::new(move |event| drop(events.send(Event::Link(event))));
        let network = Network::new(transport, report, &self.notify);
        thread.spawn_with(network.run(listeners, dials_received));
        Ok(handle)
    }

    /// Prepares this stopped node to bootstrap its cluster again, after a majority has lost its
    /// data. Then start all other members with empty directories. Commands that only they had are
    /// lost.
    ///
    /// Call it once, and only if the other nodes' data is gone for good. It blocks while it reads
    /// the directory.
    ///
    /// # Errors
    /// When the directory is in use, or its data is missing, incomplete or another node's.
    pub fn refound(self) -> Result<(), StartError> {
        let mut disk = driver::open_disk(&self.directory, WhenMissing::Refuse)?;
        Ok(Wal::refound(&mut disk, self.settings.me)?)
    }

    /// As [`Builder::refound`], for a node that has lost its vote. Acknowledged commands may be
    /// missing from its state; see [`Wal::refound_with_losses`].
    ///
    /// # Errors
    /// When the directory is in use, or its log is missing or corrupt.
    pub fn refound_with_losses(self) -> Result<(), StartError> {
        let mut disk = driver::open_disk(&self.directory, WhenMissing::Refuse)?;
        Ok(Wal::refound_with_losses(&mut disk, self.settings.me)?)
    }

    async fn transport(&self) -> Result<Transport, StartError> {
        #[cfg(feature = "tls")]
        if let Some(options) = self.tls.clone() {
            let read = tokio::task::spawn_blocking(move || Transport::tls(&options)).await;
            return Ok(read.map_err(|error| StartError::Thread(error.into()))??);
        }
        Ok(Transport::Plain)
    }
}
