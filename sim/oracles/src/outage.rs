//! Judges failover by its outcome. Once a leader is lost and a sound quorum can talk, that quorum
//! must soon commit a record under a new leader, and serve. The rule knows nothing of the steps of
//! an election, so it applies only while no other fault can delay them.

use crate::availability::DIAL_TIMEOUT;
use crate::quorum_model::{QuorumModel, Servers, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_environment::Micros;
use sim_script::fault::{CrashKind, Family, Fault, Partition};
use sim_script::names::server_name;
use sim_script::settings::Settings;
use sim_script::settings::deployment::Layout;
use zab_core::Role;
use zk_types::Epoch;

/// Followers need up to 1.5 failover timeouts to agree that a leader is silent.
const SILENCE_TIMEOUTS: u64 = 3;
/// The longest that an election waits for a better vote, with room for a second round.
const VOTING: Micros = 400_000;
/// An election and a synchronisation take about eight of each.
const ROUND_TRIPS: u64 = 30;
const SYNCS: u64 = 30;

#[derive(Clone)]
pub(crate) struct Outages {
    /// The failover timeout, or `syncLimit` without one.
    timeout: Micros,
    /// The time for an election and a synchronisation; `None` if the settings do not bound it.
    election_time: Option<Micros>,
    faults_end: Micros,
    /// The longest latency spike.
    spike_max: Micros,
    spikes: u64,
    /// Until when an earlier fault may still have an effect.
    disturbed_until: Micros,
    /// By server: the epoch in which it serves.
    epochs: Vec<Option<Epoch>>,
    /// The servers that have started, and when the first did.
    started: Option<(Servers, Micros)>,
    leader: Option<usize>,
    current: Option<Outage>,
}

#[derive(Clone, Copy)]
struct Outage {
    leader: usize,
    epoch: Epoch,
    since: Micros,
    deadline: Micros,
    /// When the lost leader may return, and take part in the election.
    returns_at: Micros,
}

impl Outages {
    pub(crate) fn new(settings: &Settings) -> Outages {
        let round_trip =
            2 * (settings.net.latency_max + settings.input_cost.1 * settings.batch_max);
        let is_bounded =
            settings.kerberos_delay == 0 && settings.migration.is_none() && !settings.has_load();
        let mut election_time = VOTING + ROUND_TRIPS * round_trip + SYNCS * settings.disk.sync.1;
        // The first dial of each candidate's quorum port goes to the network that is down.
        if settings.deployment.layout == Layout::TwoNetworks {
            let candidates = settings.servers as u64 - 1;
            election_time += candidates * (settings.tick.max(DIAL_TIMEOUT) + VOTING);
        }
        Outages {
            timeout: (settings.failover_timeout).unwrap_or(settings.longest_sync_timeout()),
            election_time: is_bounded.then_some(election_time),
            faults_end: settings.faults_end,
            spike_max: settings.net.late_max,
            spikes: 0,
            disturbed_until: 0,
            epochs: vec![None; settings.servers],
            started: None,
            leader: None,
            current: None,
        }
    }

    pub(crate) fn on_fault(&mut self, fault: &Fault, now: Micros, quorums: &QuorumModel) {
        if is_harmless(fault) {
            return;
        }
        if self.current.take().is_some() {
            Rule::FailoverTime.excused("because another fault struck during the failover");
        }
        let duration = crate::load::duration(fault);
        let end = duration.map_or(self.faults_end, |it| self.faults_end.min(now + it));
        if let Some(leader) = self.leader.filter(|leader| loses(fault, *leader)) {
            self.current = self.begin(fault, leader, now..end, quorums);
        }
        // Retransmissions back off, so a connection may stay silent for as long again.
        let until = end + end.saturating_sub(now) + DIAL_TIMEOUT;
        self.disturbed_until = self.disturbed_until.max(until);
    }

    /// The network has had this many latency spikes so far. Each may delay an election.
    pub(crate) fn on_spikes(&mut self, spikes: u64, now: Micros) {
        let new = spikes - std::mem::replace(&mut self.spikes, spikes);
        if let Some(outage) = &mut self.current {
            outage.deadline += new * self.spike_max;
        } else if new > 0 {
            self.disturbed_until = self.disturbed_until.max(now + self.spike_max);
        }
    }

    /// A machine that starts late is like one that returns after a fault: the dials that it has
    /// missed back off.
    fn note_start(&mut self, server: usize, now: Micros) {
        let (started, first) = self.started.get_or_insert((0, now));
        if *started & bit(server) == 0 {
            *started |= bit(server);
            let absence = now - *first;
            let until = now + absence + absence.min(DIAL_TIMEOUT);
            self.disturbed_until = self.disturbed_until.max(until);
        }
    }

    fn begin(
        &self,
        fault: &Fault,
        leader: usize,
        time: std::ops::Range<Micros>,
        quorums: &QuorumModel,
    ) -> Option<Outage> {
        let epoch = self.epochs[leader]?;
        let is_sound = time.start >= self.disturbed_until
            && self.epochs.iter().all(|it| *it == Some(epoch))
            && quorums.is_quorum(quorums.known(leader), !bit(leader));
        let Some(election_time) = self.election_time.filter(|_| is_sound) else {
            Rule::FailoverTime
                .excused("because no sound quorum was left when this leader was lost");
            return None;
        };
        // The connections of a killed process close at once, so nobody waits for its heartbeats.
        let timeouts = match fault.crash().map(|it| it.kind) {
            Some(CrashKind::Process) => 1,
            Some(CrashKind::Power(_) | CrashKind::Disk | CrashKind::Refusal) | None => {
                SILENCE_TIMEOUTS
            }
        };
        Some(Outage {
            leader,
            epoch,
            since: time.start,
            deadline: time.start + timeouts * self.timeout + election_time,
            returns_at: time.end,
        })
    }

    /// A server has this role after a step. It leads or follows only once the first record of its
    /// epoch is committed.
    pub(crate) fn check_step(
        &mut self,
        server: usize,
        role: Role,
        now: Micros,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        self.note_start(server, now);
        if let Some(outage) = self.current
            && now > outage.deadline.min(outage.returns_at)
        {
            self.current = None;
            if outage.deadline < outage.returns_at {
                let seen = format!(
                    "{} was lost {} ms ago, and no quorum serves under another leader",
                    server_name(outage.leader),
                    (now - outage.since) / 1_000
                );
                return Err(Rule::FailoverTime.violated(seen).server(outage.leader));
            }
            Rule::FailoverTime.excused("because the lost leader returned before the deadline");
        }
        self.epochs[server] = match role {
            Role::Leading { epoch } | Role::Following { epoch, .. } => Some(epoch),
            Role::Looking | Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => None,
        };
        if matches!(role, Role::Leading { .. }) {
            self.leader = Some(server);
        }
        if let Some(outage) = self.current {
            let servers = (0..self.epochs.len()).filter(|it| self.epochs[*it] > Some(outage.epoch));
            let serving: Servers = servers.map(bit).sum();
            if quorums.is_quorum(quorums.known(outage.leader), serving) {
                Rule::FailoverTime.checked();
                self.current = None;
            }
        }
        Ok(())
    }
}

/// Whether a fault takes this server from the others, and touches nobody else.
fn loses(fault: &Fault, leader: usize) -> bool {
    matches!(*fault,
        Fault::Crash { server, .. }
        | Fault::Pause { server, .. }
        | Fault::Partition { partition: Partition::Isolate(server), .. } if server == leader)
}

/// Whether a fault cannot delay an election.
fn is_harmless(fault: &Fault) -> bool {
    let poses_as_a_server = matches!(fault, Fault::Probes { .. } | Fault::MalformedTraffic { .. });
    fault.family() == Family::Clients && !poses_as_a_server
        || matches!(fault, Fault::JumpClock { .. } | Fault::FreezeClock { .. })
}
