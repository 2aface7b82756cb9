//! Checks what a *mistake* leaves behind: a fault that withholds files from any number of servers,
//! and is then undone.

use super::Oracles;
use crate::observation::Server;
use crate::quorum_model::{Servers, bit, names};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::image::{Files, Image};
use sim_script::names::zxid_name;

impl Oracles {
    /// Whether every voter that lacks data is one of `mistaken`, and the voters are not changing.
    pub fn lacks_only(
        &mut self,
        mistaken: &[usize],
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        let lost = self.lost_servers(hosts)? & !set_of(mistaken.iter().copied());
        Ok(matches!(self.durability.possible_rules()[..], [rule] if rule.voters & lost == 0))
    }

    /// Checks all disks, and tells whether this one lacks data.
    pub fn lacks_data(&mut self, server: usize, hosts: &[impl Server]) -> Result<bool, Violation> {
        Ok(self.lost_servers(hosts)? & bit(server) != 0)
    }

    /// A stopped server is about to lose sight of some files. Recovery must notice any record that
    /// it then lacks.
    pub fn before_mistake(&mut self, server: usize, touches_promise: bool) {
        if touches_promise {
            self.durability.on_disk_lost(server);
        }
        self.on_damaged(server, true);
    }

    /// A server is about to start, and cannot read the promise that its previous start wrote.
    pub fn on_promise_unreadable(&mut self, server: usize) {
        self.durability.on_promise_unreadable(server);
    }

    pub fn last_committed(&self) -> u64 {
        self.durability.last_committed()
    }

    /// Whether the disk, as of its last check, states that its server may vote.
    pub fn is_member(&self, server: usize) -> bool {
        self.durability.is_member(server)
    }

    /// Whether another server is a member, and votes under every possible list of members.
    pub fn has_other_member(&self, server: usize, servers: usize) -> bool {
        let rules = self.durability.possible_rules();
        let votes = |other| rules.iter().all(|rule| rule.votes(other));
        (0..servers).any(|other| other != server && votes(other) && self.is_member(other))
    }

    /// `withheld` has, by server, the files that mistakes have kept from it.
    pub fn check_nothing_destroyed(
        &self,
        withheld: &[&Files],
        hosts: &[impl Server],
    ) -> Result<(), Violation> {
        let last = self.last_committed();
        let chain_at = |zxid| self.durability.chains.get(zxid).filter(|_| zxid <= last);
        let Some(chain) = chain_at(last) else {
            return Ok(());
        };
        Rule::NothingDestroyed.checked();
        let mut copies = hosts
            .iter()
            .zip(withheld)
            .flat_map(|(host, withheld)| Image::of_each_copy(&host.disk().files(), withheld));
        if copies.any(|copy| copy.holds((last, chain), chain_at)) {
            return Ok(());
        }
        let seen = format!(
            "{} is committed, and no server's files reach it, even with those that are hidden or set aside",
            zxid_name(last)
        );
        Err(Rule::NothingDestroyed.violated(seen).at(last))
    }

    /// All mistakes are undone. No quorum may consist of servers that have given up their files or
    /// their votes, because only an operator could then restore service.
    pub fn check_no_trace(&mut self, hosts: &[impl Server]) -> Result<(), Violation> {
        self.check_disks(hosts)?;
        Rule::UndoneLeavesNoTrace.checked();
        let lost = set_of((0..hosts.len()).filter(|server| !self.is_member(*server)));
        match self.durability.possible_rules()[..] {
            [rule] if rule.is_quorum(lost) => {
                let seen = format!(
                    "the mistakes are undone, and [{}] have given up their files or their votes",
                    names(lost)
                );
                Err(Rule::UndoneLeavesNoTrace.violated(seen))
            }
            _ => Ok(()),
        }
    }
}

fn set_of(servers: impl Iterator<Item = usize>) -> Servers {
    servers.fold(0, |set, server| set | bit(server))
}
