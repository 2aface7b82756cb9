//! `vivarium inspect`: prints an Apache or Vivarium log or snapshot.

mod printer;
#[cfg(test)]
mod tests;
mod unused;
mod window;

use super::compressed::decompressing;
use crate::arguments::InspectArguments;
use crate::past::replay_log;
use apache_files::{Damage, Fault, LogReader, read_snapshot};
use printer::Printer;
use replica::{Moment, StateReader, StoredState, transaction_of};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};
use vivarium_log::Log;
use wal::SegmentReader;
use window::Window;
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
        count
            .and_then(|count| {
                id.map_or(Ok(()), |id| printer.note(format_args!("history {id}")))?;
                printer.note(format_args!("{count} records"))
            })
            .map_err(Failure::Output)
    } else {
        print_file(path, printer, log)
    };
    let flushed = out.flush().map_err(Failure::Output);
    match printed.and(flushed) {
        Ok(()) => Ok(()),
        Err(Failure::Input(why)) => Err(InspectError::File {
            path: path.clone(),
            why,
        }),
        // The reader of the output has closed the pipe.
        Err(Failure::Output(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        Err(Failure::Output(error)) => Err(error.into()),
    }
}

/// Why a file was not printed to its end.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("{0}")]
    Input(String),
    #[error(transparent)]
    Output(#[from] io::Error),
}

fn invalid(why: impl Display) -> Failure {
    Failure::Input(why.to_string())
}

fn unread(error: io::Error) -> Failure {
    if error.kind() == ErrorKind::OutOfMemory {
        return invalid(
            "out of memory; this does not mean that the file or the disk is damaged; run `inspect` with more \
             memory",
        );
    }
    invalid(error)
}

fn print_file(path: &Path, out: &mut Printer<'_>, log: Log) -> Result<(), Failure> {
    let contents = File::open(path).and_then(decompressing);
    let file = &mut contents.and_then(Window::new).map_err(unread)?;
    let is_unused = |generation| {
        let is_unused = unused::is_unused_segment(path, generation);
        if is_unused {
            let name = path.display();
            log.info(format_args!(
                "{name} is not used yet; the latest records are in the log file before it"
            ));
        }
        is_unused
    };
    match file.bytes().first_chunk().copied().as_ref() {
        Some(b"ZKLG") => print_apache_log(file, out),
        Some(b"ZKSN") => print_apache_snapshot(file, out),
        Some(b"VIVS") => print_vivarium_snapshot(file, out),
        Some(b"VIVL") => {
            let generation = SegmentReader::new(file.bytes())
                .map_err(invalid)?
                .generation();
            if is_unused(Some(generation)) {
                return Ok(());
            }
            // A segment's size is bounded.
            file.extend_to_end().map_err(unread)?;
            Ok(print_records(
                SegmentReader::new(file.bytes()).map_err(invalid)?,
                out,
            )?)
        }
        Some(_) if file.has_only_zeros().map_err(unread)? => {
            if is_unused(None) {
                return Ok(());
            }
            Err(invalid(
                "this file has only zeros; that is normal for a server's newest log segment, and damage \
                 in any other file; inspect a segment beside its `manifest` to tell which",
            ))
        }
        Some(_) | None => Err(invalid(
            "this is neither a log nor a snapshot, of Apache ZooKeeper or of vivarium",
        )),
    }
}

fn print_apache_log(file: &mut Window<'_>, out: &mut Printer<'_>) -> Result<(), Failure> {
    let mut log = LogReader::new(file.bytes()).map_err(invalid)?;
    let mut count = 0_u64;
    loop {
        for entry in &mut log {
            match entry {
                Ok(entry) => out.transaction(&entry.header, &entry.txn)?,
                Err(damage) if file.is_last() => return Err(invalid(damage)),
                Err(_) => break,
            }
            count += 1;
        }
        if file.is_last() {
            break;
        }
        let (mut consumed, paused) = log.pause();
        // Apache pads a log with zeros. A few of them end it as surely as all.
        let rest = &file.bytes()[consumed..];
        if rest.iter().all(|byte| *byte == 0) {
            consumed += rest.len().saturating_sub(64);
        }
        file.advance(consumed).map_err(unread)?;
        log = paused.resume(file.bytes());
    }
    if let Some(torn) = log.torn() {
        out.note(torn)?;
    }
    Ok(out.note(format_args!("{count} transactions"))?)
}

fn print_records(records: impl Iterator<Item = Record>, out: &mut Printer<'_>) -> io::Result<()> {
    let mut count = 0;
    for record in records {
        print_record(&record, out)?;
        count += 1;
    }
    out.note(format_args!("{count} records"))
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

fn print_apache_snapshot(file: &mut Window<'_>, out: &mut Printer<'_>) -> Result<(), Failure> {
    // Only a record that cannot be decoded may be one that the window cuts off.
    let needs_more = |damage: &Damage, file: &Window<'_>| {
        matches!(damage.fault, Fault::Record(_)) && !file.is_last()
    };
    while read_snapshot(file.bytes()).is_err_and(|damage| needs_more(&damage, file)) {
        file.advance(0).map_err(unread)?;
    }
    let (head, mut nodes) = read_snapshot(file.bytes()).map_err(invalid)?;
    let mut ephemeral_counts = BTreeMap::new();
    let mut count = 0_u64;
    loop {
        for read in &mut nodes {
            let read = match read {
                Ok(read) => read,
                Err(damage) if needs_more(&damage, file) => break,
                Err(damage) => return Err(invalid(damage)),
            };
            let acl = head.access.get(read.access).unwrap_or_default();
            out.node(&read.path, read.data, &acl, &read.stat)?;
            *ephemeral_counts.entry(read.stat.owner).or_default() += 1;
            count += 1;
        }
        if file.is_last() {
            break;
        }
        let (consumed, paused) = nodes.pause();
        file.advance(consumed).map_err(unread)?;
        nodes = paused.resume(file.bytes());
    }
    out.sessions(head.sessions.into_iter(), &ephemeral_counts)?;
    out.note(format_args!("{count} nodes"))?;
    let trailer = nodes.finish().map_err(invalid)?;
    if let Some((zxid, digest)) = trailer.digest {
        out.note(format_args!("digest {digest:x} behind zxid {zxid}"))?;
    }
    if let Some(zxid) = trailer.last_zxid {
        out.note(format_args!("last zxid {zxid}"))?;
    }
    Ok(())
}

fn print_vivarium_snapshot(file: &mut Window<'_>, out: &mut Printer<'_>) -> Result<(), Failure> {
    // With a subtree, the printer leaves out the totals, which would cover only what is kept.
    let mut reader = StateReader::new(TreeConfig::new(rand::random()), out.subtree.unwrap_or("/"));
    while !file.bytes().is_empty() {
        reader.push(file.bytes()).map_err(invalid)?;
        file.advance(file.bytes().len()).map_err(unread)?;
    }
    let StoredState { tree, sessions, .. } = reader.finish().map_err(invalid)?;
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
    Ok(())
}
