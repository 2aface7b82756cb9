//! Limits by time what is queued on a link, so that pings and lease rounds never wait long.
//!
//! The sender mixes *probes* into its bulk data. The link is FIFO and no disk is involved in an
//! answer, so the answer shows how fast the data before the probe has arrived.

use alloc::collections::VecDeque;
use core::time::Duration;
use zk_types::{Instant, mutant};

/// Also the factor by which the window can grow in a round trip.
const PROBES_PER_WINDOW: usize = 4;

/// The window of one link: how many bytes may be in transit. Not a stable API.
#[derive(Clone, Debug, Hash)]
pub struct Pacer {
    tick: Duration,
    window_min: usize,
    window: usize,
    sent: u64,
    arrived: u64,
    probes: VecDeque<Probe>,
    least_round_trip: Duration,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Probe {
    id: u64,
    at: Instant,
    sent: u64,
    in_transit: usize,
}

impl Pacer {
    /// For a new link.
    pub fn new(tick: Duration, window_min: usize) -> Pacer {
        Pacer {
            tick,
            window_min,
            window: window_min,
            sent: 0,
            arrived: 0,
            probes: VecDeque::new(),
            least_round_trip: Duration::MAX,
        }
    }

    fn sent_since(&self, position: u64) -> usize {
        usize::try_from(self.sent - position).unwrap_or(usize::MAX)
    }

    /// Whether further data must wait for an answer.
    #[inline]
    pub fn is_full(&self) -> bool {
        mutant!("links-not-paced", return false);
        self.sent_since(self.arrived) >= self.window
    }

    /// Whether a probe must be sent before further data.
    #[inline]
    pub fn needs_probe(&self) -> bool {
        let probed = self.probes.back().map_or(0, |probe| probe.sent);
        self.sent_since(probed.max(self.arrived)) >= (self.window / PROBES_PER_WINDOW).max(1)
    }

    /// Records data.
    #[inline]
    pub fn on_sent(&mut self, bytes: usize) {
        self.sent += bytes as u64;
    }

    /// The caller knows in another way that at most so many bytes are in transit.
    #[inline]
    pub fn bound(&mut self, in_transit: usize) {
        self.arrived = self
            .arrived
            .max(self.sent.saturating_sub(in_transit as u64));
    }

    /// Records a probe.
    pub fn on_probe(&mut self, id: u64, at: Instant) {
        let (sent, in_transit) = (self.sent, self.sent_since(self.arrived));
        self.probes.push_back(Probe {
            id,
            at,
            sent,
            in_transit,
        });
    }

    /// Sets the window to what the link delivers in a round trip and a quarter of a tick, or in two
    /// round trips if that is longer. Ignores an unknown `id`.
    pub fn on_answer(&mut self, id: u64, now: Instant) {
        let Some(index) = self.probes.iter().position(|probe| probe.id == id) else {
            return;
        };
        let probe = self.probes[index];
        self.probes.drain(..=index);
        self.arrived = self.arrived.max(probe.sent);
        let took = now.since(probe.at);
        self.least_round_trip = self.least_round_trip.min(took);
        let target = self.least_round_trip + self.least_round_trip.max(self.tick / 4);
        let delivered = probe.in_transit as u128 * target.as_micros() / took.as_micros().max(1);
        let delivered = usize::try_from(delivered).unwrap_or(usize::MAX);
        // A little data says little about the rate, and a short lull does not mean a slower link.
        let proven = delivered.min(probe.in_transit.saturating_mul(PROBES_PER_WINDOW));
        let kept = if took <= target { self.window / 2 } else { 0 };
        self.window = proven.max(kept).max(self.window_min);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD_BYTES: u64 = 10_000;

    /// Sends for 20 s as fast as the pacer allows. Returns the bytes per second in the second
    /// half, and the longest time for which a probe was queued.
    fn saturate(rate: u64, round_trip_ms: u64) -> (u64, Duration) {
        let mut pacer = Pacer::new(
            Duration::from_secs(2),
            zk_types::Sizes::SHIPPED.link_window_bytes,
        );
        let (mut now, mut free_at, mut id, mut bytes, mut longest) = (0, 0, 0, 0, 0);
        let mut answers = VecDeque::from([(id, round_trip_ms * 1_000)]);
        pacer.on_probe(id, Instant::ZERO);
        while now < 20_000_000 {
            free_at = now.max(free_at);
            if pacer.needs_probe() {
                id += 1;
                pacer.on_probe(id, Instant::from_micros(now));
                answers.push_back((id, free_at + round_trip_ms * 1_000));
                longest = longest.max(free_at - now);
            } else if pacer.is_full() {
                let (id, at) = answers.pop_front().expect("a full window has a probe");
                now = at;
                pacer.on_answer(id, Instant::from_micros(now));
            } else {
                pacer.on_sent(RECORD_BYTES.try_into().unwrap());
                free_at += RECORD_BYTES * 1_000_000 / rate;
                bytes += RECORD_BYTES * u64::from((10_000_000..20_000_000).contains(&free_at));
            }
        }
        (bytes / 10, Duration::from_micros(longest))
    }

    #[test]
    fn a_link_is_kept_busy_and_its_queue_short() {
        for rate in [1_000_000, 10_000_000, 100_000_000] {
            for round_trip_ms in [1, 100, 320] {
                let (reached, queued) = saturate(rate, round_trip_ms);
                let case = (rate, round_trip_ms, reached, queued);
                assert!(reached >= rate * 95 / 100, "{case:?}");
                assert!(queued <= Duration::from_secs(1), "{case:?}");
            }
        }
    }
}
