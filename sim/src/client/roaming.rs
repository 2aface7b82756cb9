//! A program that gives its client other servers while requests are under way.

use super::{Aim, SimClient};
use crate::host::Around;
use crate::noise::Domain;
use crate::oracle::broken::Broken;
use crate::oracle::wire::Tap;
use crate::panics;
use crate::trace::Kind;
use client_core::{Roster, Ticket};
use zk_types::Instant;

impl SimClient {
    /// By chance, leaves the client some of the servers.
    pub(super) fn roam(
        &mut self,
        after: Ticket,
        taps: &mut [Tap],
        around: &mut Around<'_>,
    ) -> Result<(), Broken> {
        let key = (self.entity(), after.0);
        if self.aim != Aim::Work || !around.noise.chance(Domain::Roam, key, around.swarm.roaming) {
            return Ok(());
        }
        let all = all_servers(around);
        let chosen = around.noise.range_or(Domain::Roster, key, 1, all, all);
        self.roams = true;
        self.use_servers(chosen, taps, around)
    }

    /// Gives the client all servers again: the chosen ones may be no members any more.
    pub(super) fn use_all_servers(
        &mut self,
        taps: &mut [Tap],
        around: &mut Around<'_>,
    ) -> Result<(), Broken> {
        if !std::mem::take(&mut self.roams) {
            return Ok(());
        }
        self.use_servers(all_servers(around), taps, around)
    }

    /// `chosen` has a bit for each server.
    fn use_servers(
        &mut self,
        chosen: u64,
        taps: &mut [Tap],
        around: &mut Around<'_>,
    ) -> Result<(), Broken> {
        let name = |server: usize| format!("s{}", server + 1);
        let servers = 0..around.swarm.servers;
        // A roster numbers servers by first appearance, so listing all servers first makes numbers equal indices.
        let mut roster = Roster::new(&servers.clone().map(name).collect::<Vec<_>>());
        let chosen = servers.filter(|server| chosen >> server & 1 == 1);
        let names: Vec<String> = chosen.map(name).collect();
        roster.replace(&names);
        let now = around.queue.now();
        let words = format!("is given the servers {}", names.join(" "));
        around.notes.tell(Kind::Session, now, self.name(), words);
        let machine = &mut self.machine;
        panics::catch(|| machine.use_servers(Instant::from_micros(now), &roster)).map_err(
            |panic| {
                let seen = format!("{} panicked: {panic}", self.name());
                Broken::safety("a client never panics", seen).client(self.index)
            },
        )?;
        self.outputs(taps, around)?;
        match self.machine.server() {
            Some(server) if !names.contains(&name(server)) && !self.is_closing => {
                let seen = format!("{} stays at {}", self.name(), name(server));
                let rule = "a client uses only the servers that it is given";
                Err(Broken::history(rule, seen).client(self.index))
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn all_servers(around: &Around<'_>) -> u64 {
    (1 << around.swarm.servers) - 1
}
