//! Finds the largest subtrees for `vivarium top`. The tree walk (a *survey*) runs in short steps,
//! so that clients are not blocked.

use alloc::vec::Vec;
use core::time::Duration;
use server_metrics::status::{Subtree, largest_subtrees};
use zk_types::{Instant, Zxid};
use znode_tree::{Survey, Tree};

/// A step visits this many znodes, in less than a millisecond, and the next one follows after a
/// pause.
const STEP_NODES: usize = 16_384;
const STEP_PAUSE: Duration = Duration::from_millis(2);

/// The pause after a survey is this multiple of its duration, but at least `PAUSE_MIN`.
const PAUSE_FACTOR: u32 = 9;
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The largest subtrees, for as long as `top` is running or the memory is full.
#[derive(Clone)]
pub(super) struct Subtrees {
    /// The survey in progress, and when it began.
    running: Option<(Survey, Instant)>,
    /// The tree's last zxid when the last survey began.
    surveyed: Option<Zxid>,
    next_step: Instant,
    /// The last result, and whether it is an estimate.
    result: Option<(Vec<Subtree>, bool)>,
}

impl Subtrees {
    pub(super) fn new(now: Instant) -> Subtrees {
        Subtrees {
            running: None,
            surveyed: None,
            next_step: now,
            result: None,
        }
    }

    pub(super) fn result(&self) -> Option<&(Vec<Subtree>, bool)> {
        self.result.as_ref()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.running.is_some().then_some(self.next_step)
    }

    /// Takes a step if one is due. Returns whether there is a new result.
    pub(super) fn advance(&mut self, now: Instant, tree: &Tree) -> bool {
        let is_current = self.running.is_none() && self.surveyed == Some(tree.last_zxid());
        if now < self.next_step || is_current {
            return false;
        }
        let (mut survey, began) = self.running.take().unwrap_or_else(|| {
            self.surveyed = Some(tree.last_zxid());
            (tree.begin_survey(), now)
        });
        if tree.continue_survey(&mut survey, STEP_NODES) {
            self.result = Some((largest_subtrees(&survey), survey.is_estimate()));
            self.next_step = now + (now.since(began) * PAUSE_FACTOR).max(PAUSE_MIN);
            return true;
        }
        self.running = Some((survey, began));
        self.next_step = now + STEP_PAUSE;
        false
    }
}
