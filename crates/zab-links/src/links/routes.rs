//! Which addresses to use when the configured members and the logged members differ. See ADR 0017.
//!
//! 1. A peer is dialled at both addresses, unless the logged list is *foreign*: it has no address
//!    in common with the configured one.
//! 2. A server that has moved is admitted only by peers that have its new address (`processes`).
//! 3. A configured address enters the log only when two servers have it.

use super::{AddressBook, Links};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use quorum_proto::Process;
use serde::{Deserialize, Serialize};
use zk_types::{
    Epoch, Member, MemberAddress, Membership, ServerId, Zxid, is_wildcard_host, mutant,
};

/// With these limits a handshake fits into the 1 KiB that servers accept.
const ADDRESS_BYTES_MAX: usize = 200;
pub(super) const CHECKSUMS_MAX: usize = 32;

/// A part of a `server.N` line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Part {
    Peer,
    Client,
}

/// One address in a member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) server: ServerId,
    pub(super) part: Part,
}

impl Entry {
    pub(super) fn peer(server: ServerId) -> Entry {
        Entry {
            server,
            part: Part::Peer,
        }
    }

    /// The entries that have an address in `list`.
    pub(super) fn all(list: &Membership) -> impl Iterator<Item = Entry> {
        let with_part = move |part| list.iter().map(move |(server, _)| Entry { server, part });
        let entries = with_part(Part::Peer).chain(with_part(Part::Client));
        entries.filter(|entry| match entry.part {
            Part::Peer => dialable(list, entry.server).is_some(),
            Part::Client => list.get(entry.server).is_some_and(|it| it.client.is_some()),
        })
    }

    /// The address in canonical form; `None` if `list` has none that others could use.
    pub(super) fn of(self, list: &Membership) -> Option<String> {
        match self.part {
            Part::Peer => dialable(list, self.server).map(text),
            Part::Client => {
                let client = list.get(self.server)?.client.as_ref()?;
                Some(format!("{}:{}", client.host, client.port))
            }
        }
    }

    /// Whether both lists have an address, and not the same.
    fn differs(self, one: &Membership, other: &Membership) -> bool {
        self.of(one)
            .zip(self.of(other))
            .is_some_and(|(one, other)| one != other)
    }

    fn copy(self, from: &Membership, to: &mut Membership) {
        if let Some(source) = from.get(self.server) {
            update(to, self.server, |member| match self.part {
                Part::Peer => member.addresses.clone_from(&source.addresses),
                Part::Client => member.client.clone_from(&source.client),
            });
        }
    }
}

/// What the configured members were compared with, to find the operator's edits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Baseline {
    /// The configured members of the last start, so all edits are known.
    LastStart,
    /// Only the log. An address that differs from it may be edited or stale.
    LogOnly,
}

/// Combines the configured addresses with those in the log.
#[derive(Clone, Debug)]
pub struct Routes {
    pub(super) me: ServerId,
    /// This server's configured address before it was last edited.
    pub(super) former: Option<String>,
    /// The configured members at this start.
    pub(super) file: Membership,
    /// The configured addresses that are known to be newer than the log's.
    pub(super) edits: BTreeSet<Entry>,
    /// No list is foreign from this version on, because the server has served under it with the
    /// same configured addresses.
    pub(super) served_from: Option<u64>,
    /// Where `edits` comes from.
    pub(super) baseline: Baseline,
    /// The configured addresses that a reconfiguration has replaced since this start.
    replaced: BTreeSet<Entry>,
    /// The committed list, once the server has served.
    served: Option<Membership>,
    /// The epoch in which it last began to serve.
    served_epoch: Epoch,
}

impl Routes {
    /// `saved` is the last result of [`Routes::save`], or empty. `logged` has the lists in the log,
    /// newest first.
    pub fn new(
        me: ServerId,
        configured: &Membership,
        saved: &[u8],
        logged: &[&Membership],
    ) -> Routes {
        let mut routes = Routes {
            me,
            former: None,
            file: configured.clone(),
            edits: BTreeSet::new(),
            served_from: None,
            baseline: Baseline::LogOnly,
            replaced: BTreeSet::new(),
            served: None,
            served_epoch: Epoch(0),
        };
        let newest = logged.first().copied();
        // The server may have stopped before it wrote the newest list to the file.
        // Compared with that list alone, a file that it wrote itself could look like a copy's.
        let is_source = |list: &&Membership| list.version() == configured.version();
        let source = logged.iter().copied().find(is_source);
        routes.load(saved, newest, source);
        for list in newest.into_iter().chain(source) {
            routes.find_edits(list);
        }
        routes
    }

    /// The configured members at this start.
    pub fn configured(&self) -> &Membership {
        &self.file
    }

    fn find_edits(&mut self, list: &Membership) {
        // A foreign list shows a move only until the server has served with these addresses.
        // Without that limit:
        // 1. The ensemble moves and serves. Later, a reconfiguration makes the file stale.
        // 2. Damage cuts the log back to a list from before the move, which is foreign.
        // 3. The stale addresses count as edits, and override the lists that the leader resends.
        let is_moving = self.is_foreign(list) && self.served_from.is_none();
        // The file claims to be this very list, so any difference is the operator's.
        let is_source = list.version() == self.file.version();
        if is_moving || is_source {
            let differing = Entry::all(&self.file).filter(|entry| entry.differs(&self.file, list));
            self.edits.extend(differing);
        }
        // The operator has added the line of a server that moved while it was being added.
        if is_source {
            let peers = self.file.iter().map(|(server, _)| server);
            let added = peers.filter(|server| *server != self.me && list.get(*server).is_none());
            self.edits.extend(added.map(Entry::peer));
        }
        if self.seems_moved(list, self.me) {
            self.edits.insert(Entry::peer(self.me));
        }
    }

    /// Whether the host of `server` suggests a move, where the last start cannot tell. A
    /// reconfiguration can change the ports of a process, but cannot take it to another host.
    fn seems_moved(&self, list: &Membership, server: ServerId) -> bool {
        match self.baseline {
            Baseline::LastStart => false,
            Baseline::LogOnly => self.has_other_host(list, server),
        }
    }

    pub(super) fn has_other_host(&self, list: &Membership, server: ServerId) -> bool {
        let both = dialable(&self.file, server).zip(dialable(list, server));
        both.is_some_and(|(configured, logged)| !logged.iter().any(|one| has_host(configured, one)))
    }

    /// Whether `list` describes another deployment of this data, such as the original of a copy.
    pub fn is_foreign(&self, list: &Membership) -> bool {
        // Without this distinction:
        // 1. An operator copies all volumes to new hosts, and corrects the config files.
        // 2. The copy's log still has the original's addresses, and the same history id.
        // 3. The copy dials the original, and the two ensembles exchange votes and records.
        mutant!("copy-dials-the-original", return false);
        // Reconfigurations can also replace every address, but only after the server has served.
        let is_own = self.served_from.is_some_and(|from| from <= list.version());
        !is_own && self.is_disjoint(list)
    }

    /// Whether `list` and the file have addresses for a common server, and agree on none.
    fn is_disjoint(&self, list: &Membership) -> bool {
        let mut has_common_server = false;
        for (server, _) in list.iter() {
            if let Some(logged) = dialable(list, server)
                && let Some(configured) = dialable(&self.file, server)
            {
                if configured.iter().any(|address| logged.contains(address)) {
                    return false;
                }
                has_common_server = true;
            }
        }
        has_common_server
    }

    /// The server serves in `epoch` under the committed `list`, so later lists are newer than its
    /// configuration.
    pub fn on_serving(&mut self, list: &Membership, epoch: Epoch) {
        self.served_epoch = epoch;
        if self.served.is_none() {
            self.find_edits(list);
            self.served = Some(list.clone());
        }
        self.on_committed(list);
    }

    /// Drops the edits that a committed list has adopted or replaced.
    pub fn on_committed(&mut self, list: &Membership) {
        if let Some(served) = &self.served
            && served.version() <= list.version()
        {
            if !self.is_foreign(list) {
                // Lists from earlier epochs can still be foreign. With `list.version()` alone:
                // 1. A leader logs a list with the old addresses, which never commits.
                // 2. The ensemble moves, and serves under a list with a lower version.
                // 3. The former leader sends its list as a hint, and the old addresses are dialled.
                let epoch_start = Zxid::marker(self.served_epoch).0;
                self.served_from
                    .get_or_insert(list.version().max(epoch_start));
                // A list with the address that this server has just left was written without
                // knowledge of the move. Without this exception:
                // 1. A server is removed, and moves.
                // 2. A reconfiguration adds it again at its old address.
                // 3. That replaces the edit, so the server returns to an address that it has left.
                let own = Entry::peer(self.me);
                let ignores_move = self.edits.contains(&own) && own.of(list) == self.former;
                let is_replaced = |entry: &Entry| {
                    !(ignores_move && *entry == own)
                        && entry.of(served) != entry.of(list)
                        && entry.differs(&self.file, list)
                };
                self.replaced
                    .extend(Entry::all(&self.file).filter(is_replaced));
            }
            self.served = Some(list.clone());
        } else if list.version() == 0 {
            // This is the configured list itself, and the leader's log may have another.
            return;
        }
        self.edits
            .retain(|edit| !self.replaced.contains(edit) && edit.of(list) != edit.of(&self.file));
    }

    /// `list` with those configured addresses that take precedence.
    pub fn apply(&self, list: &Membership) -> Membership {
        let is_foreign = self.is_foreign(list);
        let mut applied = list.clone();
        for entry in Entry::all(&self.file) {
            let is_edited = self.edits.contains(&entry) && entry.of(list).is_some();
            mutant!("edited-addresses-ignored", is_edited = false);
            let is_missing = entry.part == Part::Peer && is_erased(list, entry.server);
            if is_foreign || is_missing || is_edited {
                entry.copy(&self.file, &mut applied);
            }
        }
        applied
    }

    /// Whether all that `list` and the configuration say about a member is where it was before the
    /// ensemble moved.
    fn is_unlocated(&self, list: &Membership, server: ServerId) -> bool {
        is_erased(list, server) || (self.file.get(server).is_none() && self.is_foreign(list))
    }

    /// The addresses at which to dial `server`, the most likely first. `lists` come from hints and
    /// the log, newest first.
    pub fn addresses(
        &self,
        server: ServerId,
        lists: &[&Membership],
        links: &Links,
    ) -> Vec<MemberAddress> {
        let mut lists = lists
            .iter()
            .filter(|list| dialable(list, server).is_some() || is_erased(list, server));
        let Some(newest) = lists.next() else {
            // Servers on one machine can reach each other at a wildcard address.
            let configured = self.file.get(server);
            return configured.map_or_default(|member| member.addresses.clone());
        };
        if self.is_unlocated(newest, server)
            && let Some(stated) = stated_addresses(links, server)
        {
            return stated;
        }
        // Damage can cut a copy's log back to a list of its original. A member that the newer file
        // lacks has been removed since, and its logged address is the original's.
        let is_cut_back = self.is_foreign(newest) && newest.version() < self.file.version();
        let applied = match is_cut_back {
            true => self.with_configured_addresses(newest),
            false => self.apply(newest),
        };
        let mut addresses = dialable(&applied, server).unwrap_or_default().to_vec();
        let logged = |list| {
            dialable(list, server)
                .filter(|_| !self.is_foreign(list))
                .unwrap_or_default()
        };
        let configured =
            dialable(&self.file, server).filter(|_| !self.replaced.contains(&Entry::peer(server)));
        // A proposed change of ports may never commit, and the peer then never opens the new ones.
        let older = lists
            .flat_map(|list| logged(list))
            .filter(|older| has_host(logged(newest), older));
        for other in logged(newest)
            .iter()
            .chain(older)
            .chain(configured.unwrap_or_default())
        {
            if !addresses.contains(other) {
                addresses.push(other.clone());
            }
        }
        addresses
    }

    /// The argument for [`Links::set_addresses`]. `lists` are as for [`Routes::addresses`].
    pub fn address_book(&self, lists: &[&Membership], links: &Links) -> AddressBook {
        let newest = lists.first().copied().unwrap_or(&self.file);
        let mut book = AddressBook::default();
        for (server, _) in lists
            .iter()
            .copied()
            .chain([newest])
            .flat_map(Membership::iter)
        {
            if !self.is_unlocated(newest, server) {
                book.current
                    .entry(server)
                    .or_insert_with(|| text(&self.addresses(server, lists, links)));
            }
        }
        let logged = lists.iter().find(|list| Some(**list) != links.hint());
        // Hints must not carry a foreign list's addresses. Otherwise:
        // 1. This server starts on a copy's disk, and sends the copy's newer list to its peers.
        // 2. They have served, so the list is not foreign to them, and they dial its addresses.
        // 3. They admit the copy's processes, which answer there.
        let foreign = logged.filter(|list| self.is_foreign(list));
        mutant!("foreign-addresses-hinted", foreign = None);
        book.newest = foreign.map(|list| self.with_configured_addresses(list));
        book.own.has_moved = self.is_foreign(newest) || self.edits.contains(&Entry::peer(self.me));
        book.own.address = self
            .own_address(newest)
            .filter(|address| address.len() <= ADDRESS_BYTES_MAX)
            .unwrap_or_default();
        let unedited = self
            .current_entries()
            .filter(|entry| !self.edits.contains(entry));
        let entries = self.edits.iter().copied().chain(unedited);
        book.own.configured = entries
            .map(|entry| self.checksum(entry))
            .take(CHECKSUMS_MAX)
            .collect();
        book.own.edited = u8::try_from(self.edits.len()).unwrap_or(u8::MAX);
        book
    }

    /// The address that this server states; `None` if its file has none that peers could dial.
    fn own_address(&self, newest: &Membership) -> Option<String> {
        let own = Entry::peer(self.me);
        let configured = own.of(&self.file)?;
        // Until the server serves, its edits may be incomplete. Without this case:
        // 1. A server is wiped and moved, so it starts with nothing to compare its file with.
        // 2. It receives a list with its old host, and states that address.
        // 3. The leader concludes that it has stayed, and does not correct the list.
        if self.served.is_none() && self.seems_moved(newest, self.me) {
            return Some(configured);
        }
        Some(own.of(&self.apply(newest)).unwrap_or(configured))
    }

    /// A foreign `list` without its own addresses. A peer that has served would take those for
    /// newer ones, and dial them.
    fn with_configured_addresses(&self, list: &Membership) -> Membership {
        let mut applied = self.apply(list);
        for (server, _) in list.iter() {
            if dialable(&self.file, server).is_none() {
                update(&mut applied, server, |member| erase(server, member));
            }
        }
        applied
    }

    fn current_entries(&self) -> impl Iterator<Item = Entry> {
        Entry::all(&self.file).filter(|entry| !self.replaced.contains(entry))
    }

    fn checksum(&self, entry: Entry) -> [u8; 4] {
        Process::checksum(entry.server, &entry.of(&self.file).unwrap_or_default())
    }

    /// The list that a leader should propose in place of the committed `list`, so that new members
    /// and clients get the edited addresses. Call it when [`Links::take_address_change`] returns
    /// true.
    pub fn correction(&self, list: &Membership, links: &Links) -> Option<Membership> {
        let applied = self.apply(list);
        let mut corrected = list.clone();
        for entry in self.current_entries() {
            let is_edit = entry.of(&applied) != entry.of(list);
            if self.is_own_move(entry, list, links)
                || self.is_own_host(entry, list, links)
                || (is_edit && self.is_seconded(entry, list, links))
            {
                entry.copy(&self.file, &mut corrected);
            }
        }
        // A copy must drop all of the original's addresses at once. Otherwise:
        // 1. Its leader corrects all addresses but one, for which its file has no line.
        // 2. The new list shares addresses with the files, so it is no longer foreign.
        // 3. The copy dials the remaining address, where the original runs.
        let is_leaving = self.is_foreign(list) && !self.is_foreign(&corrected);
        for (server, member) in list.iter() {
            let is_kept = corrected
                .get(server)
                .is_some_and(|new| new.addresses == member.addresses);
            if is_kept
                && (is_erased(list, server) || (is_leaving && dialable(list, server).is_some()))
            {
                let own = self.file.get(server).filter(|_| server == self.me);
                let own = own.filter(|_| corrected.iter().all(|(_, other)| !has_wildcard(other)));
                let stated = own
                    .map(|own| own.addresses.clone())
                    .or_else(|| stated_addresses(links, server));
                update(&mut corrected, server, |member| match stated {
                    Some(stated) => member.addresses = stated,
                    None => erase(server, member),
                });
            }
        }
        // While two servers swap addresses, only one of the edits may be seconded, which gives an
        // invalid list.
        let is_valid = || Membership::parse(&corrected.to_string()).is_ok();
        (list.version() != 0 && corrected != *list && is_valid()).then_some(corrected)
    }

    /// Whether a peer reports that it has moved to the address that is configured for it here.
    fn is_own_move(&self, entry: Entry, list: &Membership, links: &Links) -> bool {
        links.process(entry.server).is_some_and(|process| {
            entry.differs(&self.file, list)
                && entry.of(&self.file).as_ref() == Some(&process.address)
                && (process.has_moved || self.seems_moved(list, entry.server))
        })
    }

    /// Whether a server is configured with this host itself, and another's file was edited to
    /// agree. The server cannot tell a wrong host in the log from a planned move, so it reports the
    /// logged address.
    ///
    /// That report blocks both `is_own_move` and `is_seconded`. Without this third case, the wrong
    /// host would stay in the log even if every file had the right one.
    /// Scenario: `the-first-reconfiguration-names-a-wrong-host`.
    fn is_own_host(&self, entry: Entry, list: &Membership, links: &Links) -> bool {
        mutant!("wrong-host-never-corrected", return false);
        let checksum = self.checksum(entry);
        let is_edited_by = |server| match links.process(server) {
            Some(peer) => {
                let mut edits = peer.configured.iter().take(peer.edited.into());
                edits.any(|edit| *edit == checksum)
            }
            None => server == self.me && self.edits.contains(&entry),
        };
        let has_it = |own: &Process| own.configured.contains(&checksum);
        let mut members = list.iter().map(|(server, _)| server);
        entry.part == Part::Peer
            && self.has_other_host(list, entry.server)
            && (entry.server == self.me || links.process(entry.server).is_some_and(has_it))
            && members.any(|server| server != entry.server && is_edited_by(server))
    }

    /// Whether a second member is configured with this address, and its server does not report the
    /// logged one.
    ///
    /// One file is not enough:
    ///
    /// 1. The leader's file has a typo in a peer's address, which looks like an edit.
    /// 2. The leader commits it, and so replaces the right address in every server's membership.
    ///
    /// Scenario: `typo-in-the-first-reconfiguration-with-a-member-down`.
    fn is_seconded(&self, entry: Entry, list: &Membership, links: &Links) -> bool {
        mutant!("one-file-changes-the-membership", return true);
        if entry.server == self.me && list.voters().count() == 1 {
            return true;
        }
        let checksum = self.checksum(entry);
        let has_stayed = |process: &Process| entry.of(list).as_ref() == Some(&process.address);
        let mut peers = list.iter().filter_map(|(server, _)| links.process(server));
        peers.any(|peer| peer.configured.contains(&checksum))
            && !links.process(entry.server).is_some_and(has_stayed)
    }
}

pub(super) fn stated_addresses(links: &Links, server: ServerId) -> Option<Vec<MemberAddress>> {
    let member = Member::parse(&links.process(server)?.address).ok()?;
    Some(member.addresses).filter(|addresses| !addresses.is_empty())
}

pub(super) fn update(list: &mut Membership, server: ServerId, change: impl FnOnce(&mut Member)) {
    if let Some(mut member) = list.get(server).cloned() {
        change(&mut member);
        *list = core::mem::take(list).with_member(server, member);
    }
}

/// Stands for an unknown host. RFC 6761 reserves the domain, so nobody can dial it.
///
/// When the leader first writes the member list to the log, it uses the address in its own config
/// file, if another server's file has the same address. Otherwise, it uses the address that the
/// member's config file gives for the member itself. If that fails because the member is down or
/// lists itself as `0.0.0.0`, the leader writes this host.
fn erased_host(server: ServerId) -> String {
    format!("server-{}.invalid", server.0)
}

pub(super) fn erase(server: ServerId, member: &mut Member) {
    member.addresses.truncate(1);
    if let Some(address) = member.addresses.first_mut() {
        address.host = erased_host(server);
    }
}

fn is_erased(list: &Membership, server: ServerId) -> bool {
    let first = list.get(server).and_then(|member| member.addresses.first());
    first.is_some_and(|address| {
        address.host.starts_with("server-") && address.host == erased_host(server)
    })
}

fn has_wildcard(member: &Member) -> bool {
    member
        .addresses
        .iter()
        .any(|address| is_wildcard_host(&address.host))
}

fn has_host(addresses: &[MemberAddress], other: &MemberAddress) -> bool {
    addresses.iter().any(|address| address.host == other.host)
}

fn dialable(list: &Membership, server: ServerId) -> Option<&[MemberAddress]> {
    let member = list.get(server)?;
    let is_usable =
        !member.addresses.is_empty() && !has_wildcard(member) && !is_erased(list, server);
    is_usable.then_some(&member.addresses)
}

pub(super) fn text(addresses: &[MemberAddress]) -> String {
    let mut addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    addresses.sort_unstable();
    addresses.join("|")
}
