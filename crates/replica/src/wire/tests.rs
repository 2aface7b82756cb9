//! The bytes of every message between replicas, as release 0.2.0 writes them. A rolling upgrade
//! needs this release to write and to read the same bytes.

use super::digest::{Message as Digest, Origin};
use super::status::{Message as Status, Row};
use super::{Direction, FromLearner, Inbound, Relay, RouteId};
use crate::messages::{
    ForwardedRequest, FromLeader, Renewal, RequestTag, Scope, ToLeader, Verdict, WireRefusal,
};
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::time::Duration;
use server_metrics::status::{MemberRole, MemberStatus, ServerLoad};
use session::lease::{Activity, ActivityTable, Terms};
use std::{format, vec};
use zk_proto::OpCode;
use zk_types::{Bytes, Epoch, ErrorCode, Identity, ServerId, SessionId, Zxid};
use znode_tree::RestoreStep;

const TAG: RequestTag = RequestTag(300);
const SESSION: SessionId = SessionId(7);
const ZXID: Zxid = Zxid(0x1_0000_0002);
const SERVER: ServerId = ServerId(4);
const ROUTE: RouteId = RouteId(RequestTag(1_000));

/// The bytes of [`table`].
const TABLE: &str = "01 03 09 13 02 04 01 28 05 00 01 0e 3c c0 3e 01 04 01 e8 07";

/// The bytes of a [`RestoreStep::Put`], whose fields are private.
const PUT: &str = "01 02 2f 62 01 01 78 01 3e 02 69 70 01 31 0a 02 04 06";

fn bytes(hex: &str) -> Bytes {
    let bytes = hex.split(' ').map(|it| u8::from_str_radix(it, 16).unwrap());
    Vec::from_iter(bytes).into()
}

#[track_caller]
fn assert_same(read: &impl Debug, expected: &impl Debug) {
    assert_eq!(format!("{read:?}"), format!("{expected:?}"));
}

fn table() -> ActivityTable {
    let mut table = ActivityTable::default();
    table.version = Some((Epoch(3), 9));
    table.as_of = -10;
    table.reports = [(SERVER, Some(20)), (ServerId(5), None)].into();
    let activity = Activity {
        at: 30,
        timeout_ms: 4_000,
        server: Some(SERVER),
    };
    table.sessions = [(SESSION, activity)].into();
    table.terms = Some(Terms::new(Duration::from_millis(1)));
    table
}

fn write(op: OpCode, allows_ttl_nodes: bool) -> ToLeader {
    let identity = Identity {
        scheme: "ip".into(),
        id: "1".into(),
    };
    ToLeader::Request(ForwardedRequest {
        tag: TAG,
        session: SESSION,
        scope: Scope::Local,
        cxid: 9,
        op,
        allows_ttl_nodes,
        identities: Arc::from([identity]),
        body: Bytes::from([0xfe, 0xff]),
    })
}

fn restore(steps: Vec<RestoreStep>) -> ToLeader {
    ToLeader::Restore { tag: TAG, steps }
}

fn rejoin(sessions: Vec<(SessionId, i32)>) -> ToLeader {
    ToLeader::Rejoin { tag: TAG, sessions }
}

fn renew(has_clients: bool, table: Option<ActivityTable>) -> ToLeader {
    let table = table.map(Box::new);
    let renewal = Renewal { has_clients, table };
    ToLeader::Renew { tag: TAG, renewal }
}

fn read(direction: Direction, hex: &str) -> Option<Inbound> {
    Inbound::decode(direction, &bytes(hex))
}

/// Checks a learner's message in both directions, by itself and with a route.
#[track_caller]
fn assert_request(message: ToLeader, hex: &str) {
    for (suffix, route) in [("", None), (" e8 07", Some(ROUTE))] {
        let read = read(Direction::Up, &format!("{hex}{suffix}"));
        let Some(Inbound::FromLearner(FromLearner::Request(read), read_route)) = read else {
            panic!("{hex}{suffix} is no request");
        };
        assert_same(&read, &message);
        assert!(read_route == route);
    }
    assert!(read(Direction::Through, hex).is_none());
    let encoded = message.encode();
    assert_eq!(encoded[..], bytes(hex)[..]);
    assert_eq!(
        ROUTE.append_to(&encoded)[..],
        bytes(&format!("{hex} e8 07"))[..]
    );
}

#[test]
fn requests_of_clients() {
    assert_request(
        write(OpCode::SetData, false),
        "00 ac 02 0e 01 12 0a 01 02 69 70 01 31 02 fe ff",
    );
    let opening = ForwardedRequest::opening(TAG, &Arc::from([]), SESSION, 4_000, None);
    assert_request(
        ToLeader::Request(opening),
        "00 ac 02 0e 00 00 13 00 04 00 00 0f a0",
    );
    let revalidate = ToLeader::Revalidate {
        tag: TAG,
        session: SESSION,
        timeout_ms: 4_000,
        scope: Scope::Local,
    };
    assert_request(revalidate, "01 ac 02 0e c0 3e 01");
    let sessions = vec![SESSION, SessionId(-1)];
    assert_request(ToLeader::Touched { sessions }, "02 02 0e 01");
}

#[test]
fn the_ttl_flag_is_added_to_the_opcode() {
    assert_request(
        write(OpCode::CreateTtl, false),
        "00 ac 02 0e 01 12 2a 01 02 69 70 01 31 02 fe ff",
    );
    assert_request(
        write(OpCode::CreateTtl, true),
        "00 ac 02 0e 01 12 aa 80 80 80 08 01 02 69 70 01 31 02 fe ff",
    );
    assert_request(
        write(OpCode::Multi, true),
        "00 ac 02 0e 01 12 9c 80 80 80 08 01 02 69 70 01 31 02 fe ff",
    );
}

#[test]
fn requests_of_servers() {
    let put: RestoreStep = postcard::from_bytes(&bytes(PUT)).unwrap();
    let shown = format!("{put:?}");
    assert!(
        shown.contains("owner: 5, version: 1, aversion: 2, created: 3"),
        "{shown}"
    );
    let delete = RestoreStep::Delete("/a".into());
    assert_request(
        restore(vec![delete, put, RestoreStep::ContinueAfter(ZXID)]),
        &format!("00 ac 02 00 00 00 cf 0f 00 1d 03 00 02 2f 61 {PUT} 02 82 80 80 80 10"),
    );
    assert_request(
        rejoin(vec![(SESSION, 4_000)]),
        "00 ac 02 00 00 00 d1 0f 00 04 01 0e c0 3e",
    );
    // 0.2.0 appends a byte to the body.
    let released = read(
        Direction::Up,
        "00 ac 02 00 00 00 d1 0f 00 05 01 0e c0 3e 01",
    );
    let Some(Inbound::FromLearner(FromLearner::Request(released), _)) = released else {
        panic!("it is no request");
    };
    assert_same(&released, &rejoin(vec![(SESSION, 4_000)]));
    assert_request(renew(true, None), "00 ac 02 00 00 00 d3 0f 00 02 01 00");
    assert_request(
        renew(false, Some(table())),
        &format!("00 ac 02 00 00 00 d3 0f 00 16 00 01 {TABLE}"),
    );
}

/// The leader needs the tag to refuse it.
#[test]
fn a_request_with_an_unknown_opcode_keeps_its_tag_and_route() {
    // -1003, 9999, and 9999 with the TTL flag.
    for opcode in ["d5 0f", "9e 9c 01", "9e 9c 81 80 08"] {
        let hex = format!("00 ac 02 0e 00 12 {opcode} 00 01 ff e8 07");
        assert!(matches!(
            read(Direction::Up, &hex),
            Some(Inbound::FromLearner(
                FromLearner::Unreadable(TAG, ErrorCode::Unimplemented),
                Some(ROUTE)
            ))
        ));
    }
}

#[test]
fn a_malformed_request_of_a_server_is_refused_unless_it_is_a_renewal() {
    let malformed = |opcode| {
        read(
            Direction::Up,
            &format!("00 ac 02 00 00 00 {opcode} 00 01 09"),
        )
    };
    for (opcode, expected) in [
        ("cf 0f", ErrorCode::MarshallingError),
        ("d1 0f", ErrorCode::Unimplemented),
    ] {
        assert!(matches!(
            malformed(opcode),
            Some(Inbound::FromLearner(FromLearner::Unreadable(TAG, code), None)) if code == expected
        ));
    }
    assert!(malformed("d3 0f").is_none());
}

#[test]
fn answers_of_the_leader() {
    let (tag, after, session) = (TAG, ZXID, SESSION);
    let refused = |refusal| FromLeader::Refused {
        tag,
        refusal,
        after,
    };
    let revalidated = |verdict| FromLeader::Revalidated {
        tag,
        verdict,
        after,
    };
    let rejoined = FromLeader::Rejoined {
        tag,
        logged_since: Epoch(3),
        after,
    };
    let terms = table().terms;
    for (message, hex) in [
        (
            refused(WireRefusal::Error(-101)),
            "00 ac 02 00 c9 01 82 80 80 80 10",
        ),
        (
            refused(WireRefusal::Multi(vec![0, -2])),
            "00 ac 02 01 02 00 03 82 80 80 80 10",
        ),
        (revalidated(Verdict::Valid), "01 ac 02 00 82 80 80 80 10"),
        (revalidated(Verdict::Expired), "01 ac 02 01 82 80 80 80 10"),
        (FromLeader::Moved { session }, "02 0e"),
        (rejoined, "03 ac 02 03 82 80 80 80 10"),
        (FromLeader::Renewed { tag, terms }, "04 ac 02 01 e8 07"),
        (FromLeader::Activity(table()), &format!("05 {TABLE}")),
        (FromLeader::ActivityChanges(table()), &format!("06 {TABLE}")),
    ] {
        assert_eq!(message.encode()[..], bytes(hex)[..]);
        let Some(Inbound::FromLeader(read)) = read(Direction::Down, hex) else {
            panic!("{hex} is no answer");
        };
        assert_same(&read, &message);
    }
}

#[test]
fn digests() {
    let zxid = ZXID;
    let digest = Digest::Digest {
        zxid,
        digest: 200,
        is_copy: true,
    };
    let origin = Origin {
        copied_at: Some(Zxid(5)),
        verified_at: Zxid(6),
    };
    let digests = vec![(SERVER, 200)];
    for (message, hex) in [
        (Digest::Join, "7d 00"),
        (Digest::Ask { zxid }, "7d 01 82 80 80 80 10"),
        (digest, "7d 02 82 80 80 80 10 c8 01 01"),
        (Digest::Diverged { zxid }, "7d 03 82 80 80 80 10"),
        (
            Digest::Mismatch { zxid, digests },
            "7d 04 82 80 80 80 10 01 04 c8 01",
        ),
        (Digest::Origin(origin), "7d 05 01 05 06"),
        (Digest::Verified { zxid }, "7d 06 82 80 80 80 10"),
    ] {
        assert_eq!(message.encode()[..], bytes(hex)[..]);
        assert!(matches!(
            read(Direction::Down, hex),
            Some(Inbound::DigestFromLeader(read)) if read == message
        ));
        for (suffix, route) in [("", None), (" e8 07", Some(ROUTE))] {
            assert!(matches!(
                read(Direction::Up, &format!("{hex}{suffix}")),
                Some(Inbound::FromLearner(FromLearner::Digest(read), on))
                    if read == message && on == route
            ));
        }
    }
}

#[test]
fn relays() {
    let (from, to, observer) = (SERVER, SERVER, SERVER);
    let (route, challenge, round) = (ROUTE, 8, 9);
    let inner = || bytes("02 0e");
    let (observers, sessions) = (vec![SERVER, ServerId(5)], vec![(SESSION, ZXID)]);
    let request = Relay::Request {
        from,
        bytes: inner(),
    };
    for (message, hex) in [
        (Relay::Offered, "7f 00"),
        (Relay::Accepted, "7f 01"),
        (request, "7f 02 04 02 02 0e"),
        (Relay::Reply { to, bytes: inner() }, "7f 03 04 02 02 0e"),
        (Relay::Fed { observers }, "7f 04 02 04 05"),
        (Relay::Ping { round }, "7f 05 09"),
        (Relay::Pong { observer, round }, "7f 06 04 09"),
        (Relay::Challenge { route, challenge }, "7f 07 e8 07 08"),
        (Relay::Response { challenge }, "7f 08 08"),
        (Relay::Received { sessions }, "7f 09 01 0e 82 80 80 80 10"),
    ] {
        assert_eq!(message.encode()[..], bytes(hex)[..]);
        let Some(Inbound::Relay(read)) = read(Direction::Through, hex) else {
            panic!("{hex} is no relay");
        };
        assert_eq!(read.encode()[..], bytes(hex)[..]);
    }
}

#[test]
fn status() {
    let status = MemberStatus {
        version: "v".into(),
        client_port: Some(1),
        reads_per_second: 2,
        writes_per_second: 3,
        latency_us: 4,
        latency_min_ms: 5,
        latency_mean_us: 6,
        latency_max_ms: 7,
        outstanding: 8,
        connections: 9,
        watches: 10,
        znodes: 11,
        memory_used: 12,
        memory_limit: Some(13),
        disk_used: 14,
        disk_free: Some(15),
    };
    let row = Row {
        id: SERVER,
        role: MemberRole::Follower,
        zxid: Some(ZXID),
        lag: Some(3),
        status: Some(status),
        knows_random_passwords: true,
    };
    let message = Status {
        is_first: true,
        wants_load: false,
        rows: vec![row, Row::new(ServerId(5), MemberRole::Observer)],
        loads: vec![ServerLoad::new(SERVER, Vec::new(), &[], 1, &|_| {})],
        has_random_passwords: true,
    };
    let hex = "7e 01 00 02 \
               21 04 05 01 82 80 80 80 10 01 03 01 \
               14 01 76 01 01 02 03 04 05 06 07 08 09 0a 0b 0c 01 0d 0e 01 0f 01 \
               06 05 06 00 00 00 00 \
               01 04 04 00 00 00 01";
    assert_eq!(message.encode()[..], bytes(hex)[..]);
    let Some(Inbound::Status(read)) = read(Direction::Through, hex) else {
        panic!("it is no status");
    };
    assert_eq!(read.encode()[..], bytes(hex)[..]);
}
