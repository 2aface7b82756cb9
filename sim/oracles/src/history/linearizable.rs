//! Reads in runs that switch on `vivarium.linearizableReads`.

use crate::history::past::in_order;
use crate::model::code;
use crate::rule::Rule;
use crate::violation::Violation;
use crate::wire::{FrameKind, Request, Tap};
use sim_script::names::zxid_name;
use std::collections::VecDeque;

/// A read shows a state at least as new as any that a client was shown before the read was sent. H4 checks that the
/// reply matches the state of its zxid. States before `first` belong to the old ensemble of a migration.
pub(crate) fn reads_are_linearizable(taps: &[Tap], first: u64) -> Result<(), Violation> {
    let mut unanswered = vec![VecDeque::new(); taps.len()];
    // Frames with the same place in the order of events are concurrent.
    let (mut now, mut shown, mut shown_before) = (0, 0, 0);
    for (number, place) in in_order(taps) {
        let (tap, unanswered) = (&taps[number], &mut unanswered[number]);
        let frame = &tap.frames[place];
        if frame.order != now {
            (now, shown_before) = (frame.order, shown);
        }
        if let Some((_, request)) = frame.what.request() {
            unanswered.push_back((request, shown_before));
        }
        if let FrameKind::Reply { zxid, error, .. } = frame.what
            && let Some((request, floor)) = unanswered.pop_front()
            && zxid > 0
        {
            let zxid = zxid.cast_unsigned();
            shown = shown.max(zxid);
            if !is_read(request) || error == code::THROTTLED {
                continue;
            }
            if zxid < first {
                Rule::LinearizableReads
                    .excused("because Apache answers a sync without asking a quorum");
                continue;
            }
            Rule::LinearizableReads.checked();
            if zxid < floor {
                let seen = format!(
                    "{} showed {}, but a client had seen {} before it was sent",
                    request.words(),
                    zxid_name(zxid),
                    zxid_name(floor)
                );
                let violation = Rule::LinearizableReads.violated(seen).client(tap.client);
                return Err(violation.server(tap.server).at(zxid).at(floor));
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
