//! Connections through a change of leader: a server without a leader sends nothing, holds them for a bounded time, and
//! closes none without a reason.

use crate::bytes::{Bytes, Malformed};
use crate::closes::has_left;
use crate::collections::{SortedMap, SortedSet};
use crate::rule::Rule;
use crate::timeline::Timeline;
use crate::violation::Violation;
use crate::wire::{FrameKind, Request, Tap};
use sim_core::internal::{ConnNumber, Micros};
use sim_script::names::server_name;

/// What servers did with the connections that have a session.
#[derive(Clone, Default)]
pub struct Holds {
    servers: SortedMap<usize, Server>,
    /// `None` for a connection whose first frame granted no session that may write.
    conns: SortedMap<ConnNumber, Option<Served>>,
    closes: Vec<HeldClose>,
}

#[derive(Clone, Default)]
struct Server {
    has_leader: bool,
    losses: Vec<Loss>,
}

/// A server lost its leader.
#[derive(Clone, Copy)]
pub struct Loss {
    pub time: Micros,
    pub epoch: u32,
    /// How long before that the leader was last confirmed; 0 for a standalone server.
    pub unconfirmed: Micros,
}

#[derive(Clone, Copy)]
struct Served {
    timeout: Micros,
    last_sent: Micros,
}

/// A server closed a connection on which it had sent nothing since it lost a leader.
#[derive(Clone)]
struct HeldClose {
    conn: ConnNumber,
    time: Micros,
    timeout: Micros,
    losses: Vec<Loss>,
    /// The last record that the server had applied.
    applied: u64,
}

impl Loss {
    /// How much of the time is left for which a connection may be held, after `passed` on the server's clock.
    fn left(self, passed: Micros, timeout: Micros) -> Option<Micros> {
        let confirmed = (timeout * 2 / 3).saturating_sub(self.unconfirmed);
        (timeout / 3).min(confirmed).checked_sub(passed)
    }
}

impl Holds {
    /// A server starts, without a leader.
    pub fn started(&mut self, server: usize) {
        self.servers.remove(&server);
    }

    /// A server leads or follows.
    pub fn found_leader(&mut self, server: usize) {
        self.servers.entry(server).or_default().has_leader = true;
    }

    /// A server neither leads nor follows.
    pub fn lost_leader(&mut self, server: usize, loss: Loss) {
        let server = self.servers.entry(server).or_default();
        if std::mem::take(&mut server.has_leader) {
            server.losses.push(loss);
        }
    }

    /// A server sends bytes to a client.
    pub fn check_silence(
        &mut self,
        (server, conn): (usize, ConnNumber),
        now: Micros,
        bytes: &[u8],
    ) -> Result<(), Violation> {
        let granted = || granted_timeout(bytes).ok().flatten();
        let served = self.conns.entry(conn).or_insert_with(|| {
            granted().map(|timeout| Served {
                timeout,
                last_sent: now,
            })
        });
        let Some(served) = served else {
            return Ok(());
        };
        served.last_sent = now;
        if self.servers.get(&server).is_some_and(|it| it.has_leader) {
            return Ok(());
        }
        let name = server_name(server);
        let seen = format!(
            "{name} has no leader, and sends a client {} bytes",
            bytes.len()
        );
        Err(Rule::LeaderlessSilence.violated(seen).server(server))
    }

    /// A server whose clock shows `rate` microseconds in a second has taken a step, and has these connections open.
    pub fn check_deadlines(
        &self,
        (server, rate): (usize, u64),
        now: Micros,
        open: impl Iterator<Item = ConnNumber>,
    ) -> Result<(), Violation> {
        let without_leader = self.servers.get(&server).filter(|it| !it.has_leader);
        let Some(loss) = without_leader.and_then(|it| it.losses.last()) else {
            return Ok(());
        };
        // A millisecond is left for rounding.
        let passed = ((now - loss.time) * rate / 1_000_000).saturating_sub(1_000);
        let mut served = open.filter_map(|conn| *self.conns.get(&conn)?);
        let Some(late) = served.find(|it| loss.left(passed, it.timeout).is_none()) else {
            return Ok(());
        };
        let seen = format!(
            "{} holds a connection with a session timeout of {} ms after {} ms without a leader, which was last \
             confirmed {} ms before that",
            server_name(server),
            late.timeout / 1_000,
            passed / 1_000,
            loss.unconfirmed / 1_000
        );
        Err(Rule::BoundedHold.violated(seen).server(server))
    }

    /// A server that may go on serving has closed a connection.
    pub fn closed(&mut self, (server, conn): (usize, ConnNumber), time: Micros, applied: u64) {
        let (Some(Some(served)), Some(server)) = (self.conns.get(&conn), self.servers.get(&server))
        else {
            return;
        };
        let since = server
            .losses
            .partition_point(|it| it.time < served.last_sent);
        if since < server.losses.len() {
            self.closes.push(HeldClose {
                conn,
                time,
                timeout: served.timeout,
                losses: server.losses[since..].to_vec(),
                applied,
            });
        }
    }

    /// Whether any server lost its leader.
    pub fn has_losses(&self) -> bool {
        self.servers.values().any(|it| !it.losses.is_empty())
    }

    /// In an ensemble whose servers all hold connections, a short election closes none whose outcome can be known.
    /// `has_masters` says whether followers may relay the requests of observers.
    pub fn check_survival(
        &self,
        (timeline, taps): (&Timeline, &[Tap]),
        has_masters: bool,
        proposed_at: impl Fn(u64) -> Option<Micros>,
    ) -> Result<(), Violation> {
        for close in &self.closes {
            let Some(number) = taps.iter().position(|tap| tap.conn == Some(close.conn)) else {
                continue;
            };
            let tap = &taps[number];
            let Some(session) = tap.session else {
                continue;
            };
            let epochs = close.epochs_since(timeline);
            let is_excused = close.is_late(tap)
                || has_left(timeline, taps, number, close.time, &proposed_at)
                || epochs > 1
                || has_masters && !tap.is_idle()
                || is_move_unconfirmed(tap)
                || has_lost_refusal(timeline, tap, session);
            if !is_excused {
                let seen = format!(
                    "{} closed the connection of session {session:#x} at {} ms, {} ms after it lost its leader",
                    server_name(tap.server),
                    close.time / 1_000,
                    (close.time - close.losses[0].time) / 1_000
                );
                return Err(Rule::ConnectionSurvives
                    .violated(seen)
                    .client(tap.client)
                    .server(tap.server));
            }
        }
        Ok(())
    }
}

impl HeldClose {
    /// Whether the election took too long, or the client had been silent for a whole timeout.
    fn is_late(&self, tap: &Tap) -> bool {
        // Clocks drift by up to 2 %.
        let since = |time: Micros| self.time.saturating_sub(time) * 103 / 100 + 1_000;
        let is_over = |loss: &Loss| loss.left(since(loss.time), self.timeout).is_none();
        let answered = tap
            .exchanges()
            .filter(|it| !matches!(it.request, Request::Login(_)));
        let active = answered.last().map_or(0, |it| it.frame);
        self.losses.iter().any(is_over) || since(tap.frames[active].time) >= self.timeout
    }

    /// How many epochs began meanwhile. A server may have heard nothing about the leader of one in between.
    fn epochs_since(&self, timeline: &Timeline) -> usize {
        let moments = timeline.between(u64::from(self.losses[0].epoch) << 32, self.applied);
        let is_marker = |zxid: u64| zxid.trailing_zeros() >= 32;
        moments.iter().filter(|it| is_marker(it.zxid)).count()
    }
}

/// The session timeout that the first frame from a server grants, unless the server is read-only.
fn granted_timeout(bytes: &[u8]) -> Result<Option<Micros>, Malformed> {
    let mut frame = Bytes(Bytes(bytes).buffer()?.unwrap_or_default());
    let (_version, timeout_ms, session) = (frame.int()?, frame.int()?, frame.long()?);
    frame.buffer()?;
    let is_read_only = !frame.is_empty() && frame.byte()? != 0;
    let timeout = Micros::try_from(timeout_ms).map_err(|_| Malformed)? * 1_000;
    Ok((session != 0 && !is_read_only).then_some(timeout))
}

/// Whether a connection resumed its session, and nothing shows that its server had applied that.
fn is_move_unconfirmed(tap: &Tap) -> bool {
    let resumes = matches!(tap.frames[0].what, FrameKind::Connect { session, .. } if session != 0);
    resumes
        && tap
            .exchanges()
            .all(|it| matches!(it.request, Request::Login(_)))
}

/// Whether an unanswered write took no effect, although a later one did.
fn has_lost_refusal(timeline: &Timeline, tap: &Tap, session: i64) -> bool {
    let entries = timeline.moments.iter().filter_map(|it| it.entry.as_ref());
    let own = entries.filter(|entry| entry.session == session);
    let applied: SortedSet<i32> = own.map(|entry| entry.cxid).collect();
    let unanswered = tap.requests().skip(tap.exchanges().count());
    let writes = unanswered.filter(|(_, (_, request))| request.is_write());
    let outcomes = writes.map(|(_, (xid, _))| applied.contains(&xid));
    outcomes.skip_while(|is_applied| *is_applied).any(|it| it)
}
