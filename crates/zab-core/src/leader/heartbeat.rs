//! Heartbeats at the leader. Followers replace a silent leader within the failover timeout, so a
//! leader that is cut off must notice almost as soon, or its clients would go on reading data that
//! its successor has changed. Source: `zab/timers.md` §10.1.

use crate::context::Context;
use crate::interface::LinkId;
use crate::io::Note;
use crate::leader::{Leader, Stage};
use crate::settings::HEARTBEATS_PER_TIMEOUT;
use crate::timers::Timer;
use crate::transition::{LOOK, Next};
use core::time::Duration;
use zk_types::{Instant, mutant};

/// A leader steps down when it finds itself isolated at this many heartbeats in a row. After a
/// pause of the whole machine, its followers thus have two intervals to answer.
const ISOLATED_HEARTBEATS_MAX: u32 = 3;

impl Leader {
    /// Starts the heartbeats of a learner that was just sent the epoch.
    pub(super) fn begin_heartbeats(&mut self, cx: &mut Context, now: Instant, link: LinkId) {
        let timeout_ms = announced_timeout_ms(cx);
        let learner = &self.learners.by_link[&link];
        let timeout = cx.settings.failover_timeout_in_effect();
        if timeout.is_some() || cx.expects_pause {
            learner.send_heartbeat(cx, timeout_ms);
        }
        if let Some(timeout) = timeout
            && !cx.timers.is_set(Timer::Heartbeat)
        {
            cx.set_timer(Timer::Heartbeat, now + timeout / HEARTBEATS_PER_TIMEOUT);
        }
    }

    pub(super) fn on_heartbeat_due(&mut self, cx: &mut Context, now: Instant) -> Next {
        let timeout = cx.settings.failover_timeout_in_effect();
        let timeout = timeout.expect("heartbeats set the timer");
        cx.set_timer(Timer::Heartbeat, now + timeout / HEARTBEATS_PER_TIMEOUT);
        let timeout_ms = announced_timeout_ms(cx);
        self.learners.send_heartbeats(cx, timeout_ms);
        if !cx.expects_pause && self.is_isolated(cx, now, timeout * 3 / 2) {
            self.isolated_heartbeats += 1;
        } else {
            self.isolated_heartbeats = 0;
        }
        let steps_down = self.isolated_heartbeats >= ISOLATED_HEARTBEATS_MAX;
        mutant!("isolated-leader-stays", steps_down = false);
        if steps_down {
            cx.note(Note::QuorumLost);
            return LOOK;
        }
        Next::Continue(())
    }

    /// Sends a heartbeat now. The ping makes the learners answer, so that this server does not find
    /// them silent after its own pause.
    pub(crate) fn announce_timeout(&mut self, cx: &mut Context) {
        // A 0 resets a learner's schedule. After a long timeout, its next acknowledgement would
        // come so late that this server would find itself isolated.
        self.learners.send_heartbeats(cx, 0);
        let timeout_ms = announced_timeout_ms(cx);
        self.learners.send_heartbeats(cx, timeout_ms);
        self.learners.begin_round(cx);
    }

    /// Whether the voters that have been silent for so long could elect another leader.
    fn is_isolated(&self, cx: &Context, now: Instant, silence: Duration) -> bool {
        let mut silent = cx.voters();
        silent.remove(cx.me);
        for learner in self.learners.by_link.values() {
            let is_heard = now.since(learner.heard_at) < silence;
            mutant!(
                "waiting-learner-hides-isolation",
                is_heard = is_heard || !learner.knows_epoch()
            );
            if is_heard {
                silent.remove(learner.server);
            }
        }
        matches!(self.stage, Stage::Broadcasting(_))
            && cx.store.configs().is_quorum_in_force(silent)
    }
}

/// The timeout that heartbeats announce; 0 if only `sync_limit` applies.
fn announced_timeout_ms(cx: &Context) -> u32 {
    let timeout = if cx.expects_pause {
        // With 0, a voter that is catching up would wait `init_limit` for a leader that hangs,
        // while the election needs its vote.
        Some(cx.ticks(cx.settings.sync_limit))
    } else {
        cx.settings.failover_timeout_in_effect()
    };
    u32::try_from(timeout.unwrap_or_default().as_millis()).unwrap_or(u32::MAX)
}
