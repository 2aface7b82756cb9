//! Addresses that the operator has edited in the config file.
//!
//! A line that differs from the log is either out of date, because the file could not be rewritten after a
//! reconfiguration, or edited. The address history tells the two apart: it holds the file as it was at the last start.
//! `docs/formats/addresses.md` has its format.
//!
//! The history also remembers where this server used to be. A server at a new address may be a copy, with the original
//! still running, so it tells its peers, and they reject it until they know of the move.

use super::{Lists, dialable};
use crate::addresses::PortRole;
use crate::settings::Settings;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};
use serde::{Deserialize, Serialize};
use zk_types::{MemberAddress, Membership, ServerId, mutant};

/// The first bytes of a history: `VIVA` and the version of the format.
const HEADER: &[u8] = b"VIVA\x01";

/// How many moves are remembered.
const MOVES_MAX: usize = 8;

/// The address history.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Edits {
    /// The config file's list at this start.
    file: Membership,
    /// Where the quorum port was bound at this start.
    bound: Option<SocketAddr>,
    /// The edits that the log does not have yet.
    edits: Vec<Edit>,
    /// The addresses of all servers before each move of this one, oldest first.
    moves: Vec<BTreeMap<ServerId, String>>,
    /// The version of the last list that took over an edit. A log that loses records can return to older lists.
    #[serde(skip)]
    logged_at: u64,
    /// The list that the server last wrote to the config file.
    #[serde(skip)]
    written: Option<Membership>,
    /// The servers whose peer address was edited since this server last served. These lines override every list, because
    /// the lists that a server receives while it catches up can be older than the edit.
    #[serde(skip)]
    recent: BTreeSet<ServerId>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Edit {
    server: ServerId,
    part: Part,
    /// The log's address when the edit was found, and the version of that list.
    replaced: String,
    version: u64,
}

/// A part of a `server.N` line.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Part {
    Peer,
    Client,
}

impl Part {
    /// `None` if the line has no address that others could use.
    fn of(self, list: &Membership, server: ServerId) -> Option<String> {
        let member = list.get(server)?;
        match self {
            Part::Peer => dialable(member).map(text),
            Part::Client => member
                .client
                .as_ref()
                .map(|client| format!("{}:{}", client.host, client.port)),
        }
    }
}

impl Edit {
    /// Whether the edit is newer than what this list says.
    fn overrides(&self, list: &Membership) -> bool {
        list.version() <= self.version
            || self.part.of(list, self.server).as_ref() == Some(&self.replaced)
    }
}

impl Edits {
    /// Compares the config file with the log, and with the history of the last start.
    pub(super) fn find(settings: &Settings, file: &Membership, lists: Lists<'_>) -> Edits {
        let me = settings.config.me;
        let before = Edits::decode(&settings.address_history);
        let quorum = settings
            .listen
            .iter()
            .find(|port| port.role == PortRole::Quorum);
        let mut found = Edits {
            file: file.clone(),
            bound: quorum.map(|port| port.address),
            edits: Vec::new(),
            moves: before
                .as_ref()
                .map(|before| before.moves.clone())
                .unwrap_or_default(),
            logged_at: before.as_ref().map_or(0, |before| before.logged_at),
            written: before.as_ref().and_then(|before| before.written.clone()),
            recent: before
                .iter()
                .flat_map(|before| before.recent_in(file))
                .collect(),
        };
        let logged = lists.pending.unwrap_or(lists.in_force);
        let has_logged = !lists.is_bootstrapping && logged.version() != 0 && logged != file;
        if mutant!("edited-addresses-ignored", false, true) {
            found.recent.clear();
        } else if has_logged {
            found.edits = found.edits_of(me, before.as_ref(), lists);
        }
        let former = if has_logged {
            found.former_by_log(me, logged, before.as_ref())
        } else {
            // A file with another version comes from a reconfiguration, which has told the peers of every move.
            before
                .as_ref()
                .filter(|before| lists.is_bootstrapping || before.file.version() == file.version())
                .map(|before| layout(&before.file))
        };
        // A new name for the same socket is no move.
        let is_rebound = |before: &Edits| {
            before.bound != found.bound
                || found.bound.is_none_or(|bound| bound.ip().is_unspecified())
        };
        // Peers may have been given an address that never reached this server's log.
        let unlogged = before
            .as_ref()
            .filter(|_| found.recent.contains(&me) && !found.agrees_with(logged, me))
            .and_then(|before| before.unedited(file))
            .map(layout);
        for former in unlogged.into_iter().chain(former) {
            let has_moved = found.has_left(me, &former) && before.as_ref().is_none_or(is_rebound);
            if has_moved && !found.moves.contains(&former) {
                found.moves.push(former);
            }
        }
        found.forget_moves_to(me, file);
        found
            .moves
            .drain(..found.moves.len().saturating_sub(MOVES_MAX));
        found
    }

    /// This version of the config file, as the server last read or wrote it.
    fn unedited(&self, file: &Membership) -> Option<&Membership> {
        let mut known = [&self.file].into_iter().chain(&self.written);
        known.find(|known| known.version() == file.version())
    }

    /// The servers whose address in `file` was edited since this server last served.
    fn recent_in(&self, file: &Membership) -> Vec<ServerId> {
        let unedited = self.unedited(file).map(layout).unwrap_or_default();
        let is_recent = |(id, address): &(ServerId, String)| {
            unedited
                .get(id)
                .is_some_and(|known| known != address || self.recent.contains(id))
        };
        layout(file)
            .into_iter()
            .filter(is_recent)
            .map(|(id, _)| id)
            .collect()
    }

    fn agrees_with(&self, list: &Membership, server: ServerId) -> bool {
        Part::Peer.of(list, server) == Part::Peer.of(&self.file, server)
    }

    /// Records which addresses in the log the recent edits replace, so that the edits outlast the catch-up.
    pub(super) fn on_lists(&mut self, lists: Lists<'_>, settled: Option<&Membership>) {
        for server in self.recent.clone() {
            if settled.is_some_and(|list| self.agrees_with(list, server)) {
                self.recent.remove(&server);
                continue;
            }
            let part = Part::Peer;
            let mut logged = lists.pending.into_iter().chain([lists.in_force]);
            if let Some(list) = logged.find(|list| !self.agrees_with(list, server))
                && let Some(replaced) = part.of(list, server)
            {
                let version = list.version();
                self.edits
                    .retain(|edit| (edit.server, edit.part) != (server, part));
                self.edits.push(Edit {
                    server,
                    part,
                    replaced,
                    version,
                });
            }
        }
    }

    /// Later lists are newer than every edit. Returns whether the history has changed.
    pub(super) fn on_caught_up(&mut self) -> bool {
        !core::mem::take(&mut self.recent).is_empty()
    }

    pub(super) fn on_written(&mut self, members: &Membership) {
        self.written = Some(members.clone());
    }

    fn edits_of(&self, me: ServerId, before: Option<&Edits>, lists: Lists<'_>) -> Vec<Edit> {
        let logged = lists.pending.unwrap_or(lists.in_force);
        // Until the log commits a list, the list in force is the file itself, edits included.
        let committed = Some(lists.in_force).filter(|list| list.version() != 0);
        let difference = |server, part: Part| {
            let (listed, replaced) = (part.of(&self.file, server)?, part.of(logged, server)?);
            let is_known = listed == replaced
                || committed.and_then(|list| part.of(list, server)) == Some(listed);
            let version = logged.version();
            Some((!is_known).then_some(Edit {
                server,
                part,
                replaced,
                version,
            }))
        };
        let ids = || self.file.iter().map(|(id, _)| id);
        let peers: Vec<Option<Edit>> = ids().filter_map(|id| difference(id, Part::Peer)).collect();
        let is_all_different = !peers.is_empty() && peers.iter().all(Option::is_some);
        let is_edit = |edit: &Edit| match before {
            // The server wrote this file from the list that is in force.
            _ if committed.is_some_and(|list| list.version() == self.file.version()) => true,
            Some(before) if before.file.version() == self.file.version() => {
                let has_changed = edit.part.of(&before.file, edit.server)
                    != edit.part.of(&self.file, edit.server);
                let is_kept = |old: &Edit| {
                    (old.server, old.part) == (edit.server, edit.part) && old.overrides(logged)
                };
                mutant!("stale-address-taken-for-an-edit", has_changed, true)
                    || before.edits.iter().any(is_kept)
            }
            // Nothing is known about this file. A reconfiguration rarely moves every server, and a copy always does.
            _ if is_all_different => true,
            // A file with a version comes from this server, not from a template that a pod with a new IP address gets.
            Some(before) => {
                self.file.version() != 0
                    && edit.server == me
                    && before.bound_ip() != self.bound_ip()
            }
            None => false,
        };
        let compared = peers.len();
        let mut edits: Vec<Edit> = peers.into_iter().flatten().filter(is_edit).collect();
        // If all others have moved, assume that this server has too: its wildcard address cannot show a move.
        if compared > 1
            && edits.len() == compared
            && self.file.get(me).is_some_and(|own| dialable(own).is_none())
            && let Some(replaced) = Part::Peer.of(logged, me)
        {
            let (server, part, version) = (me, Part::Peer, logged.version());
            edits.push(Edit {
                server,
                part,
                replaced,
                version,
            });
        }
        let clients = ids().filter_map(|id| difference(id, Part::Client));
        edits.extend(clients.flatten().filter(is_edit));
        edits
    }

    fn bound_ip(&self) -> Option<IpAddr> {
        self.bound.map(|bound| bound.ip())
    }

    /// A server without data has joined, so it can now compare its file with the log. The log may not have the
    /// operator's edits yet.
    pub(super) fn on_joined(&mut self, me: ServerId, lists: Lists<'_>) {
        self.edits = self.edits_of(me, None, lists);
    }

    /// Forgets the moves away from the address that this list gives the server.
    pub(super) fn forget_moves_to(&mut self, me: ServerId, list: &Membership) {
        let here = Part::Peer.of(list, me);
        self.moves.retain(|former| former.get(&me) != here.as_ref());
    }

    /// The addresses before this start's edits, if there are any.
    fn former_by_log(
        &self,
        me: ServerId,
        logged: &Membership,
        before: Option<&Edits>,
    ) -> Option<BTreeMap<ServerId, String>> {
        let is_edited = |id| {
            self.edits
                .iter()
                .any(|edit| (edit.server, edit.part) == (id, Part::Peer))
        };
        // A list in the log can have a wildcard where the file has the real address.
        let mut former = before
            .map(|before| layout(&before.file))
            .unwrap_or_default();
        let is_only_listed =
            Part::Peer.of(logged, me).is_none() || Part::Peer.of(&self.file, me).is_none();
        former.extend(layout(logged));
        (is_edited(me) || (is_only_listed && !self.edits.is_empty())).then_some(former)
    }

    /// Whether this server was somewhere else when the servers had these addresses. If its own line has a wildcard, it
    /// counts as moved when all the others have.
    fn has_left(&self, me: ServerId, former: &BTreeMap<ServerId, String>) -> bool {
        let now = layout(&self.file);
        let has_changed = |id: &ServerId| {
            former
                .get(id)
                .is_some_and(|address| now.get(id) != Some(address))
        };
        if now.contains_key(&me) {
            has_changed(&me)
        } else {
            former.contains_key(&me) && !now.is_empty() && now.keys().all(has_changed)
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.edits.is_empty()
    }

    /// The servers with an edit.
    pub(super) fn servers(&self) -> Vec<ServerId> {
        servers_of(self.edits.iter())
    }

    /// A list from the log, with the edits that are newer.
    pub(super) fn apply(&self, list: &Membership) -> Membership {
        let mut edited = list.clone();
        let newer = self.edits.iter().filter(|edit| edit.overrides(list));
        let is_outdated = list.version() < self.logged_at;
        let outdated = self.file.iter().filter(|_| is_outdated);
        let parts = newer
            .map(|edit| (edit.server, edit.part))
            .chain(self.recent.iter().map(|server| (*server, Part::Peer)))
            .chain(outdated.map(|(server, _)| (server, Part::Peer)));
        for (server, part) in parts {
            let (Some(listed), Some(member)) = (self.file.get(server), edited.get(server)) else {
                continue;
            };
            let mut member = member.clone();
            match part {
                Part::Peer => member.addresses.clone_from(&listed.addresses),
                Part::Client => member.client.clone_from(&listed.client),
            }
            edited = edited.with_member(server, member);
        }
        edited
    }

    /// Drops the edits that a committed list has settled. Returns the servers to which it gives a third address.
    pub(super) fn retire(&mut self, settled: &Membership) -> Vec<ServerId> {
        let (kept, retired): (Vec<Edit>, Vec<Edit>) = self
            .edits
            .drain(..)
            .partition(|edit| edit.overrides(settled));
        self.edits = kept;
        if retired.iter().any(|edit| edit.part == Part::Peer) {
            self.logged_at = self.logged_at.max(settled.version());
        }
        let is_overruled = |edit: &&Edit| {
            let [logged, listed] =
                [settled, &self.file].map(|list| edit.part.of(list, edit.server));
            logged
                .zip(listed)
                .is_some_and(|(logged, listed)| logged != listed)
        };
        servers_of(retired.iter().filter(is_overruled))
    }

    /// The addresses that this server has left and that `peer` may still have for it, the most likely first. A move counts
    /// if it left `peer` or some other server in place: only a copy of the whole ensemble leaves none.
    pub(super) fn former_addresses(
        &self,
        me: ServerId,
        peer: ServerId,
        address: &str,
    ) -> Vec<String> {
        let had_peer = |former: &&BTreeMap<ServerId, String>| {
            former.get(&peer).is_some_and(|known| known == address)
        };
        let is_partial = |former: &&BTreeMap<ServerId, String>| {
            let mut others = former.iter().filter(|(id, _)| **id != me);
            others.any(|(id, known)| Part::Peer.of(&self.file, *id).as_ref() == Some(known))
        };
        let moves = || self.moves.iter().rev();
        let moves = moves().filter(had_peer).chain(moves().filter(is_partial));
        let mut seen = BTreeSet::new();
        moves
            .filter_map(|former| former.get(&me))
            .filter(|former| peer != me && seen.insert(*former))
            .cloned()
            .collect()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let history = (self, self.logged_at, &self.written, &self.recent);
        postcard::to_extend(&history, HEADER.to_vec()).expect("encoding into a Vec cannot fail")
    }

    /// A history that cannot be read counts as missing.
    fn decode(bytes: &[u8]) -> Option<Edits> {
        let (history, rest) = postcard::take_from_bytes(bytes.strip_prefix(HEADER)?).ok()?;
        let (logged_at, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let (written, recent) = postcard::from_bytes(rest).unwrap_or_default();
        Some(Edits {
            logged_at,
            written,
            recent,
            ..history
        })
    }
}

/// The peer addresses of a `server.N` line, in canonical form.
pub(super) fn text(addresses: &[MemberAddress]) -> String {
    let mut addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    addresses.sort_unstable();
    addresses.join("|")
}

fn layout(list: &Membership) -> BTreeMap<ServerId, String> {
    let entry = |(id, _)| Some((id, Part::Peer.of(list, id)?));
    list.iter().filter_map(entry).collect()
}

fn servers_of<'e>(edits: impl Iterator<Item = &'e Edit>) -> Vec<ServerId> {
    let servers: BTreeSet<ServerId> = edits.map(|edit| edit.server).collect();
    servers.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_in_the_format_of_9446534_is_read_whole() {
        let bytes = b"VIVA\x01\x14server.1=b:2888:3888\x00\x01\x01\x00\x0ba:2888:3888\x05\x01\x01\x01\x0ba:2888:3888\x07";
        let history = Edits::decode(bytes).expect("it is readable");
        let address = Part::Peer.of(&history.file, ServerId(1));
        assert_eq!(address.as_deref(), Some("b:2888:3888"));
        assert_eq!(history.edits[0].replaced, "a:2888:3888");
        assert_eq!(history.moves[0][&ServerId(1)], "a:2888:3888");
        assert_eq!((history.edits[0].version, history.logged_at), (5, 7));
        assert!(history.written.is_none() && history.recent.is_empty());
    }
}
