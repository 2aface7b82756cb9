//! Session leases that lapse or return.
//!
//! No message carries a lease: `client-core` computes it from the times of requests and replies.
//! This file repeats that computation, and a test compares the result with `SessionLease::is_held`.

use super::{Row, Timeline};
use sim_environment::Micros;
use std::collections::VecDeque;
use zk_proto::{ConnectResponse, OpCode, ReplyHeader, Xid};
use zk_types::SessionId;

pub(super) struct Lease {
    client: usize,
    until: Micros,
    /// False once the client has skipped a renewal. No guard relies on such a lease, and it runs
    /// out all the time.
    is_kept: bool,
    /// Whether its last row is a lapse.
    has_lapsed: bool,
}

/// The times of a connection's requests and replies.
pub(super) struct Timing {
    session: SessionId,
    timeout: Micros,
    unanswered: VecDeque<(Micros, OpCode)>,
    /// When the oldest unanswered ping was sent, and how many there are.
    pings: Option<(Micros, u64)>,
    /// A sample of the answered messages: when each was sent, and when the leader knows of it.
    answered: VecDeque<(Micros, Micros)>,
    /// When the last sync was answered.
    synced: Micros,
}

const ANSWERED_MAX: usize = 24;

impl Timing {
    /// Begins with a successful handshake, whose request was sent at `sent`.
    pub(super) fn new(response: &ConnectResponse<'_>, sent: Micros) -> Timing {
        Timing {
            session: response.session,
            timeout: Micros::from(response.timeout_ms.unsigned_abs()) * 1_000,
            unanswered: VecDeque::new(),
            pings: None,
            answered: VecDeque::from([(sent, sent)]),
            synced: 0,
        }
    }

    /// Starts the lease of a session that the handshake has created.
    pub(super) fn created(
        &self,
        client: usize,
        sent: Micros,
        now: Micros,
        timeline: &mut Timeline,
    ) {
        let until = sent + self.timeout * 2 / 3;
        let lease = Lease {
            client,
            until,
            is_kept: now < until,
            has_lapsed: false,
        };
        timeline.leases.insert(self.session, lease);
    }

    pub(super) fn sent(
        &mut self,
        opcode: OpCode,
        is_renewal: bool,
        now: Micros,
        timeline: &mut Timeline,
    ) {
        timeline.note_lapses(now);
        if opcode == OpCode::Ping {
            self.pings.get_or_insert((now, 0)).1 += 1;
        } else if opcode != OpCode::Auth {
            self.unanswered.push_back((now, opcode));
        }
        if opcode == OpCode::CloseSession {
            timeline.leases.remove(&self.session);
        } else if let Some(lease) = timeline.leases.get_mut(&self.session) {
            let is_syncing = || self.unanswered.iter().any(|it| it.1 == OpCode::Sync);
            if is_renewal {
                // A lease that ran out unused has not lapsed.
                lease.is_kept |= now < lease.until;
            } else if lease.is_kept && now > self.renewal_due(lease) {
                lease.is_kept = is_syncing();
            }
        }
    }

    pub(super) fn received(&mut self, header: &ReplyHeader, now: Micros, timeline: &mut Timeline) {
        if header.xid == Xid::PING {
            if let Some((sent, count)) = self.pings.take() {
                self.pings = (count > 1).then(|| (sent, count - 1));
                self.sample(sent, now);
            }
        } else if ![Xid::NOTIFICATION, Xid::AUTH].contains(&header.xid)
            && let Some((sent, opcode)) = self.unanswered.pop_front()
        {
            if opcode == OpCode::Sync {
                self.synced = now;
            }
            if header.err == 0 && needs_leader(opcode) {
                self.extend(sent, now, timeline);
            }
            self.sample(sent, now);
        }
    }

    fn sample(&mut self, sent: Micros, now: Micros) {
        let is_due = |&(last, _): &(Micros, Micros)| sent >= last + self.timeout / 24;
        if self.answered.back().is_none_or(is_due) {
            if self.answered.len() == ANSWERED_MAX {
                self.answered.pop_front();
            }
            self.answered.push_back((sent, now + self.timeout * 7 / 24));
        }
    }

    fn extend(&self, sent: Micros, now: Micros, timeline: &mut Timeline) {
        timeline.note_lapses(now);
        let reported = self.answered.iter().rfind(|(_, known)| *known <= sent);
        let lease = timeline.leases.get_mut(&self.session);
        let (Some(&(renewed, _)), Some(lease)) = (reported, lease) else {
            return;
        };
        let until = (renewed + self.timeout * 11 / 12).min(sent + self.timeout * 2 / 3);
        lease.until = lease.until.max(until);
        // A guard can begin with a fresh lease, and needs no renewal for that.
        lease.is_kept |= now + self.timeout / 2 < lease.until;
        if lease.has_lapsed && now < lease.until {
            (lease.has_lapsed, lease.is_kept) = (false, true);
            let client = lease.client;
            timeline.lease_row(now, client, self.session, "returns");
        }
    }

    fn renewal_due(&self, lease: &Lease) -> Micros {
        let half_left = lease.until.saturating_sub(self.timeout / 2);
        half_left.max(self.synced + self.timeout / 24)
    }
}

impl Timeline {
    /// Adds the lapses up to `now`. Call it before any other row, so that rows stay in order.
    pub(crate) fn note_lapses(&mut self, now: Micros) {
        let mut lapses = Vec::new();
        for (&session, lease) in &mut self.leases {
            if lease.until <= now && lease.is_kept && !lease.has_lapsed {
                lease.has_lapsed = true;
                lapses.push((lease.until, lease.client, session));
            }
        }
        lapses.sort_unstable();
        for (at, client, session) in lapses {
            self.lease_row(at, client, session, "lapses");
        }
    }

    pub(crate) fn client_was_killed(&mut self, now: Micros, client: usize) {
        self.note_lapses(now);
        self.leases.retain(|_, lease| lease.client != client);
    }

    fn lease_row(&mut self, at: Micros, client: usize, session: SessionId, change: &str) {
        let owned = self
            .sessions
            .open
            .get(&session)
            .cloned()
            .unwrap_or_default();
        let mut text = format!("the lease of its session {session} {change}");
        if !owned.is_empty() {
            text += &format!("; the session still owns {owned}");
        }
        self.append(at, Row::Lease(owned.into_row(client, text)));
    }
}

fn needs_leader(opcode: OpCode) -> bool {
    use OpCode::{
        Create, Create2, CreateContainer, CreateTtl, Delete, Multi, Reconfig, SetAcl, SetData, Sync,
    };
    let is_create = matches!(opcode, Create | Create2 | CreateContainer | CreateTtl);
    is_create || matches!(opcode, Delete | SetData | SetAcl | Multi | Reconfig | Sync)
}
