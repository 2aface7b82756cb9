//! The scrub reports only corrupt files, sends them to no learner, and replaces them with a new snapshot.

use super::Oracles;
use crate::durability::DAMAGED;
use crate::image::is_snapshot;
use crate::observation::{Notice, Observation, Server};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::SimDisk;
use sim_script::names::server_name;
use wal::{DiskOp, DiskTask, File};
use xxhash_rust::xxh3::xxh3_64;
use zk_types::SnapshotId;

#[derive(Clone, Default)]
pub(super) struct Scrub {
    /// Whether a file of its disk was ever corrupted, or could not be read.
    pub(super) has_cause: bool,
    has_reported: bool,
    /// The files that it has reported since its last snapshot, and that snapshot.
    reported: Vec<(File, Option<SnapshotId>)>,
}

impl Scrub {
    pub(super) fn started(&mut self) {
        self.reported.clear();
    }
}

/// Whether the file ends with the hash of the bytes before.
fn is_intact(disk: &SimDisk, snapshot: &File) -> bool {
    let parts = disk
        .durable_file(snapshot)
        .and_then(<[u8]>::split_last_chunk);
    parts.is_some_and(|(bytes, hash)| xxh3_64(bytes).to_be_bytes() == *hash)
}

impl Oracles {
    pub fn scrub_read_failed(&mut self, server: usize) {
        self.scrubs[server].has_cause = true;
    }

    pub(crate) fn check_scrub_notice(
        &mut self,
        server: usize,
        observed: &Observation<'_>,
        notice: Notice<'_>,
    ) -> Result<(), Violation> {
        let scrub = &mut self.scrubs[server];
        if let Notice::SnapshotTaken { .. } | Notice::FilesSetAside = notice {
            scrub.reported.clear();
        } else if let Notice::FileCorrupt(file) = notice {
            if !scrub.has_cause {
                let seen = format!("{} reports {}", server_name(server), file.name);
                return Err(Rule::AccurateScrub.violated(seen).server(server));
            }
            scrub
                .reported
                .push((file.clone(), observed.newest_snapshot));
            scrub.has_reported = true;
            Rule::ScrubRepair.checked();
        }
        Ok(())
    }

    /// Checks a disk operation that a server requests.
    pub fn check_snapshot_read(
        &self,
        server: usize,
        task: &DiskTask,
        disk: &SimDisk,
    ) -> Result<(), Violation> {
        let DiskOp::Read { file, .. } = &task.op else {
            return Ok(());
        };
        let scrub = &self.scrubs[server];
        if task.is_scrub() {
            if scrub.has_cause {
                Rule::AccurateScrub.excused(DAMAGED);
            } else {
                Rule::AccurateScrub.checked();
            }
            return Ok(());
        }
        if scrub.has_reported {
            Rule::Quarantine.checked();
        }
        if scrub.reported.iter().any(|(corrupt, _)| corrupt == file)
            && is_snapshot(&file.name)
            && !is_intact(disk, file)
        {
            let seen = format!("{} reads {} for a learner", server_name(server), file.name);
            return Err(Rule::Quarantine.violated(seen).server(server));
        }
        Ok(())
    }

    /// Which server of a run with scrubbing still needs a new snapshot.
    pub fn unrepaired<S: Server>(&self, hosts: &[S]) -> Option<String> {
        let needs_one = |(host, scrub): (&S, &Scrub)| {
            let newest = host.observe().and_then(|observed| observed.newest_snapshot);
            let is_corrupt = |id| !is_intact(host.disk(), &wal::snapshot_file(id));
            newest.is_some_and(is_corrupt) || scrub.reported.iter().any(|(_, then)| *then == newest)
        };
        let server = hosts.iter().zip(&self.scrubs).position(needs_one)?;
        Some(format!("{} needs a corrupt file", server_name(server)))
    }
}
