//! What an ensemble owes its clients while its faults last.

use super::{Availability, ServerRecord};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_environment::Micros;
use sim_script::names::{client_name, server_name};
use sim_script::settings::Settings;
use sim_script::settings::degraded::Timing;

/// A client that knows only one server, at one moment.
pub struct ClientState {
    pub server: usize,
    /// The timeout that it was granted, or else the one that it asks for.
    pub timeout: Micros,
    pub is_frozen: bool,
    pub is_connected: bool,
    /// `None` once it has asked to close its session.
    pub session: Option<i64>,
    /// Whether the ensemble has its session, which is then not a local one.
    pub has_global_session: bool,
    /// A number that identifies its oldest unanswered request.
    pub oldest_request: Option<u64>,
    /// What has happened to it since the last check, with the time and the server.
    pub incidents: Vec<(Micros, usize, Incident)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incident {
    ClosedByServer,
    ReadTimeout,
    RefusedForMemory,
}

#[derive(Clone, Default)]
pub(super) struct ClientRecord {
    pub(super) is_trickling: bool,
    /// Whether it sends more at once than a server reads ahead.
    pub(super) uploads_bursts: bool,
    /// Until when it reads nothing from its socket, unless it is also frozen until then.
    pub(super) stalled_until: Option<Micros>,
    /// When it was last seen without its present connection.
    disconnected_at: Micros,
    /// The global session that it has used ever since its servers have owed it service.
    kept_session: Option<i64>,
    /// Its last session that was global. It may have expired since.
    global_session: Option<i64>,
    /// Its last session from before the round trips became long.
    early_session: Option<i64>,
    /// The round trip at the last check.
    round_trip: Micros,
    /// When it last ran, or its server owed it nothing.
    awake_at: Micros,
    /// When it was last connected, or was owed no connection.
    admitted_at: Micros,
    /// Its oldest unanswered request, and since when an answer is owed.
    request: Option<(u64, Micros)>,
}

/// How many round trips a session's timeout must last, for the client to be owed its session.
const ROUND_TRIPS_MIN: Micros = 3;
/// The same for a session from before the round trips became long. A server can lengthen a timeout
/// only when it opens the session, so this one has no such allowance.
const EARLY_ROUND_TRIPS_MIN: Micros = 10;

impl ClientRecord {
    fn update(&mut self, now: Micros, state: &ClientState, round_trip: Micros) {
        if state.has_global_session {
            self.global_session = state.session;
        }
        if !state.is_connected || !state.incidents.is_empty() {
            self.disconnected_at = now;
        }
        // The session may have begun between the last check and the fault.
        if std::mem::replace(&mut self.round_trip, round_trip) == 0 {
            self.early_session = state.session;
        }
    }

    /// Why the client is owed nothing now, if that is so.
    fn excuse(&self, now: Micros, state: &ClientState) -> Option<&'static str> {
        let round_trips = match self.early_session == state.session {
            true => EARLY_ROUND_TRIPS_MIN,
            false => ROUND_TRIPS_MIN,
        };
        if state.timeout < round_trips * self.round_trip {
            return Some("because the timeout is too short for the round trip");
        }
        let is_stalled = (self.stalled_until).is_some_and(|until| now <= until + state.timeout);
        // Seeds also freeze such a client, but shrinking may remove that fault.
        (is_stalled && !state.is_frozen).then_some("because the client reads no replies")
    }

    fn forget_waits(&mut self, now: Micros) {
        (self.kept_session, self.request) = (None, None);
        (self.awake_at, self.admitted_at) = (now, now);
    }
}

impl Availability {
    /// Call [`Availability::check_servers`] first. `data_bytes` is the size of the largest tree.
    pub fn check_client(
        &mut self,
        now: Micros,
        settings: &Settings,
        client: usize,
        state: &ClientState,
        data_bytes: u64,
    ) -> Result<(), Violation> {
        let blame = |(rule, what): (Rule, String)| {
            let (name, server) = (client_name(client), server_name(state.server));
            let timeout = state.timeout / 1_000;
            let seen = format!("{name}, at {server} with a timeout of {timeout} ms, {what}");
            rule.violated(seen).client(client).server(state.server)
        };
        let (record, round_trip) = (&mut self.clients[client], self.slowness.round_trip());
        let connected_after = record.disconnected_at;
        record.update(now, state, round_trip);
        if let Some(excuse) = record.excuse(now, state) {
            Rule::LiveClientKept.excused(excuse);
            record.forget_waits(now);
            return Ok(());
        }
        if self.is_link_blocked(now, state) {
            self.clients[client].kept_session = None;
        }
        for &(time, server, incident) in &state.incidents {
            let checked = if incident == Incident::RefusedForMemory {
                check_refusal(settings, &self.servers, time, data_bytes)
            } else if self.servers[server].down_at >= Some(connected_after) {
                Rule::LiveClientKept.excused("because the connection is older than its server");
                Ok(())
            } else {
                self.check_disconnection(now, settings, client, state, (time, server, incident))
            };
            checked.map_err(blame)?;
        }
        self.check_waits(now, settings, client, state)
            .and_then(|()| self.check_release(now, settings, client, state))
            .map_err(blame)
    }

    /// A lease's confirmation waits behind the record that is being sent (`docs/guarantees.md`).
    fn is_link_blocked(&self, now: Micros, state: &ClientState) -> bool {
        self.throttles.iter().any(|&(until, rate)| {
            now <= until + state.timeout && state.timeout < 3 * self.slowness.record_time(rate)
        })
    }

    fn check_disconnection(
        &self,
        now: Micros,
        settings: &Settings,
        client: usize,
        state: &ClientState,
        (time, server, incident): (Micros, usize, Incident),
    ) -> Checked {
        let (record, rule) = (&self.clients[client], Rule::LiveClientKept);
        let (server, timing) = (&self.servers[server], settings.timing(server));
        // A server cannot answer a ping that waits in the socket behind writes (`docs/guarantees.md`).
        let is_ping_unread =
            record.uploads_bursts && state.timeout < 3 * self.slowness.write_time();
        if self.is_link_blocked(now, state) {
            rule.excused("because one record blocks a link for a third of the timeout");
        } else if is_ping_unread && incident == Incident::ReadTimeout {
            rule.excused("because its ping is behind writes that take a third of its timeout");
        } else if server.owes_at(time) {
            let what = match incident == Incident::ClosedByServer {
                true => "was disconnected",
                false => "got no answer to its pings",
            };
            return Err((rule, what.to_owned()));
        } else if incident == Incident::ClosedByServer {
            let lease = (record.global_session == state.session).then_some(state.timeout * 2 / 3);
            return self.check_early_close(time, (server, timing), lease);
        }
        Ok(())
    }

    fn check_early_close(
        &self,
        time: Micros,
        (server, timing): (&ServerRecord, Timing),
        lease: Option<Micros>,
    ) -> Checked {
        let Some(isolation) = &server.isolation else {
            return Ok(());
        };
        if !isolation.interrupts_service || !isolation.time.contains(&time) {
            return Ok(());
        }
        let mut limit = timing.sync_timeout().saturating_sub(timing.tick);
        if let Some(lease) = lease {
            limit = limit.min(lease.saturating_sub(2 * timing.tick));
        }
        // The last word from the leader may be that much older than the isolation.
        let limit = limit.saturating_sub(self.slowness.commit_time());
        let waited = time - isolation.time.start;
        Rule::StallOutlasted.checked();
        if waited >= limit {
            return Ok(());
        }
        let what = format!("was disconnected {} ms into a stall", waited / 1_000);
        Err((Rule::StallOutlasted, what))
    }

    fn check_release(
        &self,
        now: Micros,
        settings: &Settings,
        client: usize,
        state: &ClientState,
    ) -> Checked {
        let isolation = self.servers[state.server].isolation.as_ref();
        let record = &self.clients[client];
        // A server cannot close a connection that ended with its previous process.
        let is_servers = self.servers[state.server].down_at < Some(record.disconnected_at);
        let sees_a_close = is_servers && !state.is_frozen && !record.is_trickling;
        let Some(isolation) = isolation.filter(|it| sees_a_close && it.time.contains(&now)) else {
            return Ok(());
        };
        let timing = settings.timing(state.server);
        let waited = now - isolation.time.start;
        Rule::ClientReleased.checked();
        if !state.is_connected || waited <= timing.sync_timeout() + 2 * timing.tick {
            return Ok(());
        }
        let what = format!("is still connected {} ms into a stall", waited / 1_000);
        Err((Rule::ClientReleased, what))
    }

    /// Checks how long a client has waited for an answer or a connection, or has been dead.
    fn check_waits(
        &mut self,
        now: Micros,
        settings: &Settings,
        client: usize,
        state: &ClientState,
    ) -> Checked {
        let (record, sync_timeout) = (&mut self.clients[client], settings.longest_sync_timeout());
        let commit_max = self.slowness.syncs_in_a_row().max(2 * sync_timeout);
        let is_owed = self.servers[state.server].owes_at(now);
        let is_served = is_owed && !state.is_frozen;
        let within = |rule: Rule, since: Micros, limit: Micros, what: &str| {
            rule.checked();
            if now - since <= limit {
                return Ok(());
            }
            Err((rule, format!("{what} after {} ms", (now - since) / 1_000)))
        };
        record
            .kept_session
            .take_if(|kept| !is_served || state.session != Some(*kept));
        if record.kept_session.is_some() && !state.has_global_session {
            return Err((Rule::LiveClientKept, "lost its session".to_owned()));
        }
        if is_served && state.is_connected {
            Rule::LiveClientKept.checked();
            record.kept_session = state.session.filter(|_| state.has_global_session);
        }

        let request = state
            .oldest_request
            .filter(|_| is_served && state.is_connected && !record.is_trickling);
        let known = record.request.filter(|(id, _)| Some(*id) == request);
        record.request = known.or(request.map(|id| (id, now)));
        if let Some((_, since)) = record.request {
            within(Rule::WritesCommit, since, commit_max, "has no answer")?;
        }

        let can_open = self.slowness.commit_time() <= state.timeout * 2 / 3;
        if is_served && !state.is_connected && (state.has_global_session || can_open) {
            let limit = state.timeout + 3 * sync_timeout;
            let what = "is not connected";
            within(Rule::ClientAdmitted, record.admitted_at, limit, what)?;
        } else {
            record.admitted_at = now;
        }

        if is_owed && state.is_frozen && state.has_global_session {
            let limit = state.timeout * 4 / 3 + 2 * settings.tick + commit_max;
            let what = "is frozen and still has its session";
            within(Rule::DeadSessionEnds, record.awake_at, limit, what)?;
        } else {
            record.awake_at = now;
        }
        Ok(())
    }
}

/// The violated rule, and what happened to the client.
type Checked = Result<(), (Rule, String)>;

/// Half of the limit allows for the sessions, and for the writes in progress. A voter that does
/// not serve cannot help to commit a write, however much room it has.
fn check_refusal(
    settings: &Settings,
    servers: &[ServerRecord],
    time: Micros,
    data_bytes: u64,
) -> Checked {
    let has_room = |voter: &usize| {
        let limit = settings.data_limit(*voter);
        servers[*voter].owes_at(time)
            && limit.is_none_or(|limit| 2 * data_bytes + (64 << 10) < limit as u64)
    };
    if 2 * (0..settings.voters()).filter(has_room).count() <= settings.voters() {
        return Ok(());
    }
    let what = format!("was refused a write, although a quorum has room for {data_bytes} bytes");
    Err((Rule::WritesCommit, what))
}
