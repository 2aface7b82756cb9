//! The configured members of the last start, which tell an edited line from a stale one. Format:
//! `docs/formats/addresses.md`.

use super::routes::{Baseline, Entry, Part, Routes};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use serde::{Deserialize, Serialize};
use zk_types::{Membership, ServerId, mutant};

/// `VIVA` and the version of the format.
const HEADER: &[u8] = b"VIVA\x01";

/// `bound`, and the other servers in `moves`, are not read. The format keeps their positions.
#[derive(Serialize, Deserialize)]
struct Saved {
    file: Membership,
    bound: Option<SocketAddr>,
    edits: Vec<SavedEdit>,
    moves: Vec<BTreeMap<ServerId, String>>,
    served_from: u64,
}

/// `replaced` and `version` are not read. The format keeps their positions.
#[derive(Serialize, Deserialize)]
struct SavedEdit {
    entry: Entry,
    replaced: String,
    version: u64,
}

impl Routes {
    /// The bytes for the next start's [`Routes::new`]. `logged` is the newest list in the log.
    pub fn save(&self, logged: &Membership) -> Vec<u8> {
        let edit = |entry: &Entry| SavedEdit {
            entry: *entry,
            replaced: entry.of(logged).unwrap_or_default(),
            version: logged.version(),
        };
        let saved = Saved {
            file: self.file.clone(),
            bound: None,
            edits: self.edits.iter().map(edit).collect(),
            moves: self
                .former
                .iter()
                .map(|left| [(self.me, left.clone())].into())
                .collect(),
            served_from: self.served_from.unwrap_or(0),
        };
        let knows_edits = self.baseline == Baseline::LastStart;
        let fields = (saved, self.served_from.is_some(), knows_edits);
        let mut bytes = HEADER.to_vec();
        postcard::to_extend(&fields, &mut bytes).expect("the routes are encodable");
        bytes
    }

    /// Unreadable bytes count as none. `logged` is the newest list in the log, and `source` the one
    /// with the file's version.
    pub(super) fn load(
        &mut self,
        bytes: &[u8],
        logged: Option<&Membership>,
        source: Option<&Membership>,
    ) {
        let Some(Ok((saved, rest))) = bytes
            .strip_prefix(HEADER)
            .map(postcard::take_from_bytes::<Saved>)
        else {
            return;
        };
        let (has_served, knew_edits) =
            postcard::from_bytes(rest).unwrap_or((saved.edits.is_empty(), true));
        // The server itself rewrites the file, but always under a new version.
        let is_same_file = saved.file.version() == self.file.version();
        let knows_edits = (is_same_file || self.file.version() == 0) && (has_served || knew_edits);
        self.baseline = if knows_edits {
            Baseline::LastStart
        } else {
            Baseline::LogOnly
        };
        self.served_from = has_served.then_some(saved.served_from);
        let own = Entry::peer(self.me);
        let edited = own
            .of(&saved.file)
            .filter(|_| own.of(&saved.file) != own.of(&self.file));
        self.former = edited.or_else(|| saved.moves.last()?.get(&self.me).cloned());
        // If this server was removed or has lost its log, only its last file can show a move.
        if logged.and_then(|logged| logged.get(self.me)).is_none() {
            let has_moved = self.has_other_host(&saved.file, self.me);
            mutant!("removed-server-moves-unnoticed", has_moved = false);
            if has_moved {
                self.edits.insert(own);
            }
        }
        for entry in Entry::all(&self.file) {
            let has_changed = entry.of(&saved.file) != entry.of(&self.file);
            let has_entry = |list| entry.of(list) == entry.of(&self.file);
            let is_from_log = !is_same_file && logged.into_iter().chain(source).any(has_entry);
            if has_changed && entry.part == Part::Peer && !is_from_log {
                self.served_from = None;
            }
            mutant!("stale-address-taken-for-an-edit", has_changed = true);
            let is_edit = if has_changed {
                is_same_file
                    || !is_from_log
                        && logged.is_some_and(|it| self.is_new_host(entry, &saved.file, it))
            } else {
                saved.edits.iter().any(|edit| edit.entry == entry)
            };
            if is_edit {
                self.edits.insert(entry);
            }
        }
    }

    /// Whether the operator has changed a host in a file that the server has rewritten since its
    /// last start, and that lags behind the log. The server writes only hosts from its log, and that
    /// still has the host of the `last` start.
    ///
    /// The order of the versions excludes an old file that was put back, whose stale host would undo
    /// a reconfiguration, and a log that damage has cut back.
    fn is_new_host(&self, entry: Entry, last: &Membership, logged: &Membership) -> bool {
        mutant!("edit-of-a-lagging-file-is-lost", return false);
        last.version() < self.file.version()
            && self.file.version() < logged.version()
            && entry.part == Part::Peer
            && entry.of(logged) == entry.of(last)
            && self.has_other_host(logged, entry.server)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_saved_by_9446534_is_kept() {
        let bytes = b"VIVA\x01\x1dserver.1=a:1:2\nserver.2=y:1:2\x00\x01\x02\x00\x05b:1:2\x05\x01\x01\x01\x05q:1:2\x03";
        let file = Membership::parse("server.1=a:1:2\nserver.2=y:1:2").unwrap();
        let log = Membership::parse("server.1=a:1:2\nserver.2=b:1:2\nversion=5").unwrap();
        let applied = |saved: &[u8]| Routes::new(ServerId(1), &file, saved, &[&log]).apply(&log);
        assert_eq!(applied(bytes).get(ServerId(2)), file.get(ServerId(2)));
        assert_eq!(applied(&[]), log);
    }
}
