//! What an operator does to single nodes: deploys, drains, and mistakes with their volumes.

use super::hosts::server_id;
use super::report::Shown;
use super::{Checkable, Cluster};
use sim_environment::{Fault, IoFault, SimDisk};
use std::time::Duration;
use zab_node::{Directory, File, Input, Losses};

impl<M: Checkable> Cluster<M> {
    /// Shuts a node down, and restarts it with `M` in place of the version from
    /// [`super::ClusterBuilder::upgrading_from`].
    pub fn upgrade(&mut self, node: usize) {
        self.shut_down(node);
        self.record(format!("node {node} is upgraded"));
        (self.hosts[node].earlier, self.hosts[node].needs_upgrade) = (None, false);
        self.strike(Fault::Restart(node));
    }

    /// Undoes [`Cluster::upgrade`] in the same way.
    ///
    /// # Panics
    /// If the cluster has no earlier version.
    pub fn roll_back(&mut self, node: usize) {
        assert!(self.earlier.is_some(), "a rollback needs `upgrading_from`");
        self.shut_down(node);
        self.record(format!("node {node} is rolled back"));
        self.hosts[node].earlier = self.earlier;
        self.strike(Fault::Restart(node));
    }

    /// Passes [`Input::AvoidLeading`] to a node, unless that is down or paused.
    pub fn avoid_leading(&mut self, node: usize, avoids: bool) {
        self.check_node(node);
        if self.environment.is_active(node) {
            self.record(format!("node {node} avoids leading: {avoids}"));
            let check = self.step(node, Input::AvoidLeading(avoids));
            self.require(check);
            self.environment.wake(node);
        }
    }

    /// Lets no file of a node grow until [`Fault::Heal`].
    #[doc(hidden)]
    pub fn fill_disk(&mut self, node: usize) {
        self.check_node(node);
        self.record_as(Shown::Always, format!("** the disk of node {node} is full"));
        self.environment
            .disk(node)
            .set_io_fault(Some(IoFault::Full));
    }

    /// Restarts all nodes without a file of their logs, which returns after `time`, while they run.
    #[doc(hidden)]
    pub fn hide_files(&mut self, name: &str, time: Duration) {
        let (directory, name, all) = (Directory::Log, name.to_owned(), 0..self.hosts.len());
        self.record_as(
            Shown::Always,
            format!("** every `{name}` is hidden for {time:?}"),
        );
        let (file, mut hidden) = (File { directory, name }, Vec::new());
        for node in all.clone() {
            self.strike(Fault::Crash(node));
            hidden.push(self.environment.disk(node).files().remove(&file));
            self.environment.disk(node).put_file(&file, None);
        }
        self.strike(Fault::Heal);
        self.run_for(time);
        for (node, bytes) in all.zip(hidden) {
            self.environment.disk(node).put_file(&file, bytes);
        }
    }

    /// Kills all nodes, empties the disks of all but `survivor`, which must have every command, and
    /// refounds the cluster there.
    #[doc(hidden)]
    pub fn refound(&mut self, survivor: usize) {
        self.strike(Fault::Crash(survivor));
        for node in (0..self.hosts.len()).filter(|node| *node != survivor) {
            self.exchange_disk(node, SimDisk::default());
        }
        self.record_as(
            Shown::Always,
            format!("** node {survivor} refounds the cluster"),
        );
        let (me, wall) = (server_id(survivor), self.wall_time(survivor));
        let result = zab_node::refound(self.environment.disk(survivor), me, Losses::Refused, wall);
        let explain = |error| format!("recovery: node {survivor} cannot refound: {error}");
        self.require(result.map(drop).map_err(explain));
        self.strike(Fault::Heal);
    }

    /// Kills a node, and takes its disk away until [`Cluster::mount`]. After [`Fault::Restart`], it
    /// has an empty directory, and a members file that shows that it has served.
    ///
    /// The cluster cannot recover while a majority is without its disks.
    pub fn unmount(&mut self, node: usize) {
        self.check_node(node);
        if self.hosts[node].volume.is_none() {
            self.record_as(
                Shown::Always,
                format!("** the disk of node {node} is unmounted"),
            );
            self.hosts[node].volume = Some(self.exchange_disk(node, SimDisk::default()));
        }
    }

    /// Kills a node whose disk is unmounted, and gives that back. What it has written since is lost.
    pub fn mount(&mut self, node: usize) {
        self.check_node(node);
        if let Some(volume) = self.hosts[node].volume.take() {
            self.record_as(
                Shown::Always,
                format!("** the disk of node {node} is mounted"),
            );
            self.exchange_disk(node, volume);
            // A restart may take the state back.
            self.hosts[node].lost_commands = None;
        }
    }

    /// Kills a node, and returns the disk that it had.
    pub(super) fn exchange_disk(&mut self, node: usize, disk: SimDisk) -> SimDisk {
        self.environment.crash(node);
        self.run(0);
        let previous = self.environment.disk(node).clone();
        self.environment.disk(node).replace(disk);
        let host = &mut self.hosts[node];
        (host.is_damaged, host.settings.has_served) = (true, true);
        self.on_files_lost(node);
        previous
    }
}
