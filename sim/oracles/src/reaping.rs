//! Containers go when nothing is left in them.

use crate::collections::SortedMap;
use crate::rule::Rule;
use crate::sessions::Term;
use crate::timeline::Timeline;
use crate::violation::Violation;
use sim_core::internal::Micros;
use sim_script::names::server_name;

/// How long a leader may take, in ticks: it looks every other one.
const PATIENCE_TICKS: u64 = 12;

/// No container that was used and is empty stands at the end, if there was time to remove it. `resumed`
/// has when each server last went on after standing still.
pub fn judge_containers(
    timeline: &Timeline,
    (terms, resumed): (&SortedMap<u32, Term>, &[Micros]),
    (now, tick): (Micros, Micros),
    applied_at: impl Fn(u64) -> Option<Micros>,
) -> Result<(), Violation> {
    let Some((_, term)) = terms.last_key_value() else {
        return Ok(());
    };
    for (path, node) in timeline.last.nodes() {
        let Some(emptied) = applied_at(node.pzxid).filter(|_| node.is_abandoned()) else {
            continue;
        };
        let since = emptied.max(term.since).max(resumed[term.server]);
        if now.saturating_sub(since) > tick * PATIENCE_TICKS {
            let seen = format!(
                "the container {path} has been empty for {} ms",
                (now - since) / 1_000
            );
            let rule = Rule::ContainerDeleted;
            let name = server_name(term.server);
            let violation = rule.violated(format!("{seen} while {name} led"));
            return Err(violation.server(term.server).at(node.pzxid));
        }
    }
    Ok(())
}
