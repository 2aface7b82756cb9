//! A server's files outside its simulated disk, and the addresses that it dials and listens on.
//!
//! Real servers replace these files atomically, so a crash leaves a file stale, never half written.
//! A server's *site* counts its moves and determines its addresses. Its *address history* file lets
//! it detect a move.

use super::{Context, Host, Step, Waiting};
use crate::net::Location;
use replica::io::Input;
use replica::{DialAddress, FileTicket, FileUpdate, ListenAddress, PeerRole, PortRole, Settings};
use sim_environment::{ConnNumber, Port, Target};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use sim_script::settings::deployment::{Deployment, Layout};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use zk_types::{Member, Membership, ServerId};

/// `observerMasterPort` in [`Layout::Firewall`].
const OBSERVER_PORT: u16 = 2889;

/// The state of the files that the operator and the server write.
#[derive(Clone)]
pub(super) struct Files {
    deployment: Deployment,
    /// By server: the site that this server's operator knows.
    sites: Vec<u8>,
    /// By server: its site when the whole ensemble was last copied, if the config file lists it.
    copied_sites: Vec<u8>,
    address_history: Vec<u8>,
    is_stalled: bool,
    /// Updates that wait for the stall to end. A crash loses them.
    pub(super) pending: Vec<Waiting>,
}

impl Files {
    pub(super) fn new(deployment: Deployment, servers: usize) -> Files {
        Files {
            deployment,
            sites: vec![0; servers],
            copied_sites: vec![0; servers],
            is_stalled: false,
            pending: Vec::new(),
            address_history: Vec::new(),
        }
    }

    pub(super) fn wipe(&mut self) {
        self.address_history.clear();
    }

    /// Rewrites the hosts in `list` as the operator would for the config file of server `me`. Ports
    /// are unchanged.
    pub(super) fn as_configured_at(&self, me: usize, list: &Membership) -> Membership {
        let mut configured = list.clone();
        for (id, member) in list.iter() {
            let server = index_of(id);
            let at = |network| Location {
                server,
                site: self.sites[server],
                network,
            };
            let hosts = match self.deployment.layout {
                Layout::Wildcards if server == me => vec!["0.0.0.0".to_owned()],
                Layout::Names | Layout::Nat => vec![at(0).name()],
                Layout::TwoNetworks => vec![at(0).ip().to_string(), at(1).ip().to_string()],
                Layout::Plain
                | Layout::Grown
                | Layout::Wildcards
                | Layout::Firewall
                | Layout::MovingPorts
                | Layout::Copy
                | Layout::Move => vec![at(0).ip().to_string()],
            };
            let mut member = member.clone();
            let ports = member.addresses[0].clone();
            member.addresses = hosts
                .into_iter()
                .map(|host| zk_types::MemberAddress {
                    host,
                    ..ports.clone()
                })
                .collect();
            configured = configured.with_member(id, member);
        }
        configured
    }
}

fn index_of(id: ServerId) -> usize {
    usize::try_from(id.0 - 1).expect("few servers")
}

impl Host {
    /// The operator corrects the lines of these servers in the config file.
    pub(crate) fn correct_lines(&mut self, moved: &[Location]) {
        for location in moved {
            self.files.sites[location.server] = location.site;
        }
        let corrected = self.files.as_configured_at(self.index, &self.members);
        for (id, member) in corrected.iter() {
            if moved.iter().any(|location| location.server == index_of(id)) {
                if moved.len() == self.files.sites.len() {
                    self.files.copied_sites[index_of(id)] = self.files.sites[index_of(id)];
                }
                self.members = std::mem::take(&mut self.members).with_member(id, member.clone());
            }
        }
    }

    /// The operator copies the ports of `members` into the config file. Returns whether that
    /// changed it.
    pub(crate) fn correct_ports(&mut self, members: &Membership) -> bool {
        let before = self.members.clone();
        for (id, line) in before.iter() {
            let Some(current) = members.get(id) else {
                continue;
            };
            let mut line = line.clone();
            for (address, current) in line.addresses.iter_mut().zip(&current.addresses) {
                (address.quorum_port, address.election_port) =
                    (current.quorum_port, current.election_port);
            }
            self.members = std::mem::take(&mut self.members).with_member(id, line);
        }
        self.members != before
    }

    /// Checks an idle server. After the loss of its disk, only this file would keep it from
    /// bootstrapping a second ensemble.
    pub(crate) fn check_member_file(&self) -> Result<(), Violation> {
        let committed = self.replica().expect("all servers run").members();
        if committed.version() == 0 || !self.files.deployment.is_writable {
            return Ok(());
        }
        // A removed server keeps its own line.
        let counts = |id: &ServerId| *id != self.config.me || committed.get(*id).is_some();
        let voters = |list: &Membership| {
            let ids = list.voters().map(|(id, _)| id).filter(counts);
            Vec::from_iter(ids.map(|id| format!("s{id}"))).join(" ")
        };
        let (listed, expected) = (voters(&self.members), voters(committed));
        Rule::MemberFile.checked();
        if listed == expected {
            return Ok(());
        }
        let what = format!("has the voters [{listed}] in its config file; expected [{expected}]");
        Err(Rule::MemberFile.violated_by(self.index, &what))
    }

    pub(crate) fn own_line(&self) -> Option<Member> {
        self.members.get(self.config.me).cloned()
    }

    /// Adds a line to a dynamic file that lacks a server, and returns whether it did. The line
    /// gives no vote.
    pub(crate) fn add_missing_line(&mut self, server: ServerId, line: Member) -> bool {
        let is_missing = self.members.version() != 0 && self.members.get(server).is_none();
        if is_missing {
            let mut observer = Member::default();
            (observer.addresses, observer.role) = (line.addresses, PeerRole::Observer);
            self.members = std::mem::take(&mut self.members).with_member(server, observer);
        }
        is_missing
    }

    /// Whether `vivarium refound` accepts the server's config file.
    pub(crate) fn may_be_refounded(&self) -> bool {
        ops_core::refound::check(&self.members, self.config.me).is_ok()
    }

    /// Whether the server can tell at its next start that it has moved.
    pub(crate) fn has_address_history(&self) -> bool {
        !self.files.address_history.is_empty()
    }

    /// Reads the files, and opens the ports that the config file names.
    pub(super) fn read_files(&self, server: &mut Settings, cx: &mut Context<'_>) {
        let own = self.members.get(self.config.me);
        let mut listen = vec![ListenAddress::new(
            PortRole::Client,
            (Ipv4Addr::UNSPECIFIED, 2181).into(),
        )];
        for address in own.iter().flat_map(|own| &own.addresses) {
            let ip = Location::of(&address.host)
                .map_or(IpAddr::from(Ipv4Addr::UNSPECIFIED), Location::ip);
            let at = |role, port| ListenAddress::new(role, SocketAddr::new(ip, port));
            listen.push(at(PortRole::Quorum, address.quorum_port));
            listen.push(at(PortRole::Election, address.election_port));
            if self.files.deployment.layout == Layout::Firewall {
                listen.push(at(PortRole::Observer, OBSERVER_PORT));
                server.observer_port = Some(OBSERVER_PORT);
            }
        }
        cx.net.listen(self.index, listen.clone());
        server.listen = listen;
        server
            .address_history
            .clone_from(&self.files.address_history);
    }

    pub(crate) fn stall_files(&mut self) {
        self.files.is_stalled = true;
    }

    pub(crate) fn release_files(&mut self, cx: &mut Context<'_>) {
        self.files.is_stalled = false;
        self.inbox.extend(self.files.pending.drain(..));
        self.wake(cx);
    }

    /// A member list with the host names that this server's operator uses.
    pub(crate) fn with_known_hosts(&self, members: &Membership) -> Membership {
        self.files.as_configured_at(self.index, members)
    }

    pub(super) fn begin_file_update(&mut self, ticket: FileTicket, update: FileUpdate) {
        let update = Waiting::File(ticket, update);
        if self.files.is_stalled {
            self.files.pending.push(update);
        } else {
            self.inbox.push_back(update);
        }
    }

    pub(super) fn update_file(
        &mut self,
        ticket: FileTicket,
        update: FileUpdate,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let mut outcome = Ok(());
        match update {
            FileUpdate::Members { .. } if !self.files.deployment.is_writable => {
                outcome = Err("the file is read-only");
            }
            FileUpdate::Members { members, .. } => {
                cx.oracles.on_file_written(self.index, members.version());
                self.members = members;
            }
            FileUpdate::AddressHistory(bytes) => {
                self.files.address_history = bytes;
            }
            FileUpdate::RemoveInitialize => self.has_initialize_file = false,
            other => unreachable!("a host has every file: {other:?}"),
        }
        self.handle(Input::FileUpdated { ticket, outcome }, cx)
    }

    /// Dials an address at which the server expects server `to`.
    pub(super) fn dial(
        &self,
        to: ServerId,
        port: Port,
        address: &DialAddress,
        cx: &mut Context<'_>,
    ) -> Result<ConnNumber, Violation> {
        let migration = cx.settings.migration;
        let old = migration.and_then(|setup| setup.machine_at(&address.host, address.port));
        if let Some(old) = old.and_then(|machine| cx.net.node(machine)) {
            return Ok(cx.net.dial(self.index, old, port));
        }
        let (to, host) = (index_of(to), &address.host);
        let violation = |rule: Rule| {
            let (from, to) = (server_name(self.index), server_name(to));
            let seen = format!("{from} dials {host} for {to}");
            Err(rule.violated(seen).server(self.index))
        };
        Rule::DialledAddress.checked();
        if self.files.copied_sites[to] > 0 {
            Rule::ReplacedAddress.checked();
        }
        let now_at = cx.net.location(to);
        let own = self.members.get(self.config.me);
        let is_observer = own.is_some_and(|own| own.role == PeerRole::Observer);
        let target = match (Location::of(host), self.files.deployment.layout) {
            // The server knows no address at all.
            (None, _) if host.ends_with(".invalid") => Target::Unresolved,
            (None, _) => return violation(Rule::DialledAddress),
            (Some(dialled), _) if dialled.server != to => return violation(Rule::DialledAddress),
            (Some(dialled), _) if dialled.site < self.files.copied_sites[to] => {
                return violation(Rule::ReplacedAddress);
            }
            // Packets are lost on the way to a vacated address, on the first of two networks, and
            // at the firewall.
            (Some(dialled), _) if dialled.site != now_at.site => Target::Dropped,
            (Some(dialled), Layout::TwoNetworks) if dialled.network == 0 => Target::Dropped,
            (Some(_), Layout::Firewall) if is_observer && address.port != OBSERVER_PORT => {
                Target::Dropped
            }
            (Some(_), layout)
                if cx.deployed.lost_name == Some(to)
                    && (layout == Layout::Nat || address.fallback != Some(now_at.ip())) =>
            {
                Target::Unresolved
            }
            (Some(_), _) => Target::Number(address.port),
        };
        Ok(cx.net.dial_target(self.index, to, port, target))
    }
}
