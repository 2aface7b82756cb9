//! Rebuilds a past state from a stopped server's files. A *span* is a snapshot and the unbroken log that follows it.

use super::replicated::{Replicated, StateLoader};
use super::stored::{ReadStateError, StoredState, transaction_of};
use alloc::vec::Vec;
use wal::{Archive, Disk, Finding, Span};
use zab_core::HistoryId;
use zab_node::store::Store;
use zk_types::{Record, WallTime, Zxid, mutant};
use znode_tree::TreeConfig;

/// A point in a server's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Moment {
    /// The end of the log.
    Latest,
    /// After the last record with this zxid or a lower one.
    Zxid(Zxid),
    /// Before the first transaction that is later than this, by its leader's clock. See [`PastState::last_in_time`].
    Time(WallTime),
}

/// The history that a stopped server has kept.
#[derive(Clone, Debug)]
pub struct Past {
    /// Each span with the state at its base, oldest first.
    spans: Vec<(StoredState, Span)>,
    damage: Vec<Finding>,
    history_id: Option<HistoryId>,
}

/// The state at a [`Moment`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PastState {
    /// The tree and the sessions.
    pub state: StoredState,
    /// The last zxid of the state that is known to be committed. An election may have discarded later records.
    pub committed: Zxid,
    /// For a [`Moment::Time`]: the last transaction that is not later, if it comes after this state. A clock has jumped then.
    pub last_in_time: Option<Zxid>,
}

/// An inclusive range of moments that can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reach {
    /// The first and the last zxid.
    pub zxids: (Zxid, Zxid),
    /// The times of the first and the last transaction in the log, if it has any.
    pub times: Option<(WallTime, WallTime)>,
}

impl Past {
    /// Reads the oldest snapshot and the whole log into memory. Writes nothing to the disk.
    ///
    /// # Errors
    /// If there is no log, the two directories do not belong together, or the disk fails.
    pub fn read<D: Disk>(
        disk: &mut D,
        config: &TreeConfig,
    ) -> Result<Past, ReadStateError<D::Error>> {
        // The archive reports a damaged identity.
        let history_id = Store::read_history_id(disk).unwrap_or_default();
        let mut archive = Archive::open(disk)?.ok_or(ReadStateError::Empty)?;
        let mut loader = StateLoader::new(config.clone());
        let mut spans = Vec::new();
        while let Some(span) = archive.next_span(&mut loader)? {
            let Replicated { tree, sessions, .. } = loader
                .take_state()
                .unwrap_or_else(|| Replicated::new(config.clone()));
            spans.push((StoredState::new(tree, sessions), span));
        }
        let damage = archive.damage();
        Ok(Past {
            spans,
            damage,
            history_id,
        })
    }

    /// The id of the history. Data of earlier releases has none.
    pub fn history_id(&self) -> Option<HistoryId> {
        self.history_id
    }

    /// The damage in the files. It leaves gaps in the history.
    pub fn damage(&self) -> &[Finding] {
        &self.damage
    }

    /// The records of the log, in order.
    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.spans.iter().flat_map(|(_, span)| &span.records)
    }

    /// Replays the log up to a moment.
    ///
    /// # Errors
    /// The available ranges, if the moment is outside them. That includes moments after the end of the log, because the ensemble may have committed
    /// more than this server has.
    pub fn at(mut self, moment: Moment) -> Result<PastState, Vec<Reach>> {
        let mut spans = self.spans.iter().enumerate().rev();
        let found = spans.find_map(|(index, (_, span))| Some((index, count_upto(span, moment)?)));
        let Some((index, count)) = found else {
            let spans = self.spans.iter();
            return Err(spans.filter_map(|(_, span)| reach(span)).collect());
        };
        let (mut state, span) = self.spans.swap_remove(index);
        let count = mutant!("restore-point-is-one-late", count, count + 1);
        for record in span.records.iter().take(count) {
            state.apply(record);
        }
        let last = state.tree.last_zxid();
        let committed = mutant!("restore-point-hides-doubt", span.committed.min(last), last);
        let is_in_time = |record: &&Record| matches!((moment, time_of(record)), (Moment::Time(time), Some(at)) if at.0 <= time.0);
        let last_in_time = span.records.iter().skip(count).rfind(is_in_time);
        Ok(PastState {
            state,
            committed,
            last_in_time: last_in_time.map(|record| record.zxid),
        })
    }
}

/// How many of the span's records must be applied to reach the moment; `None` if it is outside the span.
fn count_upto(span: &Span, moment: Moment) -> Option<usize> {
    let (Reach { zxids, times }, records) = (reach(span)?, &span.records);
    match moment {
        Moment::Latest => Some(records.len()),
        Moment::Zxid(zxid) => (zxids.0..=zxids.1)
            .contains(&zxid)
            .then(|| records.partition_point(|record| record.zxid <= zxid)),
        Moment::Time(time) => times
            .filter(|(first, last)| (first.0..=last.0).contains(&time.0))
            .map(|_| {
                let is_later = |record| time_of(record).is_some_and(|at| at.0 > time.0);
                records.iter().position(is_later).unwrap_or(records.len())
            }),
    }
}

/// The range that a span can restore. It excludes the empty initial state, so that a typo cannot yield an empty backup.
fn reach(span: &Span) -> Option<Reach> {
    let mut zxids = core::iter::once(span.base)
        .chain(span.records.iter().map(|record| record.zxid))
        .filter(|zxid| *zxid != Zxid::ZERO);
    let mut times = span.records.iter().filter_map(time_of);
    let first = zxids.next()?;
    Some(Reach {
        zxids: (first, zxids.next_back().unwrap_or(first)),
        times: times
            .next()
            .map(|first| (first, times.next_back().unwrap_or(first))),
    })
}

fn time_of(record: &Record) -> Option<WallTime> {
    transaction_of(record).map(|(header, _)| header.time)
}
