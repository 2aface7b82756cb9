//! The four-letter words that list connections, watches, ephemeral znodes or many quotas. They run
//! one at a time, in slices, within a budget per turn.

use crate::api::ConnId;
use crate::work::{self, Meter};
use alloc::collections::BTreeMap;
use alloc::string::String;
use core::fmt::Write;
use watch::{Scan, WatchTable};
use zk_proto::FourLetterWord;
use zk_types::{Printable, SessionId, mutant};
use znode_tree::{EphemeralCursor, Tree};

#[derive(Clone)]
pub(crate) struct Listings {
    meter: Meter,
    /// The unanswered words, oldest connection first.
    waiting: BTreeMap<ConnId, Listing>,
}

#[derive(Clone)]
pub(crate) struct Listing {
    word: FourLetterWord,
    text: String,
    /// The text after the list.
    end: String,
    /// The session that the last line belongs to.
    session: Option<SessionId>,
    watches: Scan<ConnId>,
    ephemerals: EphemeralCursor,
}

/// What a listing reads of the server.
pub(crate) struct Listed<'s> {
    pub(crate) serves: bool,
    pub(crate) tree: &'s Tree,
    pub(crate) watches: &'s WatchTable<ConnId>,
    pub(crate) session_of: &'s dyn Fn(ConnId) -> Option<SessionId>,
    /// The whole answer to a word that is not sliced.
    pub(crate) answer: &'s dyn Fn(FourLetterWord) -> String,
    /// The text before and after the ephemeral znodes of `dump`.
    pub(crate) dump_frame: &'s dyn Fn() -> [String; 2],
}

/// A listing after one more slice.
pub(crate) enum Slice {
    Unfinished(Listing),
    Last { text: String, work: usize },
}

impl Listings {
    pub(crate) fn new(budget: usize) -> Self {
        Listings {
            meter: Meter::new(budget),
            waiting: BTreeMap::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn is_answering(&self, conn: ConnId) -> bool {
        self.waiting.contains_key(&conn)
    }

    pub(crate) fn begin(&mut self, conn: ConnId, word: FourLetterWord) {
        let listing = Listing {
            word,
            text: String::new(),
            end: String::new(),
            session: None,
            watches: Scan::default(),
            ephemerals: EphemeralCursor::default(),
        };
        self.waiting.insert(conn, listing);
    }

    pub(crate) fn on_closed(&mut self, conn: ConnId) {
        self.waiting.remove(&conn);
    }

    /// Lends out the oldest listing for a slice, if this turn has budget for one.
    pub(crate) fn begin_slice(&mut self) -> Option<(ConnId, Listing)> {
        (!self.meter.is_spent()).then(|| self.waiting.pop_first())?
    }

    /// Charges a slice, and returns the answer if it is complete.
    pub(crate) fn end_slice(&mut self, conn: ConnId, slice: Slice) -> Option<String> {
        match slice {
            Slice::Unfinished(listing) => {
                self.meter.charge(self.meter.budget());
                self.waiting.insert(conn, listing);
                None
            }
            Slice::Last { text, work } => {
                self.meter.charge(work);
                Some(text)
            }
        }
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.meter
    }

    pub(crate) fn begin_turn(&mut self) {
        self.meter.begin_turn();
    }
}

impl Listing {
    /// Lists as much as one turn's `budget` allows.
    pub(crate) fn advance(mut self, server: &Listed<'_>, budget: usize) -> Slice {
        let before = self.text.len();
        let is_complete = self.list(server, budget.div_ceil(work::LINE));
        mutant!("listing-ends-with-its-first-slice", is_complete = true);
        if !is_complete {
            return Slice::Unfinished(self);
        }
        let added = self.text.get(before..).unwrap_or("");
        let lines = added.lines().count() + self.end.lines().count();
        Slice::Last {
            work: lines * work::LINE,
            text: self.text + &self.end,
        }
    }

    /// Returns whether the listing is complete.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not sliced")]
    fn list(&mut self, server: &Listed<'_>, lines_max: usize) -> bool {
        match self.word {
            FourLetterWord::Dump if server.serves => {
                return self.list_ephemerals(server, lines_max);
            }
            FourLetterWord::Wchc if server.serves => {
                self.list_watches_by_session(server, lines_max);
            }
            FourLetterWord::Wchp if server.serves => self.list_watches_by_path(server, lines_max),
            word => {
                self.text = (server.answer)(word);
                self.end.clear();
                return true;
            }
        }
        self.watches.is_over()
    }

    fn list_ephemerals(&mut self, server: &Listed<'_>, lines_max: usize) -> bool {
        if self.text.is_empty() {
            [self.text, self.end] = (server.dump_frame)();
        }
        for _ in 0..lines_max {
            let Some((session, path)) = server.tree.next_ephemeral(&mut self.ephemerals) else {
                return true;
            };
            if self.session.replace(session) != Some(session) {
                let _ = writeln!(self.text, "{session}:");
            }
            let _ = writeln!(self.text, "\t{}", Printable::new(&path));
        }
        false
    }

    fn list_watches_by_session(&mut self, server: &Listed<'_>, lines_max: usize) {
        self.end = String::from("\n");
        for (conn, path) in server.watches.scan_by_watcher(&mut self.watches, lines_max) {
            if let Some(session) = (server.session_of)(conn) {
                if self.session.replace(session) != Some(session) {
                    let _ = writeln!(self.text, "{session}");
                }
                let _ = writeln!(self.text, "\t{}", Printable::new(path));
            }
        }
    }

    fn list_watches_by_path(&mut self, server: &Listed<'_>, lines_max: usize) {
        self.end = String::from("\n");
        for (path, conns) in server
            .watches
            .scan_by_path(&mut self.watches, lines_max.div_ceil(2))
        {
            let sessions = conns
                .into_iter()
                .filter_map(|conn| (server.session_of)(conn));
            for (number, session) in sessions.enumerate() {
                if number == 0 {
                    let _ = writeln!(self.text, "{}", Printable::new(path));
                }
                let _ = writeln!(self.text, "\t{session}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use znode_tree::TreeConfig;

    #[test]
    fn listings_run_one_at_a_time_with_a_slice_per_turn() {
        let mut watches = WatchTable::new([1, 2]);
        for path in ["/a", "/b", "/c"] {
            watches.add_standard(watch::Table::Data, path, ConnId(9));
        }
        let server = Listed {
            serves: true,
            tree: &Tree::new(TreeConfig::new([1, 2])),
            watches: &watches,
            session_of: &|_| Some(SessionId(7)),
            answer: &|word| word.name().into(),
            dump_frame: &Default::default,
        };
        let mut listings = Listings::new(work::LINE);
        listings.begin(ConnId(1), FourLetterWord::Wchp);
        listings.begin(ConnId(2), FourLetterWord::Wchc);
        listings.begin(ConnId(3), FourLetterWord::Cons);
        listings.on_closed(ConnId(2));
        let mut answers = Vec::new();
        for turn in 0..100 {
            while let Some((conn, listing)) = listings.begin_slice() {
                let slice = listing.advance(&server, work::LINE);
                answers.extend(listings.end_slice(conn, slice));
            }
            assert!(turn > 1 || answers.is_empty() && listings.is_answering(ConnId(3)));
            listings.begin_turn();
        }
        assert_eq!(answers, ["/a\n\t0x7\n/b\n\t0x7\n/c\n\t0x7\n\n", "cons"]);
        assert!(listings.is_empty());
    }
}
