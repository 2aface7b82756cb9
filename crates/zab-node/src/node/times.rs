//! The two times that each record carries.

/// The times of a record, in milliseconds. Before format 5 they are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Times {
    pub(super) time_ms: u64,
    pub(super) elapsed_ms: u64,
}

impl Times {
    pub(super) fn equal(time_ms: u64) -> Times {
        Times {
            time_ms,
            elapsed_ms: time_ms,
        }
    }

    /// `None` before the first command, and in format 1.
    pub(super) fn date_ms(self) -> Option<u64> {
        (self.time_ms > 0).then_some(self.time_ms)
    }

    /// Neither goes back. Leaders before format 5 logged their wall clock as it was, and format 1
    /// has no time.
    pub(super) fn followed_by(self, next: Times) -> Times {
        Times {
            time_ms: self.time_ms.max(next.time_ms),
            elapsed_ms: self.elapsed_ms.max(next.elapsed_ms),
        }
    }
}
