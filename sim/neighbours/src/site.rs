//! All servers with their volumes: the operator's actions on them, and the checks that hold at any
//! time.

use crate::histories::{Histories, HistoryId, Write};
use crate::machines::{Machines, machine_at};
use crate::server::Server;
use sim_environment::{Fault, Micros, SimDisk};
use sim_model::image::{Image, VoterState};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_oracles::void::Void;
use sim_script::members::id;
use sim_script::names::server_name;
use sim_trace::trace::Kind;
use std::collections::BTreeMap;
use zab_core::Role;
use zk_types::Zxid;

pub(crate) struct Site {
    pub(crate) machines: Machines,
    pub(crate) servers: Vec<Server>,
    pub(crate) histories: Histories,
    /// Set once a clone has voted: it and its original are then old copies of each other's disk.
    pub(crate) void: Option<Void>,
    /// By server: when it is started next.
    pub(crate) starts: BTreeMap<usize, Micros>,
}

/// The contents of a `dataDir`.
pub(crate) struct Volume {
    disk: SimDisk,
    address_history: Vec<u8>,
    history: HistoryId,
}

impl Volume {
    pub(crate) fn empty(history: HistoryId) -> Self {
        Volume {
            disk: SimDisk::default(),
            address_history: Vec::new(),
            history,
        }
    }
}

impl Site {
    pub(crate) fn new(mut machines: Machines) -> Self {
        let mut histories = Histories::default();
        let of_groups = [(); 3].map(|()| histories.add());
        let server = |machine| {
            let mut server = Server::new(machine);
            server.history = of_groups[machine / machines.settings.servers];
            server.is_enabled = machines.members().contains(&machine);
            server.has_initialize_file = server.is_enabled
                && machines.position(machine) < machines.settings.initialized_servers;
            server.file = machines.member_list(machine);
            server.correct_lines(&machines);
            server
        };
        let servers = (0..machines.spares().end).map(server).collect();
        for spare in machines.spares() {
            machines.env.crash(spare);
        }
        Site {
            machines,
            servers,
            histories,
            void: None,
            starts: BTreeMap::new(),
        }
    }

    pub(crate) fn stop(&mut self, server: usize) {
        self.machines.env.crash(server);
        self.starts.remove(&server);
        let stopped = &mut self.servers[server];
        stopped.is_enabled = false;
        stopped.has_reported_conflict = false;
        stopped.has_reported_other_members = false;
        if stopped.replica.take().is_some() {
            let now = self.machines.now();
            self.machines
                .notes
                .add_as(Kind::Crash, now, server_name(server), "stops".to_owned());
        }
    }

    /// Stops the server now, if it runs, and starts it after `downtime`.
    pub(crate) fn restart(&mut self, server: usize, downtime: Micros) {
        self.stop(server);
        self.servers[server].is_enabled = true;
        self.starts.insert(server, self.machines.now() + downtime);
    }

    pub(crate) fn start_due_servers(&mut self) {
        let env = &mut self.machines.env;
        self.starts.retain(|server, at| {
            let is_due = *at <= env.now();
            if is_due {
                env.inflict(Fault::Restart(*server));
            }
            !is_due
        });
    }

    pub(crate) fn copy_volume(&mut self, server: usize) -> Volume {
        Volume {
            disk: self.machines.env.disk(server).clone(),
            address_history: self.servers[server].address_history.clone(),
            history: self.servers[server].history,
        }
    }

    pub(crate) fn mount(&mut self, server: usize, volume: Volume) {
        self.machines.env.disk(server).replace(volume.disk);
        self.servers[server].address_history = volume.address_history;
        self.servers[server].history = volume.history;
    }

    pub(crate) fn image(&mut self, server: usize) -> Image {
        let mut image = Image::default();
        image.refresh(self.machines.env.disk(server));
        image
    }

    /// Whether the server's disk shows that it has joined its ensemble, and may vote.
    pub(crate) fn is_member(&mut self, server: usize) -> bool {
        let promise = self.image(server).promise;
        promise.is_some_and(|it| it.standing == VoterState::Member)
    }

    /// Whether the server's disk shows a write as committed that the history `other` cannot have.
    pub(crate) fn has_diverged(&mut self, server: usize, other: HistoryId) -> bool {
        let committed = self.image(server).committed();
        let first = self
            .histories
            .first_difference(self.servers[server].history, other);
        first.is_some_and(|write| write.zxid <= committed)
    }

    /// Whether that holds for all other servers of the server's group.
    pub(crate) fn have_peers_diverged(&mut self, server: usize, other: HistoryId) -> bool {
        let mut group = self.machines.group_of(server);
        group.all(|peer| peer == server || self.has_diverged(peer, other))
    }

    /// Whether any file on the server's disk, live or set aside, has the name of this znode.
    pub(crate) fn stores(&mut self, server: usize, path: &str) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path).as_bytes();
        let mut files = self.machines.env.disk(server).durable_files();
        files.any(|(_, bytes)| bytes.windows(name.len()).any(|window| window == name))
    }

    /// The first server that should run, and does not serve.
    pub(crate) fn first_not_serving(&self, except: &[usize]) -> Option<usize> {
        (0..self.servers.len()).find(|index| {
            let server = &self.servers[*index];
            server.is_enabled && !server.is_serving() && !except.contains(index)
        })
    }

    /// Checks a server that has begun to serve. It must have the writes that were acknowledged before
    /// the time `before`.
    ///
    /// A learner may join a leader that is deposed and does not know it yet, so for
    /// `syncLimit` it may lack the writes of later epochs. That hides no loss: the leader was checked when it began, and so is each server that
    /// acknowledges a write.
    pub(crate) fn check_first_tree(&self, index: usize, before: Micros) -> Result<(), Violation> {
        let last_epoch = match self.servers[index].role() {
            Some(Role::Following { epoch, .. }) => Some(epoch),
            _ => None,
        };
        let sync_timeout = self.machines.settings.longest_sync_timeout();
        let now = self.machines.env.now();
        self.check_tree(index, |write| {
            let is_later = last_epoch.is_some_and(|last| Zxid(write.zxid).epoch() > last);
            let is_excused = is_later && now - write.at <= sync_timeout;
            if write.at < before && is_excused {
                Rule::SeparateHistories
                    .excused("because this learner's leader may not know yet that it is deposed");
            }
            write.at < before && !is_excused
        })
    }

    /// Checks that a serving server has no foreign write, and all acknowledged ones that are due.
    pub(crate) fn check_tree(
        &self,
        index: usize,
        is_due: impl Fn(&Write) -> bool,
    ) -> Result<(), Violation> {
        let server = &self.servers[index];
        let Some(replica) = server.replica.as_ref().filter(|_| server.is_serving()) else {
            return Ok(());
        };
        Rule::SeparateHistories.checked();
        let what = if let Some(path) = self.histories.foreign_path(server.history, replica) {
            format!("serves {path}, which was written to another history")
        } else if let Some(write) = self
            .histories
            .missing_write(server.history, replica, is_due)
        {
            format!("serves a tree without the acknowledged {}", write.path)
        } else {
            return Ok(());
        };
        Err(Rule::SeparateHistories.violated_by(index, &what))
    }

    pub(crate) fn check_addresses(&self, index: usize) -> Result<(), Violation> {
        let server = &self.servers[index];
        // A server that is kept out may have a foreign volume, whose log has its own members.
        let running = server
            .replica
            .as_ref()
            .filter(|_| server.is_serving())
            .map(|replica| replica.members());
        Rule::TypoStaysLocal.checked();
        for list in running.into_iter().chain([&server.file]) {
            for machine in self.machines.group_of(index) {
                let id = id(self.machines.position(machine));
                let Some(member) = list.get(id) else {
                    continue;
                };
                let host = &member.addresses[0].host;
                if machine_at(host).is_some_and(|listed| listed != machine) {
                    let what =
                        format!("lists server {id} at {host}, although its own file was right");
                    return Err(Rule::TypoStaysLocal.violated_by(index, &what));
                }
            }
        }
        Ok(())
    }
}
