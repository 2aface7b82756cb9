//! Decides how a server starts, from what its files show and what its configuration lists.
//! Recovery, `Node` and the ZooKeeper server only obey. Source: `zab/lost-disks.md` §17.

#[cfg(test)]
mod tests;

use wal::Loss;
use zk_types::{Membership, Promise, ServerId, Standing, mutant};

/// What a server's configuration lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Listed {
    /// No server. It asks to run standalone, whatever its log says.
    Nobody,
    /// Only itself. It asks to run standalone, unless its log names members.
    Itself,
    /// Members, of which no other votes.
    NoOtherVoter,
    /// Other voters, all with a weight of 0.
    WeightlessVoters,
    /// Another voter with a weight.
    OtherVoters,
}

/// The newest member list that can be read from the snapshot and the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Logged {
    Nobody,
    /// It has no other voter, or the configured list is at least as new.
    NoOtherVoter,
    OtherVoters,
}

/// The voters that the data remembers, whether or not a record names them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Voted {
    /// No list is known that an edit could contradict: the data was always standalone, was left
    /// alone by a reconfiguration, was refounded, or comes from 0.1.12 or earlier.
    Unknown,
    /// An edit has left this server as the only voter.
    Alone,
    WithOthers,
}

/// Whether the data comes from a standalone run that no ensemble has adopted or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Run {
    None,
    WithoutWrites,
    WithWrites,
}

/// What a server's files show.
#[derive(Clone, Copy, Debug)]
pub(super) struct Files {
    pub(super) loss: Option<Loss>,
    /// `None` if the promise cannot be read.
    pub(super) standing: Option<Standing>,
    /// Whether the promise says that no other server relies on it.
    pub(super) ran_standalone: bool,
    pub(super) run: Run,
    pub(super) logged: Logged,
    pub(super) voted: Voted,
    /// Whether an ensemble's history names an epoch that the log has not reached.
    pub(super) lacks_an_epoch: bool,
}

/// How a server starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// Not at all. Its files stay as they are.
    Refused,
    /// Empty and without a vote. Its files stay as they are until there is a leader.
    WithoutFiles,
    /// From its files, but without a vote until a leader gives it back.
    WithoutVote,
    /// From its files, as a fresh server or a member.
    InEnsemble,
    /// It was the only voter of an ensemble, and now lists others. It is fresh again, so that it can
    /// bootstrap an ensemble with empty servers. If it meets a member, it keeps its vote.
    Growing,
    /// It leads by itself.
    Standalone {
        /// Whether its promise says that it did so before.
        ran_standalone: bool,
    },
    /// It led by itself before, and is fresh again. If it kept its vote, it would win an election
    /// with the epochs that it began alone.
    AfterStandalone {
        /// Whether its promise says so, and not only its history.
        ran_standalone: bool,
    },
}

pub(super) fn decide(files: Files, listed: Listed) -> Start {
    let Files {
        loss,
        standing,
        ran_standalone,
        run,
        logged,
        voted,
        lacks_an_epoch,
    } = files;
    mutant!("partial-log-needs-no-promise", lacks_an_epoch = false);
    let is_apart = listed == Listed::Nobody || ran_standalone;
    // The configuration does not show that a server has no peers: a reconfiguration may have added
    // voters. Scenario: `a-promise-is-lost-where-only-the-log-names-voters`.
    let logs_other_voters = logged == Logged::OtherVoters;
    mutant!("logged-voters-ignored", logs_other_voters = false);
    let has_peers = logs_other_voters || voted == Voted::WithOthers && logged == Logged::Nobody;
    let is_alone = is_apart || !listed.has_other_voters() && !has_peers;
    let can_find_peers = listed.has_other_voters() || logs_other_voters;
    mutant!("waits-for-unknown-peers", can_find_peers = true);
    let was_member = match logged {
        Logged::Nobody => !matches!(standing, None | Some(Standing::Fresh)),
        Logged::NoOtherVoter => false,
        Logged::OtherVoters => true,
    };
    match loss {
        None => {}
        // No quorum ever had a standalone run's writes, so only an operator may give them up.
        Some(_) if !is_alone && run == Run::WithWrites => return Start::Refused,
        Some(_) if !is_alone && can_find_peers => return Start::WithoutFiles,
        // The history has only the voters' ids, so there is nobody to fetch the data from.
        Some(_) if !is_alone => return Start::Refused,
        // Other servers rely on the lost promise, although none is listed.
        Some(_) if listed == Listed::Nobody && voted == Voted::WithOthers => return Start::Refused,
        // The lost promise may have said that this server has only a part of a leader's log.
        Some(Loss::Promise) if is_apart || !lacks_an_epoch => {}
        // A sole voter would draw a new history id, and its observers would reject it for good.
        // Scenario: `a-sole-voter-misses-its-history`.
        // A former member could not record its standalone run, and so could never rejoin.
        Some(Loss::History) if ran_standalone || is_apart && !was_member => {}
        Some(_) => return Start::Refused,
    }
    // To seem alone gives no vote back:
    // 1. A begins as the only voter. B and C are added, and A's configuration stays as it was.
    // 2. A loses its files, and is killed before it has fetched the record that adds B and C.
    // 3. A leads a part of the data, beside the real leader.
    if let Some(Standing::Damaged | Standing::Amnesiac) = standing {
        return Start::WithoutVote;
    }
    let is_unlogged = logged == Logged::Nobody;
    let has_run = run != Run::None && standing != Some(Standing::Fresh) && is_unlogged;
    let was_standalone = ran_standalone;
    mutant!("standalone-stays-a-member", was_standalone = false);
    // A member stays one without its list, and the protocol decides whether it may lead. Otherwise:
    // 1. A template drops the `server.N` lines of one server, which restarts.
    // 2. It serves alone, beside the real leader, and both sides acknowledge writes.
    let is_member = voted != Voted::Unknown;
    mutant!("member-without-its-list-serves", is_member = false);
    let asks = listed == Listed::Nobody || listed == Listed::Itself && is_unlogged;
    // The data remembers no voter without weight, so only one with a weight shows growth.
    let grows = listed == Listed::OtherVoters;
    mutant!(
        "weightless-voters-pass-for-growth",
        grows = listed.has_other_voters()
    );
    if asks && !is_member {
        Start::Standalone { ran_standalone }
    } else if voted == Voted::Alone && grows && is_unlogged {
        // A fresh server whose log names other members than its list loses its vote when it meets a
        // member. That member could then lead without this server's writes.
        Start::Growing
    } else if was_standalone || has_run {
        Start::AfterStandalone { ran_standalone }
    } else {
        Start::InEnsemble
    }
}

impl Listed {
    /// For the server `me`, which runs standalone only if there are no `members`.
    pub fn of(members: &Membership, me: ServerId) -> Listed {
        if members.is_empty() {
            Listed::Nobody
        } else if members.voters().any(|(id, it)| id != me && it.weight > 0) {
            Listed::OtherVoters
        } else if members.voters().any(|(id, _)| id != me) {
            Listed::WeightlessVoters
        } else {
            Listed::NoOtherVoter
        }
    }

    pub(super) fn has_other_voters(self) -> bool {
        matches!(self, Listed::WeightlessVoters | Listed::OtherVoters)
    }
}

impl Start {
    /// Tells the protocol of the decision.
    pub fn apply(self, protocol: &mut zab_core::Settings, promise: &mut Promise) {
        protocol.readmits_itself = false;
        protocol.runs_standalone = matches!(self, Start::Standalone { .. });
        if let Start::AfterStandalone { .. } = self {
            (protocol.ran_standalone, promise.standing) = (true, Standing::Fresh);
        }
        if self == Start::Growing {
            promise.standing = Standing::Fresh;
        }
    }
}
