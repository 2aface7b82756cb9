//! Checks that `--old` names every server of the old ensemble.
//!
//! Comparing addresses does not work: a server has many, and its `server.N` line need not include a
//! client port. By default Apache only answers `srvr`, which omits the server id. So we open a
//! session on each server and read the server id from the session id's top byte.

use super::error::Obstacle;
use super::is_cutover;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use zk_types::SessionId;

/// An old server's id and member list, learned by opening a session on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The low byte of the server's id.
    id: u8,
    /// The members in the server's `/zookeeper/config`, observers included, with the rest of their
    /// lines.
    members: BTreeMap<u64, String>,
    /// Whether the server states that its history has no cutover.
    pub(super) denies_cutover: bool,
}

impl Identity {
    /// From a new session's id and the data of `/zookeeper/config`, which is empty if it could not
    /// be read.
    pub fn new(session: SessionId, config: &[u8]) -> Identity {
        // More lenient than `Membership::parse`: only the ids matter, and no line may hide a
        // member.
        let member = |line: &str| {
            let (id, address) = line.trim().strip_prefix("server.")?.split_once('=')?;
            Some((id.parse().ok()?, address.into()))
        };
        let config = String::from_utf8_lossy(config);
        Identity {
            id: session.0.to_be_bytes()[0],
            members: config.lines().filter_map(member).collect(),
            denies_cutover: false,
        }
    }

    /// Adds the version of [`super::CUTOVER_ZNODE`], or `None` if the server answered that there is
    /// no such znode. Do not call it if the read failed.
    #[must_use]
    pub fn with_cutover_version(mut self, version: Option<i32>) -> Identity {
        self.denies_cutover = !version.is_some_and(is_cutover);
        self
    }
}

/// The old servers that were named, by address.
#[derive(Clone, Debug, Default)]
pub(super) struct OldEnsemble {
    identities: BTreeMap<String, Identity>,
}

impl OldEnsemble {
    pub(super) fn insert(&mut self, address: String, identity: Identity) {
        self.identities.insert(address, identity);
    }

    pub(super) fn knows(&self, address: &str) -> bool {
        self.identities.contains_key(address)
    }

    /// The first address of the same server, if `address` is a second one.
    pub(super) fn alias_of(&self, address: &str) -> Option<&str> {
        let id = self.identities.get(address)?.id;
        let (first, _) = self.identities.iter().find(|(_, other)| other.id == id)?;
        (first != address).then_some(first)
    }

    /// Checks that every member was queried or is declared `down`. `mntr` is the leader's response,
    /// which counts its learners. Apache 3.4 offers only that count; in later versions it reveals
    /// unlisted observers.
    pub(super) fn check(
        &self,
        down: &[u64],
        mntr: Option<&str>,
        new_servers: usize,
    ) -> Result<(), Obstacle> {
        let identities = self.identities.values();
        let mut asked: BTreeSet<u8> = identities.clone().map(|server| server.id).collect();
        let named = asked.len();
        // Without reconfiguration each server shows the members of its own config file.
        let members: BTreeMap<_, _> = identities.flat_map(|server| &server.members).collect();
        let missing: Vec<(u64, String)> = members
            .iter()
            .filter(|(id, _)| !down.contains(id) && !asked.remove(&id.to_be_bytes()[7]))
            .map(|(id, address)| (**id, (*address).clone()))
            .collect();
        if !missing.is_empty() {
            let aliases = self.aliases();
            return Err(Obstacle::OldMembersNotNamed { missing, aliases });
        }
        match mntr.and_then(|mntr| running_servers(mntr, new_servers)) {
            Some(running) if running > named => Err(Obstacle::OldServersNotNamed {
                named,
                running,
                aliases: self.aliases(),
            }),
            None if members.is_empty() => Err(Obstacle::OldMembersUnknown),
            Some(_) | None => Ok(()),
        }
    }

    fn aliases(&self) -> String {
        let note = |address: &String| {
            let first = self.alias_of(address)?;
            Some(format!(" ({first} and {address} are the same server)"))
        };
        self.identities.keys().filter_map(note).collect()
    }
}

/// The leader and its learners, without the new servers.
fn running_servers(mntr: &str, new_servers: usize) -> Option<usize> {
    let metric = |name: &str| -> Option<usize> {
        // The last line of a response that was cut short may lack digits.
        let mut lines = mntr.split_inclusive('\n');
        let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix('\t'))?;
        value.strip_suffix('\n')?.parse().ok()
    };
    let learners = metric("zk_learners").or_else(|| metric("zk_followers"))?;
    let followers = metric("zk_synced_followers")?;
    let others = followers.max(learners.saturating_sub(new_servers));
    Some(others.saturating_add(1))
}
