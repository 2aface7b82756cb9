//! Draws throttles, memory limits and counters that are about to overflow.

use super::substream::Substream;
use crate::settings::Settings;
use zk_types::Zxid;

impl Settings {
    pub(super) fn add_throttles(&mut self, seed: u64) {
        let rng = &mut Substream::Throttles.rng(seed);
        if !self.faults.is_empty() && rng.percent(40) {
            self.throttles.handshake_timeout = Some(self.tick * rng.range(1, 4));
        }
        if rng.percent(40) {
            // Above the ordinary clients' longest request, and cheap to reach.
            self.frame_bytes_max = (16 << 10) + rng.index(4 << 10);
        }
        if !rng.percent(25) {
            return;
        }
        if rng.percent(70) {
            self.requests_max = 1 + rng.index(4);
            self.throttles.wait_max = rng.log_uniform(200, 50_000);
            self.throttles.closes_stale = rng.percent(40);
        }
        if rng.percent(30) {
            self.throttles.large_bytes_max = 1_500 + rng.index(3_000);
        }
        if rng.percent(40) {
            self.connects_max = rng.range(1, 4);
            self.throttles.drops_connects = rng.percent(50);
        }
        if rng.percent(50) {
            self.throttles.per_ip_max = rng.pick(&[2, 3, 8]);
        }
        if rng.percent(40) {
            self.throttles.connections_max =
                u32::try_from(self.clients + 1 + rng.index(4)).expect("few clients");
        }
    }

    /// In some runs all servers have a limit, and in some of those the limits differ.
    pub(super) fn add_memory_limits(&mut self, seed: u64) {
        let rng = &mut Substream::Memory.rng(seed);
        if !rng.percent(12) {
            return;
        }
        let usual = rng.log_uniform(5_600, 64_000);
        let spread = if rng.percent(30) { usual } else { 0 };
        let limit = |_| usual + rng.range(0, spread);
        self.memory_limits = (0..self.servers).map(limit).collect();
        if rng.percent(30) && self.servers > 2 {
            self.make_one_server_small(rng.next_u64());
        }
    }

    /// A few long values outgrow one server, and the others can hold them.
    pub(super) fn make_one_server_small(&mut self, key: u64) {
        let rng = &mut Substream::Memory.rng(key);
        self.memory_limits = vec![rng.range(40_000, 64_000); self.servers];
        self.memory_limits[rng.index(self.servers)] = rng.range(7_000, 11_000);
        // The memory for clients is at least 64 frames.
        if rng.percent(50) {
            self.frame_bytes_max = self.frame_bytes_max.min(16 << 10);
        }
    }

    /// In some runs the zxid counter crosses 2³¹, or reaches the end of its epoch.
    pub(super) fn add_high_counters(&mut self, seed: u64) {
        let rng = &mut Substream::HighCounters.rng(seed);
        let [before_sign_bit, before_end] = Zxid::LATE_FIRST_COUNTERS;
        let first = rng.pick(&[before_sign_bit, before_sign_bit, before_end]);
        self.first_counter = (first < self.counter_max && rng.percent(12)).then_some(first);
    }
}
