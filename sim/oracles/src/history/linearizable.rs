//! Checks reads under `vivarium.linearizableReads`. A [`Tap`] is the recorded traffic of one client
//! connection.

use crate::history::past::in_order;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::model::code;
use sim_model::wire::{FrameKind, Request, Tap};
use sim_script::names::zxid_name;
use std::collections::VecDeque;

/// A read's zxid must be at least as high as any that a client had received before the read was
/// sent. Zxids below `first` belong to the old ensemble of a migration.
pub(crate) fn reads_are_linearizable(taps: &[Tap], first: u64) -> Result<(), Violation> {
    let mut unanswered = vec![VecDeque::new(); taps.len()];
    // Frames with the same place in the order of events are concurrent.
    let (mut now, mut newest_seen, mut seen_earlier) = (0, 0, 0);
    for (number, index) in in_order(taps) {
        let (tap, unanswered) = (&taps[number], &mut unanswered[number]);
        let frame = &tap.frames[index];
        if frame.order != now {
            (now, seen_earlier) = (frame.order, newest_seen);
        }
        if let Some((_, request)) = frame.what.request() {
            unanswered.push_back((request, seen_earlier));
        }
        if let FrameKind::Reply { zxid, error, .. } = frame.what
            && let Some((request, seen_when_sent)) = unanswered.pop_front()
            && zxid > 0
        {
            let zxid = zxid.cast_unsigned();
            newest_seen = newest_seen.max(zxid);
            if !is_read(request) || error == code::THROTTLED {
                continue;
            }
            if zxid < first {
                Rule::LinearizableReads
                    .excused("because Apache answers a sync without asking a quorum");
                continue;
            }
            Rule::LinearizableReads.checked();
            if zxid < seen_when_sent {
                let seen = format!(
                    "{} showed {}, but a client had seen {} before it was sent",
                    request.words(),
                    zxid_name(zxid),
                    zxid_name(seen_when_sent)
                );
                let violation = Rule::LinearizableReads
                    .violated(seen)
                    .by_frame(frame)
                    .client(tap.client);
                return Err(violation.server(tap.server).at(zxid).at(seen_when_sent));
            }
        }
    }
    Ok(())
}

fn is_read(request: &Request) -> bool {
    use Request::{Exists, GetChildren, GetData, Query, SetWatches};
    matches!(
        request,
        Exists { .. } | GetData { .. } | GetChildren { .. } | SetWatches(_) | Query(_)
    )
}
