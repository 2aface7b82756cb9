//! Quota usage.

/// The usage of the nodes under a quota, or a change in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) struct Usage {
    /// Number of nodes, the root of the quota included.
    pub(crate) count: i64,
    /// Length of all data in bytes.
    pub(crate) bytes: i64,
}

impl Usage {
    pub(crate) fn plus(self, other: Usage) -> Usage {
        Usage {
            count: self.count.saturating_add(other.count),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    pub(crate) fn minus(self, other: Usage) -> Usage {
        Usage {
            count: self.count.saturating_sub(other.count),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }

    /// The usage of one node.
    pub(crate) fn of_node(data_length: usize) -> Usage {
        Usage {
            count: 1,
            bytes: length(data_length),
        }
    }

    /// A node whose data goes from `before` to `after` bytes.
    pub(crate) fn of_change(before: usize, after: usize) -> Usage {
        Usage {
            count: 0,
            bytes: length(after) - length(before),
        }
    }
}

pub(crate) fn length(bytes: usize) -> i64 {
    i64::try_from(bytes).expect("a length fits in i64")
}
