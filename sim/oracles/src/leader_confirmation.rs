//! Checks that a `sync` succeeds only after a quorum has answered a leader's ping that was sent
//! after the request. A [`Tap`] is the recorded traffic of one client connection.

use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::wire::{FrameKind, Request, Tap};
use sim_script::names::zxid_name;
use std::collections::VecDeque;

/// The pings that a quorum has answered, in the order of the answers.
#[derive(Clone, Default)]
pub(crate) struct Confirmations {
    pings: Vec<Confirmation>,
}

/// When a ping was sent and when a quorum had answered it, as positions in the run's order of
/// events.
#[derive(Clone, Copy)]
struct Confirmation {
    pinged: u64,
    answered: u64,
}

impl Confirmations {
    /// An older ping with a later answer confirms nothing new, so both numbers increase along the
    /// list.
    pub(crate) fn add(&mut self, pinged: u64, answered: u64) {
        if self.pings.last().is_none_or(|last| pinged > last.pinged) {
            self.pings.push(Confirmation { pinged, answered });
        }
    }

    /// `cutover` is the last zxid of the Apache ensemble in a migration, and otherwise 0.
    pub(crate) fn check_syncs(&self, taps: &[Tap], cutover: u64) -> Result<(), Violation> {
        for tap in taps {
            let mut waiting = VecDeque::new();
            for frame in &tap.frames {
                if let FrameKind::Request { request, .. } = &frame.what {
                    waiting.push_back((request, frame.order));
                } else if let FrameKind::Reply { error, zxid, .. } = frame.what
                    && let Some((Request::Sync, sent)) = waiting.pop_front()
                    && error == 0
                {
                    let outcome = self.check_sync(sent, frame.order, zxid.cast_unsigned(), cutover);
                    outcome.map_err(|violation| {
                        violation
                            .client(tap.client)
                            .server(tap.server)
                            .by_frame(frame)
                    })?;
                }
            }
        }
        Ok(())
    }

    fn check_sync(
        &self,
        sent: u64,
        answered: u64,
        zxid: u64,
        cutover: u64,
    ) -> Result<(), Violation> {
        if cutover > 0 && zxid <= cutover {
            Rule::ConfirmedSync.excused("because Apache's leader answered, which asks no quorum");
            return Ok(());
        }
        Rule::ConfirmedSync.checked();
        let next = self.pings.partition_point(|ping| ping.pinged <= sent);
        let next_ping = self.pings.get(next);
        if next_ping.is_some_and(|ping| ping.answered <= answered) {
            return Ok(());
        }
        let seen = format!(
            "a sync succeeds at {}, and no quorum has confirmed a leader since it was sent",
            zxid_name(zxid)
        );
        Err(Rule::ConfirmedSync.violated(seen).at(zxid))
    }
}
