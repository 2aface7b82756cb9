//! `vivarium inspect`: what a log or a snapshot holds, Apache's or ours.

use super::compressed::decompress;
use crate::arguments::InspectArguments;
use apache_files::{LogReader, read_snapshot};
use replica::{StoredState, transaction_of};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::PathBuf;
use vivarium_log::Date;
use wal::SegmentReader;
use zk_types::{
    Acl, CreateTxn, KeeperTxn, NodeKind, Record, RecordBody, SessionId, StoredStat, Txn, TxnHeader,
};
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
        /// The defect, and its place.
        why: String,
    },
    /// Standard output is not to be had.
    #[error("cannot write to standard output: {0}")]
    Output(#[from] io::Error),
}

/// Prints a file, one line for each transaction, node and session.
///
/// # Errors
/// When the file cannot be read to its end; what comes before the damage is printed.
pub fn inspect(arguments: &InspectArguments) -> Result<(), InspectError> {
    let path = &arguments.file;
    let failed = |why: String| InspectError::File {
        path: path.clone(),
        why,
    };
    let file = fs::read(path).map_err(|error| failed(error.to_string()))?;
    let contents = decompress(&file).map_err(|error| failed(error.to_string()))?;
    let mut out = BufWriter::new(io::stdout().lock());
    let shown = match contents.get(..4) {
        Some(b"ZKLG") => apache_log(&contents, &mut out),
        Some(b"ZKSN") => apache_snapshot(&contents, &mut out),
        Some(b"VIVL") => our_log(&contents, &mut out),
        Some(b"VIVS") => our_snapshot(&contents, &mut out),
        Some(_) | None => Ok(Err(
            "this is neither a log nor a snapshot, of Apache ZooKeeper or of vivarium".to_owned(),
        )),
    };
    let shown = shown.and_then(|shown| out.flush().map(|()| shown));
    match shown {
        Ok(shown) => shown.map_err(failed),
        // The reader of the output has closed the pipe.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Printed to the end, or up to a damage that is told in a sentence.
type Shown = io::Result<Result<(), String>>;

fn apache_log(file: &[u8], out: &mut dyn Write) -> Shown {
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
        transaction(&entry.header, &entry.txn, out)?;
        count += 1;
    }
    if let Some(torn) = log.torn() {
        writeln!(out, "{torn}")?;
    }
    writeln!(out, "{count} transactions")?;
    Ok(Ok(()))
}

fn our_log(file: &[u8], out: &mut dyn Write) -> Shown {
    let records = match SegmentReader::new(file) {
        Ok(records) => records,
        Err(why) => return Ok(Err(why.to_string())),
    };
    let mut count = 0;
    for record in records {
        our_record(&record, out)?;
        count += 1;
    }
    writeln!(out, "{count} records")?;
    Ok(Ok(()))
}

fn our_record(record: &Record, out: &mut dyn Write) -> io::Result<()> {
    match (transaction_of(record), &record.body) {
        (Some((header, txn)), _) => transaction(&header, &txn, out),
        (None, RecordBody::Marker) => writeln!(out, "zxid {} epoch begins", record.zxid),
        (None, RecordBody::Txn(_)) => writeln!(out, "zxid {} not understood", record.zxid),
        (None, RecordBody::Config(_)) => writeln!(out, "zxid {} configuration", record.zxid),
    }
}

fn apache_snapshot(file: &[u8], out: &mut dyn Write) -> Shown {
    let (head, mut nodes) = match read_snapshot(file) {
        Ok(read) => read,
        Err(damage) => return Ok(Err(damage.to_string())),
    };
    let mut owned = BTreeMap::new();
    let mut count = 0;
    for read in &mut nodes {
        let read = match read {
            Ok(read) => read,
            Err(damage) => return Ok(Err(damage.to_string())),
        };
        let acl = head.access.get(read.access).unwrap_or_default();
        node(&read.path, read.data, &acl, &read.stat, out)?;
        *owned.entry(read.stat.owner).or_default() += 1;
        count += 1;
    }
    sessions(head.sessions.into_iter(), &owned, out)?;
    writeln!(out, "{count} nodes")?;
    let seals = match nodes.finish() {
        Ok(seals) => seals,
        Err(damage) => return Ok(Err(damage.to_string())),
    };
    if let Some((zxid, digest)) = seals.digest {
        writeln!(out, "digest {digest:x} behind zxid {zxid}")?;
    }
    if let Some(zxid) = seals.last_zxid {
        writeln!(out, "last zxid {zxid}")?;
    }
    Ok(Ok(()))
}

fn our_snapshot(file: &[u8], out: &mut dyn Write) -> Shown {
    let StoredState {
        tree,
        sessions: table,
        ..
    } = match StoredState::read_snapshot(file, TreeConfig::new(rand::random())) {
        Ok(state) => state,
        Err(why) => return Ok(Err(why.to_string())),
    };
    let mut owned = BTreeMap::new();
    let mut outcome = Ok(());
    tree.each_stored(&mut |stored| {
        *owned.entry(stored.stat.owner).or_default() += 1;
        if outcome.is_ok() {
            outcome = node(stored.path, stored.data, stored.acl, &stored.stat, out);
        }
    });
    outcome?;
    sessions(table.iter(), &owned, out)?;
    writeln!(out, "{} nodes", tree.node_count())?;
    let zxid = tree.last_zxid();
    writeln!(out, "digest {:x} behind zxid {zxid}", tree.digest())?;
    Ok(Ok(()))
}

fn sessions(
    sessions: impl Iterator<Item = (SessionId, i32)>,
    owned: &BTreeMap<i64, u32>,
    out: &mut dyn Write,
) -> io::Result<()> {
    for (session, timeout_ms) in sessions {
        let ephemerals = owned.get(&session.0).copied().unwrap_or(0);
        writeln!(
            out,
            "session {session} timeout {timeout_ms} ephemerals {ephemerals}"
        )?;
    }
    Ok(())
}

fn node(
    path: &str,
    data: Option<&[u8]>,
    acl: &[Acl],
    stat: &StoredStat,
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(
        out,
        "{} czxid {} mzxid {} pzxid {} ctime {} mtime {} version {} cversion {} aclVersion {} \
         ephemeralOwner {:#x} acl {} dataLength {}",
        text(path),
        stat.czxid,
        stat.mzxid,
        stat.pzxid,
        stat.ctime.0,
        stat.mtime.0,
        stat.version,
        stat.cversion,
        stat.aversion,
        stat.owner,
        access(acl),
        data.map_or(0, <[u8]>::len),
    )
}

fn transaction(header: &TxnHeader, txn: &Txn, out: &mut dyn Write) -> io::Result<()> {
    writeln!(
        out,
        "{} session {} cxid {:#x} zxid {} {}",
        Date::of(header.time).log(),
        header.session,
        header.cxid,
        header.zxid,
        operation(txn)
    )
}

fn operation(txn: &Txn) -> String {
    match txn {
        Txn::CreateSession { timeout_ms } => format!("createSession timeout {timeout_ms}"),
        Txn::CloseSession { paths } if paths.is_empty() => "closeSession".to_owned(),
        Txn::CloseSession { paths } => format!("closeSession {}", all(paths)),
        Txn::Create(create) => creation(create),
        Txn::Delete { path } => format!("delete {}", text(path)),
        Txn::DeleteContainer { path } => format!("deleteContainer {}", text(path)),
        Txn::SetData {
            path,
            data,
            version,
        } => format!(
            "setData {} version {version} dataLength {}",
            text(path),
            data.as_ref().map_or(0, |data| data.len())
        ),
        Txn::SetAcl { path, acl, version } => {
            format!(
                "setACL {} version {version} acl {}",
                text(path),
                access(acl)
            )
        }
        Txn::Check { path, version } => format!("check {} version {version}", text(path)),
        Txn::Multi(parts) => {
            let parts: Vec<String> = parts.iter().map(operation).collect();
            format!("multi [{}]", parts.join("; "))
        }
        Txn::Error(code) => format!("error {}", code.code()),
        Txn::Keeper(txn) => extension(txn),
    }
}

fn creation(create: &CreateTxn) -> String {
    let kind = match create.kind {
        NodeKind::Persistent => String::new(),
        NodeKind::Ephemeral(_) => " ephemeral".to_owned(),
        NodeKind::Container => " container".to_owned(),
        NodeKind::Ttl(ttl_ms) => format!(" ttl {ttl_ms}"),
    };
    format!(
        "create {}{kind} acl {} dataLength {}",
        text(&create.path),
        access(&create.acl),
        create.data.as_ref().map_or(0, |data| data.len())
    )
}

/// The writes of ClickHouse Keeper.
fn extension(txn: &KeeperTxn) -> String {
    match txn {
        KeeperTxn::CheckNotExists { path, .. } => format!("checkNotExists {}", text(path)),
        KeeperTxn::CheckStat { path, .. } => format!("checkStat {}", text(path)),
        KeeperTxn::Create(create) => creation(create),
        KeeperTxn::Exists { path } => format!("exists {}", text(path)),
        KeeperTxn::TryDelete { path, deletes } => {
            let found = if *deletes { "" } else { " not found" };
            format!("tryDelete {}{found}", text(path))
        }
        KeeperTxn::DeleteRecursive { paths } => format!("deleteRecursive {}", all(paths)),
    }
}

fn all(paths: &[Box<str>]) -> String {
    let paths: Vec<String> = paths.iter().map(|path| text(path)).collect();
    paths.join(" ")
}

fn access(acl: &[Acl]) -> String {
    let entry = |acl: &Acl| {
        let (scheme, id) = (text(&acl.scheme), text(&acl.id));
        format!("{scheme}:{id}:{}", acl.perms.letters())
    };
    let entries: Vec<String> = acl.iter().map(entry).collect();
    entries.join(",")
}

/// What a client wrote, without what a terminal would take for a command.
fn text(text: &str) -> String {
    text.chars()
        .flat_map(|character| {
            let escaped = character.is_control().then(|| character.escape_default());
            let plain = (!character.is_control()).then_some(character);
            escaped.into_iter().flatten().chain(plain)
        })
        .collect()
}
