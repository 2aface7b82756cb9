//! One direction of a simulated TCP connection. [`Noise`] supplies its seeded delays, short reads
//! and losses.

use super::counters::Counters;
use super::latency::DRAWS;
use super::{LatencyModel, NetKnobs};
use crate::clock::Micros;
use crate::noise::{Domain, Key, Noise};
use std::collections::VecDeque;

/// The bounds of Linux's retransmission timeout, which doubles with each attempt.
const RETRANSMISSION_MIN: Micros = 200_000;
const RETRANSMISSION_MAX: Micros = 120_000_000;

/// Bytes that one end has sent and the other end has not received.
#[derive(Clone, Debug)]
pub(super) struct Direction {
    pub(super) queue: VecDeque<(Micros, Vec<u8>)>,
    pub(super) bytes: usize,
    pub(super) last_due: Micros,
    /// When the receiver sees the sender's close, after the queued bytes.
    pub(super) ending: Option<Micros>,
    /// What delivery is waiting for.
    pub(super) waiting: Waiting,
    /// With [`NetKnobs::backs_off`]: when the oldest bytes first met a blocked path.
    pub(super) blocked_at: Option<Micros>,
    /// A cut that happens after this many more bytes.
    pub(super) cut_after: Option<(usize, Cut)>,
    /// Whether all bytes are dropped silently.
    pub(super) is_lost: bool,
    /// Whether any bytes were dropped because of `is_lost`.
    pub(super) has_swallowed: bool,
    /// Bytes that did not fit into the send buffer.
    pub(super) owed: usize,
    /// Identifies this direction to [`Noise`]; the counters below number its random choices.
    entity: u64,
    sends: u64,
    arrivals: u64,
    resumes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiting {
    Nothing,
    Event,
    /// The path is blocked.
    Path,
    /// The receiver is not reading.
    Reader,
}

/// What a cut breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    /// The connection; both ends are notified.
    Connection,
    /// Only this direction; neither end is notified.
    Direction,
}

impl Direction {
    pub(super) fn new(entity: u64) -> Self {
        Direction {
            queue: VecDeque::new(),
            bytes: 0,
            last_due: 0,
            ending: None,
            waiting: Waiting::Nothing,
            blocked_at: None,
            cut_after: None,
            is_lost: false,
            has_swallowed: false,
            owed: 0,
            entity,
            sends: 0,
            arrivals: 0,
            resumes: 0,
        }
    }

    /// When bytes that are sent now arrive, which is never before earlier bytes.
    pub(super) fn due(
        &mut self,
        now: Micros,
        model: LatencyModel,
        knobs: &NetKnobs,
        noise: &Noise,
        counters: &mut Counters,
    ) -> Micros {
        let key = (self.entity, self.sends);
        self.sends += 1;
        let drawn = noise.range(Domain::Latency, key, 0, DRAWS - 1);
        let mut delay = model.delay(drawn, knobs.latency_min, knobs.latency_max);
        counters.by_model[model as usize] += 1;
        if noise.chance(Domain::Late, key, knobs.late) {
            delay += noise.range(Domain::Lateness, key, 0, knobs.late_max);
            counters.late += 1;
        }
        self.last_due = self.last_due.max(now + delay);
        self.last_due
    }

    /// The bytes that the other end reads now.
    pub(super) fn take(
        &mut self,
        now: Micros,
        knobs: &NetKnobs,
        noise: &Noise,
        counters: &mut Counters,
    ) -> Vec<u8> {
        let mut taken = Vec::new();
        while self.queue.front().is_some_and(|(due, _)| *due <= now) {
            let (_, bytes) = self.queue.pop_front().expect("it was just seen");
            if taken.is_empty() {
                taken = bytes;
            } else {
                counters.coalesced += 1;
                taken.extend_from_slice(&bytes);
            }
        }
        let mut keep = taken.len();
        let key = (self.entity, self.arrivals);
        self.arrivals += 1;
        if keep > 1 && noise.chance(Domain::Rechunk, key, knobs.rechunk) {
            keep = piece(keep, key, noise);
            counters.rechunked += 1;
            counters.single_bytes += u64::from(keep == 1);
        }
        if let Some((left, _)) = &mut self.cut_after {
            keep = keep.min(*left);
            *left -= keep;
        }
        let rest = taken.split_off(keep);
        if !rest.is_empty() {
            self.queue.push_front((now, rest));
        }
        self.bytes -= taken.len();
        taken
    }

    /// The cut that is due after the bytes delivered so far.
    pub(super) fn take_due_cut(&mut self) -> Option<Cut> {
        let (_, broken) = self.cut_after.take_if(|(left, _)| *left == 0)?;
        self.is_lost |= broken == Cut::Direction;
        Some(broken)
    }

    /// How many bytes of the sender's backlog now go into its send buffer. As in Linux, a full
    /// socket takes more only once a third of it is free.
    pub(super) fn settle(&mut self, knobs: &NetKnobs) -> usize {
        if self.bytes.saturating_sub(self.owed) > knobs.socket_bytes - knobs.socket_bytes / 3 {
            return 0;
        }
        let unsent_allowed = self.bytes.saturating_sub(knobs.socket_bytes);
        let settled = self.owed.saturating_sub(unsent_allowed);
        self.owed -= settled;
        settled
    }

    pub(super) fn next_due(&self) -> Option<Micros> {
        self.queue.front().map(|(due, _)| *due).or(self.ending)
    }

    /// Discards all bytes in flight.
    pub(super) fn empty(&mut self) {
        self.queue.clear();
        self.bytes = 0;
    }

    /// When the sender next tries bytes that have met a blocked path, or else `now`.
    pub(super) fn next_attempt(&self, now: Micros) -> Micros {
        let (mut attempt, mut timeout) = (self.blocked_at.unwrap_or(now), RETRANSMISSION_MIN);
        while attempt < now {
            attempt += timeout;
            timeout = RETRANSMISSION_MAX.min(2 * timeout);
        }
        attempt
    }

    /// How long delivery pauses after a partition heals.
    pub(super) fn resumes_after(&mut self, knobs: &NetKnobs, noise: &Noise) -> Micros {
        let key = (self.entity, self.resumes);
        self.resumes += 1;
        noise.range(Domain::Resume, key, 0, knobs.latency_max)
    }

    /// The sender is gone. With this probability, some of the last bytes in flight are lost.
    pub(super) fn close_abruptly(&mut self, per_million: u32, noise: &Noise) {
        let key = (self.entity, 0);
        if noise.chance(Domain::Abrupt, key, per_million) {
            let most = u64::try_from(self.bytes).expect("a length");
            let keep = noise.range_or(Domain::Tail, key, 0, most, most);
            self.drop_tail(usize::try_from(keep).expect("at most the length"));
        }
    }

    fn drop_tail(&mut self, mut keep: usize) {
        self.bytes = keep;
        for (_, bytes) in &mut self.queue {
            let here = keep.min(bytes.len());
            bytes.truncate(here);
            keep -= here;
        }
        self.queue.retain(|(_, bytes)| !bytes.is_empty());
    }
}

/// The number of bytes, out of `length`, to hand over at once: often a single byte, and always less
/// than `length`.
fn piece(length: usize, key: Key, noise: &Noise) -> usize {
    let most = u64::try_from(length - 1).expect("a length");
    // Three in ten are a single byte.
    let wide = noise.range_or(Domain::Chunk, key, 1, most * 10, most * 10);
    let size = if wide <= most * 3 {
        1
    } else {
        wide.div_ceil(10)
    };
    usize::try_from(size).expect("at most the length")
}
