//! Large requests take turns, so that many clients that send them at once do not fill the memory.
//!
//! A connection that waits is not read. Small requests of other connections, pings among them, never wait here.

use crate::api::ConnId;
use alloc::collections::VecDeque;
use core::time::Duration;
use zk_types::Instant;

/// Frames of at least this many bytes are large.
pub(super) const LARGE_BYTES: usize = 4 << 10;

/// For how long a frame that is arriving holds its room. A slow or stalled sender must not keep the others out.
const RESERVATION: Duration = Duration::from_millis(50);

/// The large frames that are arriving, and those that wait for room.
#[derive(Clone)]
pub(super) struct Intake {
    /// The bytes of arriving frames and of requests in progress at which further frames wait.
    bytes_max: usize,
    /// Connections with the lengths of their frames and the ends of their reservations, oldest first.
    arriving: VecDeque<(ConnId, usize, Instant)>,
    waiting: VecDeque<(ConnId, usize)>,
    /// When room was last looked for.
    checked_at: Instant,
}

impl Intake {
    pub(super) fn new(bytes_max: usize) -> Intake {
        Intake {
            bytes_max,
            arriving: VecDeque::new(),
            waiting: VecDeque::new(),
            checked_at: Instant::ZERO,
        }
    }

    /// Whether a connection may send a large frame now. If not, it waits for [`Intake::next`].
    pub(super) fn admit(
        &mut self,
        now: Instant,
        conn: ConnId,
        length: usize,
        in_progress: usize,
    ) -> bool {
        if self.arriving.iter().any(|(arriving, ..)| *arriving == conn) {
            return true;
        }
        let is_admitted = self.waiting.is_empty() && self.has_room(now, in_progress);
        if is_admitted {
            self.arriving.push_back((conn, length, now + RESERVATION));
        } else {
            self.waiting.push_back((conn, length));
        }
        is_admitted
    }

    /// Admits the connection that has waited longest, if there is room.
    pub(super) fn next(&mut self, now: Instant, in_progress: usize) -> Option<ConnId> {
        let &(conn, length) = self.waiting.front()?;
        self.has_room(now, in_progress).then(|| {
            self.waiting.pop_front();
            self.arriving.push_back((conn, length, now + RESERVATION));
            conn
        })
    }

    pub(super) fn on_arrived(&mut self, conn: ConnId) {
        self.arriving.retain(|(arriving, ..)| *arriving != conn);
    }

    /// A connection that waited is closed.
    pub(super) fn forget(&mut self, conn: ConnId) {
        self.waiting.retain(|(waiting, _)| *waiting != conn);
    }

    /// When to look for room again, should no other input come.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|_| self.checked_at + RESERVATION)
    }

    fn has_room(&mut self, now: Instant, in_progress: usize) -> bool {
        self.checked_at = now;
        self.arriving.retain(|(.., until)| *until > now);
        let arriving: usize = self.arriving.iter().map(|(_, length, _)| length).sum();
        arriving + in_progress < self.bytes_max
    }
}
