//! A sync is answered only after a quorum has shown that its leader still leads.

use crate::collections::SortedMap;
use crate::peers::Round;
use crate::quorum_model::{QuorumModel, Servers, all_agree, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use crate::wire::{FrameKind, Request, Tap};
use std::collections::VecDeque;

/// Between the sending of a sync and its answer, some leader asked a quorum whether it is there,
/// and was answered. Until the `cutover` of a migration, Apache's leader answers, which asks nobody.
pub fn judge(
    rounds: &[Round],
    taps: &[Tap],
    quorums: &QuorumModel,
    cutover: u64,
) -> Result<(), Violation> {
    for tap in taps {
        let mut waiting = VecDeque::new();
        for frame in &tap.frames {
            match &frame.what {
                FrameKind::Request { request, .. } => waiting.push_back((request, frame.order)),
                FrameKind::Reply { error, zxid, .. } => {
                    let Some((Request::Sync, sent)) = waiting.pop_front() else {
                        continue;
                    };
                    let stated = (*error, *zxid > cutover.cast_signed()) == (0, true);
                    if stated && !is_confirmed(rounds, sent, frame.order, quorums) {
                        let seen = format!(
                            "a sync was answered at {}, and no quorum was asked for it",
                            sim_script::names::zxid_name(zxid.cast_unsigned())
                        );
                        return Err(Rule::ConfirmedSync
                            .violated(seen)
                            .client(tap.client)
                            .server(tap.server)
                            .at(zxid.cast_unsigned()));
                    }
                }
                FrameKind::Connect { .. }
                | FrameKind::Connected { .. }
                | FrameKind::Event { .. } => {}
            }
        }
    }
    Ok(())
}

fn is_confirmed(rounds: &[Round], sent: u64, answered: u64, quorums: &QuorumModel) -> bool {
    let end = rounds.partition_point(|round| round.answered < answered);
    let mut confirmed: SortedMap<usize, Servers> = SortedMap::new();
    for round in rounds[..end].iter().rev() {
        if round.answered <= sent {
            break;
        }
        if round.asked > sent {
            let servers = confirmed.entry(round.leader).or_insert(bit(round.leader));
            *servers |= bit(round.learner);
            if all_agree(&quorums.rules_known(round.known), *servers) {
                return true;
            }
        }
    }
    quorums.is_ever_single()
}
