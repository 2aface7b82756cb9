//! Changes a client's server list (its [`Roster`]), either at random (roaming) or to follow a
//! reconfiguration.

use super::{ClientMode, SimClient};
use crate::host::Context;
use crate::panics;
use client_core::{Roster, Ticket, Transport};
use sim_environment::Domain;
use sim_model::wire::Tap;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::members::address;
use sim_script::names::{server_name, zxid_name};
use sim_script::settings::Settings;
use sim_trace::trace::Kind;
use zk_types::Instant;

impl SimClient {
    /// Occasionally restricts the client to a subset of the servers.
    pub(super) fn roam(
        &mut self,
        after: Ticket,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let key = (self.entity(), after.0);
        if self.mode != ClientMode::Work || !cx.noise.chance(Domain::Roam, key, cx.settings.roaming)
        {
            return Ok(());
        }
        let all = all_servers(cx);
        let chosen = cx.noise.range_or(Domain::Roster, key, 1, all, all);
        self.roams = true;
        self.has_roamed = true;
        self.use_servers(chosen, taps, cx)
    }

    /// Restores the full list, because the chosen servers may have been removed.
    pub(super) fn use_all_servers(
        &mut self,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        if !std::mem::take(&mut self.roams) {
            return Ok(());
        }
        self.use_servers(all_servers(cx), taps, cx)
    }

    /// `chosen` has a bit for each server.
    pub(super) fn use_servers(
        &mut self,
        chosen: u64,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let chosen = (0..cx.settings.servers).filter(|server| chosen >> server & 1 == 1);
        self.roster
            .replace(&chosen.map(client_address).collect::<Vec<_>>());
        self.use_roster(taps, cx)
    }

    /// Gives the client the members that it has read, as a driver does.
    pub(super) fn follow_members(
        &mut self,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let Some(members) = self.machine.take_members() else {
            return Ok(());
        };
        self.members_read = Some(members.version());
        if self.roster.follow(&members, Transport::Plain) {
            self.use_roster(taps, cx)?;
        }
        Ok(())
    }

    /// At the end of a run, a connected client that follows the membership must know the latest
    /// version.
    pub(crate) fn check_members(&self, version: u64) -> Result<(), Violation> {
        if self.members_read.is_some() && version > 0 {
            Rule::MembersLearned.checked();
        }
        match self.members_read {
            Some(read) if read < version => {
                let (read, version) = (zxid_name(read), zxid_name(version));
                let seen = format!(
                    "{} has the members of {read}, not of {version}",
                    self.name()
                );
                Err(Rule::MembersLearned.violated(seen).client(self.index))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn use_roster(&mut self, taps: &mut [Tap], cx: &mut Context<'_>) -> Result<(), Violation> {
        let now = cx.queue.now();
        let names: Vec<String> = self.roster.servers().map(server_name).collect();
        let text = format!("is given the servers {}", names.join(" "));
        cx.notes.add_as(Kind::Session, now, self.name(), text);
        self.timers.on_servers(self.roster.servers());
        let roster = &self.roster;
        let machine = &mut self.machine;
        panics::catch(|| machine.use_servers(Instant::from_micros(now), roster)).map_err(
            |panic| {
                let seen = format!("{} panicked: {panic}", self.name());
                Rule::NoClientPanic.violated(seen).client(self.index)
            },
        )?;
        self.apply_outputs(false, taps, cx)?;
        Rule::ServerList.checked();
        match self.machine.server() {
            Some(server) if !names.contains(&server_name(server)) && !self.is_closing => {
                let seen = format!("{} stays at {}", self.name(), server_name(server));
                Err(Rule::ServerList.violated(seen).client(self.index))
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn all_servers(cx: &Context<'_>) -> u64 {
    (1 << cx.settings.servers) - 1
}

/// A roster numbers servers by first appearance, so listing all servers first makes numbers equal
/// indices.
pub(super) fn whole_roster(settings: &Settings) -> Roster {
    Roster::new(
        &(0..settings.servers)
            .map(client_address)
            .collect::<Vec<_>>(),
    )
}

/// A server's client address, as the member list has it.
fn client_address(server: usize) -> String {
    format!("{}:2181", address(server))
}

impl sim_oracles::observation::Client for SimClient {
    fn open_tap(&self) -> Option<usize> {
        SimClient::open_tap(self)
    }

    fn watches(&self) -> &sim_oracles::clients::Watches {
        &self.watches
    }

    fn check_members(&self, version: u64) -> Result<(), Violation> {
        SimClient::check_members(self, version)
    }
}
