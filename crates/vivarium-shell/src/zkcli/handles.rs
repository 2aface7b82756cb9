//! The two clients that share the shell's session: one applies the chroot, and the other ignores
//! it.

use crate::zkcli::events::across_overflows;
use crate::zkcli::failure::Failure;
use futures::StreamExt;
use futures::stream::BoxStream;
use vivarium_client::{BlockingClient, Chroot, Client, ErrorCode, WatchedEvent, ZnodePath};

pub(crate) struct Handles {
    /// Ignores the chroot, for the znodes under `/zookeeper`.
    pub(crate) root: BlockingClient,
    pub(crate) chrooted: Client,
    chroot: ZnodePath,
}

impl Handles {
    pub(crate) fn new(root: BlockingClient, chroot: ZnodePath) -> Handles {
        Handles {
            chrooted: root.below(&chroot),
            root,
            chroot,
        }
    }

    /// Prepends the chroot to `path`.
    pub(crate) fn server_path(&self, path: &str) -> String {
        let chroot = Chroot::new(Some(self.chroot.clone()));
        chroot.add(path).into_owned()
    }

    /// The session's events from now on. They come from the root, because `config -w` watches a
    /// znode outside the chroot.
    pub(crate) fn events(&self) -> BoxStream<'static, WatchedEvent> {
        let root = Client::clone(&self.root);
        let subscribe = move || {
            let root = root.clone();
            async move { root.events().await }
        };
        let chroot = Chroot::new(Some(self.chroot.clone()));
        let strip_chroot = move |mut event: WatchedEvent| {
            event.path = chroot.strip(&event.path).to_owned();
            event
        };
        let events = across_overflows(self.root.wait(subscribe()), subscribe);
        events.map(strip_chroot).boxed()
    }

    /// Returns an explanatory error if the chroot znode does not exist.
    pub(crate) async fn missing_chroot(&self) -> Option<Failure> {
        let chroot = self.chroot.as_str();
        let found = self.root.exists(chroot).await.ok()?;
        let path = format!("{chroot}, the chroot of the connection string: create it first");
        let code = ErrorCode::NoNode;
        found.is_none().then_some(Failure::Part { path, code })
    }
}
