//! Reads the committed records from the servers' logs, using the parsers of the oracles (invariant
//! checkers). Each Vivarium record has a `chain`, a hash of the history up to it. A marker is the
//! record that opens an epoch.

use super::{LogFile, Target};
use sim_model::bytes::{Bytes, Malformed};
use sim_model::chain::chain_after;
use sim_model::image::{newest_slot, sealed};
use sim_model::txn;
use sim_oracles::log_matching::follows;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::{server_name, zxid_name};
use std::collections::{BTreeMap, BTreeSet};
use zk_types::{Chain, Record, RecordBody, Zxid};

const SEGMENT_HEADER_BYTES: usize = 64;
const APACHE_MAGIC: &[u8; 4] = b"ZKLG";
const APACHE_HEADER_BYTES: usize = 16;
/// Ends every entry of Apache's logs.
const APACHE_END: u8 = b'B';
/// Bytes before the transaction in a record of Vivarium's.
const ORIGIN_BYTES: usize = 16;

/// The last record in a server's log files, synced or not: killing a process loses neither.
pub fn durable(target: Target, files: &[LogFile]) -> Zxid {
    let records = records(target, files);
    records.last().map_or(Zxid::ZERO, |record| record.zxid)
}

/// The committed records.
///
/// # Errors
/// Two servers have different records of one zxid, or the logs do not reach back to the beginning.
pub(super) fn committed(target: Target, logs: &[Vec<LogFile>]) -> Result<Vec<Record>, Violation> {
    let all: Vec<Vec<Record>> = logs.iter().map(|files| records(target, files)).collect();
    check_agreement(&all)?;
    match target {
        Target::Vivarium => longest_chain(&all),
        Target::Apache => Ok(held_by_majority(&all)),
    }
}

/// All records in a server's log files by zxid, including truncated ones.
fn records(target: Target, files: &[LogFile]) -> Vec<Record> {
    let mut records: Vec<Record> = match target {
        Target::Vivarium => vivarium_records(files),
        Target::Apache => files.iter().flat_map(apache_records).collect(),
    };
    records.sort_by_key(|record| (record.zxid, record.chain.0));
    records.dedup();
    records
}

fn vivarium_records(files: &[LogFile]) -> Vec<Record> {
    let identity = files.iter().find(|file| file.name == "identity");
    let storage_id = identity.and_then(|file| {
        let payload = newest_slot(&file.bytes.0, b"VIVIDENT", 0).ok()?;
        let mut payload = Bytes(&payload);
        payload.long().ok()?;
        payload.long().ok()
    });
    let Some(storage_id) = storage_id.map(i64::cast_unsigned) else {
        return Vec::new();
    };
    let mut records = Vec::new();
    for file in files {
        let number = file.name.strip_prefix("log.");
        let number = number.and_then(|digits| u64::from_str_radix(digits, 16).ok());
        let Some(generation) = number else { continue };
        let mut rest = file.bytes.0.get(SEGMENT_HEADER_BYTES..).unwrap_or_default();
        while let Ok((_, _, length)) = sealed(rest, (storage_id, generation)) {
            records.extend(parse_record(rest));
            rest = &rest[length..];
        }
    }
    records
}

/// Parses the record at the start of `bytes`.
fn parse_record(bytes: &[u8]) -> Result<Record, Malformed> {
    let mut rest = Bytes(bytes);
    let _checksum = rest.int()?;
    let length = usize::try_from(rest.int()?).map_err(|_| Malformed)?;
    let _incarnation = rest.int()?;
    let kind = rest.byte()?;
    rest.take(3)?;
    let zxid = Zxid(rest.long()?.cast_unsigned());
    let committed_upto = Zxid(rest.long()?.cast_unsigned());
    rest.long()?;
    let chain = Chain(rest.long()?.cast_unsigned());
    let body = rest.take(length)?.to_vec().into();
    let body = match kind {
        1 => RecordBody::Marker,
        2 => RecordBody::Txn(body),
        _ => RecordBody::Config(body),
    };
    Ok(Record {
        zxid,
        committed_upto,
        body,
        chain,
    })
}

/// The records of an Apache log file, which has no hash chain.
fn apache_records(file: &LogFile) -> Vec<Record> {
    let mut records = Vec::new();
    let bytes = &file.bytes.0;
    if !bytes.starts_with(APACHE_MAGIC) {
        return records;
    }
    let mut rest = Bytes(bytes.get(APACHE_HEADER_BYTES..).unwrap_or_default());
    while let Ok(record) = apache_entry(&mut rest) {
        records.push(record);
    }
    records
}

fn apache_entry(rest: &mut Bytes<'_>) -> Result<Record, Malformed> {
    rest.long()?;
    let entry = rest.buffer()?.filter(|entry| !entry.is_empty());
    let entry = entry.ok_or(Malformed)?;
    if rest.byte()? != APACHE_END {
        return Err(Malformed);
    }
    let mut payload = vec![0; ORIGIN_BYTES];
    payload.extend_from_slice(entry);
    payload.truncate(txn::length(&payload)?);
    Ok(Record {
        zxid: Zxid(txn::read(&payload)?.zxid),
        committed_upto: Zxid::ZERO,
        body: RecordBody::Txn(payload.into()),
        chain: Chain(0),
    })
}

/// Checks that all servers have the same record for each zxid.
fn check_agreement(all: &[Vec<Record>]) -> Result<(), Violation> {
    let mut known: BTreeMap<Zxid, (usize, &Record)> = BTreeMap::new();
    for (server, records) in all.iter().enumerate() {
        for record in records {
            let (other, first) = *known.entry(record.zxid).or_insert((server, record));
            if first.body != record.body {
                let seen = format!(
                    "{} and {} have different records of {}",
                    server_name(server),
                    server_name(other),
                    zxid_name(record.zxid.0)
                );
                return Err(Rule::StateMachineSafety
                    .violated(seen)
                    .server(server)
                    .server(other)
                    .at(record.zxid.0));
            }
        }
    }
    Ok(())
}

/// The longest history that leads from the beginning to a record that most servers have.
fn longest_chain(all: &[Vec<Record>]) -> Result<Vec<Record>, Violation> {
    let mut distinct: BTreeMap<(Zxid, u64), (&Record, usize)> = BTreeMap::new();
    for record in all.iter().flatten() {
        let key = (record.zxid, record.chain.0);
        distinct.entry(key).or_insert((record, 0)).1 += 1;
    }
    // For records with a history back to the beginning: the record before.
    let mut predecessors: BTreeMap<(Zxid, u64), (Zxid, u64)> = BTreeMap::new();
    let mut last = (Zxid::ZERO, 0);
    for (key, (record, servers)) in &distinct {
        let starts = [(Zxid::ZERO, 0)];
        let candidates = predecessors.keys().rev().chain(&starts);
        let Some(previous) = candidates
            .copied()
            .find(|previous| continues(previous, record))
        else {
            continue;
        };
        predecessors.insert(*key, previous);
        if *servers * 2 > all.len() {
            last = *key;
        }
    }
    let newest_on_majority = distinct.iter().rev();
    let newest_on_majority = newest_on_majority
        .into_iter()
        .find(|(_, (_, servers))| *servers * 2 > all.len());
    if let Some((key, _)) = newest_on_majority
        && *key != last
    {
        let seen = format!(
            "the logs have a gap before {}: old logs were removed",
            zxid_name(key.0.0)
        );
        return Err(Rule::CompleteLogs.violated(seen));
    }
    let mut history = Vec::new();
    while let Some(previous) = predecessors.get(&last) {
        history.push(distinct[&last].0.clone());
        last = *previous;
    }
    history.reverse();
    Ok(history)
}

fn continues(previous: &(Zxid, u64), record: &Record) -> bool {
    let (kind, body): (u64, &[u8]) = match &record.body {
        RecordBody::Marker => (0, &[]),
        RecordBody::Txn(bytes) => (1, bytes),
        RecordBody::Config(bytes) => (2, bytes),
    };
    let at = (record.zxid.0, record.committed_upto.0);
    follows(previous.0.0, record.zxid.0)
        && chain_after(previous.1, at, kind, body) == record.chain.0
}

/// The records held by a majority of the servers whose logs span the record's zxid. Apache's logs
/// lack markers, so a marker is added before each epoch.
fn held_by_majority(all: &[Vec<Record>]) -> Vec<Record> {
    let bounds = |records: &&Vec<Record>| Some((records.first()?.zxid, records.last()?.zxid));
    let spans: Vec<(Zxid, Zxid)> = all.iter().filter_map(|records| bounds(&records)).collect();
    let mut held: BTreeMap<Zxid, (&Record, usize)> = BTreeMap::new();
    for record in all.iter().flatten() {
        held.entry(record.zxid).or_insert((record, 0)).1 += 1;
    }
    let logs_spanning = |zxid: Zxid| {
        let over = |(first, last): &&(Zxid, Zxid)| (*first..=*last).contains(&zxid);
        spans.iter().filter(over).count()
    };
    let committed = held
        .iter()
        .filter(|(zxid, (_, times))| times * 2 > logs_spanning(**zxid));
    let mut history: Vec<Record> = committed
        .map(|(_, (record, _))| (*record).clone())
        .collect();
    let last = history.last().map_or(0, |record| record.zxid.0 >> 32);
    let present: BTreeSet<u64> = history.iter().map(|record| record.zxid.0).collect();
    let markers = (1..=last).map(|epoch| epoch << 32);
    history.extend(
        markers
            .filter(|zxid| !present.contains(zxid))
            .map(|zxid| Record {
                zxid: Zxid(zxid),
                committed_upto: Zxid::ZERO,
                body: RecordBody::Marker,
                chain: Chain(0),
            }),
    );
    history.sort_by_key(|record| record.zxid);
    history
}
