//! How many epochs a recovery skips.
//!
//! Applications use zxids as fencing tokens, so a recovery must continue above every zxid that the
//! lost servers issued. It cannot know the last one. A fixed margin covers their elections, but not
//! an earlier attempt at the same recovery, which skipped the same margin. So it also skips epochs
//! for the age of its data, which is greater at each attempt.

use crate::{Epoch, mutant};
use core::time::Duration;

/// More than an ensemble's elections, which a second attempt must outrun.
const EPOCHS_PER_MINUTE: u64 = 3;

/// Some clients hold zxids in doubles, which are exact only below 2^53, or epoch 2,097,152. This
/// leaves room for later elections and margins.
const AGED_EPOCH_MAX: u32 = 2_000_000;

impl Epoch {
    /// The last epoch to skip in a recovery from data of this epoch and `age`.
    #[doc(hidden)]
    #[must_use]
    pub fn after_recovery(self, margin: u32, age: Duration) -> Epoch {
        let Some(least) = self.0.checked_add(margin) else {
            return self;
        };
        let aged = EPOCHS_PER_MINUTE * (age.as_secs() / 60);
        mutant!("recovery-ignores-the-age", aged = 0);
        let room = AGED_EPOCH_MAX.saturating_sub(least);
        Epoch(least + u32::try_from(aged).map_or(room, |aged| aged.min(room)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Zxid;

    #[test]
    fn age_adds_to_the_margin_while_zxids_fit_a_double() {
        let after =
            |epoch, minutes| Epoch(epoch).after_recovery(10_000, Duration::from_mins(minutes));
        assert_eq!([after(7, 0), after(7, 10)], [Epoch(10_007), Epoch(10_037)]);
        assert!(Zxid::new(after(7, 1 << 40), u32::MAX).0 < 1 << 53);
        assert_eq!(after(3_000_000, 10), Epoch(3_010_000));
    }
}
