//! Takes backups and restores them. The files stay in the cluster's memory, where no fault strikes.

use super::observed::Observed;
use super::oracle::{Check, Entry};
use super::report::Shown;
use super::{Checkable, Cluster, Request};
use sim_environment::{Fault, SimDisk};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use zab_node::{Backup, Input, RequestId, StateMachine};

pub(super) struct Backups<M: StateMachine> {
    /// Each file, and the commands that led to it.
    files: BTreeMap<PathBuf, (Vec<u8>, Vec<Entry<M>>)>,
    /// The requests of [`Cluster::backup`]. A driver names its path later.
    paths: BTreeMap<RequestId, PathBuf>,
}

impl<M: StateMachine> Default for Backups<M> {
    fn default() -> Self {
        let (files, paths) = Default::default();
        Backups { files, paths }
    }
}

impl<M: Checkable> Cluster<M> {
    /// Asks a node for a backup, and keeps it under the name `path`, as a task's
    /// [`zab_driver::Handle::backup`] does. No real file is written.
    pub fn backup(&mut self, node: usize, path: impl Into<PathBuf>) -> RequestId {
        self.backups.paths.insert(self.next_id(), path.into());
        self.begin_backup(node)
    }

    /// Kills all nodes, empties their disks, restores a backup on `nodes`, and starts all again. The
    /// commands since the backup are lost, also to the cluster's checks.
    ///
    /// # Panics
    /// If there is no such backup, or `nodes` is empty.
    pub fn restore(&mut self, path: impl AsRef<Path>, nodes: &[usize]) {
        let (path, count) = (path.as_ref(), self.hosts.len());
        let first = *nodes.first().expect("a restore needs a node");
        nodes.iter().for_each(|node| self.check_node(*node));
        for node in 0..count {
            self.exchange_disk(node, SimDisk::default());
            self.hosts[node].volume = None;
        }
        self.oracle.go_back_to(self.stored_backup(path).1.clone());
        for node in 0..count {
            self.hosts[node].settings.members = self.hosts[first].settings.members.clone();
            self.on_files_lost(node);
        }
        for node in nodes {
            self.restore_disk(*node, path);
        }
        for node in 0..count {
            self.strike(Fault::Restart(node));
        }
    }

    /// Wipes a node's disk, if the cluster can bear that, and restores a backup there while the other
    /// nodes run.
    #[doc(hidden)]
    pub fn restore_by_mistake(&mut self, path: impl AsRef<Path>, node: usize) {
        if self.strike(Fault::WipeDisk(node)) {
            self.restore_disk(node, path.as_ref());
        }
    }

    /// The contents of a backup's file.
    #[doc(hidden)]
    pub fn backup_file(&self, path: impl AsRef<Path>) -> &[u8] {
        &self.stored_backup(path.as_ref()).0
    }

    pub(super) fn begin_backup(&mut self, node: usize) -> RequestId {
        let committed = self.oracle.history.len();
        self.record_request(node, format_args!("back up"));
        self.request(node, Request::Read { committed }, |id| Input::Backup { id })
    }

    pub(super) fn on_backup(
        &mut self,
        node: usize,
        (id, request): (RequestId, Request),
        backup: &Backup,
    ) -> Check {
        let count = self.oracle.count_at(backup.zxid());
        self.record(format!(
            "request {} saves the state after {count} commands",
            id.0
        ));
        if let Request::Read { committed } = request
            && count < committed
        {
            return Err(format!(
                "durability: {committed} commands were committed, but a later backup at node {node} holds {count}"
            ));
        }
        if let Some(path) = self.backups.paths.remove(&id) {
            self.store_backup(path, backup);
        }
        Ok(())
    }

    pub(super) fn store_backup(&mut self, path: PathBuf, backup: &Backup) {
        let mut file = Vec::new();
        let Ok(()) = backup.write(|bytes| {
            file.extend_from_slice(bytes);
            Ok::<(), Infallible>(())
        });
        let commands = self.oracle.history[..self.oracle.count_at(backup.zxid())].to_vec();
        self.backups.files.insert(path, (file, commands));
    }

    fn stored_backup(&self, path: &Path) -> &(Vec<u8>, Vec<Entry<M>>) {
        let backup = self.backups.files.get(path);
        backup.unwrap_or_else(|| panic!("no backup was stored as {}", path.display()))
    }

    fn restore_disk(&mut self, node: usize, path: &Path) {
        self.record_as(
            Shown::Always,
            format!("** node {node} is restored from {}", path.display()),
        );
        let (mut settings, mut disk) = (self.hosts[node].settings.clone(), SimDisk::default());
        settings.seed = self.environment.random_seed();
        let (file, wall) = (self.backup_file(path), self.wall_time(node));
        let restored = zab_node::restore::<Observed<M>, _>(&settings, &mut disk, file, wall);
        self.require(
            restored.map_err(|error| format!("snapshot: node {node} cannot be restored: {error}")),
        );
        self.environment.disk(node).replace(disk);
    }
}
