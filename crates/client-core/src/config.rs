//! The settings of a client.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;
use zk_types::{SessionId, ZnodePath};

/// The settings of a client.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// How many servers there are to choose from; at least 1.
    pub servers: usize,
    /// The requested session timeout, which the server may adjust. At most 2³¹−1 ms.
    pub session_timeout: Duration,
    /// The node that the client sees as the root, `None` for the whole tree.
    pub chroot: Option<ZnodePath>,
    /// Whether the client may connect to a read-only server.
    pub read_only_servers: ReadOnlyServers,
    /// The behaviour when no server can be reached.
    pub unreachable: Unreachable,
    /// Credentials to send on every connection.
    pub auths: Vec<Auth>,
    /// A session to resume instead of creating a new one.
    pub session: Option<SavedSession>,
    /// The limit for queued and in-flight requests. Further requests are rejected.
    pub requests_max: usize,
    /// The maximum request size in bytes (`jute.maxbuffer`). Replies may be 64 times as large,
    /// because a list of children has no limit, and the application has no workaround.
    pub frame_bytes_max: usize,
    /// The upper bound of the random delay before the first reconnect attempt.
    pub backoff_min: Duration,
    /// The cap on that bound, which doubles each time that all servers have failed.
    pub backoff_max: Duration,
}

impl ClientConfig {
    /// The defaults for this many servers: a 10 s session timeout, no chroot, no read-only servers.
    pub fn new(servers: usize) -> Self {
        ClientConfig {
            servers,
            session_timeout: Duration::from_secs(10),
            chroot: None,
            read_only_servers: ReadOnlyServers::Refused,
            unreachable: Unreachable::GiveUp,
            auths: Vec::new(),
            session: None,
            requests_max: 10_000,
            frame_bytes_max: zk_proto::FRAME_BYTES_MAX_DEFAULT,
            backoff_min: Duration::from_millis(100),
            backoff_max: Duration::from_secs(2),
        }
    }

    pub(crate) fn reply_bytes_max(&self) -> usize {
        self.frame_bytes_max.saturating_mul(REPLY_FACTOR)
    }
}

/// How much longer a reply may be than a request.
const REPLY_FACTOR: usize = 64;

/// Whether the client may connect to a read-only server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOnlyServers {
    /// Connect only to servers with a quorum.
    Refused,
    /// Accept a read-only server. The client stays there until the connection ends, and does not
    /// look for a server with a quorum meanwhile.
    Accepted,
}

/// The behaviour when no server can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreachable {
    /// Treat the session as expired once no server has answered for five thirds of its timeout,
    /// much as Curator does. A closed handshake is no answer, so this includes a lost quorum: a
    /// client cannot tell that from a minority, beside which the majority expires its session.
    GiveUp,
    /// Retry forever, so that the session can outlast an outage or a lost quorum.
    ///
    /// The session may expire meanwhile, and the client learns of that only when it reconnects.
    /// Until then only the lease tells the truth: [`crate::Client::certain_until`], or the guards
    /// and `lease()` of `vivarium-client`. Memberships, kept nodes and caches still look healthy.
    KeepTrying,
}

/// Credentials for one authentication scheme.
#[derive(Clone, PartialEq, Eq)]
pub struct Auth {
    /// The scheme, such as `digest`. `sasl` authenticates with DIGEST-MD5 before the first request.
    pub scheme: String,
    /// The credentials: `user:password` for `digest` and `sasl`.
    pub auth: Vec<u8>,
}

impl Auth {
    /// Credentials for SASL DIGEST-MD5, which servers with `sessionRequireClientSASLAuth=true`
    /// require. The user name must not contain a colon.
    pub fn sasl(user: &str, password: &str) -> Self {
        Auth {
            scheme: SASL.into(),
            auth: [user, ":", password].concat().into_bytes(),
        }
    }

    pub(crate) fn is_sasl(&self) -> bool {
        self.scheme == SASL
    }

    pub(crate) fn user_and_password(&self) -> (String, String) {
        let text = String::from_utf8_lossy(&self.auth);
        let (user, password) = text.split_once(':').unwrap_or((&text, ""));
        (user.into(), password.into())
    }
}

/// Omits the credentials, which usually contain a password.
impl fmt::Debug for Auth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Auth");
        debug.field("scheme", &self.scheme).finish_non_exhaustive()
    }
}

const SASL: &str = "sasl";

/// The ID and password with which another client can resume a session.
#[derive(Clone, PartialEq, Eq)]
pub struct SavedSession {
    /// The session.
    pub id: SessionId,
    /// Its password.
    pub password: Vec<u8>,
}

/// Shows no password.
impl fmt::Debug for SavedSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("SavedSession");
        debug.field("id", &self.id).finish_non_exhaustive()
    }
}
