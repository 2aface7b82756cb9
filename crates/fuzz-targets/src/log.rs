//! Fuzzes write-ahead log recovery from a corrupt data directory. A `Chain` is the running hash of
//! the log, a marker is the first record of an epoch, and a `Promise` is the persisted accepted
//! epoch.

use crate::bytes::InputReader;
use crate::disk::{Files, MemoryDisk};
use std::sync::OnceLock;
use wal::{Finding, Recovered, RecoveryError, Repair, Ticket, Unread, Wal, WalConfig};
use zk_types::{
    Bytes, Chain, Epoch, EpochSegments, Promise, Record, RecordBody, ServerId, SnapshotMeta,
    Standing, Zxid,
};

/// Each five bytes corrupt a valid directory: kind, file, position (two bytes), value. Recovery
/// must succeed or return an error. A second recovery must find the same records, except within
/// reported damage, and the log must accept new records.
pub fn log_recovery(bytes: &[u8]) {
    let mut disk = MemoryDisk::strict(image().clone());
    let mut script = InputReader::new(bytes);
    while let Some(command) = script.byte() {
        corrupt(&mut disk.files, command, &mut script);
    }
    let Ok((_, first)) = recover(&mut disk) else {
        return;
    };
    assert_contiguous(&first);
    let (mut wal, second) = recover(&mut disk).expect("a second recovery succeeds");
    if recovered_state(&first) != recovered_state(&second) {
        let reports_loss = |recovered: &Recovered| recovered.findings.iter().any(is_loss);
        assert!(
            reports_loss(&first) && reports_loss(&second),
            "records are only lost to reported damage"
        );
    }

    let (zxid, chain) = last_position(&second);
    let next = zxid
        .successor()
        .filter(|_| zxid != Zxid::ZERO)
        .unwrap_or(Zxid::marker(Epoch(9)));
    let body = if next.is_marker() {
        RecordBody::Marker
    } else {
        txn(b"after the damage")
    };
    let record = Record::new(chain, next, zxid, body);
    let promise = Promise {
        accepted: second.promise.accepted.max(next.epoch()),
        ..second.promise
    };
    wal.write_promise(Ticket(0), promise);
    wal.try_append(Ticket(1), record.clone())
        .expect("the call is valid");
    wal.flush();
    run_disk_tasks(&mut wal, &mut disk);
    let (_, third) = recover(&mut disk).expect("recovery succeeds after an append");
    assert_eq!(third.records.last(), Some(&record), "the append survives");
}

fn corrupt(files: &mut Files, command: u8, script: &mut InputReader<'_>) {
    let Some((file, other)) = pick_two_files(files, script.below(256)) else {
        return;
    };
    let at = script.below(256) << 8 | script.below(256);
    let argument = script.byte().unwrap_or(0);
    let bytes = files
        .get_mut(&file)
        .expect("the file was chosen from the list");
    let at = at % (bytes.len() + 1);
    let end = (at + usize::from(argument) * 4).min(bytes.len());
    match command % 8 {
        0 | 1 if at == bytes.len() => {}
        0 => bytes[at] = argument,
        1 => bytes[at] ^= 1 << (argument % 8),
        2 => bytes.truncate(at),
        3 => bytes[at..end].fill(0),
        4 => _ = files.remove(&file),
        5 => bytes.extend_from_within(at..end),
        6 => {
            let copy = bytes.clone();
            files.insert(other, copy);
        }
        _ => bytes.copy_within(at..end, 0),
    }
}

fn pick_two_files(files: &Files, number: usize) -> Option<(wal::File, wal::File)> {
    let chosen = |number: usize| files.keys().nth(number % files.len().max(1)).cloned();
    Some((chosen(number)?, chosen(number / 16)?))
}

fn assert_contiguous(recovered: &Recovered) {
    let base = recovered
        .base
        .as_ref()
        .map(|(_, meta)| (meta.zxid, meta.chain));
    let (mut zxid, mut chain) = base.unwrap_or((Zxid::ZERO, Chain::default()));
    for record in &recovered.records {
        assert!(
            zxid.is_followed_by(record.zxid),
            "{:?} follows {zxid:?}",
            record.zxid
        );
        assert!(
            record.continues(chain),
            "{:?} continues the history",
            record.zxid
        );
        (zxid, chain) = (record.zxid, record.chain);
    }
}

fn is_loss(finding: &Finding) -> bool {
    matches!(
        finding,
        Finding::Damage { .. } | Finding::DamageBelowBase { .. } | Finding::Gap { .. }
    )
}

fn last_position(recovered: &Recovered) -> (Zxid, Chain) {
    let base = recovered
        .base
        .as_ref()
        .map(|(_, meta)| (meta.zxid, meta.chain));
    let last = recovered
        .records
        .last()
        .map(|record| (record.zxid, record.chain));
    last.or(base).unwrap_or((Zxid::ZERO, Chain::default()))
}

fn recovered_state(recovered: &Recovered) -> (&[Record], Option<&SnapshotMeta>, Promise) {
    let base = recovered.base.as_ref().map(|(_, meta)| meta);
    (&recovered.records, base, recovered.promise)
}

fn recover(disk: &mut MemoryDisk) -> Result<(Wal, Recovered), RecoveryError<!>> {
    Wal::recover(config(), disk, 0x5eed, &mut Unread)
}

fn config() -> WalConfig {
    WalConfig {
        me: ServerId(3),
        segment_bytes: WalConfig::SEGMENT_BYTES_MIN,
        snapshots_kept: 2,
        batch_bytes_max: 1_000,
        read_bytes: 512,
        repair: Repair::Peers,
    }
}

/// A directory with several segments, two snapshots and a promise.
pub(crate) fn image() -> &'static Files {
    static IMAGE: OnceLock<Files> = OnceLock::new();
    IMAGE.get_or_init(|| {
        let mut disk = MemoryDisk::strict(Files::new());
        let (mut wal, _) = recover(&mut disk).expect("an empty directory is recoverable");
        let promise = Promise {
            accepted: Epoch(2),
            standing: Standing::Member,
        };
        wal.write_promise(Ticket(1), promise);
        let mut meta = SnapshotMeta {
            zxid: Zxid::ZERO,
            chain: Chain::default(),
            segments: EpochSegments::new(),
        };
        for ticket in 2..60 {
            let body = [7; 300];
            let (zxid, content) = match ticket {
                2 => (Zxid::marker(Epoch(1)), RecordBody::Marker),
                30 => (Zxid::marker(Epoch(2)), RecordBody::Marker),
                _ => (meta.zxid.successor().expect("few records"), txn(&body)),
            };
            let record = Record::new(meta.chain, zxid, meta.zxid, content);
            wal.try_append(Ticket(ticket), record.clone())
                .expect("the call is valid");
            wal.flush();
            run_disk_tasks(&mut wal, &mut disk);
            meta.segments.push(record.zxid);
            (meta.zxid, meta.chain) = (record.zxid, record.chain);
            if ticket == 20 || ticket == 40 {
                wal.try_begin_snapshot(meta.clone())
                    .expect("the call is valid");
                wal.try_snapshot_chunk(b"the state of the machine")
                    .expect("the call is valid");
                wal.try_snapshot_chunk(&body).expect("the call is valid");
                wal.try_finish_snapshot().expect("the call is valid");
                run_disk_tasks(&mut wal, &mut disk);
            }
        }
        disk.files
    })
}

fn txn(bytes: &[u8]) -> RecordBody {
    RecordBody::Txn(Bytes::from(bytes))
}

fn run_disk_tasks(wal: &mut Wal, disk: &mut MemoryDisk) {
    while let Some(task) = wal.poll_task() {
        let bytes = wal::Disk::run(disk, &task.op).expect("memory does not fail");
        if let Some(id) = task.id {
            wal.try_on_done(id, bytes).expect("the call is valid");
        }
    }
    while wal.poll_settled().is_some() {}
}
