//! Who is using the console, and which znodes they may see.

use super::failure::{Failure, Outcome};
use crate::admin::{Admin, super_user};
use crate::http::Request;
use replica::Replica;
use vivarium_client::Auth;
use zk_types::{Acl, ErrorCode, Identity, Perms};
use znode_tree::{AccessList, Tree};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::admin) enum Viewer {
    Anonymous,
    SuperUser,
}

impl Viewer {
    pub(super) async fn of(admin: &Admin, request: &Request) -> Outcome<Viewer> {
        if request.header("authorization").is_none() {
            return Ok(Viewer::Anonymous);
        }
        credentials(admin, request).await.map(|_| Viewer::SuperUser)
    }

    /// Runs `read` on the server's thread, if the viewer may read the znode at `path`.
    pub(super) async fn read<T: Send + 'static>(
        self,
        admin: &Admin,
        path: &str,
        read: impl FnOnce(&Replica, &str) -> Outcome<T> + Send + 'static,
    ) -> Outcome<T> {
        let (path, requires_tls) = (path.to_owned(), admin.process.requires_client_tls);
        let query = move |replica: &Replica| {
            self.check_access(replica, requires_tls)?;
            self.check(replica.tree(), &path)
                .map_err(Failure::unreadable)?;
            read(replica, &path)
        };
        match self {
            Viewer::Anonymous => admin.server.query(query).await?,
            Viewer::SuperUser => admin.server.query_privileged(query).await?,
        }
    }

    /// The console shows no data that the client port would withhold from the same user.
    fn check_access(self, replica: &Replica, requires_tls: bool) -> Outcome<()> {
        let is_guarded = requires_tls || !replica.config().auth.enforced_schemes.is_empty();
        if self == Viewer::Anonymous && is_guarded {
            let why = "the client port requires TLS or authentication; sign in to see znodes";
            return Err(Failure::refused(ErrorCode::NoAuth, why));
        }
        if !replica.is_serving() {
            return Err(Failure::new(503, "the server is not serving clients"));
        }
        Ok(())
    }

    /// Whether the viewer could find `path` by listing its ancestors, if it existed.
    pub(in crate::admin) fn may_name(
        self,
        replica: &Replica,
        requires_tls: bool,
        path: &str,
    ) -> bool {
        self == Viewer::SuperUser
            || self.check_access(replica, requires_tls).is_ok()
                && replica
                    .tree()
                    .ancestor_acls(path)
                    .all(|acl| self.may_read(acl))
    }

    /// Checks that a znode exists and that the viewer may read it. Unlike the tree's own check,
    /// this ignores `skipACL`.
    pub(super) fn check(self, tree: &Tree, path: &str) -> Result<(), ErrorCode> {
        let acl = tree.acl_of(path).ok_or(ErrorCode::NoNode)?;
        self.may_read(acl).ok_or(ErrorCode::NoAuth)
    }

    pub(super) fn may_read(self, acl: &AccessList) -> bool {
        let is_open = |entry: &Acl| entry.scheme == "world" && entry.perms.intersects(Perms::READ);
        // An empty ACL, which old data may have, allows everything.
        self == Viewer::SuperUser || acl.is_empty() || acl.iter().any(is_open)
    }

    pub(super) fn identities(self) -> Vec<Identity> {
        match self {
            Viewer::Anonymous => Vec::new(),
            Viewer::SuperUser => vec![Identity {
                scheme: "super".to_owned(),
                id: String::new(),
            }],
        }
    }
}

/// Refuses everybody but the super user, for a request under a DNS name.
pub(super) async fn require_sign_in(admin: &Admin, request: &Request) -> Outcome<()> {
    if request.header("authorization").is_none() {
        let why = "sign in to use the console under a DNS name, or open it by its IP address";
        return Err(Failure::signed_out(why));
    }
    credentials(admin, request).await.map(drop)
}

/// The super user's name and credentials from the request; a failure for everybody else.
pub(super) async fn credentials<'r>(
    admin: &Admin,
    request: &'r Request,
) -> Outcome<(&'r str, Auth)> {
    let Some(header) = request.header("authorization") else {
        return Err(Failure::new(401, "sign in as the super user"));
    };
    // Browsers send Basic credentials by themselves, even for a request from another site.
    let Some(login) = header.strip_prefix("digest ") else {
        return Err(Failure::new(401, "sign in through the console"));
    };
    let rules = admin
        .server
        .query_briefly(|replica| replica.config().auth.clone());
    let auth = super_user::check(Some(header), &rules.await?);
    let auth = auth.map_err(|_| Failure::new(403, "wrong super user name or password"))?;
    Ok((login.split(':').next().unwrap_or_default(), auth))
}
