//! Answers four-letter words. Long ones wait in `crate::listings`. All others are answered at once,
//! so that probes never wait.

use super::Replica;
use crate::api::ConnId;
use crate::io::Output;
use crate::listings::Listed;
use crate::notice::RefusalReason;
use crate::report::{self, Mode};
use alloc::format;
use alloc::string::String;
use server_metrics::{dump_frame, lists_connections};
use zk_proto::FourLetterWord;

/// With more quotas, `mntr` is a long word, so that a crowd of monitors gets a budget per turn.
const QUOTAS_AT_ONCE: usize = 100;

impl Replica {
    /// Whether a connection waits for the answer to a four-letter word. Tools such as `nc` shut
    /// their sending half down after the word, so a shell should not report that as
    /// [`crate::io::Input::ClientClosed`].
    pub fn is_answering_word(&self, conn: ConnId) -> bool {
        self.listings.is_answering(conn)
    }

    pub(super) fn on_four_letter_word(&mut self, conn: ConnId, word: FourLetterWord) {
        self.clients.on_four_letter_word(conn);
        if !report::is_allowed(word, &self.config) {
            let name = word.name();
            self.clients
                .report_refusal(conn, RefusalReason::FourLetterWord(name));
            let text = format!("{name} is not executed because it is not in the whitelist.\n");
            return self.send_answer(conn, text);
        }
        let has_many_quotas = || self.state.tree().quotas().nth(QUOTAS_AT_ONCE).is_some();
        if lists_connections(word) || word == FourLetterWord::Mntr && has_many_quotas() {
            self.listings.begin(conn, word);
            return self.continue_words();
        }
        let text = self.report.answer(word, &self.show(word));
        if let Some(command) = report::command_of(word, self.clients.mode()) {
            self.on_command(command);
        }
        self.send_answer(conn, text);
    }

    pub(super) fn continue_words(&mut self) {
        while let Some((conn, listing)) = self.listings.begin_slice() {
            let server = Listed {
                serves: self.clients.mode() != Mode::Closed,
                tree: self.state.tree(),
                watches: self.state.watches(),
                session_of: &|conn| self.clients.session_of(conn),
                answer: &|word| {
                    // A server that does not serve need not collect its watches or sessions.
                    let is_mntr = word == FourLetterWord::Mntr;
                    let shown = if is_mntr { word } else { FourLetterWord::Cons };
                    self.report.answer(word, &self.show(shown))
                },
                dump_frame: &|| dump_frame(&self.show(FourLetterWord::Dump)),
            };
            let slice = listing.advance(&server, self.listings.meter().budget());
            if let Some(text) = self.listings.end_slice(conn, slice) {
                self.send_answer(conn, text);
            }
        }
    }

    fn send_answer(&mut self, conn: ConnId, text: String) {
        let bytes = text.into_bytes();
        if !bytes.is_empty() {
            self.outputs.push_back(Output::ClientSend { conn, bytes });
        }
        self.order.close(conn);
        self.route_effects();
    }
}
