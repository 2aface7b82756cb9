//! The settings and limits that make the tree reject a valid write.

use crate::limits::Measure;
use alloc::boxed::Box;
use core::fmt;

/// A restore keeps the counter, so only a new znode helps.
pub(crate) const SEQUENCE_REMEDY: &str = "move its clients to a new parent, or, if they do not need unique \
     numbers, stop them, and delete and recreate the parent";

/// The most entries in one ACL, because a permission check may compare all of them.
pub(crate) const ENTRIES_MAX: usize = 1_024;

/// The most memory that `auth` entries may expand to in one request. Without a limit, many entries
/// and many long identities could turn a small request into gigabytes.
pub(crate) const EXPANSION_BYTES_MAX: usize = 4 << 20;

/// The most bytes of paths that one transaction may delete recursively: more than a multi could
/// list.
pub(crate) const DELETED_BYTES_MAX: usize = 1 << 20;

/// The node limit for a recursive delete once the visit budget is exhausted.
pub(crate) const THROTTLED_NODES_MAX: usize = 1_000;

/// The most bytes in the paths of a session's ephemeral nodes: half a million paths of 64 bytes.
pub(crate) const EPHEMERALS_BYTES_MAX: usize = 32 << 20;

/// The setting or limit behind a rejected write, which its error code does not name. See
/// [`Pending::take_restriction`](crate::Pending::take_restriction). It displays as an explanation
/// for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Restriction {
    /// The write would exceed a hard quota.
    HardQuota {
        /// The root of the quota's subtree.
        path: Box<str>,
        /// What the quota counts.
        measure: Measure,
        /// The most that it allows.
        limit: i64,
    },
    /// The data is too long.
    DataSize {
        /// The longest data that is accepted, in bytes.
        limit: usize,
    },
    /// TTL nodes are disabled.
    TtlNodes,
    /// A local session cannot own ephemeral nodes.
    LocalSession,
    /// The ACL scheme `digest` is disabled.
    DigestScheme,
    /// The ACL scheme `sasl` is disabled.
    SaslScheme,
    /// The ACL scheme `x509` is disabled.
    X509Scheme,
    /// The ACL scheme is unknown. Its name is omitted, because it may be mistyped credentials.
    UnknownScheme,
    /// The ACL is too large.
    AclSize,
    /// The paths of the session's ephemeral nodes are too long in total.
    Ephemerals,
    /// Too many large subtrees were visited in this second to count one for a new quota.
    QuotaRate,
    /// The subtree is too large for one recursive delete.
    RecursiveDelete,
    /// The parent of a sequential node has used all of its sequence numbers.
    SequenceExhausted,
    /// The client lacks ADMIN on the target of a quota.
    QuotaAdmin,
}

impl Restriction {
    pub(crate) fn of_scheme(scheme: &str) -> Restriction {
        match scheme {
            "digest" => Restriction::DigestScheme,
            "sasl" => Restriction::SaslScheme,
            "x509" => Restriction::X509Scheme,
            _ => Restriction::UnknownScheme,
        }
    }
}

impl fmt::Display for Restriction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Restriction::HardQuota {
                path,
                measure,
                limit,
            } => {
                let unit = match measure {
                    Measure::Count => "znodes",
                    Measure::Bytes => "bytes of data",
                };
                write!(
                    f,
                    "{path:.1024} would exceed its hard quota of {limit} {unit} (enforceQuota); \
                     delete znodes there, or raise the quota with `setquota`"
                )
            }
            Restriction::DataSize { limit } => write!(
                f,
                "a znode holds at most {limit} bytes, so that a reply fits in jute.maxbuffer; \
                 store less, or raise that setting on servers and clients"
            ),
            Restriction::TtlNodes => {
                f.write_str("TTL znodes are disabled; set extendedTypesEnabled=true on all servers")
            }
            Restriction::LocalSession => f.write_str(
                "a local session (localSessionsEnabled) cannot own ephemeral znodes; set \
                 localSessionsUpgradingEnabled=true",
            ),
            Restriction::DigestScheme => f.write_str(
                "the ACL scheme `digest` is disabled; remove \
                 DigestAuthenticationProvider.enabled=false",
            ),
            Restriction::SaslScheme => f.write_str(
                "the ACL scheme `sasl` is disabled; set sasl.usersFile, or \
                 authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            ),
            Restriction::X509Scheme => f.write_str(
                "the ACL scheme `x509` is disabled; enable TLS for clients with secureClientPort, or set \
                 authProvider.1=org.apache.zookeeper.server.auth.X509AuthenticationProvider",
            ),
            Restriction::UnknownScheme => f.write_str(
                "the ACL has an unknown scheme; use world, auth, ip, digest, sasl or x509, because \
                 a custom authProvider is not supported",
            ),
            Restriction::AclSize => write!(
                f,
                "an ACL has at most {ENTRIES_MAX} entries, and the `auth` entries of a request \
                 expand to at most {} MiB; use fewer entries or identities",
                EXPANSION_BYTES_MAX >> 20
            ),
            Restriction::Ephemerals => write!(
                f,
                "the paths of a session's ephemeral znodes take at most {} MiB; use more sessions",
                EPHEMERALS_BYTES_MAX >> 20
            ),
            Restriction::QuotaRate => f.write_str(
                "a new quota counts its subtree, and the limit on znodes visited per second is \
                 reached; retry in a second",
            ),
            Restriction::QuotaAdmin => f.write_str(
                "a write to a quota needs ADMIN on its target, or on the nearest existing ancestor; \
                 authenticate as a user with that permission, or as the super user",
            ),
            Restriction::SequenceExhausted => write!(
                f,
                "the parent has used all 2147483648 sequence numbers; {SEQUENCE_REMEDY}"
            ),
            Restriction::RecursiveDelete => write!(
                f,
                "a recursive delete removes at most {} MiB of paths, or {THROTTLED_NODES_MAX} \
                 znodes while the leader is busy with others; delete smaller subtrees",
                DELETED_BYTES_MAX >> 20
            ),
        }
    }
}
