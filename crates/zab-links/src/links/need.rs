//! Why a server does not serve, or has no vote.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{ServerId, Zxid};

/// The state of a server that does not serve, or has no vote.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Waiting {
    /// For how long it has not served.
    pub waited: Duration,
    /// The unreachable members.
    pub unreachable: Vec<ServerId>,
    /// The condition for it to serve.
    pub need: Need,
}

/// The condition for a waiting server to serve, or to vote.
///
/// Only a ZooKeeper server reports [`Membership`](Self::Membership), [`Memory`](Self::Memory) and
/// the reasons from [`Migration`](Self::Migration) to [`NewerImport`](Self::NewerImport). A
/// `Node` never does, and only it reports [`Repair`](Self::Repair).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// A new ensemble begins to serve when all of its servers run.
    AllMembers,
    /// More members must be reachable to form a majority.
    Majority {
        /// How many more.
        missing: usize,
    },
    /// Too few members have their data to form a majority, even if all unreachable ones return. One
    /// that has it must bootstrap a new ensemble (`wal::Wal::refound`).
    Refounding {
        /// The members with intact data.
        intact: Vec<ServerId>,
    },
    /// The member list has been edited, and too few of the voters that the data names take part.
    /// To go on without them, see `wal::Wal::refound`.
    FormerVoters {
        /// Those that are missing.
        servers: Vec<ServerId>,
    },
    /// An election: enough servers are reachable.
    Election,
    /// A leader that this observer can reach: observers do not vote.
    Leader,
    /// This server's disk must recover; enough peers are reachable.
    Disk {
        /// For how long it has not finished a sync.
        hangs: Duration,
    },
    /// This server must receive and load its leader's snapshot.
    Snapshot,
    /// This server must connect to the elected leader, and catch up with it.
    CatchUp {
        /// The leader.
        leader: ServerId,
    },
    /// This voter serves, but has lost data. Its leader must give its vote back.
    Vote,
    /// The ensemble has a leader, and this server must be added to its members.
    Membership,
    /// Other servers refuse this one, and must list it with its address and its role.
    Listing {
        /// The servers that refuse it.
        servers: Vec<ServerId>,
    },
    /// The data of other servers belongs to another history, so one side must give its data up.
    History {
        /// Those servers.
        servers: Vec<ServerId>,
    },
    /// The data has outgrown this server's memory.
    Memory {
        /// The bytes of the data.
        used: u64,
        /// The bytes that this server can hold.
        limit: u64,
    },
    /// This server must get its data from the ensemble that it replaces.
    Migration,
    /// This server has its own data, and asks the ensemble that it replaces about the cutover.
    OldEnsemble,
    /// The ensemble that this server replaces has had no cutover, so this server's data is not
    /// from there.
    Cutover,
    /// This server's files from Apache ZooKeeper have writes that its ensemble's import lacks.
    NewerImport {
        /// The last transaction in those files.
        own: Zxid,
        /// The last transaction of the import.
        imported: Zxid,
    },
    /// This server's files are not whole. It needs the rest of them, or a leader's data.
    NotWhole {
        /// See `wal::Defect`.
        defect: String,
        /// What it needs if the rest is lost.
        besides: Box<Need>,
    },
    /// This node has served before, and has no data. It needs its volume, or a leader's data.
    Volume,
    /// The leader's data does not fit beside files that this server has set aside.
    Space,
    /// Another server answers at a member's address, so an id or that address must be corrected.
    #[non_exhaustive]
    Identity {
        /// The member.
        expected: ServerId,
        /// The id of the server that answers.
        found: ServerId,
    },
    /// Other servers accept this one's connections, and end them before the handshake. Both sides
    /// must agree on TLS and authentication.
    #[non_exhaustive]
    Handshake {
        /// Those servers.
        servers: Vec<ServerId>,
    },
    /// This server's files were not whole, and have changed. It must start again.
    Restart,
    /// This server has lost its vote, and knows of no other voter whose leader could give it back.
    /// They must be listed. If they are gone for good, see `wal::Wal::refound_with_losses`.
    OtherVoters,
    /// This node is contradicted (`Node::is_contradicted`), and an operator must replace its
    /// state.
    Repair {
        /// The record after which the states were compared.
        zxid: Zxid,
    },
}

impl Need {
    /// A stable name, for metrics and scripts.
    pub fn name(&self) -> &'static str {
        match self {
            Need::AllMembers => "all-members",
            Need::Majority { .. } => "quorum",
            Need::Refounding { .. } => "refound",
            Need::FormerVoters { .. } => "former-voters",
            Need::Election => "election",
            Need::Leader => "leader",
            Need::Disk { .. } => "disk",
            Need::Snapshot => "snapshot",
            Need::CatchUp { .. } => "catch-up",
            Need::Vote => "vote",
            Need::Membership => "membership",
            Need::Listing { .. } => "listing",
            Need::History { .. } => "history",
            Need::Memory { .. } => "memory",
            Need::Migration => "migration",
            Need::OldEnsemble => "old-ensemble",
            Need::Cutover => "cutover",
            Need::NewerImport { .. } => "import",
            Need::NotWhole { .. } => "not-whole",
            Need::Volume => "volume",
            Need::Space => "space",
            Need::Identity { .. } => "identity",
            Need::Handshake { .. } => "handshake",
            Need::Restart => "restart",
            Need::OtherVoters => "other-voters",
            Need::Repair { .. } => "repair",
        }
    }

    /// One value of each variant that a server can report, against which its manual is checked.
    #[doc(hidden)]
    pub fn examples() -> Vec<Need> {
        let (leader, servers) = (ServerId(2), vec![ServerId(2)]);
        let (used, limit) = (900 << 20, 800 << 20);
        let hangs = Duration::from_secs(12);
        vec![
            Need::AllMembers,
            Need::Majority { missing: 1 },
            Need::Refounding {
                intact: servers.clone(),
            },
            Need::FormerVoters {
                servers: servers.clone(),
            },
            Need::Election,
            Need::Leader,
            Need::Disk { hangs },
            Need::Snapshot,
            Need::CatchUp { leader },
            Need::Vote,
            Need::OtherVoters,
            Need::Membership,
            Need::Listing {
                servers: servers.clone(),
            },
            Need::Identity {
                expected: ServerId(3),
                found: leader,
            },
            Need::Handshake {
                servers: servers.clone(),
            },
            Need::History { servers },
            Need::Memory { used, limit },
            Need::Migration,
            Need::OldEnsemble,
            Need::Cutover,
            Need::NewerImport {
                own: Zxid(0x2_0000_0003),
                imported: Zxid(0x1_0000_0007),
            },
            Need::NotWhole {
                defect: "`manifest` in the log directory is missing".into(),
                besides: Box::new(Need::Majority { missing: 1 }),
            },
            Need::Restart,
            Need::Space,
        ]
    }
}
