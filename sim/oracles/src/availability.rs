//! Checks that an ensemble serves *while* its faults last, whenever a quorum of its voters is
//! sound.
//!
//! A server is *sound* unless a partition has ever touched it, the data has recently exceeded its
//! limit, or it has not served since a fault stopped it. A sound server may be slow, within the
//! bounds of [`Slowness`]. One that has lost its disk counts for a quorum once it has its vote back.

mod clients;
mod slowness;

pub use self::clients::{ClientState, Incident};
pub use self::slowness::Slowness;

use self::clients::ClientRecord;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::Micros;
use sim_script::fault::{Fault, Partition};
use sim_script::names::{Machine, server_name};
use sim_script::settings::Settings;
use std::ops::Range;
use zab_core::Role;
use zk_types::{Epoch, Zxid};

/// The longest wait for service, in units of `syncLimit`: one to miss the old leader, about three
/// for an attempt with a candidate that is not sound, and the rest for slow syncs and round trips.
const ELECTION_LIMITS: u64 = 10;

/// The longest that a server may stay out after the data fits again, in the same unit: one until it
/// asks for the size, one for the answer, and the rest for a snapshot.
const RETURN_LIMITS: u64 = 6;

#[derive(Clone)]
pub struct Availability {
    slowness: Slowness,
    servers: Vec<ServerRecord>,
    clients: Vec<ClientRecord>,
}

#[derive(Clone, Default)]
struct ServerRecord {
    was_partitioned: bool,
    is_recovering: bool,
    /// Until when it may stay out because the data has exceeded its limit.
    too_small_until: Option<Micros>,
    /// Its last applied record at the last check.
    applied: Zxid,
    /// Until when its leader may not count it.
    voteless_until: Micros,
    /// Its leader and epoch at the last check.
    term: Option<(usize, Epoch)>,
    /// When it last served, was down, or could not be expected to serve.
    waiting_since: Micros,
    /// From when it owes its clients service; `None` unless it and its leader are sound.
    owes_from: Option<Micros>,
    has_served: bool,
    /// When it was last down. A client notices a loss of power only when it next sends.
    down_at: Option<Micros>,
    isolation: Option<Isolation>,
}

#[derive(Clone)]
struct Isolation {
    time: Range<Micros>,
    /// Whether the server was a learner that owed its clients service until then.
    interrupts_service: bool,
}

impl ServerRecord {
    fn is_sound(&self) -> bool {
        !self.was_partitioned && !self.is_recovering && self.too_small_until.is_none()
    }

    fn owes_at(&self, time: Micros) -> bool {
        self.owes_from.is_some_and(|from| from <= time)
    }
}

impl Availability {
    pub fn new(settings: &Settings) -> Self {
        Availability {
            slowness: Slowness::default(),
            servers: vec![ServerRecord::default(); settings.servers],
            clients: vec![ClientRecord::default(); settings.clients],
        }
    }

    pub fn on_fault(&mut self, now: Micros, fault: &Fault) {
        self.slowness.on_fault(fault);
        if let Fault::Partition {
            partition,
            duration,
        } = fault
        {
            self.on_partition(partition, now..now + duration);
        } else if let Fault::Throttle {
            machine: Machine::Client(client),
            ..
        } = *fault
        {
            self.clients[client].is_trickling = true;
        } else if fault.crash().is_some() {
            for server in fault.servers() {
                self.servers[server].is_recovering = true;
            }
        }
    }

    fn on_partition(&mut self, partition: &Partition, time: Range<Micros>) {
        match *partition {
            Partition::Isolate(server) => {
                let record = &mut self.servers[server];
                let is_learner = record.term.is_some_and(|(leader, _)| leader != server);
                record.isolation = Some(Isolation {
                    interrupts_service: is_learner && record.owes_at(time.start),
                    time,
                });
                record.was_partitioned = true;
            }
            Partition::OneWay {
                to: Machine::Server(server),
                ..
            }
            | Partition::AtPort { server, .. }
            | Partition::Clients(server) => self.servers[server].was_partitioned = true,
            Partition::OneWay { .. } | Partition::Between(_) | Partition::Pairs(_) => {
                for record in &mut self.servers {
                    record.was_partitioned = true;
                }
            }
        }
    }

    /// `trees` has each running server's last applied record, and the size of its data.
    pub fn on_data_sizes(
        &mut self,
        now: Micros,
        settings: &Settings,
        trees: &[Option<(Zxid, u64)>],
    ) {
        let exceeds = |bytes, server| {
            settings
                .data_limit(server)
                .is_some_and(|it| bytes > it as u64)
        };
        let newest = trees.iter().flatten().map(|(applied, _)| *applied).max();
        let mut largest = 0;
        for (server, (record, tree)) in self.servers.iter_mut().zip(trees).enumerate() {
            let Some((applied, bytes)) = *tree else {
                continue;
            };
            // The tree that a server has withdrawn with must not excuse it for ever.
            let is_left_behind = Some(applied) < newest && applied == record.applied;
            if !(is_left_behind && exceeds(bytes, server)) {
                largest = largest.max(bytes);
            }
            record.applied = applied;
        }
        for (server, record) in self.servers.iter_mut().enumerate() {
            record.too_small_until = if exceeds(largest, server) {
                Some(now + RETURN_LIMITS * settings.longest_sync_timeout())
            } else {
                record.too_small_until.filter(|until| now < *until)
            };
        }
    }

    /// A server serves, but has no vote. Once it has, it writes that down, behind the records that
    /// it is logging, and tells its leader.
    pub fn on_missing_vote(&mut self, now: Micros, server: usize) {
        self.servers[server].voteless_until = now + 2 * self.slowness.commit_time() + 1;
    }

    /// `roles` has `None` for a server that is down.
    pub fn check_servers(
        &mut self,
        now: Micros,
        settings: &Settings,
        roles: &[Option<Role>],
    ) -> Result<(), Violation> {
        let terms: Vec<_> = roles.iter().enumerate().map(term_of).collect();
        for (record, term) in self.servers.iter_mut().zip(&terms) {
            record.is_recovering &= term.is_none();
        }
        let sound: Vec<bool> = self.servers.iter().map(ServerRecord::is_sound).collect();
        let counts = |it: &&ServerRecord| it.is_sound() && it.voteless_until <= now;
        let sound_voters = self.servers[..settings.voters()]
            .iter()
            .filter(counts)
            .count();
        let applies =
            2 * sound_voters > settings.voters() && self.slowness.is_within_bounds(settings);
        if !applies {
            Rule::QuorumServes
                .excused("because no quorum is sound, or it is slower than the bounds");
        }
        let sync_timeout = settings.longest_sync_timeout();
        let earlier: Vec<_> = self.servers.iter().map(|record| record.term).collect();
        for (server, record) in self.servers.iter_mut().enumerate() {
            let (before, term) = (record.term, terms[server]);
            record.term = term;
            record.down_at = roles[server].map_or(Some(now), |_| record.down_at);
            // A leader may have crashed and recovered before its follower misses it.
            let is_sound = |term: &(usize, Epoch)| {
                let is_led = [earlier[term.0], terms[term.0]].contains(&Some(*term));
                applies && sound[server] && sound[term.0] && is_led
            };
            if let Some((leader, epoch)) = before.filter(is_sound) {
                Rule::LeaderKept.checked();
                if term != before {
                    let leader = server_name(leader);
                    let what = format!("has left epoch {}, which {leader} led", epoch.0);
                    return Err(Rule::LeaderKept.violated_by(server, &what));
                }
            }
            if term.filter(is_sound).is_none() {
                record.owes_from = None;
            } else if record.owes_from.is_none() {
                // Connections may still break because of the outage before.
                let aftermath = u64::from(record.has_served) * 2 * sync_timeout;
                record.owes_from = Some(now + aftermath);
            }
            record.has_served |= term.is_some();
            let may_stay_out = record.was_partitioned || record.too_small_until.is_some();
            let is_down = |server: usize| roles[server].is_none();
            let lost_leader = joined_by(roles[server]).is_some_and(is_down);
            if !applies || term.is_some() || is_down(server) || lost_leader || may_stay_out {
                record.waiting_since = now;
                continue;
            }
            Rule::QuorumServes.checked();
            let waited = now - record.waiting_since;
            if waited > ELECTION_LIMITS * sync_timeout {
                let what = format!("has had no leader for {} ms", waited / 1_000);
                return Err(Rule::QuorumServes.violated_by(server, &what));
            }
        }
        Ok(())
    }
}

fn term_of((server, role): (usize, &Option<Role>)) -> Option<(usize, Epoch)> {
    match (*role)? {
        Role::Leading { epoch } => Some((server, epoch)),
        Role::Following { leader, epoch } => Some((usize::try_from(leader.0).ok()? - 1, epoch)),
        Role::Looking | Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => None,
    }
}

/// The leader that a server is synchronising with.
fn joined_by(role: Option<Role>) -> Option<usize> {
    let Role::FollowingPrepare { leader } = role? else {
        return None;
    };
    usize::try_from(leader.0).ok()?.checked_sub(1)
}
