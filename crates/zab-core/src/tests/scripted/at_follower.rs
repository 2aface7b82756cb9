//! The messages that a follower accepts in each stage. Any other message closes the link. `z(e, c)`
//! is the zxid with epoch `e` and counter `c`.

use super::*;
use crate::message::{Notification, PeerState};
use core::assert_matches;
use xxhash_rust::xxh3::xxh3_64;
use zk_types::{Membership, SnapshotId, SnapshotMeta};

const EPOCH: Epoch = Epoch(2);

/// A follower and its link to the leader.
type Connected = (Machine, LinkId);

/// Server 2 follows server 1, and has sent `FOLLOWERINFO`.
fn awaiting_epoch() -> Connected {
    let member = promise(1, Standing::Member);
    let mut machine = Machine::new(config(2, 3), recovered(&[z(1, 0), z(1, 1)], member));
    let link = machine.connect_to_leader();
    (machine, link)
}

pub(super) fn awaiting_sync() -> Connected {
    let (mut machine, link) = awaiting_epoch();
    machine.recv(link, Message::LeaderInfo { epoch: EPOCH });
    (machine, link)
}

fn synchronising() -> Connected {
    let (mut machine, link) = awaiting_sync();
    machine.recv(link, Message::Diff);
    (machine, link)
}

/// The proposal of record `counter` in epoch 2, continuing the follower's log.
pub(super) fn proposal(counter: u32) -> Message {
    let mut zxids = std::vec![z(1, 0), z(1, 1)];
    zxids.extend((0..=counter).map(|counter| z(2, counter)));
    let record = records(&zxids).0.pop().expect("there is a last one");
    Message::Proposal { record }
}

fn new_leader(epoch: Epoch, target: Zxid) -> Message {
    Message::NewLeader { epoch, target }
}

fn acknowledged() -> Connected {
    let (mut machine, link) = synchronising();
    machine.recv(link, proposal(0));
    machine.take_outputs();
    machine.recv(link, new_leader(EPOCH, z(2, 0)));
    assert_eq!(machine.messages(), [Message::Ack { zxid: z(2, 0) }]);
    (machine, link)
}

pub(super) fn following() -> Connected {
    let (mut machine, link) = acknowledged();
    let committed = z(2, 0);
    machine.recv(link, Message::UpToDate { committed });
    (machine, link)
}

pub(super) fn snapshot(bytes: &[u8]) -> (SnapshotId, SnapshotMeta) {
    let zxid = z(2, 5);
    let id = SnapshotId {
        zxid,
        bytes: u64::try_from(bytes.len()).unwrap(),
        checksum: xxh3_64(bytes),
    };
    let mut segments = EpochSegments::new();
    for counter in 0..=5 {
        segments.push(z(2, counter));
    }
    let chain = Chain(5);
    let meta = SnapshotMeta {
        zxid,
        chain,
        segments,
    };
    (id, meta)
}

fn assert_rejected(follower: Connected, messages: Vec<Message>) {
    let (machine, link) = follower;
    for message in messages {
        let what = std::format!("{message:?}");
        let close_reason = machine.close_reason(link, message);
        assert_eq!(close_reason, Some(CloseReason::Illegal), "{what}");
    }
}

#[test]
fn the_first_message_must_be_a_valid_leaderinfo() {
    let above = Epoch(Epoch::MAX.0 + 1);
    let (id, meta) = snapshot(b"0123456789");
    assert_rejected(
        awaiting_epoch(),
        std::vec![
            Message::LeaderInfo { epoch: Epoch(0) },
            Message::LeaderInfo { epoch: above },
            Message::Diff,
            Message::Trunc { to: z(1, 0) },
            Message::Snap { id, meta },
            proposal(0),
            new_leader(EPOCH, z(1, 1)),
            Message::UpToDate { committed: z(1, 1) },
            Message::Ping {
                round: 1,
                committed: Zxid::ZERO
            },
            Message::Readmitted,
            Message::Heartbeat { timeout_ms: 1 },
        ],
    );
    let (machine, link) = awaiting_epoch();
    let last = Message::LeaderInfo { epoch: Epoch::MAX };
    assert_eq!(
        machine.close_reason(link, last),
        None,
        "Epoch::MAX is valid"
    );
}

#[test]
fn only_a_new_promise_of_an_eligible_voter_counts() {
    for (standing, epoch, is_written, is_counted) in [
        (Standing::Member, 2, false, false),
        (Standing::Member, 3, true, true),
        (Standing::Damaged, 2, false, false),
        (Standing::Damaged, 3, true, false),
    ] {
        let before = recovered(&[z(1, 0), z(1, 1)], promise(2, standing));
        let mut machine = Machine::new(config(2, 3), before);
        let link = machine.connect_to_leader();
        let stale = Message::LeaderInfo { epoch: Epoch(1) };
        assert_eq!(
            machine.close_reason(link, stale),
            Some(CloseReason::StaleEpoch)
        );
        machine.take_outputs();
        machine.recv(
            link,
            Message::LeaderInfo {
                epoch: Epoch(epoch),
            },
        );
        assert_eq!(machine.writes, usize::from(is_written));
        let messages = machine.messages();
        assert_matches!(&messages[..], [Message::AckEpoch { counted, .. }] if *counted == is_counted);
    }
}

#[test]
fn invalid_trunc_and_snap_messages_are_rejected() {
    let (machine, link) = awaiting_sync();
    let (id, meta) = snapshot(b"0123456789");
    let snap = |id, meta| Message::Snap { id, meta };
    assert_eq!(machine.close_reason(link, snap(id, meta.clone())), None);
    let snap_with = |lasts: Vec<Zxid>, zxid: Zxid| {
        let encoded = postcard::to_vec(&lasts).unwrap();
        let segments = postcard::from_bytes(&encoded).unwrap();
        let meta = SnapshotMeta {
            zxid,
            chain: Chain(5),
            segments,
        };
        snap(SnapshotId { zxid, ..id }, meta)
    };
    assert_rejected(
        awaiting_sync(),
        std::vec![
            Message::Trunc { to: z(1, 7) },
            Message::Trunc { to: z(1, 1) },
            Message::LeaderInfo { epoch: EPOCH },
            proposal(0),
            new_leader(EPOCH, z(1, 1)),
            snap(
                SnapshotId {
                    zxid: z(2, 4),
                    ..id
                },
                meta
            ),
            snap_with(std::vec![z(2, 3), z(2, 5)], z(2, 5)),
            snap_with(std::vec![z(2, 5)], z(2, 4)),
            snap_with(std::vec![z(3, 5)], z(3, 5)),
        ],
    );
    assert_eq!(
        machine.close_reason(link, Message::Trunc { to: z(1, 0) }),
        None
    );
    let (id, meta) = snapshot(b"0123456789");
    assert_rejected(synchronising(), std::vec![snap(id, meta)]);
}

#[test]
fn records_follow_each_other_and_newleader_names_the_last_of_them() {
    let (mut machine, link) = synchronising();
    machine.recv(link, proposal(0));
    let later = records(&[z(1, 0), z(1, 1), z(2, 0), z(3, 0)]).0.pop();
    assert_rejected(
        (machine.clone(), link),
        std::vec![
            proposal(0),
            proposal(2),
            Message::Proposal {
                record: later.unwrap()
            },
            Message::Proposal {
                record: record(Chain(77), z(2, 1))
            },
            new_leader(Epoch(3), z(2, 0)),
            new_leader(EPOCH, z(2, 1)),
            Message::Diff,
            Message::Trunc { to: z(1, 1) },
            Message::Commit { zxid: z(2, 0) },
            Message::UpToDate { committed: z(2, 0) },
        ],
    );
    assert_eq!(machine.close_reason(link, proposal(1)), None);
    assert_eq!(machine.close_reason(link, new_leader(EPOCH, z(2, 0))), None);
    // Without the epoch's marker the follower has no record of the epoch.
    assert_rejected(synchronising(), std::vec![new_leader(EPOCH, z(1, 1))]);
}

#[test]
fn uptodate_must_lie_between_the_marker_and_the_last_ack() {
    let (mut machine, link) = acknowledged();
    machine.disk = Disk::Hangs;
    machine.recv(link, proposal(1));
    let up_to_date = |committed| Message::UpToDate { committed };
    assert_rejected(
        (machine.clone(), link),
        std::vec![
            up_to_date(z(1, 1)),
            up_to_date(z(2, 1)),
            up_to_date(z(2, 9)),
            new_leader(EPOCH, z(2, 1)),
            Message::App {
                bytes: Bytes::from([1])
            },
            Message::Readmitted,
        ],
    );
    assert_eq!(machine.close_reason(link, up_to_date(z(2, 0))), None);
}

#[test]
fn a_follower_rejects_unknown_commits_and_unsolicited_replies() {
    let (mut machine, link) = following();
    assert_rejected(
        (machine.clone(), link),
        std::vec![
            Message::Commit { zxid: z(2, 9) },
            Message::SyncDone { serial: 1 },
            Message::Readmitted,
            Message::UpToDate { committed: z(2, 0) },
            Message::Pong { round: 1 },
        ],
    );
    machine.step(Input::Sync {
        tag: crate::interface::SyncTag(7),
    });
    machine.step(Input::Sync {
        tag: crate::interface::SyncTag(8),
    });
    let asked = [1, 2].map(|serial| Message::Sync { serial });
    assert_eq!(machine.messages(), asked);
    let second_first = Message::SyncDone { serial: 2 };
    assert_eq!(
        machine.close_reason(link, second_first),
        Some(CloseReason::Illegal)
    );
}

/// The offsets of the chunks that the server has requested.
pub(super) fn requested_offsets(machine: &mut Machine) -> Vec<u64> {
    select!(machine.messages(), Message::SnapWant { offset, .. } => offset)
}

pub(super) fn chunk(id: SnapshotId, offset: u64, bytes: &[u8]) -> Message {
    Message::SnapChunk {
        id,
        offset,
        bytes: Bytes::from(bytes),
        checksum: xxh3_64(bytes),
    }
}

#[test]
fn a_slow_disk_throttles_the_snapshot_download() {
    let (mut machine, link) = awaiting_sync();
    machine.zab.cx.settings.learner_backlog_bytes_max = 32 * 16;
    let body = [7; 100];
    let (id, meta) = snapshot(&body);
    machine.take_outputs();
    machine.recv(link, Message::Snap { id, meta });
    let mut asked = requested_offsets(&mut machine);
    for at in 0..34 {
        assert!(asked.contains(&at), "{at} is asked for");
        machine.recv(link, chunk(id, at, &[7]));
        asked.extend(requested_offsets(&mut machine));
    }
    assert_eq!(asked.len(), 34, "the disk has written nothing");
    machine.step(Input::Staged);
    assert_eq!(requested_offsets(&mut machine), []);
    machine.step(Input::Staged);
    assert_eq!(requested_offsets(&mut machine), [34, 35]);
}

#[test]
fn snapshot_chunks_are_prefetched_and_installed_when_complete() {
    let (mut machine, link) = awaiting_sync();
    let body = b"0123456789abcdef0123";
    let (id, meta) = snapshot(body);
    machine.take_outputs();
    machine.recv(link, Message::Snap { id, meta });
    assert_eq!(requested_offsets(&mut machine), [0]);
    let too_long = chunk(id, 0, b"0123456789abcdef01234");
    assert_rejected(
        (machine.clone(), link),
        std::vec![too_long, chunk(id, 4, &body[4..8])],
    );
    machine.recv(link, chunk(id, 0, &body[..4]));
    assert_eq!(requested_offsets(&mut machine), [4, 8]);
    let beyond = chunk(id, 4, &[&body[4..], b"x"].concat());
    assert_rejected((machine.clone(), link), std::vec![beyond]);
    machine.recv(link, chunk(id, 4, &body[4..8]));
    assert_eq!(requested_offsets(&mut machine), [12]);
    // A short chunk leaves a gap, which is requested after the later chunks.
    machine.recv(link, chunk(id, 8, &body[8..10]));
    assert_eq!(requested_offsets(&mut machine), []);
    machine.recv(link, chunk(id, 12, &body[12..16]));
    assert_eq!(requested_offsets(&mut machine), [10, 12]);
    machine.recv(link, chunk(id, 10, &body[10..18]));
    machine.take_outputs();
    machine.recv(link, chunk(id, 12, &body[12..20]));
    let [18] = requested_offsets(&mut machine)[..] else {
        panic!("expected a request for the rest");
    };
    machine.recv(link, chunk(id, 18, &body[18..]));
    let Some(Output::Install { ticket, .. }) = machine.take_outputs().pop() else {
        panic!("expected an install");
    };
    let mut disconnected = machine.clone();
    disconnected.step(Input::Disconnected { link });
    let votes = |machine: &mut Machine| {
        let voted = machine.take_outputs().into_iter().filter_map(|output| {
            if let Output::Notify { notification, .. } = output {
                notification.vote.map(|vote| vote.zxid)
            } else {
                None
            }
        });
        voted.collect::<Vec<Zxid>>()
    };
    assert_eq!(votes(&mut disconnected), [], "no vote during an install");
    disconnected.step(Input::Installed {
        ticket,
        members: None,
    });
    assert_eq!(votes(&mut disconnected), [z(2, 5), z(2, 5)]);
    for (ended, last) in [
        (
            Input::Installed {
                ticket,
                members: None,
            },
            z(2, 5),
        ),
        (Input::InstallFailed { ticket }, z(1, 1)),
    ] {
        let mut copy = machine.clone();
        copy.step(ended);
        let messages = copy.messages();
        assert_matches!(&messages[..], [Message::SnapDone { segments, .. }] if segments.last() == last);
    }
}

/// The leader stops during the install of a snapshot that changes the voters.
#[test]
fn the_next_election_uses_the_members_of_an_installed_snapshot() {
    for (me, votes) in [(4, true), (2, false)] {
        let member = promise(1, Standing::Member);
        let mut machine = Machine::new(config(me, 3), recovered(&[z(1, 0), z(1, 1)], member));
        let link = machine.connect_to_leader();
        machine.recv(link, Message::LeaderInfo { epoch: EPOCH });
        let body = b"0123456789";
        let (id, meta) = snapshot(body);
        machine.recv(link, Message::Snap { id, meta });
        machine.recv(link, chunk(id, 0, body));
        let Some(Output::Install { ticket, .. }) = machine.take_outputs().pop() else {
            panic!("expected an install");
        };
        machine.step(Input::Disconnected { link });
        let members = "server.1=a:1:2\nserver.3=c:1:2\nserver.4=d:1:2\nversion=200000003";
        let members = Some(Membership::parse(members).unwrap());
        machine.step(Input::Installed { ticket, members });
        let notification = Notification {
            vote: None,
            round: 1,
            state: PeerState::Looking,
            standing: Standing::Member,
        };
        let from = ServerId(3);
        machine.step(Input::Notification { from, notification });
        assert_eq!(machine.zab.summary().vote.is_some(), votes, "server {me}");
    }
}

#[test]
fn a_new_plan_is_rejected_while_old_chunks_are_outstanding() {
    let (mut machine, link) = awaiting_sync();
    let body = b"0123456789abcdef";
    let (id, meta) = snapshot(body);
    let snap = Message::Snap { id, meta };
    machine.recv(link, snap.clone());
    machine.recv(link, chunk(id, 0, &body[..4]));
    machine.recv(link, chunk(id, 4, b""));
    let mut ready = machine.clone();
    assert_rejected((machine, link), std::vec![Message::Diff, snap.clone()]);
    ready.recv(link, chunk(id, 8, b""));
    assert_eq!(ready.close_reason(link, Message::Diff), None);
    assert_eq!(ready.close_reason(link, snap), None);
}

#[test]
fn a_server_ranks_last_only_until_a_peer_has_dialled_it() {
    for (reports, rank) in [(&[false][..], Zxid::ZERO), (&[false, true], z(2, 0))] {
        let (mut machine, link) = following();
        for &is_confirmed in reports {
            machine.step(Input::Reachability { is_confirmed });
        }
        machine.take_outputs();
        machine.step(Input::Disconnected { link });
        let votes = select!(machine.take_outputs(),
            Output::Notify { notification, .. } => notification.vote.map(|vote| vote.zxid));
        assert_eq!(votes.last(), Some(&Some(rank)), "{reports:?}");
    }
}
