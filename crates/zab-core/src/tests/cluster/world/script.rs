//! Actions and queries for scripted scenarios.

use super::super::disk::{Disk, Image};
use super::{Connection, Node, World};
use crate::interface::{Role, SyncTag};
use crate::io::Input;
use crate::quorum::{Quorum, QuorumRule};
use crate::zab::Zab;
use core::time::Duration;
use std::collections::VecDeque;
use std::format;
use std::rc::Rc;
use std::vec::Vec;
use zk_types::{Epoch, Membership, ServerId, SnapshotId, Standing, Zxid};

impl World {
    /// Ends all faults and restarts stopped servers.
    pub(crate) fn heal(&mut self) {
        self.log(|| "heal".into());
        self.healed = true;
        self.changes.clear();
        self.blocked.clear();
        self.mesh.clear();
        for id in self.server_ids() {
            if self.nodes[&id].zab.is_none() {
                self.start(id);
            }
        }
        self.finish_calls();
    }

    /// Runs without faults until `done` or for `limit` of simulated time. Returns whether `done`
    /// held.
    pub(crate) fn run_until(&mut self, limit: Duration, done: impl Fn(&World) -> bool) -> bool {
        let end = self.now + limit;
        while self.now < end {
            self.steps += 1;
            if done(self) {
                return true;
            }
            let events = self.events();
            match events.first() {
                Some(_) => {
                    let event = events[self.random.below(events.len())];
                    self.now += Duration::from_micros(20);
                    self.run(event);
                }
                None => {
                    let zabs = self.nodes.values().filter_map(|node| node.zab.as_ref());
                    let next = zabs.filter_map(Zab::next_deadline).min();
                    let next = next.unwrap_or(end);
                    assert!(next > self.now, "a timer is due, but nothing can run");
                    self.now = next;
                }
            }
        }
        done(self)
    }

    /// Whether a quorum of disks is still eligible to vote. Wipes, and crashes during bootstrap,
    /// can make convergence impossible.
    pub(crate) fn can_converge(&self) -> bool {
        let fresh = |node: &Node| node.disk.image.promise.standing == Standing::Fresh;
        let eligible = |node: &Node| {
            node.disk.image.promise.standing == Standing::Member
                || fresh(node) && node.disk.image.last() > Zxid::ZERO
        };
        let eligible = self.nodes.iter().filter(|(_, node)| eligible(node));
        let best = eligible
            .clone()
            .max_by_key(|(_, node)| node.disk.image.last());
        let eligible = eligible.map(|(id, _)| *id).collect();
        let listed = QuorumRule::from(&*self.listed);
        let rule = best.map_or(listed.clone(), |(_, node)| {
            self.oracle.rule_of(&node.disk.image, &self.listed)
        });
        let mut voters = listed.voters().iter().map(|id| &self.nodes[&id]);
        voters.all(|node| fresh(node)) || rule.meets_every_quorum(eligible)
    }

    /// Whether one server leads and its peers follow, all as members with the same applied records.
    pub(crate) fn has_converged(&self) -> bool {
        let leads = |role: Role| match role {
            Role::Leading { epoch } => Some(epoch),
            Role::Looking
            | Role::LeadingPrepare { .. }
            | Role::FollowingPrepare { .. }
            | Role::Following { .. } => None,
        };
        let leaders: Vec<(ServerId, Epoch)> = self
            .nodes
            .iter()
            .filter_map(|(id, node)| Some((*id, leads(node.role)?)))
            .collect();
        let [(leader, epoch)] = leaders[..] else {
            return false;
        };
        let follows = |node: &Node| node.role == Role::Following { leader, epoch };
        let is_relayed = |node: &Node| match node.role {
            Role::Following {
                leader,
                epoch: same,
            } => same == epoch && follows(&self.nodes[&leader]),
            Role::Looking
            | Role::LeadingPrepare { .. }
            | Role::Leading { .. }
            | Role::FollowingPrepare { .. } => false,
        };
        self.nodes.iter().all(|(id, node)| {
            (*id == leader || follows(node) || is_relayed(node))
                && node.app.applied == self.oracle.ledger.len()
                && node.disk.image.last() == node.app.zxid
                && node
                    .zab
                    .as_ref()
                    .is_some_and(|zab| zab.summary().last == node.app.zxid)
                && node.disk.image.promise.standing == Standing::Member
                && node.syncs.is_empty()
                && (*id != leader || node.zab.as_ref().is_some_and(|z| z.next_zxid().is_some()))
        })
    }

    /// The number of servers that follow a follower.
    pub(crate) fn relayed_observers(&self) -> usize {
        let follows = |id| matches!(self.role(id), Role::Following { .. });
        let is_relayed = |node: &&Rc<Node>| matches!(node.role, Role::Following { leader, .. } if follows(leader));
        self.nodes.values().filter(is_relayed).count()
    }

    /// The number of connections that are open at both ends.
    pub(crate) fn links(&self) -> usize {
        let is_whole = |connection: &&Connection| {
            connection.open == [true, true] && connection.peer_closed == [false, false]
        };
        self.connections.iter().filter(is_whole).count()
    }

    pub(crate) fn leader(&self) -> Option<ServerId> {
        let leads = |node: &Node| matches!(node.role, Role::Leading { .. });
        self.nodes
            .iter()
            .find(|(_, node)| leads(node))
            .map(|(id, _)| *id)
    }

    pub(crate) fn has_committed_a_write(&self) -> bool {
        let last = self.oracle.ledger.last();
        last.is_some_and(|(zxid, _)| !zxid.is_marker() && self.leader().is_some())
    }

    pub(crate) fn crash_and_stay_down(&mut self, id: ServerId) {
        self.crash(id);
        let node = self.node(id);
        node.role = Role::Looking;
        node.down_until = None;
    }

    pub(crate) fn wipe(&mut self, id: ServerId) {
        let node = self.node(id);
        assert!(node.zab.is_none());
        node.wipes += 1;
        node.lost = true;
        node.disk = Disk::new(Image::empty());
    }

    pub(crate) fn role(&self, id: ServerId) -> Role {
        self.nodes[&id].role
    }

    pub(crate) fn standing(&self, id: ServerId) -> Standing {
        self.nodes[&id].disk.image.promise.standing
    }

    pub(crate) fn block(&mut self, a: ServerId, b: ServerId) {
        self.blocked.insert((a, b));
        self.blocked.insert((b, a));
    }

    /// Stops `from` from dialling the quorum port of `to`. Votes still pass.
    pub(crate) fn close_port(&mut self, from: ServerId, to: ServerId) {
        self.closed.insert((from, to));
        for index in 0..self.connections.len() {
            if self.connections[index].ends.map(|(id, _)| id) == [from, to] {
                self.reset(index);
            }
        }
    }

    pub(crate) fn describe(&self) -> std::string::String {
        let mut describe = std::string::String::new();
        for (id, node) in &self.nodes {
            let summary = node.zab.as_ref().map(Zab::summary);
            let members = node
                .zab
                .as_ref()
                .map(|zab| (zab.members(), zab.pending_members()));
            describe += &format!("{id:?}: {summary:?} {members:?}\n");
        }
        describe
    }

    /// Breaks all links between two servers, and notifies only `other`.
    pub(crate) fn break_half_open(&mut self, unaware: ServerId, other: ServerId) {
        let mut aware = Vec::new();
        for connection in &mut self.connections {
            let ends = connection.ends.map(|(id, _)| id);
            if let Some(side) = ends.iter().position(|id| *id == unaware)
                && ends[1 - side] == other
                && connection.open[1 - side]
            {
                connection.queues = [VecDeque::new(), VecDeque::new()];
                connection.open[1 - side] = false;
                aware.push(connection.ends[1 - side]);
            }
        }
        for (id, link) in aware {
            self.handle(id, Input::Disconnected { link });
        }
    }

    pub(crate) fn pause_disk(&mut self, id: ServerId) {
        self.paused_disks.insert(id);
    }

    pub(crate) fn resume_disk(&mut self, id: ServerId) {
        self.paused_disks.remove(&id);
    }

    pub(crate) fn unblock_all(&mut self) {
        self.blocked.clear();
    }

    /// Asks for a sync. It must see everything that is applied anywhere now, and everything that the
    /// leader of this server's epoch has proposed.
    pub(crate) fn sync(&mut self, id: ServerId) {
        // Tags need not differ.
        self.last_sync_tag += u64::from(!self.random.one_in(4));
        let tag = SyncTag(self.last_sync_tag);
        if let Role::Leading { epoch } | Role::Following { epoch, .. } = self.role(id) {
            let leads = |node: &&Rc<Node>| node.role == Role::Leading { epoch };
            let leader = self.nodes.values().find(leads);
            let proposed = leader.and_then(|node| Some(node.zab.as_ref()?.last_zxid()));
            let finished = self.oracle.ledger.last().map(|(zxid, _)| *zxid);
            let seen = proposed.max(finished).unwrap_or_default();
            self.node(id).syncs.push_back((tag, seen));
        }
        self.handle(id, Input::Sync { tag });
    }

    /// Proposes members if a quorum of them is synchronised, and returns whether it has. That is
    /// less than [`Zab::may_propose_members`] demands, but safety must not depend on the rest.
    pub(super) fn propose_members(&mut self, leader: ServerId, members: Membership) -> bool {
        let Some(zab) = &self.nodes[&leader].zab else {
            return false;
        };
        let synced = zab.synced_learners(0).into_iter().map(|it| it.server);
        let may_propose = zab.next_zxid().is_some()
            && zab.pending_members().is_none()
            && QuorumRule::from(&members).is_quorum(synced.chain([leader]).collect());
        if may_propose {
            let payload = [].into();
            self.handle(leader, Input::ProposeMembers { members, payload });
        }
        may_propose
    }

    pub(crate) fn suggest(&mut self, id: ServerId, leader: ServerId) {
        self.handle(id, Input::Suggest { leader });
    }

    pub(crate) fn summary(&self, id: ServerId) -> Option<crate::summary::Summary> {
        self.nodes[&id].zab.as_ref().map(Zab::summary)
    }

    pub(crate) fn snapshots_of(&self, id: ServerId) -> Vec<SnapshotId> {
        self.nodes[&id]
            .disk
            .image
            .snapshots
            .keys()
            .copied()
            .collect()
    }
}
