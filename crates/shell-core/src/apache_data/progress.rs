//! How far Apache's files have come, and whether that shows a new run. Deleting, copying or
//! renaming files cannot add to it, as it could to a list of names or modification times.

use super::{entries, name_of};
use apache_files::{FileName, LogReader, read_epoch, read_snapshot};
use replica::{Moment, ReadStateError, Replayed, transaction_of};
use std::path::{Path, PathBuf};
use std::{fs, io};
use wal_fs::FileDisk;
use xxhash_rust::xxh3::xxh3_64;
use zk_types::Zxid;
use znode_tree::TreeConfig;

/// A transaction. Time comes first, because both products use the same zxids after a rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stamp {
    time: i64,
    zxid: Zxid,
}

/// What Apache has left under one name in `dataDir` and `dataLogDir`.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) place: &'static str,
    /// The logs and snapshots, oldest first.
    pub(super) files: Vec<(Zxid, PathBuf)>,
    /// The highest of any transaction, file name or epoch.
    pub(super) zxid: Zxid,
    pub(super) last: Option<Stamp>,
    pub(super) is_readable: bool,
}

impl Progress {
    pub(super) fn read(directories: [&Path; 2], place: &'static str) -> Progress {
        let directories = directories.map(|it| it.join(place));
        let mut is_readable = !directories.iter().any(|it| has_failed(&fs::read_dir(it)));
        let mut read = |path: &Path| {
            let bytes = fs::read(path);
            is_readable &= !has_failed(&bytes);
            bytes.ok()
        };
        let (mut logs, mut snapshots) = (Vec::new(), Vec::new());
        for path in directories.iter().flat_map(|it| entries(it)) {
            match FileName::parse(&name_of(&path)) {
                Some(FileName::Log(zxid)) => logs.push((zxid, path)),
                Some(FileName::Snapshot(zxid, _)) => snapshots.push((zxid, path)),
                None => {}
            }
        }
        logs.sort();
        // The newest log may be empty after a crash.
        let logged = logs.iter().rev().find_map(|it| last_logged(&read(&it.1)?));
        let end = logged.map_or(Zxid::ZERO, |it| it.zxid);
        // A follower that was far behind has the latest writes only in a snapshot.
        let snapshot = snapshots.iter().max().filter(|it| it.0 > end);
        let last = logged.max(snapshot.and_then(|it| last_modified(&read(&it.1)?)));
        let epoch = read(&directories[0].join("currentEpoch")).and_then(|it| read_epoch(&it));
        let epoch = Zxid(u64::from(epoch.unwrap_or_default().0) << 32);
        let mut files = [logs, snapshots].concat();
        files.sort();
        files.dedup();
        Progress {
            place,
            zxid: files.iter().map(|it| it.0).fold(end.max(epoch), Zxid::max),
            files,
            last,
            is_readable,
        }
    }

    fn time(&self) -> i64 {
        self.last.map_or(0, |it| it.time)
    }
}

fn has_failed<T>(outcome: &io::Result<T>) -> bool {
    use io::ErrorKind::{NotADirectory, NotFound};
    matches!(outcome, Err(error) if !matches!(error.kind(), NotFound | NotADirectory))
}

fn last_logged(file: &[u8]) -> Option<Stamp> {
    let entry = LogReader::new(file).ok()?.map_while(Result::ok).last()?;
    let (time, zxid) = (entry.header.time.0, entry.header.zxid);
    Some(Stamp { time, zxid })
}

fn last_modified(snapshot: &[u8]) -> Option<Stamp> {
    let nodes = read_snapshot(snapshot).ok()?.1.map_while(Result::ok);
    let changes = nodes.map(|node| (node.stat.mtime.0, node.stat.mzxid));
    changes.map(|(time, zxid)| Stamp { time, zxid }).max()
}

/// The progress that a server has accepted; see `docs/formats/apache-seen.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    zxid: Zxid,
    time: i64,
    recorded_at: i64,
}

impl Seen {
    pub(super) fn nothing(now: i64) -> Seen {
        Seen {
            zxid: Zxid::ZERO,
            time: 0,
            recorded_at: now,
        }
    }

    pub(super) fn with(mut self, found: &Progress) -> Seen {
        self.zxid = self.zxid.max(found.zxid);
        self.time = self.time.max(found.time());
        self
    }

    /// A new epoch shows a run whatever the clocks say. A late transaction shows one even if
    /// Apache began again with an empty directory.
    pub(super) fn is_behind(self, found: &Progress) -> bool {
        let is_later = found.time() > self.time;
        // Such as a log that was kept elsewhere at the time.
        let existed = is_later && found.time() <= self.recorded_at;
        found.zxid.epoch() > self.zxid.epoch() || !existed && (is_later || found.zxid > self.zxid)
    }

    pub(super) fn text(self) -> String {
        let fields = format!("1 {:x} {} {}", self.zxid.0, self.time, self.recorded_at);
        format!("{fields} {:016x}\n", xxh3_64(fields.as_bytes()))
    }

    pub(super) fn parse(text: &str) -> Option<Seen> {
        let mut fields = text.split(' ').skip(1);
        let seen = Seen {
            zxid: Zxid(u64::from_str_radix(fields.next()?, 16).ok()?),
            time: fields.next()?.parse().ok()?,
            recorded_at: fields.next()?.parse().ok()?,
        };
        (seen.text() == text).then_some(seen)
    }
}

/// The server's own last transaction.
#[derive(Clone, Copy, Debug)]
pub(super) enum OwnLast {
    Nothing,
    LoggedAt(i64),
    /// The snapshot's zxid, and the time of its newest znode. Later transactions, such as the end
    /// of a session, leave no time there.
    InSnapshot(Stamp),
}

impl OwnLast {
    /// `None` if the files are unusable, which recovery reports or repairs.
    pub(super) fn read(disk: &mut FileDisk) -> Option<OwnLast> {
        let (config, mut logged) = (TreeConfig::new(rand::random()), None);
        // No state has this zxid, so nothing is applied, and the outcome lists the ranges.
        let scanned = Replayed::read(disk, &config, Moment::Zxid(Zxid::ZERO), &mut |record| {
            logged = logged.max(transaction_of(record).map(|(header, _)| header.time.0));
        });
        let ranges = match scanned {
            Err(ReadStateError::Empty) => Vec::new(),
            scanned => scanned.ok()?.state.err()?,
        };
        if let Some(time) = logged {
            return Some(OwnLast::LoggedAt(time));
        }
        let Some(zxid) = ranges.last().map(|range| range.zxids.0) else {
            return Some(OwnLast::Nothing);
        };
        let replayed = Replayed::read(disk, &config, Moment::Latest, &mut |_| {});
        let (tree, mut time) = (replayed.ok()?.state.ok()?.state.tree, None);
        tree.each_stored(&mut |node| {
            if node.stat.czxid != Zxid::ZERO {
                time = time.max(Some(node.stat.mtime.0));
            }
        });
        let stamp = time.map(|time| Stamp { time, zxid });
        Some(stamp.map_or(OwnLast::Nothing, OwnLast::InSnapshot))
    }

    pub(super) fn is_behind(self, found: &Progress) -> bool {
        found.last.is_some_and(|last| match self {
            // Renaming is how an operator lets an empty server start.
            OwnLast::Nothing => found.place == super::IN_USE,
            OwnLast::LoggedAt(time) => last.time > time,
            OwnLast::InSnapshot(own) => last.time > own.time && last.zxid > own.zxid,
        })
    }
}
