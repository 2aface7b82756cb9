//! The settings and limits behind a refused request or connection.

use core::fmt;
use core::net::IpAddr;
use core::time::Duration;
use zk_types::SessionId;
use znode_tree::Restriction;

/// The setting or limit behind a [`Notice::Refused`](super::Notice::Refused). It displays as an
/// explanation that is the same for all requests with this cause, so a log can throttle by it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RefusalReason {
    /// The tree does not allow a write. Only the leader reports this.
    Write(Restriction),
    /// Reconfiguration is disabled. Only the leader reports this.
    ReconfigDisabled,
    /// A standalone server has no members to change.
    Standalone,
    /// A reconfiguration would leave fewer voters than this. Only the leader reports this.
    TooFewVoters(usize),
    /// A request is longer than this many bytes.
    RequestSize(usize),
    /// A reply would be longer than this many bytes, or take too much work.
    ReplySize(usize),
    /// The large requests in progress would take more than this many bytes.
    LargeRequests(usize),
    /// A request was throttled for longer than this.
    Throttled(Duration),
    /// A request was throttled for longer than its session timeout.
    Stale,
    /// Too many writes are in progress.
    Overloaded,
    /// Sessions are opened or resumed too fast.
    ConnectionRate,
    /// A handshake took longer than this.
    HandshakeTimeout(Duration),
    /// A client tried to resume a session with a password that this server does not accept.
    SessionPassword,
    /// The server is in read-only mode.
    ReadOnly,
    /// The server is in read-only mode, and the session to resume may be live on other servers.
    SessionNeedsQuorum,
    /// A client would accept read-only service, which is disabled.
    ReadOnlyDisabled,
    /// The scheme of a client's credentials is unknown or disabled.
    AuthScheme,
    /// A connection would have more identities than this, or more bytes of them.
    Identities {
        /// The limit on their number.
        count: usize,
        /// The limit on their total size.
        bytes: usize,
    },
    /// This four-letter word is not whitelisted.
    FourLetterWord(&'static str),
    /// The Apache leader of a migration cannot be sent this operation.
    Migrating,
}

impl fmt::Display for RefusalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RefusalReason::Write(restriction) => write!(f, "{restriction}"),
            RefusalReason::ReconfigDisabled => {
                f.write_str("reconfiguration is disabled; set reconfigEnabled=true on all servers")
            }
            RefusalReason::Standalone => f.write_str(
                "a standalone server cannot be reconfigured; give it a `myid` file and a `server.N` \
                 line, set standaloneEnabled=false, and restart it",
            ),
            RefusalReason::TooFewVoters(limit) => write!(
                f,
                "a reconfiguration must leave at least {limit} voters; set standaloneEnabled=false \
                 to allow one"
            ),
            RefusalReason::RequestSize(limit) => write!(
                f,
                "the request is longer than jute.maxbuffer, which is {limit} bytes; send less, or \
                 raise that setting"
            ),
            RefusalReason::ReplySize(limit) => write!(
                f,
                "the reply would be longer than {limit} bytes, or visit too many znodes; read less \
                 at once (the limit of a multiRead also depends on vivarium.memoryLimit)"
            ),
            RefusalReason::LargeRequests(limit) => write!(
                f,
                "the large requests in progress would exceed largeRequestMaxBytes, which is \
                 {limit}, so the connection was closed; raise it, or largeRequestThreshold"
            ),
            RefusalReason::Throttled(limit) => write!(
                f,
                "it waited for longer than throttled_op_wait_time, which is {} ms; reduce the \
                 load, or raise that setting or request_throttle_max_requests",
                limit.as_millis()
            ),
            RefusalReason::Stale => f.write_str(
                "it waited for longer than its session timeout, so the connection was closed \
                 (request_stale_latency_check); reduce the load, or raise \
                 request_throttle_max_requests",
            ),
            RefusalReason::Overloaded => f.write_str(
                "the writes in progress take too much memory, so the connection was closed; check \
                 for slow disks and followers, or raise vivarium.memoryLimit",
            ),
            RefusalReason::ConnectionRate => f.write_str(
                "sessions are opened or resumed too fast; raise connection_throttle_tokens or \
                 connection_throttle_fill_count",
            ),
            RefusalReason::HandshakeTimeout(limit) => write!(
                f,
                "there was no handshake within nio.sessionlessCnxnTimeout, which is {} ms",
                limit.as_millis()
            ),
            RefusalReason::SessionPassword => f.write_str(
                "its session password is wrong, so it was told that the session has expired; if \
                 the session has no random password and vivarium.sessionSecretsFile has changed, \
                 check that all servers accept the same secrets",
            ),
            RefusalReason::ReadOnly => f.write_str(
                "this server has no quorum, so it serves only reads, and only to clients that \
                 accept read-only mode (readonlymode.enabled); restore the quorum",
            ),
            RefusalReason::SessionNeedsQuorum => f.write_str(
                "this server has no quorum, and read-only mode cannot resume a session that other \
                 servers may know; restore the quorum, or open a new session",
            ),
            RefusalReason::ReadOnlyDisabled => f.write_str(
                "this server is not in a quorum; set readonlymode.enabled=true to serve read-only \
                 clients without one, unless vivarium.linearizableReads is on",
            ),
            RefusalReason::AuthScheme => f.write_str(
                "the scheme of its credentials is unknown or disabled; `digest` needs \
                 DigestAuthenticationProvider.enabled, `x509` a client certificate, and `ensemble` \
                 its authProvider; SASL does not use `addauth`",
            ),
            RefusalReason::Identities { count, bytes } => write!(
                f,
                "a connection has at most {count} identities, of {} KiB in total; use more connections",
                bytes >> 10
            ),
            RefusalReason::FourLetterWord(word) => write!(
                f,
                "the four-letter word `{word}` is not in 4lw.commands.whitelist; add it to allow it"
            ),
            RefusalReason::Migrating => f.write_str(
                "this operation cannot be forwarded to the Apache leader (migrate.from); retry \
                 after the cutover",
            ),
        }
    }
}

pub(super) fn describe(
    f: &mut fmt::Formatter<'_>,
    ip: Option<IpAddr>,
    session: Option<SessionId>,
    path: Option<&str>,
    why: &RefusalReason,
) -> fmt::Result {
    match session {
        Some(session) => write!(f, "refused a request of session {session}")?,
        None => f.write_str("refused a connection")?,
    }
    if let Some(ip) = ip {
        write!(f, " from {ip}")?;
    }
    if let Some(path) = path {
        write!(f, " for {path}")?;
    }
    write!(f, ": {why}")
}
