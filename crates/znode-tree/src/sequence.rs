//! The warning about a parent that is running out of sequence numbers.

use crate::restriction::SEQUENCE_REMEDY;
use alloc::boxed::Box;
use core::fmt;

/// Half of the sequence numbers.
const WARNING_FROM: u32 = 1 << 30;

/// A parent that has used at least half of its sequence numbers. It displays as a warning for an
/// operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct HighSequence {
    /// The parent's path.
    pub path: Box<str>,
    /// How many children it has ever had. From 2³¹ on, sequential creates are rejected.
    pub used: u32,
}

impl HighSequence {
    #[inline]
    pub(crate) fn of<P: Into<Box<str>>>(counter: i32, path: impl FnOnce() -> P) -> Option<Self> {
        let used = counter.cast_unsigned();
        (used >= WARNING_FROM).then(|| HighSequence {
            path: path().into(),
            used,
        })
    }
}

impl fmt::Display for HighSequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (path, left) = (&self.path, (1_u32 << 31).saturating_sub(self.used));
        write!(
            f,
            "{path:.1024} has {left} of its 2147483648 sequence numbers left, and without one, a \
             sequential create below it fails with BadArguments; {SEQUENCE_REMEDY}"
        )
    }
}
