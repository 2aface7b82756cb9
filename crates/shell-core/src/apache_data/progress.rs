//! How far Apache's files have come, and whether that shows a new run. Deleting, copying or
//! renaming files cannot add to it, as it could to a list of names or modification times.

use super::{differs, entries, has_hash, name_of, pieces};
use apache_files::{FileName, LastChange, read_epoch};
use replica::{Moment, ReadStateError, Replayed, transaction_of};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};
use wal_fs::FileDisk;
use xxhash_rust::xxh3::xxh3_64;
use zk_types::{SessionId, Txn, Zxid};
use znode_tree::TreeConfig;

/// A transaction. Time comes first, because both products use the same zxids after a rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stamp {
    pub(super) time: i64,
    pub(super) zxid: Zxid,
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
    /// The highest of any transaction. Unlike `zxid`, an election does not raise it.
    pub(super) written: Option<Zxid>,
    /// The files that no import has read as they are now.
    pub(super) changed: Vec<PathBuf>,
    pub(super) is_readable: bool,
}

impl Progress {
    /// Opens no file.
    pub(super) fn list(directories: [&Path; 2], place: &'static str) -> Progress {
        let directories = directories.map(|it| it.join(place));
        let paths = directories.iter().flat_map(|it| entries(it));
        let files = paths.filter_map(|path| {
            let name = FileName::parse(&name_of(&path))?;
            let (FileName::Log(zxid) | FileName::Snapshot(zxid, _)) = name;
            Some((zxid, path))
        });
        let mut files: Vec<_> = files.collect();
        files.sort();
        files.dedup();
        Progress {
            place,
            zxid: files.last().map_or(Zxid::ZERO, |it| it.0),
            files,
            last: None,
            written: None,
            changed: Vec::new(),
            is_readable: !directories.iter().any(|it| has_failed(&fs::read_dir(it))),
        }
    }

    /// Reads the newest of the listed files, each once. `imported` is the record of the import.
    pub(super) fn read(mut self, data_dir: &Path, imported: &str) -> Progress {
        let (mut hashes, mut is_readable) = (BTreeMap::new(), self.is_readable);
        let mut read = |path: &Path, mut search: LastChange| {
            let outcome = match has_hash(imported, path) {
                true => pieces::hash(path, Some(&mut search))
                    .map(|hash| _ = hashes.insert(path.to_path_buf(), hash)),
                false => pieces::each(path, |piece| search.push(piece)),
            };
            is_readable &= !has_failed(&outcome);
            let (time, zxid) = search.found()?;
            Some(Stamp { time: time.0, zxid })
        };
        let is_log =
            |path: &Path| matches!(FileName::parse(&name_of(path)), Some(FileName::Log(_)));
        // The newest log may be empty after a crash.
        let mut logs = self.files.iter().rev().filter(|it| is_log(&it.1));
        let logged = logs.find_map(|it| read(&it.1, LastChange::of_log()));
        let end = logged.map_or(Zxid::ZERO, |it| it.zxid);
        // A follower that was far behind has the latest writes only in a snapshot.
        let snapshot = self.files.iter().rfind(|it| !is_log(&it.1) && it.0 > end);
        self.last = logged.max(snapshot.and_then(|it| read(&it.1, LastChange::of_snapshot())));
        let stamped = [logged, self.last].map(|it| Some(it?.zxid));
        let known = stamped.into_iter().flatten().chain(snapshot.map(|it| it.0));
        self.written = known.filter(|zxid| zxid.counter() > 0).max();
        let mut epoch = 0;
        let outcome = pieces::each(&data_dir.join(self.place).join("currentEpoch"), |text| {
            epoch = read_epoch(text).unwrap_or_default().0;
            false
        });
        self.zxid = self.zxid.max(end).max(Zxid(u64::from(epoch) << 32));
        self.is_readable = is_readable && !has_failed(&outcome);
        let paths = self.files.iter().map(|it| &it.1);
        let changed = paths.filter(|it| differs(imported, it, hashes.get(*it).copied()));
        self.changed = changed.cloned().collect();
        self
    }

    fn time(&self) -> i64 {
        self.last.map_or(0, |it| it.time)
    }
}

fn has_failed<T>(outcome: &io::Result<T>) -> bool {
    use io::ErrorKind::{NotADirectory, NotFound};
    matches!(outcome, Err(error) if !matches!(error.kind(), NotFound | NotADirectory))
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
        with_checksum(&format!(
            "1 {:x} {} {}",
            self.zxid.0, self.time, self.recorded_at
        ))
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

/// The time at which a server first found none of Apache's files.
#[derive(Clone, Copy, Debug)]
pub(super) struct Absence(pub(super) i64);

impl Absence {
    /// Not a [`Seen`] of zeros: with that, 0.1.6 would refuse any old file that is copied back.
    pub(super) fn text(self) -> String {
        with_checksum(&format!("2 {}", self.0))
    }

    pub(super) fn parse(text: &str) -> Option<Absence> {
        let absence = Absence(text.split(' ').nth(1)?.parse().ok()?);
        (absence.text() == text).then_some(absence)
    }

    /// Whether files that have appeared since show a run of Apache that the server's data lacks.
    pub(super) fn is_behind(self, own: Own, found: &Progress) -> bool {
        // A server without data would serve an empty tree, however old the files are.
        let is_later = found.time() > self.0 || matches!(own.last, OwnLast::Nothing);
        // Apache's log may be elsewhere, so that only the epoch shows the run. But an epoch of
        // another history says nothing: old files from a backup may have any.
        let is_export = found.last.is_some() && found.last == own.newest_znode;
        is_later && own.last.is_behind(found) || is_export && found.zxid.epoch() > own.zxid.epoch()
    }
}

fn with_checksum(fields: &str) -> String {
    format!("{fields} {:016x}\n", xxh3_64(fields.as_bytes()))
}

/// How far the server's own data has come.
#[derive(Clone, Copy, Debug)]
pub(super) struct Own {
    pub(super) last: OwnLast,
    /// The last zxid and change that an export would have.
    pub(super) zxid: Zxid,
    pub(super) newest_znode: Option<Stamp>,
}

impl Own {
    /// `None` if the files are unusable, which recovery reports or repairs.
    pub(super) fn read(disk: &mut FileDisk) -> Option<Own> {
        let (config, mut logged) = (TreeConfig::new(rand::random()), None);
        // No state has this zxid, so nothing is applied, and the outcome lists the ranges.
        let scanned = Replayed::read(disk, &config, Moment::Zxid(Zxid::ZERO), &mut |record| {
            // A leader logs its switch to random passwords even if no client has ever come.
            let used = transaction_of(record).filter(|(header, txn)| {
                header.session != SessionId::NONE || !matches!(txn, Txn::Error(_))
            });
            logged = logged.max(used.map(|(header, _)| header.time.0));
        });
        let ranges = match scanned {
            Err(ReadStateError::Empty) => Vec::new(),
            scanned => scanned.ok()?.state.err()?,
        };
        let Some(base) = ranges.last().map(|range| range.zxids.0) else {
            return Some(Own {
                last: OwnLast::Nothing,
                zxid: Zxid::ZERO,
                newest_znode: None,
            });
        };
        let replayed = Replayed::read(disk, &config, Moment::Latest, &mut |_| {});
        let (tree, mut newest_znode) = (replayed.ok()?.state.ok()?.state.tree, None);
        tree.each_stored(&mut |node| {
            let (time, zxid) = (node.stat.mtime.0, node.stat.mzxid);
            // An export leaves out the members.
            if zxid != Zxid::ZERO && node.path != "/zookeeper/config" {
                newest_znode = newest_znode.max(Some(Stamp { time, zxid }));
            }
        });
        let last = match (logged, newest_znode) {
            (Some(time), _) => OwnLast::LoggedAt(time),
            (None, Some(Stamp { time, .. })) => OwnLast::InSnapshot(Stamp { time, zxid: base }),
            (None, None) => OwnLast::Nothing,
        };
        Some(Own {
            last,
            zxid: tree.last_zxid(),
            newest_znode,
        })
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
    pub(super) fn is_behind(self, found: &Progress) -> bool {
        found.last.is_some_and(|last| match self {
            // Renaming is how an operator lets an empty server start.
            OwnLast::Nothing => found.place == super::IN_USE,
            OwnLast::LoggedAt(time) => last.time > time,
            OwnLast::InSnapshot(own) => last.time > own.time && last.zxid > own.zxid,
        })
    }
}
