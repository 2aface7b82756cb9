//! Limits by time what is queued on a link, so that pings and lease rounds never wait long.
//!
//! The sender mixes *probes* into its bulk data. The link is FIFO and no disk is involved in an
//! answer, so the answer shows how fast the data before the probe has arrived.

use alloc::collections::VecDeque;
use core::time::Duration;
use zk_types::{Instant, mutant};

const PROBES_PER_WINDOW: usize = 4;

/// The factor by which the window can grow in a round trip. A little data says little about a link.
const GROWTH_MAX: usize = 8;

/// The window of a new or idle link, as a multiple of the smallest one.
const RESTING_FACTOR: usize = 4;

/// A longer tick allows no longer queue: a short session can move here from a server with a short
/// one.
const TICK_MAX: Duration = Duration::from_secs(2);

/// The window of one link: how many bytes may be in transit. Not a stable API.
#[derive(Clone, Debug, Hash)]
pub struct Pacer {
    tick: Duration,
    /// The smallest window. So few bytes delay no probe noticeably.
    window_min: usize,
    window: usize,
    sent: u64,
    arrived: u64,
    /// When the data in transit was sent, with the position at which each part begins.
    sends: VecDeque<(u64, Instant)>,
    probes: VecDeque<Probe>,
    /// The round trip without a queue of this sender's.
    round_trip: RoundTrip,
    /// The same between bursts, when the way back has no queue either.
    quiet_round_trip: RoundTrip,
    /// Whether answers take longer than a full window should.
    is_late: bool,
}

/// Falls at once. It rises only when two measurements agree, so that one stall changes nothing.
#[derive(Clone, Copy, Debug, Hash)]
struct RoundTrip {
    usual: Duration,
    last: Duration,
}

impl RoundTrip {
    const UNKNOWN: RoundTrip = RoundTrip {
        usual: Duration::ZERO,
        last: Duration::MAX,
    };

    fn record(&mut self, took: Duration) {
        (self.usual, self.last) = (self.last.min(took), took);
    }
}

#[derive(Clone, Copy, Debug, Hash)]
struct Probe {
    id: u64,
    at: Instant,
    sent: u64,
    in_transit: usize,
    /// How long it had taken to send those bytes.
    span: Duration,
}

impl Pacer {
    /// For a new link.
    pub fn new(tick: Duration, window_min: usize) -> Pacer {
        Pacer {
            tick: tick.min(TICK_MAX),
            window_min,
            window: window_min.saturating_mul(RESTING_FACTOR),
            sent: 0,
            arrived: 0,
            sends: VecDeque::new(),
            probes: VecDeque::new(),
            round_trip: RoundTrip::UNKNOWN,
            quiet_round_trip: RoundTrip::UNKNOWN,
            is_late: false,
        }
    }

    fn sent_since(&self, position: u64) -> usize {
        usize::try_from(self.sent - position).unwrap_or(usize::MAX)
    }

    fn resting_window(&self) -> usize {
        self.window_min.saturating_mul(RESTING_FACTOR)
    }

    /// The bytes that the window has room for.
    #[inline]
    pub(crate) fn room(&self) -> usize {
        mutant!("links-not-paced", return usize::MAX);
        self.window.saturating_sub(self.sent_since(self.arrived))
    }

    /// Whether further data must wait for an answer.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.room() == 0
    }

    /// Whether answers have been late, and a probe is now measuring the empty link.
    #[inline]
    pub fn is_measuring(&self) -> bool {
        self.is_late
            && self
                .probes
                .iter()
                .any(|it| it.in_transit <= self.window_min)
    }

    /// Whether a probe must be sent before further data.
    #[inline]
    pub fn needs_probe(&self) -> bool {
        // Late answers have emptied the link. Only a probe ahead of the data can tell whether the
        // link has become slower or longer, and a longer one needs a larger window.
        if self.is_late && self.sent_since(self.arrived) <= self.window_min && !self.is_measuring()
        {
            return true;
        }
        let probed = self.probes.back().map_or(0, |probe| probe.sent);
        self.sent_since(probed.max(self.arrived)) >= (self.window / PROBES_PER_WINDOW).max(1)
    }

    /// Records data.
    #[inline]
    pub fn on_sent(&mut self, bytes: usize, now: Instant) {
        if self.sends.back().is_none_or(|(_, at)| *at < now) {
            self.sends.push_back((self.sent, now));
        }
        self.sent += bytes as u64;
    }

    /// The caller knows in another way that at most so many bytes are in transit.
    #[inline]
    pub fn bound(&mut self, in_transit: usize) {
        self.arrived = self
            .arrived
            .max(self.sent.saturating_sub(in_transit as u64));
        if self.probes.is_empty() {
            self.forget_sends_before(self.arrived);
        }
    }

    /// Keeps a part that has arrived only partly.
    fn forget_sends_before(&mut self, position: u64) {
        while !self.sends.is_empty() && self.sends.get(1).map_or(self.sent, |it| it.0) <= position {
            self.sends.pop_front();
        }
    }

    /// Records a probe.
    pub fn on_probe(&mut self, id: u64, at: Instant) {
        let sent = self.sent;
        let in_transit = self.sent_since(self.arrived);
        self.probes.push_back(Probe {
            span: at.since(self.sends.front().map_or(at, |(_, first)| *first)),
            id,
            at,
            sent,
            in_transit,
        });
    }

    /// Sets the window to what the link has been seen to deliver in a round trip, a quarter of
    /// another, and a quarter of a tick. An answer also counts for the probes with lower ids,
    /// because a learner answers several pings at once.
    pub fn on_answer(&mut self, id: u64, now: Instant) {
        let Some(index) = self.probes.iter().rposition(|probe| probe.id <= id) else {
            return;
        };
        let probe = self.probes[index];
        self.probes.drain(..=index);
        self.arrived = self.arrived.max(probe.sent);
        let took = now.since(probe.at);
        if probe.in_transit <= self.window_min {
            self.round_trip.record(took);
            self.quiet_round_trip.record(took);
        } else if !self.round_trip.usual.is_zero() {
            // An answer behind data can lower a known round trip, but cannot stand in for one.
            self.round_trip.usual = self.round_trip.usual.min(took);
            let usual = self.quiet_round_trip.usual.min(took);
            self.quiet_round_trip = RoundTrip { usual, last: usual };
        }
        let round_trip = self.round_trip.usual;
        let target = round_trip + (round_trip + self.tick) / 4;
        // With a round trip that is too long, the link would seem to have no queue at any rate.
        let queued = took.saturating_sub(self.quiet_round_trip.usual);
        let proven = self.delivered_in(target, probe, queued);
        // If the route has become a little longer, that takes the difference for a queue, and the
        // window would never grow. The rate at which the last window arrived needs no round trip.
        let time = took.max(probe.span).as_micros().max(1);
        let arrived = probe.in_transit as u128 * target.as_micros().min(2 * time) / time;
        let proven = proven.max(usize::try_from(arrived).unwrap_or(usize::MAX));
        // Only its own answer ends a measurement.
        self.is_late = took > target || probe.in_transit > self.window_min && self.is_measuring();
        self.window = match took > target {
            // Halving empties the link if the answers stay late: see `needs_probe`.
            true => (proven / 2).max(self.window_min),
            // A short lull does not mean a slower link.
            false => proven.max(self.window / 2).max(self.resting_window()),
        };
        self.forget_sends_before(self.arrived);
    }

    /// What the link delivers in `time` at least, given that `probe` was `queued` for so long.
    /// Whatever was sent from some moment up to the probe had left when the probe did.
    fn delivered_in(&self, time: Duration, probe: Probe, queued: Duration) -> usize {
        let before = self.sends.iter().take_while(|(from, _)| *from < probe.sent);
        let delivered = before.map(|(from, at)| {
            let bytes = u128::from(probe.sent - from);
            let took = (probe.at.since(*at) + queued).as_micros().max(1);
            (bytes * time.as_micros() / took).min(bytes * GROWTH_MAX as u128)
        });
        usize::try_from(delivered.max().unwrap_or(0)).unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD_BYTES: u64 = 10_000;

    /// Sends for 30 s as fast as the pacer allows, on a link whose round trip used to be 1 ms.
    /// Returns the bytes per second in the last third, and the longest time for which a probe was
    /// queued.
    fn saturate(rate: u64, round_trip_ms: u64) -> (u64, Duration) {
        let mut pacer = Pacer::new(
            Duration::from_secs(2),
            zk_types::Sizes::SHIPPED.link_window_bytes,
        );
        let (mut now, mut free_at, mut id, mut bytes, mut longest) = (1_000, 0, 0, 0, 0);
        pacer.on_probe(id, Instant::ZERO);
        pacer.on_answer(id, Instant::from_micros(now));
        let mut answers = VecDeque::new();
        let mut turns = 0;
        while now < 30_000_000 {
            turns += 1;
            assert!(turns < 10_000_000, "the pacer never waits for an answer");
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
                pacer.on_sent(RECORD_BYTES.try_into().unwrap(), Instant::from_micros(now));
                free_at += RECORD_BYTES * 1_000_000 / rate;
                bytes += RECORD_BYTES * u64::from((20_000_000..30_000_000).contains(&free_at));
            }
        }
        (bytes / 10, Duration::from_micros(longest))
    }

    #[test]
    fn the_answer_to_a_later_ping_opens_the_window() {
        let mut pacer = Pacer::new(Duration::from_secs(2), 1_000);
        pacer.on_sent(10_000, Instant::ZERO);
        pacer.on_probe(1, Instant::ZERO);
        assert!(pacer.is_full());
        pacer.on_answer(2, Instant::from_millis(1));
        assert!(!pacer.is_full());
    }

    #[test]
    fn a_long_link_whose_first_probe_follows_data_speeds_up_within_a_few_round_trips() {
        let mut pacer = Pacer::new(Duration::from_millis(500), 2_000);
        let (mut now, mut id) = (Instant::ZERO, 0);
        for _ in 0..6 {
            let mut turn = crate::tests::bound("the window never fills, or never empties");
            while !pacer.is_full() {
                turn();
                match pacer.needs_probe() {
                    true => {
                        id += 1;
                        pacer.on_probe(id, now);
                    }
                    false => pacer.on_sent(10_000, now),
                }
            }
            id += 1;
            pacer.on_probe(id, now);
            now += Duration::from_millis(750);
            while let Some(probe) = pacer.probes.front() {
                turn();
                pacer.on_answer(probe.id, now);
            }
        }
        assert!(pacer.room() > 1_000_000, "{}", pacer.room());
    }

    #[test]
    fn a_link_is_kept_busy_and_its_queue_short() {
        for rate in [40_000, 1_000_000, 10_000_000, 100_000_000] {
            for round_trip_ms in [1, 100, 320, 1_000] {
                let (reached, queued) = saturate(rate, round_trip_ms);
                let case = (rate, round_trip_ms, reached, queued);
                // A much longer route is still being relearned.
                let percent = if round_trip_ms <= 100 { 95 } else { 60 };
                assert!(reached >= rate * percent / 100, "{case:?}");
                assert!(
                    queued <= Duration::from_millis(1_000 + round_trip_ms),
                    "{case:?}"
                );
            }
        }
    }
}
