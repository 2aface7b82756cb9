//! A new server whose config file comes from an old template: it lists earlier members, and perhaps not the leader.

use super::id_of;
use crate::world::World;
use sim_oracles::violation::Violation;
use sim_script::fault::{Action, Crash, Strike};
use sim_script::members::address;
use sim_script::names::server_name;
use zk_types::Membership;

impl World {
    /// Reinstalls a server that is not a member.
    pub(super) fn start_from_old_template(&mut self) -> Result<(), Violation> {
        let members = self.members_in_force();
        let server = self.operator.rng.index(self.hosts.len());
        let me = id_of(server);
        let is_usable = |template: &&Membership| {
            let mut voters = template.voters();
            template.get(me).is_none() && voters.any(|(id, _)| members.get(id).is_some())
        };
        let templates = self.operator.oracle.history().iter();
        let templates: Vec<&Membership> = templates.filter(is_usable).collect();
        if members.get(me).is_some() || templates.is_empty() {
            return Ok(());
        }
        let rng = &mut self.operator.rng;
        let template = templates[rng.index(templates.len())].clone();
        let fate = Crash {
            restart_after: Some(rng.range(1, 4 * self.settings.tick)),
            ..Crash::lost()
        };
        let wipe = Strike {
            at: self.queue.now(),
            action: Action::Wipe { server, fate },
            fault: None,
        };
        if !self.inject(wipe)? {
            return Ok(());
        }
        let own_line = format!("server.{me}={}:2888:3888:observer;2181", address(server));
        let file = Membership::parse(&format!("{own_line}\n{template}")).expect("valid lines");
        self.nemesis.count("operator: old template");
        let (name, lines) = (server_name(server), super::reconfig_oracle::one_line(&file));
        self.note_operator(format!("reinstalls {name} with {lines}"));
        self.oracles.file_written(server, file.version());
        self.hosts[server].replace_config_file(file);
        Ok(())
    }
}
