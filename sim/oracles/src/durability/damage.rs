//! Determines which disk damage recovery must detect, and whether the ensemble can tolerate it.
//! Part of a log is *proven* if later data on the disk shows that it was durable, so that its loss
//! cannot pass for a torn write.

use super::Durability;
use crate::quorum_model::{QuorumRule, Servers, all_agree, bit};
use crate::violation::Violation;
use sim_model::evidence::DurableDisk;
use sim_model::image::Image;
use wal::File;

impl Durability {
    /// Sectors of the log whose loss would be noticed.
    pub(crate) fn proven_sectors(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
    ) -> Result<Vec<(File, usize)>, Violation> {
        self.check_disk(server, disk)?;
        Ok(self.images[server].proven_sectors())
    }

    /// A segment of the log whose loss would be noticed, as of the last check.
    pub(crate) fn proven_segment(&self, server: usize) -> Option<File> {
        self.images[server].proven_segment()
    }

    /// `None` if a disk is undamaged, and its server is a member.
    pub(crate) fn why_not_intact(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
    ) -> Result<Option<&'static str>, Violation> {
        self.check_disk(server, disk)?;
        let is_damaged = self.is_corrupt(server) || self.lost[server] || self.lost_promise[server];
        Ok(if is_damaged {
            Some("the server had not recovered from an earlier loss of data")
        } else if !self.is_member(server) {
            Some("the server was not yet a full member")
        } else if !self.images[server].promise_is_whole {
            Some("the two copies of the server's promise differed, as they do during a write")
        } else {
            None
        })
    }

    /// The quorum rules that any server may use, now or after a restart.
    pub(crate) fn possible_rules(&self) -> Vec<&QuorumRule> {
        self.quorums.possible_rules(&self.images)
    }

    /// Whether the ensemble relies on data that a disk falsely reported as durable: a promise,
    /// records without a quorum elsewhere, or the record that reveals corruption. `truth` is the
    /// disk without that data.
    pub(crate) fn relies_on(&self, server: usize, truth: &impl DurableDisk) -> bool {
        let point = self.images[server].last_point();
        let mut image = Image::default();
        let _change = image.refresh(truth);
        let now = &self.images[server];
        let same_promise = image.storage_id == now.storage_id
            && image.promise == now.promise
            && image.promise_is_whole
            && now.promise_is_whole;
        let others = (0..self.images.len()).filter(|other| {
            *other != server
                && self.holds(*other, point)
                && self.is_member(*other)
                && !self.is_corrupt(*other)
                && !self.lost[*other]
        });
        let others: Servers = others.fold(0, |set, other| set | bit(other));
        // After a restart the server uses the members on the true disk, and may be a quorum of
        // those alone.
        let mut rules = self.possible_rules();
        rules.extend(self.quorums.rules_by(server, &image));
        let is_whole = self.is_member(server) && !self.is_corrupt(server);
        !same_promise || !is_whole || !all_agree(&rules, others)
    }
}
