//! What an operator does to single nodes: deploys, drains, and volumes that are not mounted.

use super::report::Shown;
use super::{Checkable, Cluster};
use sim_environment::{Fault, IoFault, SimDisk};
use zab_node::Input;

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
