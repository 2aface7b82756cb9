//! Rebuilds the tree and its sessions from Apache's snapshots and logs. [`Adoption`] builds the
//! tree, and reports an inconsistent record as a [`Misfit`]. [`Order`] skips the transactions up to
//! the snapshot's zxid, and detects gaps in those after ("behind") it.

use super::compressed::{APACHE_MAGIC, decompress, may_begin_with};
use super::directory::ApacheFiles;
use super::{MoveError, Unusable};
use apache_files::{LogReader, Order, logs_after, read_snapshot};
use replica::StoredState;
use session::Sessions;
use std::path::{Path, PathBuf};
use text_file::read_if;
use vivarium_log::Log;
use zk_types::{SessionId, Txn, TxnHeader, Zxid, mutant};
use znode_tree::{Adoption, Misfit, TreeConfig};

/// The state that has been rebuilt so far.
struct Loader {
    tree: Adoption,
    sessions: Sessions,
    /// The last digest in Apache's files, with its zxid.
    digest: Option<(Zxid, u64)>,
    /// The last write of which the snapshot may hold a part.
    snapshot_end: Zxid,
    /// The last transaction in the logs that were read, whether or not the snapshot has it.
    last_logged: Zxid,
    /// The last file that was read, and where its last record begins.
    last_record: (PathBuf, u64),
}

pub(crate) fn read_snapshot_only(
    path: &Path,
    file: &[u8],
    log: Log,
) -> Result<StoredState, MoveError> {
    let (loader, last) = Loader::from_snapshot(path, file).map_err(Unusable::of(path))?;
    loader.finish(last, log)
}

/// Reads the newest valid snapshot and replays the log after it. Unless `accepts_fuzzy`, the log
/// must reach the snapshot's end.
pub(crate) fn read(
    files: &ApacheFiles,
    accepts_fuzzy: bool,
    log: Log,
) -> Result<StoredState, MoveError> {
    let Some((newest, newest_path)) = files.snapshots.last() else {
        return read_logs_only(files, log);
    };
    let (snapshot, mut loader, snapshot_last) = newest_valid(files, log)?;
    if files.logs.is_empty() && !files.has_all_logs {
        log.warn(
            "there is only a snapshot and no transaction log, so any writes after that snapshot are missing; if the \
             old server has a dataLogDir, move the result away and import again, with dataLogDir in the config \
             file or with --log-dir",
        );
    }
    // Replay begins at the zxid in the name: the snapshot may lack any part of a later write.
    let mut order = Order::behind(snapshot);
    let starts: Vec<Zxid> = files.logs.iter().map(|(first, _)| *first).collect();
    let unneeded = starts.len() - logs_after(snapshot, &starts).len();
    for (_, path) in &files.logs[unneeded..] {
        loader.replay_file(path, &mut order, log)?;
    }
    if files.lacks_logs_after(loader.last_logged) {
        return Err(MoveError::NoLog(files.directory.clone()));
    }
    if !order.reaches(*newest) {
        let why = Unusable::NotReached(order.last());
        return Err(Unusable::of(newest_path)(why));
    }
    let (replayed, end) = (order.last(), loader.snapshot_end);
    if replayed >= end {
        return loader.finish(replayed, log);
    }
    mutant!("fuzzy-snapshot-imported", accepts_fuzzy = true);
    if !accepts_fuzzy {
        return Err(MoveError::FuzzySnapshot { end, replayed });
    }
    log.warn(format_args!(
        "the snapshot ends at zxid {end}, but no transaction log has the writes after {replayed}; if clients wrote \
         while Apache took the snapshot, the result may hold part of a multi, or a write without an earlier one; \
         check the data, or move the result away and import a stopped server's snapshots and logs"
    ));
    // A digest that differs would be blamed on Apache's leader.
    loader.digest = None;
    // With an earlier zxid, new writes could reuse those of the imported znodes.
    loader.finish(snapshot_last, log)
}

/// Reads the logs of a server without a snapshot. Version 3.4 writes its first snapshot only after
/// tens of thousands of transactions, and purges no log until then.
fn read_logs_only(files: &ApacheFiles, log: Log) -> Result<StoredState, MoveError> {
    // Reject a bare dataLogDir, which has no epoch files and often lacks its oldest logs. A
    // standalone server stays in epoch 0, where the first zxid shows whether logs are missing.
    let first = files.logs.first().map(|(first, _)| first.epoch());
    if first.is_none_or(|first| first > files.accepted) {
        return Err(MoveError::NoSnapshot(files.directory.clone()));
    }
    log.info("there is no snapshot yet: reads the logs from the first transaction on");
    let mut loader = Loader {
        tree: Adoption::without_snapshot(TreeConfig::new(rand::random())),
        sessions: Sessions::new(),
        digest: None,
        snapshot_end: Zxid::ZERO,
        last_logged: Zxid::ZERO,
        last_record: (files.directory.clone(), 0),
    };
    let mut order = Order::behind(Zxid::ZERO);
    for (_, path) in &files.logs {
        loader.replay_file(path, &mut order, log)?;
    }
    loader.finish(order.last(), log)
}

/// The newest valid snapshot: the zxid in its name, its contents, and its last zxid. Apache writes
/// snapshots in place, so a crash leaves incomplete files.
fn newest_valid(files: &ApacheFiles, log: Log) -> Result<(Zxid, Loader, Zxid), MoveError> {
    let mut first_failure = None;
    for (zxid, path) in files.snapshots.iter().rev() {
        let file = read_if(path, |beginning| may_begin_with(beginning, &[APACHE_MAGIC]));
        let file = file.map_err(MoveError::file("read", path))?;
        match Loader::from_snapshot(path, &file) {
            Ok((loader, last)) => return Ok((*zxid, loader, last)),
            Err(why) => {
                let path = path.display();
                log.warn(format_args!("{path}: {why}; trying an older snapshot"));
                first_failure.get_or_insert(why);
            }
        }
    }
    Err(match (first_failure, files.snapshots.last()) {
        (Some(why), Some((_, newest))) => Unusable::of(newest)(why),
        _ => MoveError::NoSnapshot(files.directory.clone()),
    })
}

impl Loader {
    /// Loads a snapshot. Also returns its last zxid, which may be the start of an epoch.
    fn from_snapshot(path: &Path, file: &[u8]) -> Result<(Loader, Zxid), Unusable> {
        let contents = decompress(file)?;
        let (head, mut nodes) = read_snapshot(&contents)?;
        let mut tree = Adoption::new(TreeConfig::new(rand::random()));
        let (mut offset, mut latest) = (nodes.offset(), Zxid::ZERO);
        while let Some(node) = nodes.next() {
            let node = node?;
            let acl = head.access.get(node.access);
            // This znode's zxid comes from a config file, even if there never was a write.
            if &*node.path != "/zookeeper/config" {
                latest = latest.max(node.stat.mzxid).max(node.stat.pzxid);
            }
            tree.add(&node.path, node.data, acl.as_deref(), &node.stat)
                .map_err(|misfit| Unusable::Misfit { offset, misfit })?;
            offset = nodes.offset();
        }
        let trailer = nodes.finish()?;
        // Releases before 3.9 state the last zxid only with the digest, and those before 3.6 never.
        let stated = trailer.last_zxid.or(trailer.digest.map(|(zxid, _)| zxid));
        // The start of an epoch is not a write, and no log has it.
        let snapshot_end = stated.filter(|zxid| zxid.counter() > 0).unwrap_or(latest);
        let loader = Loader {
            tree,
            sessions: Sessions::from_entries(head.sessions),
            digest: trailer.digest,
            snapshot_end,
            last_logged: Zxid::ZERO,
            last_record: (path.to_path_buf(), offset),
        };
        Ok((loader, snapshot_end.max(stated.unwrap_or(Zxid::ZERO))))
    }

    /// Replays the transactions of a log file that come after the snapshot.
    fn replay_file(&mut self, path: &Path, order: &mut Order, log: Log) -> Result<(), MoveError> {
        let file = read_if(path, |beginning| LogReader::new(beginning).is_ok());
        let file = file.map_err(MoveError::file("read", path))?;
        self.replay(path, &file, order, log)
            .map_err(Unusable::of(path))
    }

    fn replay(
        &mut self,
        path: &Path,
        file: &[u8],
        order: &mut Order,
        log: Log,
    ) -> Result<(), Unusable> {
        let mut entries = LogReader::new(file)?;
        for entry in &mut entries {
            let entry = entry?;
            let (zxid, offset) = (entry.header.zxid, entry.offset);
            self.last_logged = self.last_logged.max(zxid);
            if order.admit(zxid)? {
                self.apply(&entry.header, &entry.txn)
                    .map_err(|misfit| Unusable::Misfit { offset, misfit })?;
                self.last_record = (path.to_path_buf(), offset);
                self.digest = entry.digest.map(|digest| (zxid, digest)).or(self.digest);
            }
        }
        if let Some(torn) = entries.torn() {
            log.warn(format_args!(
                "{}: {torn}, as after a crash: it was never acknowledged, and is left out",
                path.display()
            ));
        }
        Ok(())
    }

    fn apply(&mut self, header: &TxnHeader, txn: &Txn) -> Result<(), Misfit> {
        if let Txn::CreateSession { timeout_ms } = txn {
            self.sessions.open(header.session, *timeout_ms);
        }
        self.tree.replay(header, txn)?;
        if let Txn::CloseSession { .. } = txn {
            self.sessions.close(header.session);
        }
        Ok(())
    }

    fn finish(self, last: Zxid, log: Log) -> Result<StoredState, MoveError> {
        let digest = self.tree.digest();
        match self.digest {
            Some((zxid, recorded)) if zxid == last && recorded != digest => log.warn(format_args!(
                "the tree's digest behind {last} is {digest:x} here and {recorded:x} in Apache's files. Apache's leader \
                 notes wrong digests for a while behind a multi that failed. To be sure, start all old servers again, \
                 stop them, move the result of this import away, and import the data of the one that led: it began \
                 with a snapshot, whose digest is right"
            )),
            Some(_) | None => {}
        }
        let Loader {
            tree,
            sessions,
            last_record: (path, offset),
            ..
        } = self;
        let is_session = |session: SessionId| sessions.contains(session);
        let tree = tree
            .finish(last, is_session)
            .map_err(|misfit| Unusable::of(&path)(Unusable::Misfit { offset, misfit }))?;
        Ok(StoredState::new(tree, sessions))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use apache_files::{OPEN_ACCESS, SnapshotWriter};
    use std::assert_matches;
    use std::fs;
    use vivarium_log::Level;
    use zk_types::{Acl, StoredStat};

    #[test]
    fn a_snapshot_that_ends_after_its_log_must_be_accepted() {
        let last_zxid = |name: &str, accepts_fuzzy| {
            let acls = std::iter::empty::<(i64, &[Acl])>();
            let mut snapshot = SnapshotWriter::new(std::iter::empty(), acls);
            for path in ["/", "/zookeeper"] {
                snapshot.node(path, None, OPEN_ACCESS, &StoredStat::default());
            }
            let directory = tempfile::tempdir().unwrap();
            fs::write(directory.path().join(name), snapshot.finish(Zxid(7), 1)).unwrap();
            let files = ApacheFiles::list(directory.path(), None).unwrap();
            read(&files, accepts_fuzzy, Log::new(Level::Error)).map(|it| it.tree.last_zxid())
        };
        let refused = last_zxid("snapshot.5", false);
        assert_matches!(refused, Err(MoveError::FuzzySnapshot { .. }));
        assert_eq!(last_zxid("snapshot.5", true).unwrap(), Zxid(7));
        assert_eq!(last_zxid("snapshot.7", false).unwrap(), Zxid(7));
    }

    #[cfg(mutants)]
    #[test]
    fn mutants_are_killed() {
        zk_types::activate_mutant("fuzzy-snapshot-imported");
        let outcome = std::panic::catch_unwind(a_snapshot_that_ends_after_its_log_must_be_accepted);
        zk_types::activate_mutant("");
        assert!(outcome.is_err(), "the mutant survives");
        println!("fuzzy-snapshot-imported: killed");
    }
}
