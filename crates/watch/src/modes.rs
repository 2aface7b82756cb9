//! The watches of one watcher on one path, as a bit set.

use crate::{RemoveKind, Table};

/// A set of watch modes.
///
/// A persistent watch is in both tables and has one bit. A recursive watch is in the data table
/// only. Source: `client-protocol.md` §7.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Modes(u8);

impl Modes {
    pub(crate) const NONE: Modes = Modes(0);
    pub(crate) const STANDARD_DATA: Modes = Modes(1);
    pub(crate) const STANDARD_CHILD: Modes = Modes(2);
    pub(crate) const PERSISTENT: Modes = Modes(4);
    pub(crate) const RECURSIVE: Modes = Modes(8);
    pub(crate) const ALL: Modes = Modes(15);
    /// Both one-shot watches.
    pub(crate) const STANDARD: Modes = Modes(3);
    /// Modes that report changes of the node.
    pub(crate) const DATA_TABLE: Modes = Modes(1 | 4 | 8);
    /// Modes that report changes of the children.
    pub(crate) const CHILD_TABLE: Modes = Modes(2 | 4);
    /// Each mode alone.
    pub(crate) const EACH: [Modes; 4] = [
        Modes::STANDARD_DATA,
        Modes::STANDARD_CHILD,
        Modes::PERSISTENT,
        Modes::RECURSIVE,
    ];

    pub(crate) fn standard(table: Table) -> Modes {
        match table {
            Table::Data => Modes::STANDARD_DATA,
            Table::Child => Modes::STANDARD_CHILD,
        }
    }

    pub(crate) fn matching(kind: RemoveKind) -> Modes {
        match kind {
            RemoveKind::Children => Modes::STANDARD_CHILD,
            RemoveKind::Data => Modes::STANDARD_DATA,
            RemoveKind::Any => Modes::ALL,
            RemoveKind::Persistent => Modes::PERSISTENT,
            RemoveKind::PersistentRecursive => Modes::RECURSIVE,
        }
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn intersects(self, other: Modes) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) fn union(self, other: Modes) -> Modes {
        Modes(self.0 | other.0)
    }

    pub(crate) fn intersection(self, other: Modes) -> Modes {
        Modes(self.0 & other.0)
    }

    pub(crate) fn without(self, other: Modes) -> Modes {
        Modes(self.0 & !other.0)
    }

    pub(crate) fn in_data_table(self) -> bool {
        self.intersects(Modes::DATA_TABLE)
    }

    /// Number of tables with these watches, 0 to 2.
    pub(crate) fn tables(self) -> usize {
        usize::from(self.in_data_table()) + usize::from(self.intersects(Modes::CHILD_TABLE))
    }
}
