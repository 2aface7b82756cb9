//! Tests with files built from the format description, with random files, and with corrupt ones.

use super::*;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use proptest::prelude::*;
use zk_types::{
    Acl, Bytes, CreateTxn, Epoch, ErrorCode, NodeKind, Perms, SessionId, StoredStat, Txn,
    TxnHeader, WallTime, Zxid,
};

const SESSION: SessionId = SessionId(0x0100_0000_0000_0007);

fn header(zxid: u64) -> TxnHeader {
    TxnHeader {
        session: SESSION,
        cxid: 3,
        zxid: Zxid(zxid),
        time: WallTime(1_000),
    }
}

fn create(path: &str) -> Txn {
    Txn::Create(CreateTxn {
        path: path.into(),
        data: Some(Bytes::from(*b"data")),
        acl: Acl::open().to_vec(),
        kind: NodeKind::Persistent,
        parent_cversion: 1,
        with_stat: false,
    })
}

/// Parses hex digits, ignoring whitespace.
fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.bytes().filter(u8::is_ascii_hexdigit).collect();
    base16ct::mixed::decode_vec(digits).unwrap()
}

const LOG_HEADER: &str = "5a4b4c47 00000002 0000000000000000";

/// Wraps a payload in a log record.
fn record(payload: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    bytes.extend(adler2::adler32_slice(payload).to_be_bytes());
    bytes.extend(u32::try_from(payload.len()).unwrap().to_be_bytes());
    bytes.extend(payload);
    bytes.push(b'B');
    bytes
}

fn entries(file: &[u8]) -> (Vec<Entry>, Option<Damage>) {
    let mut log = LogReader::new(file).unwrap();
    let entries = log.by_ref().map(Result::unwrap).collect();
    (entries, log.torn())
}

#[test]
fn records_of_old_and_new_releases_are_read() {
    let start = "0100000000000007 00000003 0000000000000005 00000000000003e8";
    let digest = "00000002 0000000012345678";
    let acl = "00000001 0000001f 00000005 776f726c64 00000006 616e796f6e65";
    let created = format!("{start} 00000001 00000002 2f61 00000004 64617461 {acl} 00");
    let closed = Txn::CloseSession { paths: vec![] };
    let closed_with = |path: &str| Txn::CloseSession {
        paths: vec![path.into()],
    };
    let mut created_before_3_4 = create("/a");
    if let Txn::Create(create) = &mut created_before_3_4 {
        create.parent_cversion = -1;
    }
    for (payload, txn, has_digest) in [
        (format!("{start} fffffff5"), closed.clone(), false),
        (format!("{start} fffffff5 {digest}"), closed, true),
        (
            format!("{start} fffffff5 00000001 00000004 2f616263"),
            closed_with("/abc"),
            false,
        ),
        (
            format!("{start} fffffff5 00000001 00000002 2f61 {digest}"),
            closed_with("/a"),
            true,
        ),
        (created.clone(), created_before_3_4, false),
        (format!("{created} 00000001"), create("/a"), false),
        (format!("{created} 00000001 {digest}"), create("/a"), true),
        (
            format!("{start} ffffffff ffffff9b {digest}"),
            Txn::Error(ErrorCode::NoNode),
            true,
        ),
        (
            format!("{start} ffffffff 00000000"),
            Txn::Error(ErrorCode::RuntimeInconsistency),
            false,
        ),
        // The leader turned the creation of `/a` into an error before it logged the multi.
        (
            format!(
                "{start} 0000000e 00000002 ffffffff 00000006 00000002 2f61 ffffffff 00000004 ffffff9b {digest}"
            ),
            Txn::Multi(vec![
                Txn::Error(ErrorCode::RuntimeInconsistency),
                Txn::Error(ErrorCode::NoNode),
            ]),
            true,
        ),
    ] {
        let mut file = hex(LOG_HEADER);
        file.extend(record(&hex(&payload)));
        file.resize(file.len() + 100, 0);
        let (read, torn) = entries(&file);
        assert_eq!(read.len(), 1, "{payload}");
        assert_eq!(read[0].txn, txn, "{payload}");
        assert_eq!(read[0].header, header(5));
        assert_eq!(read[0].offset, 16);
        assert_eq!(read[0].digest, has_digest.then_some(0x1234_5678));
        assert_eq!(torn, None);
    }
}

#[test]
fn a_log_without_transactions_is_read() {
    for file in ["", "00000000", LOG_HEADER, &format!("{LOG_HEADER} 000000")] {
        assert_eq!(entries(&hex(file)), (vec![], None), "{file}");
    }
    for begun in ["5a", "5a4b4c", "5a4b4c47 0000"] {
        let (read, torn) = entries(&hex(begun));
        assert!(read.is_empty() && torn.is_some(), "{begun}");
    }
}

#[test]
fn a_wrong_magic_or_version_is_rejected() {
    for file in ["5a4b534e 00000002", "5a4b4c47 00000003", "5a4b4d00", "01"] {
        assert!(LogReader::new(&hex(file)).is_err(), "{file}");
    }
    for file in [
        "",
        "5a4b4c47 00000002 0000000000000000",
        "5a4b534e 00000003",
    ] {
        assert!(read_snapshot(&hex(file)).is_err(), "{file}");
    }
}

fn log_of(txns: &[(u64, Txn)]) -> (Vec<u8>, Vec<usize>) {
    let mut writer = LogWriter::new();
    let mut file = writer.take();
    let mut starts = vec![];
    for (zxid, txn) in txns {
        starts.push(file.len());
        writer.append(&header(*zxid), txn, Some(*zxid));
        file.extend(writer.take());
    }
    (file, starts)
}

#[test]
fn a_damaged_tail_ends_a_log_and_a_damaged_middle_is_an_error() {
    let txns: Vec<_> = (1..=4).map(|zxid| (zxid, create("/node"))).collect();
    let (file, starts) = log_of(&txns);
    for at in starts[1]..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 0x10;
        damaged.resize(file.len() + 50, 0);
        let record = starts.partition_point(|&start| start <= at) - 1;
        let mut log = LogReader::new(&damaged).unwrap();
        let read: Vec<_> = log.by_ref().collect();
        let offset = u64::try_from(starts[record]).unwrap();
        if record == 3 {
            assert!(read.iter().all(Result::is_ok), "byte {at}");
            assert_eq!(read.len(), 3);
            let fault = Fault::Torn;
            assert_eq!(log.torn(), Some(Damage { offset, fault }));
        } else {
            let fault = Fault::DamagedMiddle;
            assert_eq!(read.last(), Some(&Err(Damage { offset, fault })));
            assert_eq!(read.len(), record + 1);
            assert_eq!(log.next(), None);
        }
    }
    // A lost sector reads as zeros. That is not the end of the log if records follow.
    let mut holed = file;
    holed[starts[1]..starts[2]].fill(0);
    assert!(LogReader::new(&holed).unwrap().any(|read| read.is_err()));
}

#[test]
fn a_truncated_log_yields_its_complete_transactions() {
    let txns: Vec<_> = (1..=3).map(|zxid| (zxid, create("/node"))).collect();
    let (file, starts) = log_of(&txns);
    for length in 16..file.len() {
        let whole = starts.iter().filter(|&&start| start < length).count();
        let is_between = starts.contains(&length);
        let (read, torn) = entries(&file[..length]);
        assert_eq!(read.len(), whole.saturating_sub(usize::from(!is_between)));
        // A record starts with zeros, which look like the padding at the end of a log.
        let begins = starts
            .iter()
            .any(|&start| (start..start + 5).contains(&length));
        assert_eq!(torn.is_none(), is_between || begins, "{length}");
    }
}

#[test]
fn the_search_after_corruption_terminates() {
    // Many fake headers of long records, none of them valid.
    let mut file = hex(LOG_HEADER);
    let length = 1 << 17;
    for _ in 0..length / 16 {
        file.extend(hex("00000000 42424242 0000ff42 42424242"));
    }
    let read: Vec<_> = LogReader::new(&file).unwrap().collect();
    assert!(read.len() <= 1);
}

#[test]
fn names_are_those_of_apache() {
    let parse = FileName::parse;
    let zxid = Zxid(0x2_0000_001f);
    for name in [
        FileName::Log(zxid),
        FileName::Snapshot(zxid, Compression::None),
        FileName::Snapshot(zxid, Compression::Gzip),
        FileName::Snapshot(Zxid::ZERO, Compression::Snappy),
    ] {
        assert_eq!(parse(&name.text()), Some(name));
    }
    assert_eq!(FileName::Log(zxid).text(), "log.20000001f");
    for other in [
        "log.",
        "log.+1",
        "log.x",
        "snapshot.1.zip",
        "snapshot.1-2",
        "currentEpoch",
    ] {
        assert_eq!(parse(other), None, "{other}");
    }
    assert_eq!(read_epoch(b"12\n"), Some(Epoch(12)));
    assert_eq!(read_epoch(b"-1"), None);
}

#[test]
fn logs_are_read_from_the_last_one_that_begins_before_the_snapshot() {
    let logs = [1, 5, 9].map(Zxid);
    for (snapshot, first) in [(0, 0), (1, 0), (4, 0), (5, 1), (8, 1), (9, 2), (20, 2)] {
        assert_eq!(logs_after(Zxid(snapshot), &logs), &logs[first..]);
    }
    assert!(logs_after(Zxid(3), &[]).is_empty());
}

#[test]
fn a_gap_after_the_snapshot_is_an_error() {
    let epoch_2 = Zxid::new(Epoch(2), 1);
    let mut order = Order::behind(Zxid(4));
    assert_eq!(order.admit(Zxid(3)), Ok(false));
    assert_eq!(order.admit(Zxid(5)), Ok(true));
    assert_eq!(order.admit(Zxid(5)), Ok(false));
    assert!(order.admit(Zxid(7)).is_err());
    assert!(order.admit(Zxid(epoch_2.0 + 1)).is_err());
    assert_eq!(order.admit(epoch_2), Ok(true));
    assert_eq!(order.last(), epoch_2);
    assert!(order.reaches(Zxid(9)) && order.reaches(Zxid::marker(Epoch(3))));
    assert!(!order.reaches(Zxid(epoch_2.0 + 1)));
}

/// A fresh tree as Apache 3.9 writes it, with one session.
const SNAPSHOT: &str = "
    5a4b534e 00000002 ffffffffffffffff
    00000001 0100000000000007 00007530
    00000001 0000000000000001 00000001 00000001 00000005 776f726c64 00000006 616e796f6e65
    00000000 00000000 ffffffffffffffff
        0000000000000000 0000000000000000 0000000000000000 0000000000000000
        00000000 ffffffff 00000000 0000000000000000 0000000000000000
    00000002 2f61 00000001 78 0000000000000001
        0000000000000002 0000000000000003 0000000000000004 0000000000000005
        00000006 00000007 00000008 0100000000000007 0000000000000009
    00000001 2f";

fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend([0; 4]);
    bytes.extend(adler2::adler32_slice(&bytes[..bytes.len() - 4]).to_be_bytes());
    bytes.extend(hex("00000001 2f"));
    bytes
}

#[test]
fn the_trailing_snapshot_sections_are_optional() {
    let old = with_checksum(hex(SNAPSHOT));
    let with_section = |before: &[u8], more: &str| with_checksum([before, &hex(more)].concat());
    let digest = with_section(&old, "0000000000000009 00000002 0000000000abcdef");
    let text = with_section(&old, "0000000000000009 00000001 00000002 6162");
    let none = with_section(&old, "0000000000000000 00000002 0000000000000000");
    let last = "000000000000000a";
    let (some, zxid) = (Some((Zxid(9), 0xab_cdef)), Some(Zxid(10)));
    for (file, digest, last_zxid) in [
        (old.clone(), None, None),
        (digest.clone(), some, None),
        (text, None, None),
        (none, None, None),
        (with_section(&old, last), None, zxid),
        (with_section(&digest, last), some, zxid),
        (
            [with_section(&digest, last), vec![1, 2, 3]].concat(),
            some,
            zxid,
        ),
    ] {
        let (head, mut nodes) = read_snapshot(&file).unwrap();
        assert_eq!(head.sessions, [(SESSION, 30_000)]);
        let root = nodes.next().unwrap().unwrap();
        assert_eq!(
            (&*root.path, root.data, root.stat.cversion),
            ("/", Some(&[][..]), -1)
        );
        assert_eq!(
            head.access.get(root.access).as_deref(),
            Some(&Acl::open()[..])
        );
        let node = nodes.next().unwrap().unwrap();
        assert_eq!((&*node.path, node.data), ("/a", Some(&b"x"[..])));
        let stat = StoredStat {
            czxid: Zxid(2),
            mzxid: Zxid(3),
            ctime: WallTime(4),
            mtime: WallTime(5),
            version: 6,
            cversion: 7,
            aversion: 8,
            owner: SESSION.0,
            pzxid: Zxid(9),
        };
        assert_eq!(node.stat, stat);
        let read_only = Acl::world(Perms::READ);
        assert_eq!(
            head.access.get(node.access).as_deref(),
            Some(&[read_only][..])
        );
        assert_eq!(head.access.get(2), None);
        assert!(nodes.next().is_none());
        let seals = nodes.finish().unwrap();
        assert_eq!((seals.digest, seals.last_zxid), (digest, last_zxid));
    }
}

fn verify_snapshot(file: &[u8]) -> Result<Seals, Damage> {
    read_snapshot(file)?.1.finish()
}

#[test]
fn any_truncation_or_changed_byte_of_a_snapshot_is_detected() {
    let old = with_checksum(hex(SNAPSHOT));
    let digest = hex("0000000000000009 00000002 0000000000abcdef");
    let file = with_checksum([&old[..], &digest].concat());
    for length in (0..file.len()).filter(|&length| length != old.len()) {
        assert!(verify_snapshot(&file[..length]).is_err(), "cut at {length}");
    }
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 0x40;
        assert!(verify_snapshot(&damaged).is_err(), "byte {at}");
    }
}

fn any_name() -> impl Strategy<Value = String> {
    "/[a-zé]{1,6}(/[a-z ]{1,4}){0,2}"
}

fn any_data() -> impl Strategy<Value = Option<Vec<u8>>> {
    prop::option::of(prop::collection::vec(any::<u8>(), 0..40))
}

fn any_acl() -> impl Strategy<Value = Vec<Acl>> {
    let entry = (any::<i32>(), "[a-z]{0,6}", "[a-zé:]{0,9}");
    let entry = entry.prop_map(|(perms, scheme, id)| Acl {
        perms: Perms(perms),
        scheme,
        id,
    });
    prop::collection::vec(entry, 0..3)
}

fn any_kind() -> impl Strategy<Value = NodeKind> {
    prop_oneof![
        Just(NodeKind::Persistent),
        Just(NodeKind::Ephemeral(SESSION)),
        Just(NodeKind::Container),
        (1..zk_types::TTL_MS_MAX).prop_map(NodeKind::Ttl),
    ]
}

fn any_single() -> impl Strategy<Value = Txn> {
    let create = (any_name(), any_data(), any_acl(), any_kind(), any::<i32>());
    prop_oneof![
        create.prop_map(|(path, data, acl, kind, parent_cversion)| {
            Txn::Create(CreateTxn {
                path: path.into(),
                data: data.map(Bytes::from),
                acl,
                kind,
                parent_cversion,
                // Creating a container or TTL node always returns a Stat.
                with_stat: matches!(kind, NodeKind::Container | NodeKind::Ttl(_)),
            })
        }),
        any_name().prop_map(|path| Txn::Delete { path: path.into() }),
        any_name().prop_map(|path| Txn::DeleteContainer { path: path.into() }),
        (any_name(), any_data(), any::<i32>()).prop_map(|(path, data, version)| Txn::SetData {
            path: path.into(),
            data: data.map(Bytes::from),
            version,
        }),
        (any_name(), any_acl(), any::<i32>()).prop_map(|(path, acl, version)| Txn::SetAcl {
            path: path.into(),
            acl,
            version,
        }),
        Just(Txn::Error(ErrorCode::BadVersion)),
    ]
}

fn any_txn() -> impl Strategy<Value = Txn> {
    let paths = prop::collection::vec(any_name(), 0..3);
    prop_oneof![
        6 => any_single(),
        1 => prop::collection::vec(any_single(), 0..4).prop_map(Txn::Multi),
        1 => any::<i32>().prop_map(|timeout_ms| Txn::CreateSession { timeout_ms }),
        1 => paths.prop_map(|paths| Txn::CloseSession {
            paths: paths.into_iter().map(Into::into).collect(),
        }),
    ]
}

fn any_stat() -> impl Strategy<Value = StoredStat> {
    any::<([u64; 3], [i64; 3], [i32; 3])>().prop_map(|(zxids, times, counts)| StoredStat {
        czxid: Zxid(zxids[0]),
        mzxid: Zxid(zxids[1]),
        pzxid: Zxid(zxids[2]),
        ctime: WallTime(times[0]),
        mtime: WallTime(times[1]),
        owner: times[2],
        version: counts[0],
        cversion: counts[1],
        aversion: counts[2],
    })
}

proptest! {
    #[test]
    fn a_log_reads_back(
        txns in prop::collection::vec((any_txn(), any::<Option<u64>>()), 0..20),
        padding in 0_usize..100,
    ) {
        let mut writer = LogWriter::new();
        for (zxid, (txn, digest)) in (1..).zip(&txns) {
            writer.append(&header(zxid), txn, *digest);
        }
        let mut file = writer.take();
        file.resize(file.len() + padding, 0);
        let (read, torn) = entries(&file);
        prop_assert_eq!(torn, None);
        prop_assert_eq!(read.len(), txns.len());
        for ((zxid, entry), (txn, digest)) in (1..).zip(&read).zip(&txns) {
            prop_assert_eq!(entry.header, header(zxid));
            prop_assert_eq!(&entry.txn, txn);
            prop_assert_eq!(entry.digest, *digest);
        }
    }

    #[test]
    fn a_snapshot_reads_back(
        sessions in prop::collection::vec(any::<(i64, i32)>(), 0..5),
        lists in prop::collection::vec(any_acl(), 0..4),
        nodes in prop::collection::vec((any_name(), any_data(), any::<i64>(), any_stat()), 0..9),
        (last, digest, cut) in (1..u64::MAX, any::<u64>(), 0_usize..9),
    ) {
        let sessions: Vec<_> = sessions.into_iter().map(|(id, ms)| (SessionId(id), ms)).collect();
        let access = lists.iter().enumerate();
        let access = access.map(|(at, list)| (i64::try_from(at).unwrap() + 1, &**list));
        let mut writer = SnapshotWriter::new(sessions.iter().copied(), access);
        let mut file = vec![];
        for (at, (path, data, access, stat)) in nodes.iter().enumerate() {
            writer.node(path, data.as_deref(), *access, stat);
            if at == cut {
                file.extend(writer.take());
            }
        }
        file.extend(writer.finish(Zxid(last), digest));
        let (head, mut read) = read_snapshot(&file).unwrap();
        prop_assert_eq!(head.sessions, sessions);
        for (number, list) in (1..).zip(&lists) {
            let found = head.access.get(number).map(|found| found.to_vec());
            prop_assert_eq!(found.as_ref(), Some(list));
        }
        for (path, data, access, stat) in &nodes {
            let node = read.next().unwrap().unwrap();
            prop_assert_eq!(&*node.path, path);
            prop_assert_eq!(node.data, data.as_deref());
            prop_assert_eq!((node.access, node.stat), (*access, *stat));
        }
        let seals = read.finish().unwrap();
        prop_assert_eq!(seals.digest, Some((Zxid(last), digest)));
        prop_assert_eq!(seals.last_zxid, Some(Zxid(last)));
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        for start in [LOG_HEADER, "5a4b534e 00000002 0000000000000000", ""] {
            let file = [hex(start), bytes.clone()].concat();
            if let Ok(log) = LogReader::new(&file) {
                prop_assert!(log.count() <= file.len());
            }
            let _ = verify_snapshot(&file);
        }
        // Also try the bytes as a record with a valid checksum.
        let file = [hex(LOG_HEADER), record(&bytes)].concat();
        prop_assert!(LogReader::new(&file).unwrap().count() <= 1);
    }
}
