//! A config file makes a server the only voter beside observers only with `standaloneEnabled=false`.
//! Without this rule:
//!
//! 1. A, B and C vote, and only their config files say so.
//! 2. An edit of A's file calls B and C observers.
//! 3. A leads alone, beside the leader of B and C, and both acknowledge writes.

use crate::ConfigError;
use crate::values::config_error;
use replica::{PeerRole, ServerLine};
use zk_types::ServerId;

pub(crate) fn is_sole_voter(servers: &[ServerLine], me: ServerId) -> bool {
    let voters = servers.iter().filter(|it| it.role == PeerRole::Participant);
    voters.map(|line| line.id).eq([me])
}

/// The setting comes last, because it is the wrong cure for a wrong list.
pub(crate) fn refusal(why: &str) -> ConfigError {
    config_error(format!(
        "{why}; if the other servers vote, correct the list, because standaloneEnabled=false would \
         then start a second ensemble; if this server really is the only voter, check that its \
         volumes are mounted, and set standaloneEnabled=false"
    ))
}
