//! A log file that is rotated by size, like Apache's.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use zoo_cfg::dynamic_config::is_special;

/// Rotated files have the suffixes `.1` to `.10`.
pub(super) struct RotatingFile {
    path: PathBuf,
    file: File,
    length: u64,
    bytes_max: u64,
    /// Whether this process has written the end of the file without an error.
    is_whole: bool,
}

impl RotatingFile {
    /// Opens the file for appending.
    pub(super) fn open(path: &Path) -> io::Result<RotatingFile> {
        RotatingFile::with_limit(path, FILE_BYTES_MAX)
    }

    fn with_limit(path: &Path, bytes_max: u64) -> io::Result<RotatingFile> {
        let mut options = OpenOptions::new();
        let file = options.append(true).create(true).mode(0o640).open(path)?;
        Ok(RotatingFile {
            path: path.to_owned(),
            length: file.metadata()?.len(),
            file,
            bytes_max,
            is_whole: false,
        })
    }

    /// A write to a full disk can leave half a line, which would garble the next one.
    fn ends_within_a_line(&self) -> io::Result<bool> {
        let mut last = *b"\n";
        if let Some(offset) = self.file.metadata()?.len().checked_sub(1) {
            File::open(&self.path)?.read_at(&mut last, offset)?;
        }
        Ok(last != *b"\n")
    }

    fn rotated(&self, number: u32) -> PathBuf {
        let mut name = OsString::from(&self.path);
        name.push(format!(".{number}"));
        name.into()
    }

    /// Renames the full file and starts a new one. Safe to retry: old files shift only up to the
    /// first free number, so repeated failures delete none of them.
    fn rotate(&mut self) -> io::Result<()> {
        // An external tool may have moved the file already.
        if self.path.exists() {
            let free = (1..OLD_FILES).find(|number| !self.rotated(*number).exists());
            for number in (1..free.unwrap_or(OLD_FILES)).rev() {
                fs::rename(self.rotated(number), self.rotated(number + 1))?;
            }
            fs::rename(&self.path, self.rotated(1))?;
        }
        *self = RotatingFile::with_limit(&self.path, self.bytes_max)?;
        Ok(())
    }
}

impl Write for RotatingFile {
    /// Never splits `bytes` across two files.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.length >= self.bytes_max && !is_special(&self.path) {
            // If rotation fails, exceed the size limit rather than lose lines.
            let _ = self.rotate();
        }
        if !std::mem::take(&mut self.is_whole) && self.ends_within_a_line().unwrap_or(false) {
            self.file.write_all(b"\n")?;
        }
        self.file.write_all(bytes)?;
        self.is_whole = true;
        self.length += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

const FILE_BYTES_MAX: u64 = 10 << 20;
const OLD_FILES: u32 = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_lines_are_in_the_file_and_the_oldest_go() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.log");
        for number in 0..15 {
            // A restart appends to the same file.
            let mut file = RotatingFile::with_limit(&path, 1).unwrap();
            file.write_all(format!("{number}\n").as_bytes()).unwrap();
        }
        let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!(read("audit.log"), "14\n");
        assert_eq!(read("audit.log.1"), "13\n");
        assert_eq!(read("audit.log.10"), "4\n");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 11);
    }

    #[test]
    fn a_link_is_not_rotated() {
        let folder = tempfile::tempdir().unwrap();
        let [link, target] = ["link", "target"].map(|name| folder.path().join(name));
        std::os::unix::fs::symlink(&target, &link).unwrap();
        let mut file = RotatingFile::with_limit(&link, 1).unwrap();
        file.write_all(b"0\n").unwrap();
        file.write_all(b"1\n").unwrap();
        assert_eq!(fs::read(target).unwrap(), b"0\n1\n");
    }

    #[test]
    fn a_line_after_a_failed_write_is_a_line_of_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.log");
        let mut file = RotatingFile::open(&path).unwrap();
        for written in ["", "half"] {
            file.write_all(b"whole\n").unwrap();
            let mut writable = std::mem::replace(&mut file.file, File::open(&path).unwrap());
            file.write_all(b"half a line\n").unwrap_err();
            writable.write_all(written.as_bytes()).unwrap();
            file.file = writable;
        }
        file.write_all(b"next\n").unwrap();
        assert_eq!(
            fs::read_to_string(&path).unwrap(),
            "whole\nwhole\nhalf\nnext\n"
        );
    }

    #[test]
    fn a_file_that_was_moved_away_costs_neither_lines_nor_older_parts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.log");
        let mut file = RotatingFile::with_limit(&path, 1).unwrap();
        file.write_all(b"0\n").unwrap();
        file.write_all(b"1\n").unwrap();
        fs::rename(&path, folder.path().join("moved")).unwrap();
        file.write_all(b"2\n").unwrap();
        let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!(read("audit.log"), "2\n");
        assert_eq!(read("moved"), "1\n");
        assert_eq!(read("audit.log.1"), "0\n");
    }

    #[test]
    fn a_file_that_cannot_be_renamed_takes_further_lines() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.log");
        for number in 1..OLD_FILES {
            fs::write(folder.path().join(format!("audit.log.{number}")), "old").unwrap();
        }
        // Renaming a file over a directory fails.
        fs::create_dir(folder.path().join(format!("audit.log.{OLD_FILES}"))).unwrap();
        let mut file = RotatingFile::with_limit(&path, 1).unwrap();
        for line in ["0\n", "1\n", "2\n"] {
            file.write_all(line.as_bytes()).unwrap();
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), "0\n1\n2\n");
        for number in 1..OLD_FILES {
            let old = folder.path().join(format!("audit.log.{number}"));
            assert_eq!(fs::read_to_string(old).unwrap(), "old");
        }
    }
}
