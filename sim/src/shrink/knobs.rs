//! Setting knobs back to those of a calm world.

use super::Shrinker;
use sim_script::script::Script;
use sim_script::settings::Settings;

/// Each sets one thing back.
type Reset = fn(&mut Settings, &Settings);

const RESETS: &[Reset] = &[
    |knobs, calm| knobs.policy = calm.policy,
    |knobs, calm| knobs.has_logins = calm.has_logins,
    |knobs, calm| knobs.has_chroots = calm.has_chroots,
    |knobs, calm| knobs.throttles = calm.throttles,
    |knobs, _| knobs.memory_limits.clear(),
    |knobs, calm| knobs.groups = calm.groups,
    |knobs, calm| knobs.net = calm.net.clone(),
    |knobs, calm| knobs.disk = calm.disk.clone(),
    |knobs, calm| knobs.drift_ppm = calm.drift_ppm,
    |knobs, calm| knobs.batch_max = calm.batch_max,
    |knobs, calm| knobs.input_cost = calm.input_cost,
    |knobs, calm| knobs.locality = calm.locality,
    |knobs, calm| knobs.minority = calm.minority,
    |knobs, calm| knobs.holding = calm.holding,
    |knobs, calm| knobs.is_watched = calm.is_watched,
    |knobs, calm| knobs.sharing = calm.sharing,
    |knobs, calm| knobs.digests = calm.digests,
    |knobs, calm| knobs.scrub_interval = calm.scrub_interval,
    |knobs, calm| knobs.observers = calm.observers,
    |knobs, calm| knobs.failover_timeout = calm.failover_timeout,
    |knobs, calm| knobs.applies_ahead = calm.applies_ahead,
    |knobs, calm| knobs.linearizable_reads = calm.linearizable_reads,
    |knobs, calm| knobs.masters = calm.masters,
    |knobs, calm| knobs.peer_proofs = calm.peer_proofs,
    |knobs, calm| knobs.demands_proof = calm.demands_proof,
    |knobs, calm| knobs.requests_max = calm.requests_max,
    |knobs, calm| knobs.connects_max = calm.connects_max,
    |knobs, calm| knobs.snapshots_kept = calm.snapshots_kept,
    |knobs, calm| knobs.snapshot_log_bytes = calm.snapshot_log_bytes,
    |knobs, calm| knobs.snapshot_txns = calm.snapshot_txns,
    |knobs, calm| knobs.snapshot_nodes_per_txn = calm.snapshot_nodes_per_txn,
    |knobs, calm| knobs.segment_bytes = calm.segment_bytes,
    |knobs, calm| knobs.window_bytes_max = calm.window_bytes_max,
    |knobs, calm| knobs.backlog_bytes_max = calm.backlog_bytes_max,
    |knobs, calm| knobs.chunk_bytes = calm.chunk_bytes,
    |knobs, calm| (knobs.counter_max, knobs.first_counter) = (calm.counter_max, calm.first_counter),
    |knobs, calm| knobs.work.root_age = calm.work.root_age,
    |knobs, calm| knobs.roaming = calm.roaming,
    |knobs, calm| knobs.member_lists = calm.member_lists,
    |knobs, calm| knobs.outstanding_max = calm.outstanding_max,
    |knobs, calm| knobs.frame_bytes_max = calm.frame_bytes_max,
    |knobs, calm| knobs.init_limit = calm.init_limit,
    |knobs, calm| knobs.sync_limit = calm.sync_limit,
];

impl Shrinker<'_> {
    pub(super) fn reset_knobs(&mut self) {
        let calm = Settings::default();
        self.offer_with(|script| {
            forget_draws(script);
            RESETS
                .iter()
                .for_each(|reset| reset(&mut script.knobs, &calm));
        });
        for reset in RESETS {
            self.offer_with(|script| reset(&mut script.knobs, &calm));
        }
        self.offer_with(forget_draws);
    }
}

/// What only says how a seed draws means nothing to a script.
fn forget_draws(script: &mut Script) {
    let calm = Settings::default();
    script.knobs.faults = calm.faults;
    script.knobs.fault_interval = calm.fault_interval;
    script.knobs.think = calm.think;
    script.knobs.depth = calm.depth;
    script.knobs.burst = calm.burst;
    script.knobs.work = calm.work;
    script.knobs.together = calm.together;
    script.knobs.probes = calm.probes;
    script.knobs.adversary = calm.adversary;
    // The faults of a shrunk run are chosen, not drawn.
    script.knobs.by_hand = true;
}
