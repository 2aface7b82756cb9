//! The parts of a log whose loss recovery must detect, because a later record states that they were durable.

use super::{Image, Position, segment};
use wal::File;

/// The unit of atomic writes.
const SECTOR_BYTES: usize = 512;

impl Image {
    /// A position in a record that a later record states as durable, so that recovery must report its loss. `choose(n)`
    /// returns a number below `n`.
    pub(crate) fn position_in_proven_record(
        &self,
        mut choose: impl FnMut(usize) -> usize,
    ) -> Option<(File, usize)> {
        let count = self.proven_count();
        if count == 0 {
            return None;
        }
        let position = self.positions[choose(count)];
        Some((
            segment(position.generation),
            position.offset + choose(position.length),
        ))
    }

    /// Whether a position is in a record whose loss would be noticed.
    pub(crate) fn is_in_proven_record(&self, file: &File, offset: usize) -> bool {
        let proven = self
            .positions
            .iter()
            .take_while(|position| position.zxid <= self.proven);
        let mut here = proven.filter(|position| segment(position.generation) == *file);
        here.any(|position| (position.offset..position.offset + position.length).contains(&offset))
    }

    /// Positions in sectors whose loss recovery must notice. The record that reveals the loss is in another sector.
    pub fn proven_sectors(&self) -> Vec<(File, usize)> {
        let count = self.proven_count();
        let Some(witness) = self.positions.get(count) else {
            return Vec::new();
        };
        let first = witness.offset / SECTOR_BYTES;
        let is_safe = |position: &&Position| {
            let last = (position.offset + position.length - 1) / SECTOR_BYTES;
            position.generation != witness.generation || last < first
        };
        let positions = self.positions[..count].iter().filter(is_safe);
        positions
            .map(|position| (segment(position.generation), position.offset))
            .collect()
    }

    /// The last segment before the segment of the record that would reveal its loss.
    pub fn proven_segment(&self) -> Option<File> {
        let count = self.proven_count();
        let witness = self.positions.get(count)?;
        let position = self.positions[..count]
            .iter()
            .rfind(|position| position.generation != witness.generation)?;
        (position.zxid > self.base.0).then(|| segment(position.generation))
    }

    fn proven_count(&self) -> usize {
        self.positions
            .partition_point(|position| position.zxid <= self.proven)
    }
}
