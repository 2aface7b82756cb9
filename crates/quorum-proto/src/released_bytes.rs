//! The bytes of the releases, as `docs/formats/peer-wire.md` describes them. A round trip cannot
//! notice a change that both ends make, and such a change breaks a rolling upgrade.

use super::*;
use std::format;
use std::string::String;
use std::vec::Vec;
use zab_core::io::Message;
use zab_core::{Conflict, History, Notification, Outline, PeerState, Vote};
use zk_types::{
    Chain, Epoch, EpochSegments, Membership, Record, RecordBody, ServerId, SnapshotId,
    SnapshotMeta, Standing, Zxid,
};

/// Parses hexadecimal digits, and text in quotes.
fn parse(notation: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (index, part) in notation.split('\'').enumerate() {
        if index % 2 == 1 {
            bytes.extend(part.bytes());
            continue;
        }
        let digits: String = part.split_whitespace().collect();
        bytes.extend(base16ct::mixed::decode_vec(digits).unwrap());
    }
    bytes
}

#[track_caller]
fn check(port: PortKind, frame: PeerFrame, payload: &str) {
    let payload = parse(payload);
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let mut expected = [&length[..], &payload].concat();
    expected.extend(crc32fast::hash(&expected).to_be_bytes());
    let mut wire = Vec::new();
    frame.encode(&mut wire);
    assert_eq!(wire, expected, "{frame:?}");
    let mut decoder = Decoder::new(port, 1 << 16);
    decoder.push(&expected);
    assert_eq!(decoder.next_frame(), Ok(Some(frame)));
}

#[track_caller]
fn message(body: &str, message: Message) {
    let payload = format!("02 {body}");
    check(PortKind::Quorum, PeerFrame::Message(message), &payload);
}

#[test]
fn the_messages_of_discovery_and_synchronisation() {
    let (epoch, zxid, base, committed) = (Epoch(1), Zxid(2), Zxid(3), Zxid(4));
    let (bytes, checksum, offset, counted) = (5, 6, 7, true);
    let id = SnapshotId {
        zxid,
        bytes,
        checksum,
    };
    let outline = || EpochSegments::from_lasts([Zxid::new(epoch, 2)].into()).unwrap();

    let (accepted, standing) = (epoch, Standing::Damaged);
    message("00 01 02", Message::FollowerInfo { accepted, standing });
    message("01 01", Message::LeaderInfo { epoch });
    let (segments, staged) = (outline(), Some((id, offset)));
    let ack = Message::AckEpoch {
        segments,
        base,
        committed,
        counted,
        staged,
    };
    message("02 01 8280808010 03 04 01 01 020506 07", ack);
    message("03", Message::Diff);
    message("04 02", Message::Trunc { to: zxid });
    let (chain, segments) = (Chain(8), outline());
    let meta = SnapshotMeta {
        zxid,
        chain,
        segments,
    };
    message("05 020506 02 08 01 8280808010", Message::Snap { id, meta });
    message("18 20", Message::SnapAllowance { requests: 32 });
    message("06 020506 07", Message::SnapWant { id, offset });
    let (bytes, checksum, segments) = (b"x"[..].into(), 9, outline());
    let chunk = Message::SnapChunk {
        id,
        offset,
        bytes,
        checksum,
    };
    message("07 020506 07 01 'x' 09", chunk);
    let done = Message::SnapDone {
        segments,
        base,
        committed,
    };
    message("08 01 8280808010 03 04", done);
    let target = zxid;
    message("0c 01 02", Message::NewLeader { epoch, target });
    message("0d 04", Message::UpToDate { committed });
    message("0e", Message::Readmitted);
}

#[test]
fn the_messages_of_a_serving_ensemble() {
    let (zxid, committed, round, serial) = (Zxid(3), Zxid(2), 4, 5);
    let bytes = || b"x"[..].into();
    let record = Record::new(Chain(1), zxid, committed, RecordBody::Txn(bytes()));
    let records = [RecordBody::Marker, RecordBody::Config(bytes())].map(|body| Record {
        body,
        chain: Chain(6),
        ..record
    });
    let records = records.into_iter().collect();
    let proposal = Message::Proposal { record };
    message("09 03 02 01 01 'x' c2a484a898e0de95fc01", proposal);
    let proposals = Message::Proposals { records };
    message("17 02  03 02 00 06  03 02 02 01 'x' 06", proposals);
    message("0a 03", Message::Ack { zxid });
    message("0b 03", Message::Commit { zxid });
    message("0f 04 02", Message::Ping { round, committed });
    message("10 04", Message::Pong { round });
    message("11 05", Message::Sync { serial });
    message("12 05", Message::SyncDone { serial });
    message("13 01 'x'", Message::App { bytes: bytes() });
    message("14 e807", Message::Heartbeat { timeout_ms: 1_000 });
    message("15", Message::HeartbeatAck);
}

#[test]
fn notifications() {
    use PeerState::{Following, Leading, Looking};
    let (epoch, zxid, leader, round) = (Epoch(1), Zxid(2), ServerId(3), 4);
    let vote = Some(Vote {
        epoch,
        zxid,
        leader,
    });
    for (payload, vote, state, standing) in [
        ("03 01 010203 04 00 00", vote, Looking, Standing::Fresh),
        ("03 01 010203 04 02 01", vote, Leading, Standing::Member),
        ("03 00 04 01 02", None, Following, Standing::Damaged),
        ("03 00 04 00 03", None, Looking, Standing::Amnesiac),
    ] {
        let notification = Notification {
            vote,
            round,
            state,
            standing,
        };
        let frame = PeerFrame::Notification(notification);
        check(PortKind::Election, frame, payload);
    }
}

#[test]
fn member_lists() {
    let text = "server.1=a:1:2:participant\nversion=1f";
    let frame = PeerFrame::Members(Membership::parse(text).unwrap());
    check(PortKind::Election, frame, &format!("04 '{text}'"));
    check(PortKind::Election, PeerFrame::MembersWanted, "05");
}

#[test]
fn a_handshake_with_its_checksums() {
    let lines = [(1, "a:1:2"), (2, "b:1:2"), (3, "c:1:2")].map(|(id, it)| (ServerId(id), it));
    let members = Membership::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2").unwrap();
    let (sender, storage, recipient, port) = (ServerId(1), 9, ServerId(2), PortKind::Election);
    let mut handshake = Handshake::new(Hello {
        sender,
        storage,
        recipient,
        port,
    });
    handshake.members_sum = MembersSum::new(lines, [sender, recipient]);
    handshake.members_version = 5;
    handshake.process = Process {
        incarnation: 7,
        is_callback: true,
        has_moved: false,
        address: "a:1:2".into(),
        configured: [Process::checksum(sender, "a:1:2")].into(),
        edited: 0,
    };
    handshake.history = b"id".into();
    handshake.quorum_sum = QuorumSum::new(&members, true);
    let payload = "01 'VIVP' 000b 01 00 0000000000000001 0000000000000009 0000000000000002
        6fcfe8c4 00 0000000000000005 0000  07 01 00 05 'a:1:2' 01 373bd341 00  02 'id'  775f54d8 01
        00 00";
    check(port, PeerFrame::Handshake(handshake), payload);
}

/// The fields of a history are private to `zab-core`, so its debug output shows where each went.
#[test]
fn histories() {
    const LABEL: &str = "id: HistoryId(7), agreement: Unanimous, since: e3, ballot: e4";
    let history: History = postcard::from_bytes(&parse("01 07020304  01 0506  00")).unwrap();
    let text = format!("{history:?}");
    assert!(text.contains(LABEL), "{text}");
    assert!(text.contains("epoch: e5, value: 6"), "{text}");

    let fields = "01 07020304  01 0506  00  01 01 02 0801 0901  01 08 0a";
    let history = postcard::from_bytes(&parse(fields)).unwrap();
    let text = format!("{history:?}");
    let [eight, nine] = [8, 9].map(ServerId);
    let voters = format!("groups: [[({eight:?}, 1), ({nine:?}, 1)]]");
    let readmission = format!("server: {eight:?}, witness: {:?}", Zxid(10));
    assert!(
        text.contains(&voters) && text.contains(&readmission),
        "{text}"
    );
    message(&format!("16 {fields}"), Message::History { history });

    let bytes = parse("01 07020304  01 0108 0109 0a  01 01 00 0b  01 0c 010d");
    let outline: Outline = postcard::from_bytes(&bytes).unwrap();
    assert_eq!(postcard::to_vec(&outline).unwrap(), bytes);
    let (text, [write, after, committed, last]) =
        (format!("{outline:?}"), [9, 10, 11, 12].map(Zxid));
    for fields in [
        LABEL.into(),
        format!(
            "member: Some({:?}), first_write: Some({write:?}), after: {after:?}",
            ServerId(8)
        ),
        format!("standing: Member, is_voter: true, is_leading: false, committed: {committed:?}"),
        format!("last: {last:?}, nonce: Some(13)"),
    ] {
        assert!(text.contains(&fields), "{fields} is not in {text}");
    }

    let conflicts = [
        Conflict::Foreign,
        Conflict::MissingId,
        Conflict::Fork,
        Conflict::AheadOfLeader,
        Conflict::LostWrites,
    ];
    assert_eq!(postcard::to_vec(&conflicts).unwrap(), [0, 1, 2, 3, 4]);
    assert_eq!(postcard::from_bytes(&[0, 1, 2, 3, 4]), Ok(conflicts));
}
