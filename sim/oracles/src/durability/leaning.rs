//! Where harm to a disk is noticed, and who relies on what a disk says.

use super::Durability;
use crate::evidence::DurableDisk;
use crate::image::Image;
use crate::quorum_model::{QuorumRule, Servers, all_agree, bit};
use crate::violation::Violation;
use wal::File;

impl Durability {
    /// Sectors of the log whose loss would be noticed.
    pub fn proven_sectors(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
    ) -> Result<Vec<(File, usize)>, Violation> {
        self.look_at(server, disk)?;
        Ok(self.images[server].proven_sectors())
    }

    /// A segment of the log whose loss would be noticed, as of the last look.
    pub fn proven_segment(&self, server: usize) -> Option<File> {
        self.images[server].proven_segment()
    }

    /// Whether a disk is without any damage, and its server remembers everything.
    pub fn is_sound(&mut self, server: usize, disk: &impl DurableDisk) -> Result<bool, Violation> {
        self.look_at(server, disk)?;
        let is_harmed = self.is_corrupt(server) || self.lost[server] || self.forgot[server];
        Ok(self.is_member(server) && self.images[server].promise_is_whole && !is_harmed)
    }

    /// The rules by which servers decide now or after a start, as of the last look at their disks.
    pub fn rules_in_play(&self) -> Vec<&QuorumRule> {
        self.quorums.rules_in_play(&self.images)
    }

    /// Whether the ensemble relies on data that a disk only pretends to hold: a promise, or records without a quorum on
    /// the other disks. The images of all disks are up to date. On a disk with rot, the pretended data may also be the
    /// witness of the rot.
    pub fn leans_on(&self, server: usize, truth: &impl DurableDisk) -> bool {
        let mark = self.images[server].last_mark();
        let mut image = Image::default();
        let _change = image.refresh(truth);
        let now = &self.images[server];
        let same_promise = image.storage_id == now.storage_id
            && image.promise == now.promise
            && image.promise_is_whole
            && now.promise_is_whole;
        let others = (0..self.images.len()).filter(|other| {
            *other != server
                && self.holds(*other, mark)
                && self.is_member(*other)
                && !self.is_corrupt(*other)
                && !self.lost[*other]
        });
        let others: Servers = others.fold(0, |set, other| set | bit(other));
        // After its start the server goes by the members that the true disk names. Under those it may be a quorum alone.
        let mut rules = self.rules_in_play();
        rules.extend(self.quorums.rules_by(server, &image));
        let is_whole = self.is_member(server) && !self.is_corrupt(server);
        !same_promise || !is_whole || !all_agree(&rules, others)
    }
}
