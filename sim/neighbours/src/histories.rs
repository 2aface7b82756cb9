//! The writes of each history, as clients saw them. Nothing here relies on the ids that servers
//! give their histories.

use replica::Replica;
use sim_environment::Micros;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HistoryId(usize);

/// An acknowledged write.
#[derive(Clone)]
pub(crate) struct Write {
    pub(crate) path: String,
    pub(crate) zxid: u64,
    pub(crate) at: Micros,
}

#[derive(Default)]
struct History {
    /// The paths that a tree may have, including those from before a fork.
    sent: BTreeSet<String>,
    acknowledged: Vec<Write>,
    /// The paths from before a fork.
    inherited: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct Histories(Vec<History>);

impl Histories {
    pub(crate) fn add(&mut self) -> HistoryId {
        self.0.push(History::default());
        HistoryId(self.0.len() - 1)
    }

    /// Starts a history from a volume that is known to hold `parent` up to the zxid `last`.
    pub(crate) fn fork(&mut self, parent: HistoryId, last: u64) -> HistoryId {
        let parent = &self.0[parent.0];
        let held = parent
            .acknowledged
            .iter()
            .filter(|write| write.zxid <= last);
        let fork = History {
            sent: parent.sent.clone(),
            inherited: parent.sent.clone(),
            acknowledged: held.cloned().collect(),
        };
        self.0.push(fork);
        HistoryId(self.0.len() - 1)
    }

    pub(crate) fn on_sent(&mut self, history: HistoryId, path: &str) {
        self.0[history.0].sent.insert(path.to_owned());
    }

    pub(crate) fn on_acknowledged(&mut self, history: HistoryId, write: Write) {
        self.0[history.0].acknowledged.push(write);
    }

    pub(crate) fn acknowledged(&self, history: HistoryId) -> &[Write] {
        &self.0[history.0].acknowledged
    }

    /// The epoch of the first acknowledged write.
    pub(crate) fn first_epoch(&self, history: HistoryId) -> Option<u64> {
        Some(self.acknowledged(history).first()?.zxid >> 32)
    }

    /// The first write of `history` that `other` cannot have.
    pub(crate) fn first_difference(&self, history: HistoryId, other: HistoryId) -> Option<&Write> {
        let sent = &self.0[other.0].sent;
        self.acknowledged(history)
            .iter()
            .find(|write| !sent.contains(&write.path))
    }

    /// A znode of the server that was never sent to `history`.
    pub(crate) fn foreign_path(&self, history: HistoryId, replica: &Replica) -> Option<&String> {
        let own = &self.0[history.0].sent;
        let mut foreign = self.0.iter().flat_map(|other| other.sent.difference(own));
        foreign.find(|path| has(replica, path))
    }

    /// The znodes of the server that date from before `history` was forked.
    pub(crate) fn inherited_paths(&self, history: HistoryId, replica: &Replica) -> Vec<&String> {
        let inherited = self.0[history.0].inherited.iter();
        inherited.filter(|path| has(replica, path)).collect()
    }

    /// An acknowledged write that is due, and that the server lacks.
    pub(crate) fn missing_write(
        &self,
        history: HistoryId,
        replica: &Replica,
        is_due: impl Fn(&Write) -> bool,
    ) -> Option<&Write> {
        self.acknowledged(history)
            .iter()
            .find(|write| is_due(write) && !has(replica, &write.path))
    }
}

fn has(replica: &Replica, path: &str) -> bool {
    replica.tree().stat(path).is_some()
}
