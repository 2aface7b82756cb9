//! `MemoryDisk` against a model that copies whole files, and `check_disk` against single faults.

use crate::disks::{contents, write};
use proptest::prelude::*;
use std::assert_matches;
use std::collections::BTreeMap;
use wal::{Directory, Disk, DiskCheckError, DiskOp, File, FreeSpace};
use wal::{MemoryDisk, MemoryDiskError, check_disk};

#[derive(Clone, Default)]
struct State {
    names: BTreeMap<File, usize>,
    inodes: Vec<Vec<u8>>,
}

#[derive(Default)]
struct Model {
    now: State,
    durable: State,
}

impl Model {
    fn inode(&self, file: &File) -> Result<usize, MemoryDiskError> {
        let inode = self.now.names.get(file).copied();
        inode.ok_or_else(|| MemoryDiskError::Missing(file.clone()))
    }

    fn create(&mut self, file: File, length: usize) -> usize {
        let inode = self.now.inodes.len();
        self.now.names.insert(file, inode);
        self.now.inodes.push(vec![0; length]);
        self.durable.inodes.push(vec![0; length]);
        inode
    }

    fn run(&mut self, op: DiskOp) -> Result<Vec<u8>, MemoryDiskError> {
        match op {
            DiskOp::Allocate { file, bytes } => {
                let directory = file.directory;
                self.create(file, bytes as usize);
                self.run(DiskOp::SyncDirectory { directory })?;
            }
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => {
                let inode = self.inode(&file).unwrap_or_else(|_| self.create(file, 0));
                let all = &mut self.now.inodes[inode];
                for (at, byte) in (offset as usize..).zip(bytes) {
                    all.resize(all.len().max(at + 1), 0);
                    all[at] = byte;
                }
            }
            DiskOp::Sync { file } => {
                let inode = self.inode(&file)?;
                self.durable.inodes[inode] = self.now.inodes[inode].clone();
            }
            DiskOp::Truncate { file, bytes } => {
                let inode = self.inode(&file)?;
                self.now.inodes[inode].truncate(bytes as usize);
                self.run(DiskOp::Sync { file })?;
            }
            DiskOp::Rename { from, to } => {
                let inode = self.inode(&from)?;
                self.now.names.remove(&from);
                self.now.names.insert(to, inode);
            }
            DiskOp::Recycle { from, to } => drop(self.run(DiskOp::Rename { from, to })),
            DiskOp::Remove { file } => drop(self.now.names.remove(&file)),
            DiskOp::SyncDirectory { directory } => {
                let mut synced = self.now.names.clone();
                synced.retain(|file, _| file.directory == directory);
                (self.durable.names).retain(|file, _| file.directory != directory);
                self.durable.names.extend(synced);
            }
            DiskOp::Read {
                file,
                offset,
                bytes_max,
            } => {
                let all = self.inode(&file).map_or(&[][..], |it| &self.now.inodes[it]);
                let part = all.iter().skip(offset as usize).take(bytes_max as usize);
                return Ok(part.copied().collect());
            }
        }
        Ok(Vec::new())
    }
}

/// `None` cuts the power.
fn operations() -> impl Strategy<Value = Option<DiskOp>> {
    let directory = prop::sample::select(&[Directory::Log, Directory::Log, Directory::Data][..]);
    let parts = (
        0..14,
        directory,
        [0..2_u8, 0..2],
        0..8_u64,
        0..6_u32,
        1..=255_u8,
    );
    parts.prop_map(|(kind, directory, names, offset, bytes_max, byte)| {
        let [file, to] = names.map(|name| File {
            directory,
            name: name.to_string(),
        });
        Some(match kind {
            0 => DiskOp::Allocate {
                file,
                bytes: offset,
            },
            1 => DiskOp::Truncate {
                file,
                bytes: offset,
            },
            2 => DiskOp::Sync { file },
            3 => DiskOp::Rename { from: file, to },
            4 => DiskOp::Recycle { from: file, to },
            5 => DiskOp::Remove { file },
            6 => DiskOp::SyncDirectory { directory },
            7 => DiskOp::Read {
                file,
                offset,
                bytes_max,
            },
            8 => return None,
            _ => write(&file, offset, &vec![byte; bytes_max as usize]),
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_disk_in_memory_agrees_with_the_model(ops in prop::collection::vec(operations(), 0..80)) {
        let (mut disk, mut model) = (MemoryDisk::default(), Model::default());
        for op in ops {
            if let Some(op) = op {
                prop_assert_eq!(disk.run(&op), model.run(op));
            } else {
                disk.cut_power();
                model.now = model.durable.clone();
            }
            let State { names, inodes } = model.now.clone();
            let mut files = Vec::from_iter(names.into_iter().map(|(it, at)| (it, inodes[at].clone())));
            files.sort_by_key(|(file, _)| file.name.clone());
            prop_assert_eq!(&contents(&mut disk), &files);
            let lengths = files.into_iter().map(|(file, bytes)| (file, bytes.len() as u64));
            prop_assert_eq!(disk.list().unwrap(), Vec::from_iter(lengths));
        }
    }
}

type Answer = Result<Vec<u8>, MemoryDiskError>;

/// A disk whose operations go through a function.
struct Hooked<'h>(
    MemoryDisk,
    &'h mut dyn FnMut(&mut MemoryDisk, &DiskOp) -> Answer,
);

impl Disk for Hooked<'_> {
    type Error = MemoryDiskError;

    fn list(&mut self) -> Result<Vec<(File, u64)>, MemoryDiskError> {
        self.0.list()
    }

    fn run(&mut self, op: &DiskOp) -> Answer {
        (self.1)(&mut self.0, op)
    }
}

fn check(
    mut run: impl FnMut(&mut MemoryDisk, &DiskOp) -> Answer,
) -> Result<(), DiskCheckError<MemoryDiskError>> {
    check_disk(&mut Hooked(MemoryDisk::default(), &mut run), |it| {
        it.0.cut_power();
    })
}

/// The errors when one operation in `directory`, each in turn, goes through `fault`.
fn errors(
    directory: Directory,
    fault: fn(&mut MemoryDisk, &DiskOp) -> Answer,
) -> Vec<Option<DiskCheckError<MemoryDiskError>>> {
    let error = |faulty| {
        let mut count = 0;
        let outcome = check(|disk, op| {
            count += usize::from(op.directory() == directory);
            match count == faulty && op.directory() == directory {
                true => fault(disk, op),
                false => disk.run(op),
            }
        });
        (faulty <= count).then_some(outcome.err())
    };
    (1..).map_while(error).collect()
}

#[test]
fn the_check_notices_any_one_error_or_wrong_answer() {
    let fail = |disk: &mut MemoryDisk, op: &DiskOp| {
        let file = File {
            directory: op.directory(),
            name: "huge".into(),
        };
        disk.run(&DiskOp::Allocate {
            file,
            bytes: u64::MAX,
        })
    };
    for error in errors(Directory::Log, fail) {
        let Some(DiskCheckError::Failed { error, .. }) = error else {
            panic!("{error:?}");
        };
        assert_matches!(error, MemoryDiskError::TooLarge(_));
        assert!(!MemoryDisk::is_unreadable(&error));
    }
    let add_a_byte = |disk: &mut MemoryDisk, op: &DiskOp| Ok([disk.run(op)?, vec![1]].concat());
    let errors = errors(Directory::Data, add_a_byte);
    let unnoticed = errors.iter().filter(|it| it.is_none());
    assert_eq!(unnoticed.count(), 1, "write_vectored has no answer");
}

#[test]
fn each_rule_notices_a_skipped_change_in_either_directory() {
    let skip = |disk: &mut MemoryDisk, op: &DiskOp| disk.clone().run(op);
    for directory in [Directory::Log, Directory::Data] {
        let found = format!("{:?}", errors(directory, skip));
        for rule in [
            "Write creates",
            "Write changes only",
            "Write after the end",
            "Truncate shortens",
            "write_vectored",
            "Allocate replaces",
            "list returns",
            "Rename replaces",
            "Write after Rename",
            "Write after Remove",
            "a new file durable",
            "Sync makes all earlier writes",
            "Truncate makes",
            "Allocate makes",
            "a rename durable",
            "a removal durable",
        ] {
            assert!(found.contains(rule), "{directory:?}: {rule}");
        }
        let skip_sync = |disk: &mut MemoryDisk, op: &DiskOp| match op {
            DiskOp::Sync { .. } | DiskOp::SyncDirectory { .. } => Ok(Vec::new()),
            _ => disk.run(op),
        };
        assert_eq!(errors(directory, skip_sync).iter().flatten().count(), 5);
    }
}

#[test]
fn the_check_notices_mistakes_in_rare_cases() {
    for rule in [
        "never extends",
        "Truncate makes",
        "creates nothing",
        "Remove removes",
        "Read returns",
    ] {
        let outcome = check(|disk, op| {
            let lengths = BTreeMap::from_iter(disk.list()?);
            match (rule, op.clone()) {
                ("never extends", DiskOp::Truncate { file, bytes }) if bytes > lengths[&file] => {
                    disk.run(&write(&file, bytes - 1, &[0]))
                }
                ("Truncate makes", DiskOp::Truncate { file, bytes }) if bytes >= lengths[&file] => {
                    return Ok(Vec::new());
                }
                ("creates nothing", DiskOp::Read { file, .. }) => disk.run(&write(&file, 0, &[])),
                ("Remove removes", DiskOp::Remove { file }) => disk.run(&DiskOp::Sync { file }),
                ("Read returns", DiskOp::Read { file, offset, .. }) if offset > lengths[&file] => {
                    Err(MemoryDiskError::Missing(file))
                }
                _ => Ok(Vec::new()),
            }?;
            disk.run(op)
        });
        assert!(outcome.unwrap_err().to_string().contains(rule), "{rule}");
    }
}

#[test]
fn a_disk_may_remove_what_it_recycles_and_report_the_free_space_of_the_right_directory() {
    for reported in [None, Some(Directory::Log)] {
        let outcome = check(|disk, op| match op.clone() {
            DiskOp::Recycle { from, .. } => disk.run(&DiskOp::Remove { file: from }),
            DiskOp::SyncDirectory { directory } => {
                disk.run(op)?;
                Ok(FreeSpace::new(reported.unwrap_or(directory), 1, 9).to_bytes())
            }
            _ => disk.run(op),
        });
        assert_eq!(outcome.is_ok(), reported.is_none());
    }
}

#[test]
fn a_vectored_task_does_what_its_plain_task_does() {
    use wal::{Bytes, Chain, Epoch, Record, RecordBody, Ticket, Unread, Wal, Zxid};
    let (mut disk, config) = (MemoryDisk::default(), crate::support::harness::config());
    let (mut wal, _) = Wal::recover(config, &mut disk, 7, &mut Unread).unwrap();
    let (mut chain, mut copy, mut vectored) = (Chain::default(), disk.clone(), 0);
    let large = RecordBody::Txn(vec![7; 2 * Bytes::LARGE].into());
    for (counter, body) in (0..).zip([RecordBody::Marker, large]) {
        let record = Record::new(chain, Zxid::new(Epoch(1), counter), Zxid::ZERO, body);
        chain = record.chain;
        wal.try_append(Ticket(0), record).unwrap();
    }
    wal.flush();
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_vectored() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        let plain = task.clone().into_task();
        assert_eq!((task.lane(), task.id()), (plain.lane, plain.id));
        assert_eq!(task.is_sync(), matches!(plain.op, DiskOp::Sync { .. }));
        match &plain.op {
            DiskOp::Write { bytes, .. } => assert_eq!(task.write_length(), Some(bytes.len())),
            _ => assert_eq!(task.write_length(), None),
        }
        vectored += usize::from(!task.is_contiguous());
        assert_eq!(task.run(&mut disk), plain.run(&mut copy));
        assert!(contents(&mut disk) == contents(&mut copy));
        if let Some(id) = task.id() {
            wal.try_on_done(id, Vec::new()).unwrap();
        }
    }
    assert_eq!(vectored, 1);
}
