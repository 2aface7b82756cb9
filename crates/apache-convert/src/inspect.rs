//! `vivarium inspect`: prints an Apache or Vivarium log or snapshot.

mod printer;
mod unused;

use super::compressed::decompress;
use crate::arguments::InspectArguments;
use crate::past::replay_log;
use apache_files::{LogReader, read_snapshot};
use printer::Printer;
use replica::{Moment, StoredState, transaction_of};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};
use vivarium_log::Log;
use wal::SegmentReader;
use zk_types::{Record, RecordBody, ZnodePath, Zxid};
use znode_tree::TreeConfig;

/// Why a file cannot be shown.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InspectError {
    /// The file cannot be read or decompressed, or is damaged.
    #[error("{path}: {why}", path = path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The problem and its position.
        why: String,
    },
    /// A data directory cannot be read.
    #[error("{0}")]
    Directory(String),
    /// Standard output cannot be written.
    #[error("cannot write to standard output: {0}")]
    Output(#[from] io::Error),
}

/// Prints a file, or the log of a data directory: one line for each transaction, node and session.
///
/// # Errors
/// When the file cannot be read to its end; what comes before the damage is printed.
pub fn run_inspect(arguments: &InspectArguments, log: Log) -> Result<(), InspectError> {
    let path = &arguments.file;
    let mut out = BufWriter::new(io::stdout().lock());
    let printer = &mut Printer {
        out: &mut out,
        subtree: arguments.path.as_ref().map(ZnodePath::as_str),
        json: arguments.json,
        shows_data: arguments.data,
    };
    let printed = if path.is_dir() {
        let mut count = Ok(0_u64);
        let print = &mut |record: &Record| {
            if let Ok(before) = count {
                count = print_record(record, printer).map(|()| before + 1);
            }
        };
        // The earliest moment, so that no record is applied.
        let past = replay_log(
            path,
            arguments.log_dir.as_deref(),
            Moment::Zxid(Zxid::ZERO),
            print,
            log,
        );
        let id = past.map_err(InspectError::Directory)?.history_id;
        count.and_then(|count| {
            id.map_or(Ok(()), |id| printer.note(format_args!("history {id}")))?;
            printer.note(format_args!("{count} records")).map(Ok)
        })
    } else {
        print_file(path, printer, log)
    };
    match printed.and_then(|printed| out.flush().map(|()| printed)) {
        Ok(printed) => printed.map_err(|why| InspectError::File {
            path: path.clone(),
            why,
        }),
        // The reader of the output has closed the pipe.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// The outer error is a failure to print. The inner one describes a problem with the input file.
type PrintResult = io::Result<Result<(), String>>;

fn print_file(path: &Path, out: &mut Printer<'_>, log: Log) -> PrintResult {
    let file = match fs::read(path) {
        Ok(file) => file,
        Err(error) => return Ok(Err(why_unread(&error))),
    };
    if unused::is_unused_segment(path, &file) {
        let name = path.display();
        log.info(format_args!(
            "{name} is not used yet; the latest records are in the log file before it"
        ));
        return Ok(Ok(()));
    }
    let contents = match decompress(&file) {
        Ok(contents) => contents,
        Err(error) => return Ok(Err(why_unread(&error))),
    };
    match contents.get(..4) {
        Some(b"ZKLG") => print_apache_log(&contents, out),
        Some(b"ZKSN") => print_apache_snapshot(&contents, out),
        Some(b"VIVL") => match SegmentReader::new(&contents) {
            Ok(records) => print_records(records, out),
            Err(why) => Ok(Err(why.to_string())),
        },
        Some(b"VIVS") => print_vivarium_snapshot(&contents, out),
        Some(_) if contents.iter().all(|byte| *byte == 0) => Ok(Err(
            "this file has only zeros; that is normal for a server's newest log segment, and damage \
             in any other file; inspect a segment beside its `manifest` to tell which"
                .to_owned(),
        )),
        Some(_) | None => Ok(Err(
            "this is neither a log nor a snapshot, of Apache ZooKeeper or of vivarium".to_owned(),
        )),
    }
}

fn why_unread(error: &io::Error) -> String {
    if error.kind() == ErrorKind::OutOfMemory {
        return "out of memory, because `inspect` reads the whole file at once; this does not mean that the file \
                or the disk is damaged; run it with more memory"
            .to_owned();
    }
    error.to_string()
}

fn print_apache_log(file: &[u8], out: &mut Printer<'_>) -> PrintResult {
    let mut log = match LogReader::new(file) {
        Ok(log) => log,
        Err(damage) => return Ok(Err(damage.to_string())),
    };
    let mut count = 0;
    for entry in &mut log {
        let entry = match entry {
            Ok(entry) => entry,
            Err(damage) => return Ok(Err(damage.to_string())),
        };
        out.transaction(&entry.header, &entry.txn)?;
        count += 1;
    }
    if let Some(torn) = log.torn() {
        out.note(torn)?;
    }
    out.note(format_args!("{count} transactions"))?;
    Ok(Ok(()))
}

fn print_records(records: impl Iterator<Item = Record>, out: &mut Printer<'_>) -> PrintResult {
    let mut count = 0;
    for record in records {
        print_record(&record, out)?;
        count += 1;
    }
    out.note(format_args!("{count} records"))?;
    Ok(Ok(()))
}

fn print_record(record: &Record, out: &mut Printer<'_>) -> io::Result<()> {
    match (transaction_of(record), &record.body) {
        (Some((header, txn)), _) => out.transaction(&header, &txn),
        (None, RecordBody::Marker) => out.note(format_args!("zxid {} epoch begins", record.zxid)),
        (None, RecordBody::Txn(_)) => out.note(format_args!("zxid {} not understood", record.zxid)),
        (None, RecordBody::Config(body)) if body.is_empty() => {
            out.note(format_args!("zxid {} no-op", record.zxid))
        }
        (None, RecordBody::Config(_)) => {
            out.note(format_args!("zxid {} configuration", record.zxid))
        }
    }
}

fn print_apache_snapshot(file: &[u8], out: &mut Printer<'_>) -> PrintResult {
    let (head, mut nodes) = match read_snapshot(file) {
        Ok(read) => read,
        Err(damage) => return Ok(Err(damage.to_string())),
    };
    let mut ephemeral_counts = BTreeMap::new();
    let mut count = 0;
    for read in &mut nodes {
        let read = match read {
            Ok(read) => read,
            Err(damage) => return Ok(Err(damage.to_string())),
        };
        let acl = head.access.get(read.access).unwrap_or_default();
        out.node(&read.path, read.data, &acl, &read.stat)?;
        *ephemeral_counts.entry(read.stat.owner).or_default() += 1;
        count += 1;
    }
    out.sessions(head.sessions.into_iter(), &ephemeral_counts)?;
    out.note(format_args!("{count} nodes"))?;
    let trailer = match nodes.finish() {
        Ok(trailer) => trailer,
        Err(damage) => return Ok(Err(damage.to_string())),
    };
    if let Some((zxid, digest)) = trailer.digest {
        out.note(format_args!("digest {digest:x} behind zxid {zxid}"))?;
    }
    if let Some(zxid) = trailer.last_zxid {
        out.note(format_args!("last zxid {zxid}"))?;
    }
    Ok(Ok(()))
}

fn print_vivarium_snapshot(file: &[u8], out: &mut Printer<'_>) -> PrintResult {
    let state = StoredState::read_snapshot(file, TreeConfig::new(rand::random()));
    let StoredState { tree, sessions, .. } = match state {
        Ok(state) => state,
        Err(why) => return Ok(Err(why.to_string())),
    };
    let mut ephemeral_counts = BTreeMap::new();
    let mut outcome = Ok(());
    tree.each_stored(&mut |stored| {
        *ephemeral_counts.entry(stored.stat.owner).or_default() += 1;
        if outcome.is_ok() {
            outcome = out.node(stored.path, stored.data, stored.acl, &stored.stat);
        }
    });
    outcome?;
    out.sessions(sessions.iter(), &ephemeral_counts)?;
    out.note(format_args!("{} nodes", tree.node_count()))?;
    let zxid = tree.last_zxid();
    out.note(format_args!(
        "digest {:x} behind zxid {zxid}",
        tree.digest()
    ))?;
    Ok(Ok(()))
}
