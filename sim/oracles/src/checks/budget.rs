//! Tells the fault injector which disks it may still damage, and where. The limit, called the
//! *fault budget*, is that a quorum must keep its data. A *promise* is the highest epoch that a
//! server has accepted (`acceptedEpoch`).

use super::Oracles;
use crate::observation::Server;
use crate::quorum_model::{QuorumRule, Servers, bit};
use crate::violation::Violation;
use sim_environment::{Rng, SimDisk, is_snapshot};
use wal::File;
use zk_types::Membership;

impl Oracles {
    /// Whether the budget allows another server to lose its data.
    pub fn may_lose(&mut self, server: usize, hosts: &[impl Server]) -> Result<bool, Violation> {
        let lost = self.lost_servers(hosts)? | bit(server);
        let rules = self.durability.possible_rules();
        let keeps_quorum = |rule: &&QuorumRule| rule.is_quorum(rule.voters & !lost);
        Ok(rules.iter().all(|rule| !rule.votes(server)) || rules.iter().all(keeps_quorum))
    }

    /// Whether `members` appear to have an intact quorum only because some damage is still
    /// undetected. A leader cannot know that it should reject such a configuration.
    pub fn relies_on_hidden_damage(
        &mut self,
        members: &Membership,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        let (rule, lost) = (QuorumRule::of(members), self.lost_servers(hosts)?);
        let disks = &self.durability;
        let seems_intact = |server: &usize| disks.is_member(*server) && disks.is_whole(*server);
        let seem_intact = (0..hosts.len()).filter(seems_intact);
        let seem_intact = seem_intact.fold(0, |set, server| set | bit(server));
        Ok(rule.is_quorum(rule.voters & seem_intact) && !rule.is_quorum(rule.voters & !lost))
    }

    /// Whether a quorum of these members has its data, not counting `server`.
    pub fn has_quorum_without(
        &mut self,
        server: usize,
        members: &Membership,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        let rule = QuorumRule::of(members);
        Ok(rule.is_quorum(rule.voters & !self.lost_servers(hosts)? & !bit(server)))
    }

    /// The servers that have lost data, or are about to.
    pub(super) fn lost_servers(&mut self, hosts: &[impl Server]) -> Result<Servers, Violation> {
        for (other, host) in hosts.iter().enumerate() {
            self.durability.check_disk(other, host.disk())?;
        }
        let is_lost = |other: &usize| {
            !self.durability.is_member(*other)
                || self.durability.is_excused(*other)
                // The server has not noticed yet, or the sector belongs to an unused segment.
                || hosts[*other].disk().is_unreadable()
        };
        let lost = (0..hosts.len()).filter(is_lost);
        Ok(lost.fold(self.divergence.at_risk(), |set, server| set | bit(server)))
    }

    /// Whether another voter's disk shows that the ensemble exists. Otherwise all voters are fresh,
    /// and would bootstrap a second ensemble.
    pub fn is_remembered_without(
        &mut self,
        server: usize,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        self.check_disks(hosts)?;
        let rules = self.durability.possible_rules();
        let votes = |other: &usize| rules.iter().any(|rule| rule.votes(*other));
        let mut others = (0..hosts.len()).filter(|other| *other != server && votes(other));
        Ok(others.any(|other| self.durability.remembers(other)))
    }

    /// Whether all other voters are wholly empty, or running amnesiacs without a record, which become
    /// fresh again once the last member is wiped.
    pub fn may_start_over_without(&self, server: usize, hosts: &[impl Server]) -> bool {
        let disks = &self.durability;
        let rules = disks.possible_rules();
        let votes = |other: &usize| rules.iter().any(|rule| rule.votes(*other));
        let mut others = (0..hosts.len()).filter(|other| *other != server && votes(other));
        others.all(|other| {
            !disks.remembers(other)
                || disks.is_empty_amnesiac(other) && hosts[other].observe().is_some()
        })
    }

    pub fn on_corrupted(&mut self, server: usize, file: &File) {
        self.scrubs[server].had_disk_fault = true;
        self.durability.on_corrupted(server, file);
    }

    /// A disk was damaged without leaving a corrupt file. With `is_provable`, recovery must notice
    /// any lost record.
    pub fn on_damaged(&mut self, server: usize, is_provable: bool) {
        self.scrubs[server].had_disk_fault = true;
        self.durability.on_damaged(server, is_provable);
    }

    pub fn on_disks_exchanged(&mut self, one: usize, other: usize) {
        self.durability.on_disks_exchanged(one, other);
    }

    /// Whether the ensemble relies on data that this disk falsely reported as durable.
    pub fn relies_on(
        &mut self,
        server: usize,
        truth: &SimDisk,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        self.check_disks(hosts)?;
        Ok(self.durability.relies_on(server, truth))
    }

    /// The log sectors whose loss recovery must detect, as files and byte offsets.
    pub fn proven_sectors(
        &mut self,
        server: usize,
        host: &impl Server,
    ) -> Result<Vec<(File, usize)>, Violation> {
        self.durability.proven_sectors(server, host.disk())
    }

    /// A segment of a log whose loss would be noticed, as of the last check of its disk.
    pub fn proven_segment(&self, server: usize) -> Option<File> {
        self.durability.proven_segment(server)
    }

    /// Whether a disk is undamaged, and its server is a member.
    pub fn is_intact(&mut self, server: usize, host: &impl Server) -> Result<bool, Violation> {
        Ok(self.why_not_intact(server, host)?.is_none())
    }

    pub fn why_not_intact(
        &mut self,
        server: usize,
        host: &impl Server,
    ) -> Result<Option<&'static str>, Violation> {
        self.durability.why_not_intact(server, host.disk())
    }

    /// Whether the running servers with all their data can begin an epoch: they are a quorum, or
    /// they meet every quorum while all voters run.
    pub fn has_intact_quorum(&mut self, hosts: &[impl Server]) -> Result<bool, Violation> {
        let down = (0..hosts.len()).filter(|server| hosts[*server].observe().is_none());
        let down: Servers = down.fold(0, |set, server| set | bit(server));
        let lost = self.lost_servers(hosts)? | down;
        let rule = self.durability.quorums.listed();
        let do_all_run = rule.weighted() & down == 0;
        Ok(
            rule.is_quorum(rule.voters & !lost)
                || do_all_run && !rule.is_quorum(rule.voters & lost),
        )
    }

    /// Whether a server lost its promise, and has no new one yet.
    pub fn has_forgotten(&self, server: usize) -> bool {
        self.durability.has_forgotten(server)
    }

    pub fn on_promise_lost(&mut self, server: usize) {
        self.durability.on_promise_lost(server);
    }

    /// A server lost its disk. Returns what its config file lists with the new disk, if the members
    /// ever changed.
    pub fn on_disk_lost(&mut self, server: usize) -> Option<&Membership> {
        self.durability.on_disk_lost(server);
        self.write_file(server)
    }

    /// Draws a position at which corruption cannot be mistaken for a torn write.
    pub fn corruptible_place(
        &mut self,
        server: usize,
        host: &impl Server,
        rng: &mut Rng,
    ) -> Result<Option<(File, usize)>, Violation> {
        self.durability.check_disk(server, host.disk())?;
        let files: Vec<(&File, &[u8])> = host
            .disk()
            .durable_files()
            .filter(|(file, bytes)| is_snapshot(&file.name) && !bytes.is_empty())
            .collect();
        if files.is_empty() || rng.percent(60) {
            let position = self
                .durability
                .corruptible_record(server, |count| rng.index(count));
            return Ok(position);
        }
        let (file, bytes) = files[rng.index(files.len())];
        Ok(Some((file.clone(), rng.index(bytes.len()))))
    }

    /// Whether corruption at this position cannot be mistaken for a torn write.
    pub fn is_corruptible(
        &mut self,
        server: usize,
        host: &impl Server,
        name: &str,
        offset: usize,
    ) -> Result<bool, Violation> {
        self.durability
            .is_corruptible(server, host.disk(), name, offset)
    }

    /// The zxid of the last durable record, read from the disk itself.
    pub fn durable(&mut self, server: usize, disk: &SimDisk) -> Result<u64, Violation> {
        self.durability.check_disk(server, disk)?;
        let image = self.durability.disk(server).image;
        Ok(image.records.last().map_or(image.base.0, |point| point.0))
    }
}
