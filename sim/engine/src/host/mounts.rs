//! Starts a server while one of its volumes is not mounted, and checks that it does not run with
//! partial data. Also gives a server a new log disk, and checks the advice for that.

use super::{Context, Host, Step};
use crate::{advice, panics};
use replica::{Replica, Settings, StartError};
use sim_environment::{DiskError, SimDisk};
use sim_model::image::newest_slot;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::Crash;
use sim_script::names::server_name;
use wal::{Directory, Disk, DiskOp, File, Wal};

#[derive(Clone)]
pub(crate) enum Unmounted {
    /// One of two volumes is missing, and the server must not run. The volume's files stay in the
    /// host's disk, hidden from the server.
    Directory(Directory),
    /// The next start has a new, empty log directory.
    NewLog,
}

/// A disk on which one directory is an empty mount point.
struct PartialDisk<'d> {
    mounted: &'d mut SimDisk,
    missing: Directory,
    mount_point: SimDisk,
}

impl Disk for PartialDisk<'_> {
    type Error = DiskError;

    fn is_unreadable(error: &DiskError) -> bool {
        <SimDisk as Disk>::is_unreadable(error)
    }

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
    /// Whether no fault keeps the server's own files from it.
    pub(crate) fn has_own_files(&self) -> bool {
        self.refusal.is_none() && self.unmounted.is_none() && self.mistake.is_none()
    }

    /// Whether a volume has returned after the server had made new files without it. Its promise
    /// and its records are then outdated.
    pub(super) fn has_mixed_directories(&self) -> bool {
        let owner = |name| {
            let bytes = self.disk.durable_file(&self.disk.durable_named(name)?)?;
            newest_slot(bytes, b"VIVIDENT", 0).ok()
        };
        let owners = owner("identity").zip(owner("log-identity"));
        let is_mixed = owners.is_some_and(|(log, snapshots)| log != snapshots);
        if is_mixed {
            Rule::OwnDisk.checked();
        }
        is_mixed
    }

    /// The server must refuse to start, unless the mounted volume alone has its whole history, or
    /// names another voter to wait for. It is stopped again in any case, and the other oracles check
    /// what it has done to the mounted volume.
    ///
    /// A server with peers gets here only with `datadir.autocreate=false`, with which the shell
    /// refuses before recovery.
    pub(super) fn start_without(
        &mut self,
        missing: Directory,
        settings: Settings,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let (now, name) = (cx.queue.now(), server_name(self.index));
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let stopped = Step::Crashes(Crash::process().back_after(cx.settings.tick));
        if self.lists_other_voters() {
            let text = "refuses to start: a directory is missing, and may not be created";
            cx.notes.add(now, name, text.to_owned());
            return Ok(stopped);
        }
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
            Ok(Ok(mut partial)) => {
                let me = partial.config().me;
                let knows_a_peer = partial.members().voters().any(|(id, _)| id != me);
                if knows_a_peer && !partial.hooks().is_whole() {
                    let text = "would wait without its data for a voter that its log names";
                    cx.notes.add(now, name, text.to_owned());
                    return Ok(stopped);
                }
                let complete = Replica::start(settings, &mut whole, local, wall);
                if complete.is_ok_and(|complete| complete.summary().last > partial.summary().last) {
                    let seen = "starts from an empty mount point, without part of its history";
                    return Err(violation(Rule::OwnDisk, seen));
                }
                "could start without its unmounted volume".to_owned()
            }
        };
        cx.notes.add(now, name, text);
        Ok(stopped)
    }

    /// Starts the server with its log in the snapshot directory, and moves the files that its error
    /// message names. It must then recover what it would have without the new disk. All that
    /// happens on copies, because the host's own disk already is the correct result.
    pub(super) fn add_log_disk(
        &self,
        settings: &Settings,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let (now, name) = (cx.queue.now(), server_name(self.index));
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let recover = |disk: &mut SimDisk| {
            let replica = Replica::start(settings.clone(), disk, local, wall)?;
            let history = Wal::identity(disk).and_then(|identity| {
                identity
                    .map(|identity| Wal::read_history(disk, identity))
                    .transpose()
            });
            let (summary, history) = (replica.summary(), history.map_err(StartError::Recovery)?);
            Ok::<_, StartError<DiskError>>((
                summary.last,
                summary.accepted,
                summary.standing,
                history,
            ))
        };
        let mut disk = self.disk.clone();
        disk.stop_faults();
        disk.crash_after(None);
        let Some(expected) = recover(&mut disk.clone())
            .ok()
            .filter(|_| disk.has_promise())
        else {
            return Ok(());
        };
        Rule::RefusalAdvice.checked();
        disk.move_files(Directory::Log, Directory::Data, |_| true);
        let Err(error) = recover(&mut disk) else {
            return Err(Rule::RefusalAdvice.violated_by(self.index, "starts without its log"));
        };
        let message = error.to_string();
        cx.notes
            .add(now, name, format!("refuses to start: {message}"));
        disk.move_files(Directory::Data, Directory::Log, |file| {
            advice::says_to_move(&message, file)
        });
        match recover(&mut disk) {
            Ok(found) if found == expected => Ok(()),
            Err(_) if disk.failed() == Some(DiskError::Full) => Ok(()),
            Ok(_) | Err(_) => {
                let what =
                    "lacks part of its data after the operator has moved the files that it named";
                Err(Rule::RefusalAdvice.violated_by(self.index, what))
            }
        }
    }
}
