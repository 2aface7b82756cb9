//! Starts a server while one of its volumes is not mounted, and checks that it does not run with partial data.

use super::{Context, Host, Step};
use crate::panics;
use replica::{Replica, Settings};
use sim_core::internal::{DiskError, SimDisk};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::Crash;
use sim_script::names::server_name;
use wal::{Directory, Disk, DiskOp, File};

#[derive(Clone)]
pub(crate) enum Unmounted {
    /// One of two volumes is missing. Its files stay in the host's disk, hidden from the server.
    Directory(Directory),
    /// The only volume is missing, and the host's disk stands for the mount point.
    Volume(Box<SimDisk>),
    /// That volume is mounted again at the next start.
    Returning(Box<SimDisk>),
}

/// A disk on which one directory is an empty mount point.
struct PartialDisk<'d> {
    mounted: &'d mut SimDisk,
    missing: Directory,
    mount_point: SimDisk,
}

impl Disk for PartialDisk<'_> {
    type Error = DiskError;

    fn list(&mut self) -> Result<Vec<(File, u64)>, DiskError> {
        let mut files = self.mounted.list()?;
        files.retain(|(file, _)| file.directory != self.missing);
        files.extend(self.mount_point.list()?);
        Ok(files)
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        let directory = match op {
            DiskOp::SyncDirectory { directory } => *directory,
            DiskOp::Write { file, .. }
            | DiskOp::Read { file, .. }
            | DiskOp::Allocate { file, .. }
            | DiskOp::Truncate { file, .. }
            | DiskOp::Sync { file }
            | DiskOp::Remove { file }
            | DiskOp::Rename { from: file, .. }
            | DiskOp::Recycle { from: file, .. } => file.directory,
        };
        if directory == self.missing {
            self.mount_point.run(op)
        } else {
            self.mounted.run(op)
        }
    }
}

impl Host {
    /// The server must refuse to start, unless the mounted volume alone has its whole history. Either way it is stopped
    /// again, and the other oracles check what it has done to the mounted volume.
    pub(super) fn start_without(
        &mut self,
        missing: Directory,
        settings: Settings,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let (now, name) = (cx.queue.now(), server_name(self.index));
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let mut whole = self.disk.clone();
        let disk = &mut PartialDisk {
            mounted: &mut self.disk,
            missing,
            mount_point: SimDisk::default(),
        };
        let started = panics::catch(|| Replica::start(settings.clone(), disk, local, wall));
        self.disk.crash_after(None);
        let violation =
            |rule: Rule, seen: &str| rule.violated(format!("{name} {seen}")).server(self.index);
        Rule::OwnDisk.checked();
        let text = match started {
            Err(panic) => {
                let seen = format!("panicked during recovery: {panic}");
                return Err(violation(Rule::NoServerPanic, &seen));
            }
            Ok(Err(error)) => format!("refuses to start: {error}"),
            Ok(Ok(partial)) => {
                let complete = Replica::start(settings, &mut whole, local, wall);
                if complete.is_ok_and(|complete| complete.summary().last > partial.summary().last) {
                    let seen = "starts from an empty mount point, without part of its history";
                    return Err(violation(Rule::OwnDisk, seen));
                }
                "could start without its unmounted volume".to_owned()
            }
        };
        cx.notes.add(now, name, text);
        Ok(Step::Crashes(Crash::process().back_after(cx.settings.tick)))
    }
}
