//! What of all disks may still be harmed, as far as the oracles know.

use super::Oracles;
use crate::violation::Violation;

use crate::observation::Server;
use crate::quorum_model::{QuorumRule, Servers, bit};
use sim_core::internal::{Rng, SimDisk, is_snapshot};
use wal::File;
use zk_types::Membership;

impl Oracles {
    /// Whether the budget allows another server to lose its data.
    pub fn may_lose(&mut self, server: usize, hosts: &[impl Server]) -> Result<bool, Violation> {
        let lost = self.lost_servers(hosts)? | bit(server);
        let rules = self.durability.rules_in_play();
        let bears = |rule: &&QuorumRule| rule.is_quorum(rule.voters & !lost);
        Ok(rules.iter().all(|rule| !rule.votes(server)) || rules.iter().all(bears))
    }

    /// Whether enough of these members remember everything. A leader does not know yet who has just lost its
    /// disk, and an ensemble of others than it needs would wait for ever.
    pub fn may_decide(
        &mut self,
        members: &Membership,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        let rule = QuorumRule::of(members);
        Ok(rule.is_quorum(rule.voters & !self.lost_servers(hosts)?))
    }

    /// Servers that do not remember everything.
    fn lost_servers(&mut self, hosts: &[impl Server]) -> Result<Servers, Violation> {
        for (other, host) in hosts.iter().enumerate() {
            self.durability.look_at(other, host.disk())?;
        }
        let is_lost = |other: &usize| {
            !self.durability.is_member(*other)
 || self.durability.is_excused(*other)
                // Its server has not noticed yet, or the sector is of a segment out of use.
                || hosts[*other].disk().is_unreadable()
        };
        let lost = (0..hosts.len()).filter(is_lost);
        Ok(lost.fold(self.divergence.at_risk(), |set, server| set | bit(server)))
    }

    /// Whether the disk of another voter shows an existing ensemble. Without such a disk all voters are new, and would
    /// found another ensemble, whatever observers remember.
    pub fn is_remembered_without(
        &mut self,
        server: usize,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        self.look_at_disks(hosts)?;
        let rules = self.durability.rules_in_play();
        let votes = |other: &usize| rules.iter().any(|rule| rule.votes(*other));
        let mut others = (0..hosts.len()).filter(|other| *other != server && votes(other));
        Ok(others.any(|other| self.durability.remembers(other)))
    }

    /// A bit of a file of a server flipped.
    pub fn corrupted(&mut self, server: usize, file: &File) {
        self.scrubs[server].has_cause = true;
        self.durability.corrupted(server, file);
    }

    /// A disk was harmed where no file shows it for long; see [`Durability::harmed`].
    pub fn harmed(&mut self, server: usize, is_provable: bool) {
        self.scrubs[server].has_cause = true;
        self.durability.harmed(server, is_provable);
    }

    /// Two stopped servers have exchanged their disks.
    pub fn exchanged(&mut self, one: usize, other: usize) {
        self.durability.exchanged(one, other);
    }

    /// Whether somebody relies on what a disk holds only by its own word.
    pub fn leans_on(
        &mut self,
        server: usize,
        truth: &SimDisk,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        self.look_at_disks(hosts)?;
        Ok(self.durability.leans_on(server, truth))
    }

    /// Sectors of a log whose loss would be noticed.
    pub fn proven_sectors(
        &mut self,
        server: usize,
        host: &impl Server,
    ) -> Result<Vec<(File, usize)>, Violation> {
        self.durability.proven_sectors(server, host.disk())
    }

    /// A segment of a log whose loss would be noticed, as of the last look at its disk.
    pub fn proven_segment(&self, server: usize) -> Option<File> {
        self.durability.proven_segment(server)
    }

    /// Whether a disk is without any damage, and its server remembers everything.
    pub fn is_sound(&mut self, server: usize, host: &impl Server) -> Result<bool, Violation> {
        self.durability.is_sound(server, host.disk())
    }

    /// Whether the disks of a quorum are undamaged, and say that their servers remember everything.
    pub fn does_a_quorum_remember(&mut self, hosts: &[impl Server]) -> Result<bool, Violation> {
        let down = (0..hosts.len()).filter(|server| hosts[*server].observe().is_none());
        let lost = down.fold(self.lost_servers(hosts)?, |set, server| set | bit(server));
        let rule = self.durability.quorums.listed();
        Ok(rule.is_quorum(rule.voters & !lost))
    }

    /// Whether a server lost its promise while it was down.
    pub fn has_forgotten(&self, server: usize) -> bool {
        self.durability.has_forgotten(server)
    }

    /// A stopped server lost its promise.
    pub fn forgot(&mut self, server: usize) {
        self.durability.forgot(server);
    }

    /// A server lost its disk. Returns what its configuration file lists with the new disk, if the members ever changed.
    pub fn lost(&mut self, server: usize) -> Option<&Membership> {
        self.durability.lost(server);
        self.write_file(server)
    }

    /// A place on a server's disk where rot is told from a torn write.
    pub fn corruptible_place(
        &mut self,
        server: usize,
        host: &impl Server,
        rng: &mut Rng,
    ) -> Result<Option<(File, usize)>, Violation> {
        self.durability.look_at(server, host.disk())?;
        if rng.percent(60) {
            let place = self
                .durability
                .corruptible_record(server, |count| rng.index(count));
            return Ok(place);
        }
        let files: Vec<(&File, &[u8])> = host
            .disk()
            .durable_files()
            .filter(|(file, bytes)| is_snapshot(&file.name) && !bytes.is_empty())
            .collect();
        if files.is_empty() {
            return Ok(None);
        }
        let (file, bytes) = files[rng.index(files.len())];
        Ok(Some((file.clone(), rng.index(bytes.len()))))
    }

    /// Whether rot at a place is told from a torn write.
    pub fn is_corruptible(
        &mut self,
        server: usize,
        host: &impl Server,
        name: &str,
        offset: usize,
    ) -> Result<bool, Violation> {
        self.durability
            .is_corruptible(server, host.disk(), (name, offset))
    }

    /// The last record that a disk holds for good, whatever its server says.
    pub fn durable(&mut self, server: usize, disk: &SimDisk) -> Result<u64, Violation> {
        self.durability.look_at(server, disk)?;
        let image = self.durability.holding(server).image;
        Ok(image.records.last().map_or(image.base.0, |mark| mark.0))
    }
}
