//! Which answers of the leader are certain.
//!
//! A leader that was deposed but has yet to learn of its successor refuses writes by an old state, and does not know
//! younger sessions. So clients hear of a refusal, and of the end of a session, only when the leader certainly still
//! led: a record that was proposed later is committed, or a sync that was asked for later is done. Nothing is applied
//! meanwhile, so the reads behind a refusal still see the state that it was decided on.

use super::outcomes::Due;
use alloc::collections::VecDeque;
use zab_core::SyncTag;
use zk_types::Zxid;

/// The sync that serves certainty alone; no request has this tag.
pub(super) const CERTAINTY: SyncTag = SyncTag(0);

/// Statements of the leader that are uncertain, oldest first.
#[derive(Clone, Default)]
pub(super) struct Uncertain {
    /// Each with the last record at the time of the statement.
    waiting: VecDeque<(Zxid, Due)>,
    /// The number of statements that the sync under way will make certain.
    asked: Option<usize>,
}

impl Uncertain {
    /// Whether everything is certain.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.asked.is_none()
    }

    /// The leader said something.
    pub(super) fn push(&mut self, after: Zxid, statement: Due) {
        self.waiting.push_back((after, statement));
    }

    /// Whether a sync has to be asked for, for everything that was said since the last one.
    pub(super) fn needs_sync(&mut self) -> bool {
        let needs = self.asked.is_none() && !self.waiting.is_empty();
        if needs {
            self.asked = Some(self.waiting.len());
        }
        needs
    }

    /// The sync under way will not be answered.
    pub(super) fn forget_sync(&mut self) {
        self.asked = None;
    }

    /// The sync is done. Says how many statements are certain by that: later statements are not.
    pub(super) fn on_sync_done(&mut self) -> usize {
        self.asked.take().unwrap_or(0)
    }

    /// Takes the oldest statement.
    pub(super) fn pop(&mut self) -> Option<Due> {
        let (_, statement) = self.waiting.pop_front()?;
        self.asked = self.asked.map(|asked| asked.saturating_sub(1));
        Some(statement)
    }

    /// Takes the oldest statement if it was made before this record was proposed.
    pub(super) fn pop_before(&mut self, record: Zxid) -> Option<Due> {
        let (after, _) = self.waiting.front()?;
        let is_certain = *after < record;
        if is_certain { self.pop() } else { None }
    }
}
