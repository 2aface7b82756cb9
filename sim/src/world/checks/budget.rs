//! What of all disks may still be harmed, as far as the oracles know.

use super::Checks;
use crate::oracles::broken::Broken;
use crate::oracles::evidence::DurableDisk;
use crate::oracles::quorum_model::{Rule, Servers, bit};
use crate::world::host::Host;
use sim_core::internal::{Rng, SimDisk, is_snapshot};
use wal::File;
use zk_types::Membership;

impl Checks {
    /// Whether the budget allows another server to lose its data.
    pub(crate) fn may_lose(&mut self, server: usize, hosts: &[Host]) -> Result<bool, Broken> {
        let lost = self.lost_servers(hosts)? | bit(server);
        let rules = self.durability.rules_in_play();
        let bears = |rule: &&Rule| rule.is_quorum(rule.voters & !lost);
        Ok(rules.iter().all(|rule| !rule.votes(server)) || rules.iter().all(bears))
    }

    /// Whether enough of these members remember everything. A leader does not know yet who has just lost its
    /// disk, and an ensemble of others than it needs would wait for ever.
    pub(crate) fn may_decide(
        &mut self,
        members: &Membership,
        hosts: &[Host],
    ) -> Result<bool, Broken> {
        let rule = Rule::of(members);
        Ok(rule.is_quorum(rule.voters & !self.lost_servers(hosts)?))
    }

    /// Servers that do not remember everything.
    fn lost_servers(&mut self, hosts: &[Host]) -> Result<Servers, Broken> {
        for (other, host) in hosts.iter().enumerate() {
            self.durability.look_at(other, &host.disk)?;
        }
        let is_lost = |other: &usize| {
            !self.durability.is_member(*other)
 || self.durability.is_excused(*other)
                // Its server has not noticed yet, or the sector is of a segment out of use.
                || hosts[*other].disk.is_unreadable()
        };
        let lost = (0..hosts.len()).filter(is_lost);
        Ok(lost.fold(self.divergence.at_risk(), |set, server| set | bit(server)))
    }

    /// Whether the disk of another voter shows an existing ensemble. Without such a disk all voters are new, and would
    /// found another ensemble, whatever observers remember.
    pub(crate) fn is_remembered_without(
        &mut self,
        server: usize,
        hosts: &[Host],
    ) -> Result<bool, Broken> {
        self.look_at_disks(hosts)?;
        let rules = self.durability.rules_in_play();
        let votes = |other: &usize| rules.iter().any(|rule| rule.votes(*other));
        let mut others = (0..hosts.len()).filter(|other| *other != server && votes(other));
        Ok(others.any(|other| self.durability.remembers(other)))
    }

    /// A bit of a file of a server flipped.
    pub(crate) fn corrupted(&mut self, server: usize, file: &File) {
        self.scrubs[server].has_cause = true;
        self.durability.corrupted(server, file);
    }

    /// A disk was harmed where no file shows it for long; see [`Durability::harmed`].
    pub(crate) fn harmed(&mut self, server: usize, is_provable: bool) {
        self.scrubs[server].has_cause = true;
        self.durability.harmed(server, is_provable);
    }

    /// Two stopped servers have exchanged their disks.
    pub(crate) fn exchanged(&mut self, one: usize, other: usize) {
        self.durability.exchanged(one, other);
    }

    /// Whether somebody relies on what a disk holds only by its own word.
    pub(crate) fn leans_on(
        &mut self,
        server: usize,
        truth: &SimDisk,
        hosts: &[Host],
    ) -> Result<bool, Broken> {
        self.look_at_disks(hosts)?;
        Ok(self.durability.leans_on(server, truth))
    }

    /// Sectors of a log whose loss would be noticed.
    pub(crate) fn proven_sectors(
        &mut self,
        server: usize,
        host: &Host,
    ) -> Result<Vec<(File, usize)>, Broken> {
        self.durability.proven_sectors(server, &host.disk)
    }

    /// A segment of a log whose loss would be noticed, as of the last look at its disk.
    pub(crate) fn proven_segment(&self, server: usize) -> Option<File> {
        self.durability.proven_segment(server)
    }

    /// Whether a disk is without any damage, and its server remembers everything.
    pub(crate) fn is_sound(&mut self, server: usize, host: &Host) -> Result<bool, Broken> {
        self.durability.is_sound(server, &host.disk)
    }

    /// Whether the disks of a quorum are undamaged, and say that their servers remember everything.
    pub(crate) fn does_a_quorum_remember(&mut self, hosts: &[Host]) -> Result<bool, Broken> {
        let down = (0..hosts.len()).filter(|server| hosts[*server].replica().is_none());
        let lost = down.fold(self.lost_servers(hosts)?, |set, server| set | bit(server));
        let rule = self.durability.quorums.listed();
        Ok(rule.is_quorum(rule.voters & !lost))
    }

    /// Whether a server lost its promise while it was down.
    pub(crate) fn has_forgotten(&self, server: usize) -> bool {
        self.durability.has_forgotten(server)
    }

    /// A stopped server lost its promise.
    pub(crate) fn forgot(&mut self, server: usize) {
        self.durability.forgot(server);
    }

    /// A server lost its disk. Returns what its configuration file lists with the new disk, if the members ever changed.
    pub(crate) fn lost(&mut self, server: usize) -> Option<&Membership> {
        self.durability.lost(server);
        self.write_file(server)
    }

    /// A place on a server's disk where rot is told from a torn write.
    pub(crate) fn rottable(
        &mut self,
        server: usize,
        host: &Host,
        dice: &mut Rng,
    ) -> Result<Option<(File, usize)>, Broken> {
        self.durability.look_at(server, &host.disk)?;
        if dice.percent(60) {
            let place = self
                .durability
                .corruptible_record(server, |count| dice.index(count));
            return Ok(place);
        }
        let files: Vec<(&File, &[u8])> = host
            .disk
            .durable_files()
            .filter(|(file, bytes)| is_snapshot(&file.name) && !bytes.is_empty())
            .collect();
        if files.is_empty() {
            return Ok(None);
        }
        let (file, bytes) = files[dice.index(files.len())];
        Ok(Some((file.clone(), dice.index(bytes.len()))))
    }

    /// Whether rot at a place is told from a torn write.
    pub(crate) fn is_corruptible(
        &mut self,
        server: usize,
        host: &Host,
        name: &str,
        offset: usize,
    ) -> Result<bool, Broken> {
        self.durability
            .is_corruptible(server, &host.disk, (name, offset))
    }

    /// The last record that a disk holds for good, whatever its server says.
    pub(crate) fn durable(&mut self, server: usize, disk: &SimDisk) -> Result<u64, Broken> {
        self.durability.look_at(server, disk)?;
        let image = self.durability.holding(server).image;
        Ok(image.records.last().map_or(image.base.0, |mark| mark.0))
    }
}

impl DurableDisk for SimDisk {
    fn durable_version(&self) -> u64 {
        SimDisk::durable_version(self)
    }

    fn external_changes(&self) -> u64 {
        SimDisk::external_changes(self)
    }

    fn durable_files(&self) -> impl Iterator<Item = (&File, &[u8])> {
        SimDisk::durable_files(self)
    }

    fn durable_file(&self, file: &File) -> Option<&[u8]> {
        SimDisk::durable_file(self, file)
    }
}
