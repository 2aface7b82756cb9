//! What a role's handler tells the server to do next.

use crate::interface::LinkId;
use crate::message::Vote;
use crate::server_set::ServerSet;
use core::ops::ControlFlow;
use zk_types::{Epoch, ServerId};

/// A handler continues while its role lasts. It breaks when that has ended, so `?` skips the rest
/// of the role's work.
pub(crate) type Next = ControlFlow<Transition>;

/// Look for a leader, and wait for the votes of all voters.
pub(crate) const LOOK: Next = Next::Break(Transition::Look {
    unreachable: ServerSet::EMPTY,
});

/// The role that a server takes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    /// Look for a leader, without waiting for votes from `unreachable`.
    Look { unreachable: ServerSet },
    /// Lead, elected by the voters in `support`.
    Lead { vote: Vote, support: ServerSet },
    /// Follow the elected leader.
    Follow { vote: Vote },
    /// Follow the leader that answered over this link.
    Learn {
        leader: ServerId,
        link: LinkId,
        epoch: Epoch,
    },
}
