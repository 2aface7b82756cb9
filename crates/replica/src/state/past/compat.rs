//! Superseded API, which holds the whole log in memory.

use super::{Moment, PastState, Reach, SpanReplay, base_state};
use crate::state::replicated::StateLoader;
use crate::state::stored::{ReadStateError, StoredState};
use alloc::vec::Vec;
use wal::{Archive, Disk, Finding, Span};
use zk_types::Record;
use znode_tree::TreeConfig;

/// The history that a stopped server has kept.
#[derive(Clone, Debug)]
pub struct Past {
    /// Each span with the state at its base, oldest first.
    spans: Vec<(StoredState, Span)>,
    damage: Vec<Finding>,
}

impl Past {
    /// Reads the oldest snapshot and the whole log into memory. Writes nothing to the disk.
    ///
    /// # Errors
    /// If there is no log, the two directories do not belong together, or the disk fails.
    #[deprecated(note = "use `Replayed::read`, which does not hold the log in memory")]
    #[doc(hidden)]
    pub fn read<D: Disk>(
        disk: &mut D,
        config: &TreeConfig,
    ) -> Result<Past, ReadStateError<D::Error>> {
        let mut archive = Archive::open(disk)?.ok_or(ReadStateError::Empty)?;
        let mut loader = StateLoader::new(config.clone());
        let mut spans = Vec::new();
        while let Some(span) = archive.next_span(&mut loader)? {
            spans.push((base_state(&mut loader, config), span));
        }
        let damage = archive.damage();
        Ok(Past { spans, damage })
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
    /// As [`crate::Replayed::state`].
    pub fn at(self, moment: Moment) -> Result<PastState, Vec<Reach>> {
        let mut found = Err(Vec::new());
        for (state, span) in self.spans {
            let mut replay = SpanReplay::new(moment, state, span.base);
            span.records.iter().for_each(|record| replay.push(record));
            replay.end(span.committed, &mut found);
        }
        found
    }
}
