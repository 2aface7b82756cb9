//! How the servers of a run are deployed, and what an operator does to their addresses.
//!
//! A copy of an ensemble is modelled from the copy's side. All servers stop and start again at other addresses, and a
//! dial to an old address counts as a disturbance of the original.

use super::{Event, World};
use crate::net::Location;
use crate::world::context;
use sim_core::internal::{Port, Rng};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::change::Change;
use sim_script::fault::{Action, Crash, CrashKind, Strike};
use sim_script::names::server_name;
use sim_script::settings::deployment::Layout;
use zab_core::Role;
use zk_types::ServerId;

/// `observerMasterPort` in [`Layout::Firewall`].
pub(crate) const OBSERVER_PORT: u16 = 2889;

const CHANGES: u64 = 0xdea;

/// What has happened to the addresses of a run so far.
#[derive(Clone)]
pub(crate) struct Deployed {
    rng: Rng,
    /// The server whose name does not resolve.
    pub(crate) lost_name: Option<usize>,
    /// The server that has moved, while the others' files still have its old address.
    moved: Option<usize>,
    /// Whether that server knows that it has moved. It does not if it lost its disk.
    is_copy: bool,
}

impl Deployed {
    pub(crate) fn new(seed: u64) -> Deployed {
        Deployed {
            rng: Rng::new(seed, Stream::Nemesis, CHANGES),
            lost_name: None,
            moved: None,
            is_copy: false,
        }
    }
}

/// Each server moves this often at most, which keeps sites within a byte of an address.
const SITES_MAX: u8 = 4;

impl World {
    /// Draws the next change, and when to draw another.
    pub(crate) fn change_deployment(&mut self) -> Result<(), Violation> {
        if !self.injects_faults() {
            return Ok(());
        }
        let (now, length) = (self.queue.now(), self.settings.safety);
        let rng = &mut self.deployed.rng;
        self.queue
            .after(rng.range(length / 40, length / 4), Event::Deploy);
        let server = rng.index(self.hosts.len());
        let change = match self.settings.deployment.layout {
            Layout::Plain | Layout::TwoNetworks | Layout::Firewall => return Ok(()),
            // The ensemble stalls if this server wins an election, until the run heals.
            Layout::Names if now < length * 3 / 4 => return Ok(()),
            Layout::Names => Change::LoseName { server },
            Layout::Wildcards => Change::Restate,
            Layout::MovingPorts => Change::Ports {
                quorum: rng.pick(&[2888, 2890, 2891]),
            },
            Layout::Move if self.deployed.moved.is_some() => Change::Correct,
            Layout::Copy | Layout::Move if rng.percent(50) => Change::Restate,
            Layout::Copy => Change::Copy,
            Layout::Move => Change::Move { server },
        };
        let action = Action::Deploy(change);
        self.inject(Strike {
            at: now,
            action,
            fault: None,
        })
        .map(drop)
    }

    pub(crate) fn is_change_possible(&self, change: Change) -> bool {
        let is_settled = self.deployed.moved.is_none();
        let may_move =
            |server: usize| server < self.hosts.len() && self.net.location(server).site < SITES_MAX;
        match change {
            Change::Restate | Change::Ports { .. } => {
                is_settled && self.settings.reconfigures && self.leader().is_some()
            }
            Change::Copy => is_settled && (0..self.hosts.len()).all(may_move),
            Change::Move { server } => is_settled && may_move(server),
            Change::Correct => !is_settled,
            Change::LoseName { server } => {
                server < self.hosts.len() && self.deployed.lost_name.is_none()
            }
        }
    }

    pub(crate) fn apply_change(&mut self, change: Change) -> Result<(), Violation> {
        let servers = 0..self.hosts.len();
        match change {
            Change::Restate => return self.propose_ports(None),
            Change::Ports { quorum } => return self.propose_ports(Some(quorum)),
            Change::Copy => {
                let moved: Vec<Location> = servers
                    .clone()
                    .map(|server| self.relocate(server))
                    .collect();
                servers.for_each(|server| self.hosts[server].correct_lines(&moved));
            }
            Change::Move { server } => {
                let moved = self.relocate(server);
                self.hosts[server].correct_lines(&[moved]);
                self.deployed.moved = Some(server);
                self.deployed.is_copy = true;
            }
            Change::Correct => self.correct_files(),
            Change::LoseName { server } => {
                self.restart(server);
                self.deployed.lost_name = Some(server);
            }
        }
        Ok(())
    }

    fn propose_ports(&mut self, quorum: Option<u16>) -> Result<(), Violation> {
        let leader = self.leader().expect("the change is possible");
        let replica = self.hosts[leader].replica().expect("it leads");
        let mut members = replica.known_members().0.clone();
        if let Some((quorum, first)) = quorum.zip(members.get(ServerId(1))) {
            let mut first = first.clone();
            (
                first.addresses[0].quorum_port,
                first.addresses[0].election_port,
            ) = (quorum, quorum + 1_000);
            members = members.with_member(ServerId(1), first);
        }
        let step = self.hosts[leader].propose_members(&members.to_string(), context!(self))?;
        self.after_step(leader, step)
    }

    fn restart(&mut self, server: usize) {
        let restart_after =
            Some(self.settings.tick / 4 * u64::try_from(server + 1).expect("few servers"));
        self.crash(
            server,
            Crash {
                death: CrashKind::Process,
                key: 0,
                restart_after,
            },
        );
    }

    fn relocate(&mut self, server: usize) -> Location {
        self.restart(server);
        self.net.relocate(server);
        self.net.location(server)
    }

    /// Puts the moved server's address into the others' files, if there is one.
    pub(crate) fn correct_files(&mut self) {
        let Some(moved) = self.deployed.moved.take() else {
            return;
        };
        let location = self.net.location(moved);
        for server in (0..self.hosts.len()).filter(|server| *server != moved) {
            self.restart(server);
            self.hosts[server].correct_lines(&[location]);
        }
    }

    /// After the faults, a lost name stays lost for as long as another server leads: its server must be able to join.
    pub(crate) fn restore_name_if_needed(&mut self) {
        let leader = self.leader();
        self.deployed
            .lost_name
            .take_if(|lost| leader.is_none_or(|leader| leader == *lost));
    }

    /// Checks a server's addresses after a step.
    pub(crate) fn judge_addresses(&mut self, server: usize) -> Result<(), Violation> {
        if self.settings.deployment.layout == Layout::Plain {
            return Ok(());
        }
        let host = &self.hosts[server];
        if self.deployed.moved == Some(server) && !host.has_address_history() {
            self.deployed.is_copy = false;
        }
        let Some(replica) = host.replica() else {
            return Ok(());
        };
        let violation = |rule: Rule, seen: &str| {
            Err(rule
                .violated(format!("{} {seen}", server_name(server)))
                .server(server))
        };
        let serves = matches!(
            replica.role(),
            Role::Leading { .. } | Role::Following { .. }
        );
        if serves && self.deployed.is_copy && self.deployed.moved == Some(server) {
            return violation(
                Rule::CopyRejected,
                "serves, and the others still have its old address",
            );
        }
        let own = replica.known_members().0.get(replica.config().me);
        let is_open = |address: &zk_types::MemberAddress| {
            self.net.listens(server, address.quorum_port, Port::Quorum)
                && self
                    .net
                    .listens(server, address.election_port, Port::Election)
        };
        if serves && own.is_some_and(|own| !own.addresses.iter().all(is_open)) {
            return violation(Rule::ListeningPorts, "has closed ports in its line");
        }
        Ok(())
    }

    /// At the end of a run, the log must have the addresses at which the servers are.
    pub(crate) fn log_has_the_addresses(&self) -> Result<(), Violation> {
        let leader = self
            .leader()
            .and_then(|leader| self.hosts[leader].replica());
        let members = leader.map(|leader| leader.known_members().0);
        let addresses = members
            .into_iter()
            .flat_map(|members| members.iter())
            .flat_map(|(_, member)| &member.addresses);
        let mut locations = addresses.filter_map(|address| Location::of(&address.host));
        match locations.find(|listed| listed.site != self.net.location(listed.server).site) {
            None => Ok(()),
            Some(listed) => {
                let seen = format!(
                    "the leader still lists {} at {}",
                    server_name(listed.server),
                    listed.ip()
                );
                Err(Rule::LoggedAddresses.violated(seen))
            }
        }
    }
}
