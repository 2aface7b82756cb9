//! Results of file operations, and their error messages.

use super::error::advice;
use super::*;
use crate::allocation;
use crate::data_directory::WhenMissing;
use std::cell::Cell;
use std::collections::BTreeMap;

fn disk() -> (tempfile::TempDir, FileDisk) {
    let home = tempfile::tempdir().unwrap();
    let log = home.path().join("log");
    let directories = DataDirectories::open(home.path(), &log, WhenMissing::Create).unwrap();
    (home, FileDisk::new(directories))
}

fn log_file(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.to_owned(),
    }
}

fn write(disk: &mut FileDisk, file: &File, offset: u64, bytes: &[u8]) {
    let op = DiskOp::Write {
        file: file.clone(),
        offset,
        bytes: bytes.to_vec(),
    };
    assert_eq!(disk.run(&op).unwrap(), b"");
}

fn read(disk: &mut FileDisk, file: &File, offset: u64, bytes_max: u32) -> Vec<u8> {
    disk.run(&DiskOp::Read {
        file: file.clone(),
        offset,
        bytes_max,
    })
    .unwrap()
}

#[test]
fn an_allocated_file_is_all_zeros_whatever_it_held_before() {
    // The large write makes the disk reserve the blocks instead of filling them.
    for held in [9_000, allocation::LARGE_SYNC_BYTES] {
        let (_home, mut disk) = disk();
        let file = log_file("segment");
        write(&mut disk, &file, 0, &vec![7; held.try_into().unwrap()]);
        let bytes = allocation::STEP_BYTES_MAX + 5;
        disk.run(&DiskOp::Allocate {
            file: file.clone(),
            bytes,
        })
        .unwrap();
        assert_eq!(disk.list().unwrap(), [(file.clone(), bytes)]);
        assert_eq!(read(&mut disk, &file, 8_000, 2_000), [0; 2_000]);
        assert_eq!(read(&mut disk, &file, bytes - 3, 100), [0; 3]);
    }
}

#[test]
fn reading_stops_at_the_end_and_finds_nothing_in_a_file_that_is_not_there() {
    let (_home, mut disk) = disk();
    let file = log_file("segment");
    assert_eq!(read(&mut disk, &file, 0, 10), b"");
    write(&mut disk, &file, 2, b"abc");
    assert_eq!(read(&mut disk, &file, 0, 10), b"\0\0abc");
    assert_eq!(read(&mut disk, &file, 99, 10), b"");
    assert_eq!(read(&mut disk, &file, 0, u32::MAX), b"\0\0abc");
}

#[test]
fn a_renamed_file_replaces_the_other_even_when_both_are_open_in_two_lanes() {
    let (_home, mut disk) = disk();
    let mut other_lane = disk.clone();
    let (spare, segment) = (log_file("spare"), log_file("segment"));
    write(&mut disk, &spare, 0, b"new");
    write(&mut other_lane, &segment, 0, b"old and longer");
    disk.run(&DiskOp::Rename {
        from: spare.clone(),
        to: segment.clone(),
    })
    .unwrap();
    assert_eq!(read(&mut other_lane, &segment, 0, 100), b"new");
    assert_eq!(read(&mut other_lane, &spare, 0, 100), b"");
    write(&mut other_lane, &segment, 3, b"er");
    assert_eq!(read(&mut disk, &segment, 0, 100), b"newer");
}

#[test]
fn truncate_shortens_a_file_and_never_grows_it() {
    let (_home, mut disk) = disk();
    let file = log_file("snapshot");
    let length = 2 * TRUNCATE_STEP_BYTES + 5;
    write(&mut disk, &file, length - 1, b"x");
    for (bytes, left) in [(length, length), (3, 3), (9, 3)] {
        let file = file.clone();
        disk.run(&DiskOp::Truncate { file, bytes }).unwrap();
        assert_eq!(disk.list().unwrap()[0].1, left);
    }
    let file = log_file("missing");
    let missing = DiskOp::Truncate { file, bytes: 0 };
    assert!(disk.run(&missing).is_err());
}

#[test]
fn recycle_skips_a_missing_file_and_reuses_an_existing_one() {
    let (_home, mut disk) = disk();
    let recycle = DiskOp::Recycle {
        from: log_file("old"),
        to: log_file("new"),
    };
    disk.run(&recycle).unwrap();
    assert_eq!(disk.list().unwrap(), []);
    write(&mut disk, &log_file("old"), 0, b"old and longer");
    disk.run(&recycle).unwrap();
    write(&mut disk, &log_file("new"), 0, b"new");
    assert_eq!(read(&mut disk, &log_file("new"), 0, 100), b"new and longer");
    assert_eq!(disk.list().unwrap(), [(log_file("new"), 14)]);
}

#[test]
fn recycle_never_overwrites_a_hard_linked_file() {
    let (home, mut disk) = disk();
    write(&mut disk, &log_file("old"), 0, b"old");
    let backup = home.path().join("backup");
    fs::hard_link(disk.path(&log_file("old")), &backup).unwrap();
    let recycle = DiskOp::Recycle {
        from: log_file("old"),
        to: log_file("new"),
    };
    disk.run(&recycle).unwrap();
    assert_eq!(disk.list().unwrap(), []);
    write(&mut disk, &log_file("new"), 0, b"new");
    assert_eq!(fs::read(backup).unwrap(), b"old");
}

#[test]
fn removing_a_missing_file_succeeds() {
    let (_home, mut disk) = disk();
    let file = log_file("segment");
    write(&mut disk, &file, 0, b"x");
    for _ in 0..2 {
        disk.run(&DiskOp::Remove { file: file.clone() }).unwrap();
    }
    let directory = Directory::Log;
    disk.run(&DiskOp::SyncDirectory { directory }).unwrap();
    assert_eq!(disk.list().unwrap(), []);
}

#[test]
fn list_separates_the_directories_and_omits_the_lock_file() {
    let (home, mut disk) = disk();
    let snapshot = File {
        directory: Directory::Data,
        name: "a".to_owned(),
    };
    write(&mut disk, &log_file("a"), 0, b"log");
    write(&mut disk, &snapshot, 0, b"snapshot");
    let listed = disk.list().unwrap();
    assert_eq!(listed, [(log_file("a"), 3), (snapshot, 8)]);
    assert!(home.path().join("log/vivarium-1/lock").exists());
}

#[test]
fn an_error_names_the_action_the_file_and_a_remedy() {
    let (_home, mut disk) = disk();
    let error = disk
        .run(&DiskOp::Sync {
            file: log_file("gone"),
        })
        .unwrap_err();
    let message = error.to_string();
    assert!(message.starts_with("could not sync "), "{message}");
    assert!(message.contains("log/vivarium-1/gone: "), "{message}");
    assert!(message.contains("put it back"), "{message}");
    let full = DiskError {
        action: "write to",
        path: PathBuf::from("/d/log"),
        source: io::ErrorKind::StorageFull.into(),
    };
    assert!(full.to_string().contains("free some space"), "{full}");
}

#[test]
fn a_file_is_opened_once_there_is_a_descriptor_again() {
    let (home, disk) = disk();
    let mut tries = [Errno::MFILE, Errno::NFILE].into_iter();
    let opened = disk.open(|| match tries.next() {
        Some(lacking) => Err(io::Error::from_raw_os_error(lacking.raw_os_error())),
        None => fs::File::open(home.path()),
    });
    assert!(opened.is_ok() && tries.next().is_none());
    disk.stop();
    let lacking = || io::Error::from_raw_os_error(Errno::MFILE.raw_os_error());
    let refused = disk.open::<()>(|| Err(lacking())).unwrap_err();
    assert!(advice(home.path(), &refused).contains("LimitNOFILE"));
}

#[test]
fn a_stopping_disk_does_not_finish_a_long_allocation() {
    let (_home, mut disk) = disk();
    disk.clone().stop();
    let bytes = 1 << 40;
    assert!(
        disk.run(&DiskOp::Allocate {
            file: log_file("segment"),
            bytes
        })
        .is_err()
    );
}

#[test]
fn the_scrub_reports_a_deleted_file_once_and_later_writes_reach_its_name() {
    let (_home, mut disk) = disk();
    let (scrubbed, other) = (log_file("log.1"), log_file("manifest"));
    for file in [&scrubbed, &other] {
        write(&mut disk, file, 0, b"ab");
        fs::remove_file(disk.path(file)).unwrap();
    }
    let (file, offset, bytes_max) = (scrubbed.clone(), 0, 1);
    let read = DiskOp::Read {
        file,
        offset,
        bytes_max,
    };
    assert_eq!(
        [(); 2].map(|()| disk.prepare_scrub(&read).unwrap()),
        [false, true]
    );
    for file in [&scrubbed, &other] {
        write(&mut disk, file, 2, b"c");
        assert_eq!(fs::read(disk.path(file)).unwrap(), b"abc");
    }
}

#[test]
fn a_deleted_directory_comes_back_with_its_metadata_and_its_spare() {
    let (_home, mut disk) = disk();
    let [unfinished, identity, spare, segment] =
        ["identity.tmp", "identity", "spare.1", "log.2"].map(log_file);
    let rename = |from: &File, to: &File| DiskOp::Rename {
        from: from.clone(),
        to: to.clone(),
    };
    write(&mut disk, &unfinished, 0, b"id");
    disk.run(&rename(&unfinished, &identity)).unwrap();
    let (file, bytes) = (spare.clone(), 4_096);
    disk.run(&DiskOp::Allocate { file, bytes }).unwrap();
    fs::remove_dir_all(disk.path(&identity).parent().unwrap()).unwrap();
    disk.run(&rename(&spare, &segment)).unwrap();
    assert_eq!(fs::read(disk.path(&identity)).unwrap(), b"id");
    assert_eq!(fs::read(disk.path(&segment)).unwrap(), [0; 4_096]);
}

#[test]
fn a_disk_fails_once_another_server_has_taken_its_directory() {
    let file = log_file("log.1");
    for op in [
        DiskOp::Remove { file: file.clone() },
        DiskOp::Sync { file: file.clone() },
    ] {
        let (home, mut first) = disk();
        let log = home.path().join("log");
        write(&mut first, &file, 0, b"first");
        fs::remove_dir_all(&log).unwrap();
        let mut second =
            FileDisk::new(DataDirectories::open(&log, &log, WhenMissing::Create).unwrap());
        write(&mut second, &file, 0, b"second");
        let error = first.run(&op).unwrap_err().to_string();
        assert!(error.contains("another process is using it"), "{error}");
        assert_eq!(fs::read(second.path(&file)).unwrap(), b"second");
    }
}

#[test]
fn a_vectored_write_may_have_more_slices_than_one_system_call_takes() {
    let (_home, mut disk) = disk();
    let (file, mut bytes) = (log_file("log.1"), VectoredBytes::default());
    for number in 0..3_000_u32 {
        bytes.buffer_mut().push(b',');
        bytes.push_shared(number.to_be_bytes().into());
    }
    disk.write_vectored(&file, 5, &bytes).unwrap();
    assert_eq!(fs::read(disk.path(&file)).unwrap()[5..], bytes.into_vec());
}

#[test]
fn files_keep_the_contract_in_one_directory_or_two() {
    for log in ["", "log"] {
        let home = tempfile::tempdir().unwrap();
        let log = home.path().join(log);
        let directories = DataDirectories::open(home.path(), &log, WhenMissing::Create).unwrap();
        let mut disk = FileDisk::new(directories.clone());
        let checked = wal::check_disk(&mut disk, |disk| *disk = FileDisk::new(directories.clone()));
        assert!(checked.is_ok(), "{checked:?}");
    }
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|it| it.unwrap().path());
    paths
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

/// Every operation that changes `file`, with `other` as the second name.
fn changes_of(file: &File, other: &File) -> Vec<DiskOp> {
    let (file, other) = (|| file.clone(), || other.clone());
    let bytes = b"new".to_vec();
    vec![
        DiskOp::Write {
            file: file(),
            offset: 0,
            bytes,
        },
        DiskOp::Allocate {
            file: file(),
            bytes: 9,
        },
        DiskOp::Truncate {
            file: file(),
            bytes: 0,
        },
        DiskOp::Rename {
            from: other(),
            to: file(),
        },
        DiskOp::Rename {
            from: file(),
            to: other(),
        },
        DiskOp::Recycle {
            from: other(),
            to: file(),
        },
        DiskOp::Recycle {
            from: file(),
            to: other(),
        },
        DiskOp::Remove { file: file() },
    ]
}

fn scrub_of(file: &File) -> DiskOp {
    DiskOp::Read {
        file: file.clone(),
        offset: 0,
        bytes_max: 1,
    }
}

#[test]
fn a_volume_that_arrives_later_is_never_changed_and_fails_the_disk() {
    for names in [&["log.1", "lock"][..], &["log.1"], &[]] {
        let (home, mut disk) = disk();
        let (file, other) = (log_file("log.1"), log_file("log.2"));
        write(&mut disk, &file, 0, b"ours");
        let path = disk.directory(Directory::Log).to_path_buf();
        fs::rename(&path, home.path().join("hidden")).unwrap();
        fs::create_dir(&path).unwrap();
        for name in names {
            fs::write(path.join(name), b"theirs").unwrap();
        }
        let before = contents(&path);
        let mut ops = changes_of(&file, &other);
        ops.push(DiskOp::Sync { file: file.clone() });
        for op in ops {
            let error = disk.run(&op).unwrap_err().to_string();
            assert!(error.contains("leads to other data"), "{op:?}: {error}");
        }
        assert!(disk.list().is_err() && disk.prepare_scrub(&scrub_of(&file)).is_err());
        assert!(disk.shared.directories.check_paths().is_err());
        assert_eq!(contents(&path), before);
    }
}

#[test]
fn a_file_that_arrives_later_is_changed_only_after_a_listing() {
    let (file, other) = (log_file("log.1"), log_file("log.2"));
    for op in changes_of(&file, &other) {
        for replaces_ours in [false, true] {
            let (home, mut disk) = disk();
            write(&mut disk, &other, 0, b"ours");
            if replaces_ours {
                write(&mut disk, &file, 0, b"ours");
                disk.update(&file, |own| own.handle = None);
            }
            fs::write(home.path().join("copy"), b"theirs").unwrap();
            fs::rename(home.path().join("copy"), disk.path(&file)).unwrap();
            let error = disk.run(&op).unwrap_err();
            assert_eq!(error.source.kind(), io::ErrorKind::ResourceBusy, "{op:?}");
            assert_eq!(error.path, disk.path(&file));
            assert_eq!(read(&mut disk, &file, 0, 9), b"theirs");
            disk.list().unwrap();
            disk.run(&op).unwrap();
        }
    }
}

#[test]
fn a_closed_file_may_get_another_inode_number() {
    let (file, other) = (log_file("log.1"), log_file("log.2"));
    for op in changes_of(&file, &other) {
        let (home, mut disk) = disk();
        write(&mut disk, &other, 0, b"ours");
        let (from, to) = (other.clone(), file.clone());
        disk.run(&DiskOp::Rename { from, to }).unwrap();
        write(&mut disk, &other, 0, b"ours");
        fs::copy(disk.path(&file), home.path().join("copy")).unwrap();
        fs::rename(home.path().join("copy"), disk.path(&file)).unwrap();
        assert!(disk.run(&op).is_ok(), "{op:?}");
    }
}

#[test]
fn putting_back_never_replaces_a_name() {
    let (_home, mut disk) = disk();
    let file = log_file("manifest");
    write(&mut disk, &file, 0, b"ours");
    fs::remove_file(disk.path(&file)).unwrap();
    fs::write(disk.path(&file), b"theirs").unwrap();
    let error = disk.prepare_scrub(&scrub_of(&file)).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("manifest: the path now leads to other data"),
        "{error}"
    );
    assert_eq!(fs::read(disk.path(&file)).unwrap(), b"theirs");
}

#[test]
fn a_listing_forgets_files_that_were_replaced_or_deleted() {
    let (_home, mut disk) = disk();
    let (replaced, deleted) = (log_file("manifest"), log_file("promise"));
    for file in [&replaced, &deleted] {
        write(&mut disk, file, 0, b"old");
    }
    fs::remove_dir_all(disk.directory(Directory::Log)).unwrap();
    assert_eq!(disk.list().unwrap(), []);
    for bytes in [b"one", b"two"] {
        let _ = fs::remove_file(disk.path(&replaced));
        fs::write(disk.path(&replaced), bytes).unwrap();
        assert_eq!(disk.list().unwrap(), [(replaced.clone(), 3)]);
        assert_eq!(read(&mut disk, &replaced, 0, 9), bytes);
        assert_eq!(read(&mut disk, &deleted, 0, 9), b"");
    }
}

#[test]
fn a_directory_that_is_unmounted_keeps_all_writes_and_the_scrub_reports_it() {
    let (home, mut disk) = disk();
    let (path, volume) = (home.path().join("log"), home.path().join("volume"));
    let file = log_file("log.1");
    fs::rename(&path, &volume).unwrap();
    write(&mut disk, &file, 0, b"kept");
    disk.run(&DiskOp::Sync { file: file.clone() }).unwrap();
    assert!(!disk.prepare_scrub(&scrub_of(&file)).unwrap());
    assert!(disk.list().is_err() && !path.exists());
    fs::rename(&volume, &path).unwrap();
    assert_eq!(disk.list().unwrap(), [(file, 4)]);
}

/// A file of four pages, which are cached as one piece. The third has a bad sector.
#[derive(Default)]
struct BadSector {
    has_single_pages: Cell<bool>,
}

impl FileExt for BadSector {
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        match self.has_single_pages.get() && offset / 4096 != 2 {
            true => Ok(bytes.len().min(4096)),
            false => Err(Errno::IO.into()),
        }
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(Errno::ROFS.into())
    }
}

impl CachedFile for BadSector {
    fn cache_single_pages(&self) {
        self.has_single_pages.set(true);
    }
}

#[test]
fn a_bad_sector_fails_only_the_reads_of_its_own_page() {
    let read = |page: u64| read_precisely(&BadSector::default(), &mut [0; 4096], page * 4096).ok();
    assert_eq!(
        [0, 1, 2, 3].map(read),
        [Some(4096), Some(4096), None, Some(4096)]
    );
}
