//! How commands reach the session.

use crate::zkcli::failure::Failure;
use vivarium_client::{BlockingClient, Chroot, Client, ErrorCode, ZnodePath};

/// Two handles on one session.
pub(crate) struct Handles {
    /// Ignores the chroot, for the znodes under `/zookeeper`.
    pub(crate) root: BlockingClient,
    /// The tree below the chroot.
    pub(crate) view: Client,
    chroot: ZnodePath,
}

impl Handles {
    pub(crate) fn new(root: BlockingClient, chroot: ZnodePath) -> Handles {
        Handles {
            view: root.below(&chroot),
            root,
            chroot,
        }
    }

    /// The path in the whole tree.
    pub(crate) fn server_path(&self, path: &str) -> String {
        let chroot = Chroot::new(Some(self.chroot.clone()));
        chroot.add(path).into_owned()
    }

    /// The failure that names the chroot, if the chroot does not exist.
    pub(crate) async fn missing_chroot(&self) -> Option<Failure> {
        let chroot = self.chroot.as_str();
        let found = self.root.exists(chroot).await.ok()?;
        let path = format!("{chroot}, the chroot of the connection string: create it first");
        let code = ErrorCode::NoNode;
        found.is_none().then_some(Failure::Part { path, code })
    }
}
