//! Tests an implementation of [`Disk`] against the contract of each [`DiskOp`].

use crate::format::as_u64;
use crate::{Directory, Disk, DiskOp, File, FreeSpace};
use alloc::vec::Vec;
use alloc::{format, vec};
use zk_types::{Bytes, VectoredBytes};

/// Why a disk did not pass [`check_disk`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DiskCheckError<E> {
    /// The disk has files, so nothing was tested or changed.
    #[error("the disk contains {0}; run the check on an empty disk")]
    NotEmpty(File),
    /// An operation that must succeed returned an error.
    #[error("the disk failed while the rule \"{rule}\" was checked: {error}")]
    #[non_exhaustive]
    Failed {
        /// The rule.
        rule: &'static str,
        /// The disk's error.
        error: E,
    },
    /// The disk returned a wrong result.
    #[error("the disk violates the rule \"{rule}\": {symptom}")]
    #[non_exhaustive]
    Violated {
        /// The rule.
        rule: &'static str,
        /// What was wrong.
        symptom: &'static str,
    },
}

/// Tests an empty disk against the contract of [`Disk`]. A disk that passes is empty again.
///
/// `restart` must cut the disk's power, or come as close to that as it can, such as by opening the
/// disk again. A missing sync is found only if `restart` loses unsynced data.
///
/// ```
/// use wal::{MemoryDisk, check_disk};
///
/// check_disk(&mut MemoryDisk::default(), MemoryDisk::cut_power)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// The first rule that the disk violates.
pub fn check_disk<D: Disk>(
    disk: &mut D,
    mut restart: impl FnMut(&mut D),
) -> Result<(), DiskCheckError<D::Error>> {
    for directory in [Directory::Log, Directory::Data] {
        let mut check = Check {
            disk,
            restart: &mut restart,
            directory,
            rule: "an empty disk lists no files",
        };
        if let Some((file, _)) = check.list()?.pop() {
            return Err(DiskCheckError::NotEmpty(file));
        }
        check.contents()?;
        check.names()?;
        check.durability()?;
        check.directories()?;
    }
    Ok(())
}

type Checked<D, T = ()> = Result<T, DiskCheckError<<D as Disk>::Error>>;

struct Check<'c, D> {
    disk: &'c mut D,
    restart: &'c mut dyn FnMut(&mut D),
    directory: Directory,
    rule: &'static str,
}

impl<D: Disk> Check<'_, D> {
    fn contents(&mut self) -> Checked<D> {
        self.rule = "Write creates a missing file";
        self.write('a', 0, b"abcdef")?;
        self.expect(&[('a', b"abcdef")])?;

        self.rule = "Write changes only its own range";
        self.write('a', 0, b"A")?;
        self.write('a', 2, b"CD")?;
        self.expect(&[('a', b"AbCDef")])?;

        self.rule = "Write after the end fills the gap with zeros";
        self.write('a', 8, b"i")?;
        self.expect(&[('a', b"AbCDef\0\0i")])?;

        self.rule = "Read returns the part of its range that exists, even into a returned buffer";
        let reads: [(u64, u32, &[u8]); 4] =
            [(1, 3, b"bCD"), (7, 9, b"\0i"), (9, 1, b""), (99, 1, b"")];
        for (offset, bytes_max, expected) in reads {
            self.disk.take_back(vec![0xff; 16]);
            let found = self.read(self.file('a'), offset, bytes_max)?;
            self.require(found == expected, "a read returned other bytes")?;
        }

        self.rule = "Read of a missing file returns no bytes, and creates nothing";
        let found = self.read(self.file('b'), 0, 9)?;
        self.require(found.is_empty(), "a read returned bytes")?;
        self.expect(&[('a', b"AbCDef\0\0i")])?;

        self.rule = "Truncate shortens a file, and never extends it";
        self.truncate('a', 3)?;
        self.truncate('a', 99)?;
        self.expect(&[('a', b"AbC")])?;

        self.rule = "write_vectored writes all parts in order";
        let mut bytes = VectoredBytes::from(b"head".to_vec());
        bytes.push_shared(Bytes::from(vec![7; 10 * Bytes::LARGE]));
        bytes.buffer_mut().extend_from_slice(b"tail");
        let written = self.disk.write_vectored(&self.file('a'), 1, &bytes);
        self.succeeded(written)?;
        self.expect(&[('a', &[b"A", &bytes.into_vec()[..]].concat())])?;

        self.rule = "Allocate replaces a file with zeros";
        self.allocate('a', 4096)?;
        self.expect(&[('a', &[0; 4096])])
    }

    fn names(&mut self) -> Checked<D> {
        self.rule = "list returns every file with its length, sorted by name";
        self.write('c', 0, b"c")?;
        self.write('b', 0, b"bb")?;
        self.expect(&[('a', &[0; 4096]), ('b', b"bb"), ('c', b"c")])?;

        self.rule = "Rename replaces a file with the new name";
        self.rename('b', 'a')?;
        self.expect(&[('a', b"bb"), ('c', b"c")])?;

        self.rule = "Write after Rename goes to the file that now has the name";
        self.write('a', 0, b"A")?;
        self.write('b', 0, b"B")?;
        self.expect(&[('a', b"Ab"), ('b', b"B"), ('c', b"c")])?;

        self.rule = "Remove removes a file, and ignores a missing one";
        self.remove('b')?;
        self.remove('b')?;
        self.expect(&[('a', b"Ab"), ('c', b"c")])?;

        self.rule = "Recycle renames or removes a file, and ignores a missing one";
        for _ in 0..2 {
            let (from, to) = (self.file('c'), self.file('b'));
            self.run(&DiskOp::Recycle { from, to })?;
        }
        self.remove('b')?;
        self.expect(&[('a', b"Ab")])?;

        self.rule = "Write after Remove starts an empty file";
        self.remove('a')?;
        self.write('a', 1, b"n")?;
        self.expect(&[('a', b"\0n")])
    }

    fn durability(&mut self) -> Checked<D> {
        self.rule = "Sync and SyncDirectory make a new file durable";
        self.sync('a')?;
        self.sync_directory()?;
        self.expect_after_restart(&[('a', b"\0n")])?;

        self.rule = "Sync makes all earlier writes and the length durable";
        self.write('a', 0, b"o")?;
        self.write('a', 2, b"e more")?;
        self.sync('a')?;
        self.expect_after_restart(&[('a', b"one more")])?;

        self.rule = "Truncate makes the contents and the length durable";
        for (first, length, expected) in [(b"O", 3, b"One"), (b"o", 3, b"one")] {
            self.write('a', 0, first)?;
            self.truncate('a', length)?;
            self.expect_after_restart(&[('a', expected)])?;
        }

        self.rule = "Allocate makes the file and its name durable";
        self.allocate('b', 4096)?;
        self.expect_after_restart(&[('a', b"one"), ('b', &[0; 4096])])?;

        self.rule = "SyncDirectory makes a rename durable";
        self.rename('a', 'b')?;
        self.sync_directory()?;
        self.expect_after_restart(&[('b', b"one")])
    }

    fn directories(&mut self) -> Checked<D> {
        self.rule = "the two directories are either separate or the same";
        let mut twin = self.file('b');
        twin.directory = match self.directory {
            Directory::Log => Directory::Data,
            Directory::Data => Directory::Log,
        };
        let is_listed = self.list()?.iter().any(|(file, _)| *file == twin);
        let is_readable = !self.read(twin, 0, 1)?.is_empty();
        self.require(is_listed == is_readable, "list and Read disagree")?;

        self.rule = "SyncDirectory makes a removal durable";
        self.remove('b')?;
        self.sync_directory()?;
        self.expect_after_restart(&[])
    }

    fn expect_after_restart(&mut self, files: &[(char, &[u8])]) -> Checked<D> {
        (self.restart)(self.disk);
        self.expect(files)
    }

    /// Requires that the directory has exactly these files.
    fn expect(&mut self, files: &[(char, &[u8])]) -> Checked<D> {
        let mut listed = self.list()?;
        listed.retain(|(file, _)| file.directory == self.directory);
        let entry = |(name, bytes): &(char, &[u8])| (self.file(*name), as_u64(bytes.len()));
        let is_same = listed.into_iter().eq(files.iter().map(entry));
        self.require(is_same, "list returned wrong files, lengths or order")?;
        for (name, bytes) in files {
            let found = self.read(self.file(*name), 0, 1 << 20)?;
            self.require(found == *bytes, "a file has other contents")?;
        }
        Ok(())
    }

    fn require(&self, holds: bool, symptom: &'static str) -> Checked<D> {
        let rule = self.rule;
        let violated = DiskCheckError::Violated { rule, symptom };
        holds.ok_or(violated)
    }

    fn succeeded<T>(&self, result: Result<T, D::Error>) -> Checked<D, T> {
        let rule = self.rule;
        result.map_err(|error| DiskCheckError::Failed { rule, error })
    }

    fn file(&self, name: char) -> File {
        File {
            directory: self.directory,
            name: format!("check.{name}"),
        }
    }

    fn list(&mut self) -> Checked<D, Vec<(File, u64)>> {
        let listed = self.disk.list();
        self.succeeded(listed)
    }

    fn read(&mut self, file: File, offset: u64, bytes_max: u32) -> Checked<D, Vec<u8>> {
        let read = self.disk.run(&DiskOp::Read {
            file,
            offset,
            bytes_max,
        });
        self.succeeded(read)
    }

    /// Runs an operation that returns no data.
    fn run(&mut self, op: &DiskOp) -> Checked<D> {
        let answer = self.disk.run(op);
        let answer = self.succeeded(answer)?;
        let free = FreeSpace::read(&answer);
        let is_valid = answer.is_empty() || free.is_some_and(|it| it.directory == self.directory);
        self.require(is_valid, "the result is not the directory's FreeSpace")
    }

    fn write(&mut self, name: char, offset: u64, bytes: &[u8]) -> Checked<D> {
        let file = self.file(name);
        let bytes = bytes.to_vec();
        self.run(&DiskOp::Write {
            file,
            offset,
            bytes,
        })
    }

    fn allocate(&mut self, name: char, bytes: u64) -> Checked<D> {
        let file = self.file(name);
        self.run(&DiskOp::Allocate { file, bytes })
    }

    fn truncate(&mut self, name: char, bytes: u64) -> Checked<D> {
        let file = self.file(name);
        self.run(&DiskOp::Truncate { file, bytes })
    }

    fn rename(&mut self, from: char, to: char) -> Checked<D> {
        let (from, to) = (self.file(from), self.file(to));
        self.run(&DiskOp::Rename { from, to })
    }

    fn remove(&mut self, name: char) -> Checked<D> {
        let file = self.file(name);
        self.run(&DiskOp::Remove { file })
    }

    fn sync(&mut self, name: char) -> Checked<D> {
        let file = self.file(name);
        self.run(&DiskOp::Sync { file })
    }

    fn sync_directory(&mut self) -> Checked<D> {
        let directory = self.directory;
        self.run(&DiskOp::SyncDirectory { directory })
    }
}
