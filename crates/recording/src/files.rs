//! Writes recordings to disk. Each run of a server has a directory of part files, and each part is
//! a sequence of checksummed frames.

use crate::entry::{Ending, Entry};
use crate::recorder::{Pending, Recorder};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

/// Where to record, and how much.
#[derive(Clone, Debug)]
pub struct RecordTo {
    /// The directory for the runs; created when missing.
    pub directory: PathBuf,
    /// The length in bytes at which the recording of a run ends.
    pub bytes_max: u64,
}

/// Starts a thread that writes a recording, and returns the recorder.
///
/// # Errors
/// When the directory cannot be used.
pub fn record(to: &RecordTo) -> io::Result<Recorder> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    builder.mode(0o700);
    builder.recursive(true).create(&to.directory)?;
    let run = to.directory.join(next_run_name(&to.directory)?);
    builder.recursive(false).create(&run)?;
    let mut writer = Writer {
        part: open_part(&run, 1)?,
        run,
        parts: 1,
        part_bytes: 0,
        bytes: 0,
        bytes_max: to.bytes_max,
        frames: 0,
    };
    let (recorder, pending) = Recorder::new();
    thread::Builder::new()
        .name("recorder".to_owned())
        .spawn(move || {
            let why = writer.write(&pending);
            pending.close(why);
        })?;
    Ok(recorder)
}

/// The directories of all runs below `directory`, or `directory` itself if it is one; in order.
///
/// # Errors
/// When it cannot be read.
pub fn runs(directory: &Path) -> io::Result<Vec<PathBuf>> {
    if directory.join(part_name(1)).exists() {
        return Ok(vec![directory.to_path_buf()]);
    }
    let mut runs = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.join(part_name(1)).exists() {
            runs.push(path);
        }
    }
    runs.sort();
    Ok(runs)
}

pub(crate) fn part_name(number: u32) -> String {
    format!("part-{number:06}")
}

fn next_run_name(directory: &Path) -> io::Result<String> {
    let mut last = 0;
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix("run-"));
        last = last.max(number.and_then(|text| text.parse().ok()).unwrap_or(0));
    }
    Ok(format!("run-{:06}", last + 1))
}

fn open_part(run: &Path, number: u32) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create_new(true);
    #[cfg(unix)]
    options.mode(0o600);
    options.open(run.join(part_name(number)))
}

struct Writer {
    run: PathBuf,
    part: File,
    parts: u32,
    part_bytes: u64,
    bytes: u64,
    bytes_max: u64,
    frames: u64,
}

impl Writer {
    /// Writes until the recording ends. Returns the reason if it ends early.
    fn write(&mut self, pending: &Arc<Pending>) -> Option<String> {
        loop {
            let (bytes, has_more) = pending.take();
            if !bytes.is_empty() {
                let room = self.bytes_max.saturating_sub(self.bytes);
                if bytes.len() as u64 > room {
                    // A batch can be most of the recording, and include its start.
                    let mut end = whole_entries(&bytes, room).to_vec();
                    let full = format!(
                        "{} bytes are recorded, and more than {} are not allowed",
                        self.bytes + end.len() as u64,
                        self.bytes_max
                    );
                    postcard::to_extend(&Entry::End(Ending::Full), &mut end)
                        .expect("encoding into a Vec cannot fail");
                    return Some(
                        self.write_frame(&end)
                            .map_or_else(|error| self.error_message(&error), |()| full),
                    );
                }
                if let Err(error) = self.write_frame(&bytes) {
                    return Some(self.error_message(&error));
                }
            }
            if !has_more {
                return None;
            }
        }
    }

    fn error_message(&self, error: &io::Error) -> String {
        format!("{} cannot be written ({error})", self.run.display())
    }

    fn write_frame(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.part_bytes >= PART_BYTES {
            self.part = open_part(&self.run, self.parts + 1)?;
            self.parts += 1;
            self.part_bytes = 0;
        }
        let head = Head {
            number: self.frames,
            bytes: bytes.len() as u64,
            checksum: crc32fast::hash(bytes),
        };
        self.part.write_all(&head.encode())?;
        self.part.write_all(bytes)?;
        self.frames += 1;
        let written = (HEAD_BYTES + bytes.len()) as u64;
        self.part_bytes += written;
        self.bytes += written;
        Ok(())
    }
}

/// The first entries of a batch that fit into `room` bytes.
fn whole_entries(batch: &[u8], room: u64) -> &[u8] {
    let mut length = 0;
    while let Ok((_, rest)) = postcard::take_from_bytes::<Entry<'_>>(&batch[length..])
        && (batch.len() - rest.len()) as u64 <= room
    {
        length = batch.len() - rest.len();
    }
    &batch[..length]
}

/// A frame header. It is encoded big-endian: the magic bytes, the frame's number in its run, the
/// payload's length and checksum, and the header's checksum.
pub(crate) struct Head {
    pub(crate) number: u64,
    pub(crate) bytes: u64,
    pub(crate) checksum: u32,
}

impl Head {
    pub(crate) fn encode(&self) -> [u8; HEAD_BYTES] {
        let mut head = [0; HEAD_BYTES];
        head[..4].copy_from_slice(&MAGIC);
        head[4..12].copy_from_slice(&self.number.to_be_bytes());
        head[12..20].copy_from_slice(&self.bytes.to_be_bytes());
        head[20..24].copy_from_slice(&self.checksum.to_be_bytes());
        let header_crc = crc32fast::hash(&head[..24]);
        head[24..].copy_from_slice(&header_crc.to_be_bytes());
        head
    }

    /// `None` when it is damaged.
    pub(crate) fn decode(head: &[u8; HEAD_BYTES]) -> Option<Head> {
        let (rest, header_crc) = head.split_last_chunk::<4>()?;
        let (magic, rest) = rest.split_first_chunk::<4>()?;
        let (number, rest) = rest.split_first_chunk::<8>()?;
        let (bytes, checksum) = rest.split_first_chunk::<8>()?;
        let is_valid =
            *magic == MAGIC && crc32fast::hash(&head[..24]) == u32::from_be_bytes(*header_crc);
        is_valid.then_some(Head {
            number: u64::from_be_bytes(*number),
            bytes: u64::from_be_bytes(*bytes),
            checksum: u32::from_be_bytes(*checksum.first_chunk::<4>()?),
        })
    }
}

pub(crate) const HEAD_BYTES: usize = 28;
const MAGIC: [u8; 4] = *b"VREC";
/// The size at which a new part file is started.
const PART_BYTES: u64 = 64 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_batch_that_passes_the_limit_keeps_the_entries_that_fit() {
        let entry = postcard::to_vec(&Entry::Notice("ten bytes!")).unwrap();
        let batch = entry.repeat(3);
        for (room, kept) in [(0, 0), (entry.len(), 1), (batch.len() - 1, 2)] {
            assert_eq!(whole_entries(&batch, room as u64), entry.repeat(kept));
        }
    }
}
