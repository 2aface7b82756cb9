//! How the servers of a run are deployed, and what an operator does to their addresses.
//!
//! A copy of an ensemble is modelled from the copy's side. All servers stop and start again at other addresses, and a
//! dial to an old address counts as a disturbance of the original.

use crate::faults::nemesis::{Action, Fate, MishapKind, Strike};
use crate::oracles::broken::{Broken, server_name};
use crate::world::draws::Stream;
use crate::world::host::{Death, PeerProofs};
use crate::world::net::Location;
use crate::world::swarm::{Fault, MemberLists, Swarm};
use crate::world::{Event, World, around};
use core::fmt;
use serde::{Deserialize, Serialize};
use sim_core::internal::{Port, Rng};
use zab_core::Role;
use zk_types::ServerId;

/// `observerMasterPort` in [`Layout::Firewall`].
pub(crate) const OBSERVER_PORT: u16 = 2889;

/// The entities of the two streams of draws.
const KNOBS: u64 = 0xde9;
const CHANGES: u64 = 0xdea;

/// How the servers of a run are deployed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Deployment {
    pub(crate) layout: Layout,
    /// Whether servers can rewrite their config files.
    pub(crate) is_writable: bool,
}

/// The addresses in the config files, and what happens to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Layout {
    /// One IP address for each server.
    #[default]
    Plain,
    /// Host names, one of which stops resolving.
    Names,
    /// Two addresses for each server, and the first network is down.
    TwoNetworks,
    /// A firewall closes the quorum ports to observers.
    Firewall,
    /// Each server has `0.0.0.0` in its own line.
    Wildcards,
    /// Reconfigurations give the first server other ports.
    MovingPorts,
    /// All volumes are copied and started at other addresses.
    Copy,
    /// One volume is started at another address, and the other servers' files are corrected later.
    Move,
}

/// What an operator, or a name server, does to the addresses of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// A reconfiguration keeps the leader's list, which puts the leader's spelling of it into the log.
    Restate,
    /// A reconfiguration gives the first server these ports.
    Ports {
        /// The quorum port. The election port is 1,000 higher.
        quorum: u16,
    },
    /// All servers restart at new addresses, with corrected config files.
    Copy,
    /// One server restarts at a new address, with only its own config file corrected.
    Move {
        /// The server.
        server: usize,
    },
    /// The other servers restart with the moved server's line corrected.
    Correct,
    /// A server restarts, and its name no longer resolves at the others.
    LoseName {
        /// The server.
        server: usize,
    },
}

impl Change {
    /// The server that it names.
    pub(crate) fn server(self) -> Option<usize> {
        match self {
            Change::Move { server } | Change::LoseName { server } => Some(server),
            Change::Restate | Change::Ports { .. } | Change::Copy | Change::Correct => None,
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Change::Restate => f.write_str("a reconfiguration repeats the leader's member list"),
            Change::Ports { quorum } => write!(f, "a reconfiguration moves s1 to port {quorum}"),
            Change::Copy => f.write_str("copies of all volumes start at corrected addresses"),
            Change::Move { server } => write!(
                f,
                "a copy of {} starts at another address",
                server_name(server)
            ),
            Change::Correct => f.write_str("the other servers restart with the new address"),
            Change::LoseName { server } => write!(
                f,
                "{} restarts, and its name stops resolving",
                server_name(server)
            ),
        }
    }
}

impl Swarm {
    /// Draws the deployment. A run with a special layout has no other reconfigurations: an operator who moves addresses
    /// and members at once can leave a stopped server with no way to find the rest.
    pub(crate) fn add_deployment(&mut self, seed: u64) {
        use Layout::{Copy, Firewall, Move, MovingPorts, Names, TwoNetworks, Wildcards};
        let dice = &mut Rng::new(seed, Stream::Swarm, KNOBS);
        self.deployment.is_writable = dice.percent(60);
        let is_other = |(fault, _): &(Fault, u32)| *fault != Fault::Mishap(MishapKind::Members);
        let is_majority = self.voters() >= 3 && self.weights.is_empty() && self.groups == 1;
        if !is_majority || !self.faults.iter().any(is_other) || !dice.percent(25) {
            return;
        }
        let layout = dice.pick(&[
            Names,
            TwoNetworks,
            Firewall,
            Wildcards,
            MovingPorts,
            Copy,
            Copy,
            Move,
        ]);
        self.deployment.layout = if layout == Firewall && self.observers == 0 {
            Names
        } else {
            layout
        };
        self.faults.retain(is_other);
        self.reconfigures = matches!(layout, Wildcards | MovingPorts)
            || (matches!(layout, Copy | Move) && dice.percent(70));
        self.masters = self.observers > 0 && (self.masters || layout == Firewall);
        self.member_lists = MemberLists::Ignored;
        if self.peer_proofs == PeerProofs::Ticket {
            // Tickets name the addresses of the first site.
            self.peer_proofs = PeerProofs::Password;
        }
    }
}

/// What has happened to the addresses of a run so far.
#[derive(Clone)]
pub(crate) struct Deployed {
    dice: Rng,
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
            dice: Rng::new(seed, Stream::Nemesis, CHANGES),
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
    pub(crate) fn change_deployment(&mut self) -> Result<(), Broken> {
        if !self.is_breakable() {
            return Ok(());
        }
        let (now, length) = (self.queue.now(), self.swarm.safety);
        let dice = &mut self.deployed.dice;
        self.queue
            .after(dice.range(length / 40, length / 4), Event::Deploy);
        let server = dice.index(self.hosts.len());
        let change = match self.swarm.deployment.layout {
            Layout::Plain | Layout::TwoNetworks | Layout::Firewall => return Ok(()),
            // The ensemble stalls if this server wins an election, until the run heals.
            Layout::Names if now < length * 3 / 4 => return Ok(()),
            Layout::Names => Change::LoseName { server },
            Layout::Wildcards => Change::Restate,
            Layout::MovingPorts => Change::Ports {
                quorum: dice.pick(&[2888, 2890, 2891]),
            },
            Layout::Move if self.deployed.moved.is_some() => Change::Correct,
            Layout::Copy | Layout::Move if dice.percent(50) => Change::Restate,
            Layout::Copy => Change::Copy,
            Layout::Move => Change::Move { server },
        };
        let action = Action::Deploy(change);
        self.inflict(Strike {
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
                is_settled && self.swarm.reconfigures && self.leader().is_some()
            }
            Change::Copy => is_settled && (0..self.hosts.len()).all(may_move),
            Change::Move { server } => is_settled && may_move(server),
            Change::Correct => !is_settled,
            Change::LoseName { server } => {
                server < self.hosts.len() && self.deployed.lost_name.is_none()
            }
        }
    }

    pub(crate) fn apply_change(&mut self, change: Change) -> Result<(), Broken> {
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

    fn propose_ports(&mut self, quorum: Option<u16>) -> Result<(), Broken> {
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
        let step = self.hosts[leader].propose_members(&members.to_string(), around!(self))?;
        self.after_step(leader, step)
    }

    fn restart(&mut self, server: usize) {
        let restart_after =
            Some(self.swarm.tick / 4 * u64::try_from(server + 1).expect("few servers"));
        self.put_down(
            server,
            Fate {
                death: Death::Process,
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
    pub(crate) fn judge_addresses(&mut self, server: usize) -> Result<(), Broken> {
        if self.swarm.deployment.layout == Layout::Plain {
            return Ok(());
        }
        let host = &self.hosts[server];
        if self.deployed.moved == Some(server) && !host.has_address_history() {
            self.deployed.is_copy = false;
        }
        let Some(replica) = host.replica() else {
            return Ok(());
        };
        let broken = |rule, seen: &str| {
            Err(Broken::safety(rule, format!("{} {seen}", server_name(server))).server(server))
        };
        let serves = matches!(
            replica.role(),
            Role::Leading { .. } | Role::Following { .. }
        );
        if serves && self.deployed.is_copy && self.deployed.moved == Some(server) {
            let rule = "N3 one process: peers reject a copy of a member at another address";
            return broken(rule, "serves, and the others still have its old address");
        }
        let own = replica.known_members().0.get(replica.config().me);
        let is_open = |address: &zk_types::MemberAddress| {
            self.net.listens(server, address.quorum_port, Port::Quorum)
                && self
                    .net
                    .listens(server, address.election_port, Port::Election)
        };
        if serves && own.is_some_and(|own| !own.addresses.iter().all(is_open)) {
            return broken(
                "N4 ports: a member listens on the ports in its line",
                "has closed ports in its line",
            );
        }
        Ok(())
    }

    /// At the end of a run, the log must have the addresses at which the servers are.
    pub(crate) fn log_has_the_addresses(&self) -> Result<(), Broken> {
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
                Err(Broken::liveness(
                    "N5 membership: edited addresses reach the log",
                    seen,
                ))
            }
        }
    }
}
