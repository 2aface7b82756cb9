//! Injects random faults into the simulated cluster: crashes, resets, partitions, slow routes,
//! clock jumps and data loss.

use super::{Node, World};
use crate::interface::{DiskMark, Role};
use crate::quorum::{Quorum, QuorumRule};
use core::time::Duration;
use std::format;
use std::vec::Vec;
use zk_types::{ServerId, Standing};

impl World {
    pub(super) fn fault(&mut self) {
        let id = self.random_server();
        let other = self.random_server();
        match self.random.below(20) {
            0..=2 => {
                if self.nodes[&id].zab.is_some() {
                    self.crash(id);
                    if self.setup.loss_every > 0 && self.random.one_in(self.setup.loss_every) {
                        self.lose_data(id);
                    }
                    let pause = self.random.pick(&[0, 20, 200, 1000]);
                    self.node(id).down_until = Some(self.steps + pause);
                }
            }
            3 => {
                self.log(|| "all crash".into());
                for id in self.server_ids() {
                    if self.nodes[&id].zab.is_some() {
                        self.crash(id);
                    }
                    self.node(id).down_until = Some(self.steps);
                }
            }
            4..=6 => {
                if !self.connections.is_empty() {
                    let index = self.random.below(self.connections.len());
                    self.reset(index);
                }
            }
            7 => {
                self.blocked.insert((id, other));
                if self.random.one_in(2) {
                    self.blocked.insert((other, id));
                }
            }
            8 | 9 => self.blocked.clear(),
            11 | 12 => {
                self.slow.insert((id, other));
            }
            13 => self.slow.clear(),
            14 => {
                self.slow.clear();
                for other in self.server_ids() {
                    self.slow.insert((id, other));
                    if self.random.one_in(2) {
                        self.slow.insert((other, id));
                    }
                }
            }
            15..=18 => self.isolate_leader(),
            10 => {
                let jump = self.random.pick(&[30, 100, 600, 1500]);
                self.now += Duration::from_millis(jump);
            }
            _ => {
                if !self.mesh.is_empty() {
                    let index = self.random.below(self.mesh.len());
                    self.mesh.swap_remove(index);
                }
            }
        }
    }

    /// Resets most of a leader's links, so that its followers notice long before it does.
    pub(super) fn isolate_leader(&mut self) {
        let leads = |node: &Node| {
            matches!(
                node.role,
                Role::Leading { .. } | Role::LeadingPrepare { .. }
            )
        };
        let leaders: Vec<ServerId> = self
            .nodes
            .iter()
            .filter(|(_, node)| leads(node))
            .map(|(id, _)| *id)
            .collect();
        if leaders.is_empty() {
            return;
        }
        let leader = self.random.pick(&leaders);
        self.log(|| format!("isolate {leader:?}"));
        for index in 0..self.connections.len() {
            let ends = self.connections[index].ends;
            if let Some(side) = ends.iter().position(|(id, _)| *id == leader) {
                if self.random.one_in(4) {
                    continue;
                }
                self.reset(index);
                self.connections[index].slow_close[side] = true;
                self.connections[index].slow_close[1 - side] = false;
            }
        }
        if self.random.one_in(2) {
            for id in self.server_ids().filter(|id| *id != leader) {
                self.slow.insert((id, leader));
                self.slow.insert((leader, id));
            }
        }
        for length in 0..self.random.below(4) {
            self.propose(leader, length);
        }
    }

    pub(super) fn reset(&mut self, index: usize) {
        let connection = &mut self.connections[index];
        for side in 0..2 {
            connection.peer_closed[side] = true;
            let kept = self.random.below(connection.queues[side].len() + 1);
            connection.queues[side].truncate(kept);
        }
    }

    /// Wipes a disk or drops the end of its log, if the ensemble can tolerate that.
    pub(super) fn lose_data(&mut self, id: ServerId) {
        let voters = self.oracle.rule(&self.listed).voters();
        let tolerated = usize::try_from((voters.len() - 1) / 2).unwrap();
        let lost = self
            .nodes
            .iter()
            .filter(|(other, node)| **other != id && node.lost && voters.contains(**other))
            .count();
        let is_tolerated = lost < tolerated || !voters.contains(id);
        if !is_tolerated || !self.lists_tolerate_loss_of(id) || self.standing(id) == Standing::Fresh
        {
            return;
        }
        if self.random.one_in(2) {
            self.wipe(id);
            self.mark_by_mistake(id);
        } else {
            let kept = self
                .random
                .below(self.nodes[&id].disk.image.records.len() + 1);
            self.damage(id, kept);
        }
        self.check_disks();
        self.log(|| format!("{id:?} lost data"));
    }

    /// Drops all but the first records of a log, as recovery does after corruption.
    pub(super) fn damage(&mut self, id: ServerId, kept: usize) {
        let node = self.node(id);
        node.lost = true;
        node.disk.image.records.truncate(kept);
        if node.disk.image.promise.standing == Standing::Member {
            node.disk.image.promise.standing = Standing::Damaged;
        }
    }

    /// The operator wrongly marks a wiped disk as new. Never marks a quorum, which would
    /// legitimately bootstrap a second ensemble.
    fn mark_by_mistake(&mut self, id: ServerId) {
        if self.setup.marked == 0 || self.random.one_in(2) {
            return;
        }
        let marked = self
            .nodes
            .iter()
            .filter(|(_, node)| node.disk.image.may_bootstrap());
        let marked = marked.map(|(other, _)| *other).chain([id]).collect();
        if !QuorumRule::from(&*self.listed).is_quorum(marked) {
            self.node(id).disk.image.mark = DiskMark::New;
        }
    }
}
