//! Observers: how they find a leader, and what it sends them.

use super::at_leader::{EPOCH, connect, leading, link, send_info};
use super::masters::sent;
use super::*;
use crate::interface::{DiskMark, Role};
use core::assert_matches;
use std::format;
use std::string::String;
use zk_types::Membership;

const FRESH: Promise = Promise {
    accepted: Epoch(0),
    standing: Standing::Fresh,
};

/// Server 4, an observer of three voters, with the links that it dialled.
fn seeking() -> (Machine, Vec<LinkId>) {
    let mut machine = Machine::new(config(4, 3), recovered(&[], FRESH));
    let dialled = select!(machine.take_outputs(), Output::Dial { link, peer } => (link, peer));
    let (links, peers): (Vec<LinkId>, Vec<ServerId>) = dialled.into_iter().unzip();
    assert_eq!(peers, [1, 2, 3].map(ServerId));
    for (link, peer) in links.iter().copied().zip(peers) {
        machine.step(Input::Connected { link, peer });
    }
    (machine, links)
}

#[test]
fn an_observer_asks_all_voters_and_follows_the_one_that_leads() {
    let (mut machine, links) = seeking();
    let info = Message::FollowerInfo {
        accepted: Epoch(0),
        standing: Standing::Fresh,
    };
    assert_eq!(machine.messages(), std::vec![info; 3]);
    machine.step(Input::Disconnected { link: links[0] });
    machine.recv(links[1], Message::LeaderInfo { epoch: EPOCH });
    let outputs = machine.take_outputs();
    let closed =
        |output: &Output| matches!(output, Output::Close { link, .. } if *link == links[2]);
    assert!(outputs.iter().any(closed), "{outputs:?}");
    let role = Role::FollowingPrepare {
        leader: ServerId(2),
    };
    assert_eq!(machine.zab.summary().role, role);
    let answered = |output: &Output| matches!(output, Output::Send { link, message: Message::AckEpoch { .. } } if *link == links[1]);
    assert!(outputs.iter().any(answered), "{outputs:?}");
}

#[test]
fn an_observer_without_a_leader_redials_and_never_votes() {
    let (mut machine, links) = seeking();
    machine.take_outputs();
    for link in links {
        machine.step(Input::Disconnected { link });
    }
    machine.wait(TICK);
    machine.step(Input::Timeout);
    let dials = |output: &Output| matches!(output, Output::Dial { .. });
    let outputs = machine.take_outputs();
    assert_eq!(outputs.iter().filter(|output| dials(output)).count(), 3);
    assert_eq!(outputs.len(), 3, "{outputs:?}");
}

#[test]
fn any_number_of_observers_may_have_large_ids() {
    let line = |id: u64| match id {
        1..=3 => format!("server.{id}=h{id}:1:2\n"),
        _ => format!("server.{id}=h{id}:1:2:observer\n"),
    };
    let ids = || (1..=3).chain(1_001..=1_012);
    let listed = Membership::parse(&ids().map(line).collect::<String>()).unwrap();
    for me in [1, 1_001] {
        let rng = ChaCha8Rng::seed_from_u64(me);
        let mark = DiskMark::New;
        let settings = Settings {
            mark,
            ..member_of(me, &listed)
        };
        let now = Instant::from_millis(1_000);
        let mut zab = Zab::start(settings, recovered(&[], FRESH), rng, now);
        let dialled = |zab: &mut Zab| {
            let mut turn = bound("the outputs never end");
            let outputs = core::iter::from_fn(|| zab.poll()).inspect(|_| turn());
            outputs
                .filter(|output| matches!(output, Output::Dial { .. }))
                .count()
        };
        assert_eq!(dialled(&mut zab), if me == 1 { 0 } else { 3 }, "{me}");
        if me != 1 {
            let later = [(); 4].map(|()| {
                zab.step(zab.next_deadline().unwrap(), Input::Timeout);
                dialled(&mut zab)
            });
            assert_eq!(later, [0, 0, 0, 11], "another observer may lead by now");
        }
        for peer in ids().map(ServerId) {
            let link = LinkId(1 << 32 | peer.0);
            let handshake = Handshake {
                mark,
                ..Handshake::default()
            };
            zab.step(
                now,
                Input::Accepted {
                    link,
                    peer,
                    handshake,
                },
            );
            dialled(&mut zab);
        }
    }
}

fn ack_epoch() -> Message {
    Message::AckEpoch {
        segments: segments_of(&[]),
        base: Zxid::ZERO,
        committed: Zxid::ZERO,
        counted: true,
        staged: None,
    }
}

fn zxids(messages: &[Message]) -> Vec<Zxid> {
    let single = select!(messages, Message::Proposal { record } => record.zxid);
    let batches = select!(messages, Message::Proposals { records } => records);
    let batched = batches
        .iter()
        .flat_map(|it| it.iter().map(|record| record.zxid));
    batched.chain(single).collect()
}

/// Answers the ping that an empty observer has caused. It is sent nothing until then.
fn confirm_term(machine: &mut Machine) {
    assert_eq!(sent(&mut machine.clone(), link(4)), []);
    let rounds = select!(machine.messages(), Message::Ping { round, .. } => round);
    machine.recv(link(2), Message::Pong { round: rounds[0] });
}

#[test]
fn an_observer_is_sent_what_is_committed_and_commits_nothing() {
    let mut machine = leading();
    send_info(&mut machine, 4, FRESH);
    confirm_term(&mut machine);
    assert_matches!(
        sent(&mut machine, link(4))[..],
        [Message::LeaderInfo { epoch: EPOCH }, Message::Ping { .. }]
    );
    machine.recv(link(4), ack_epoch());
    let plan = [z(1, 0), z(1, 1), z(2, 0)];
    assert_eq!(zxids(&sent(&mut machine, link(4))), plan);
    machine.recv(link(4), Message::Ack { zxid: z(2, 0) });
    machine.take_outputs();
    machine.propose(&[1]);
    assert_eq!(sent(&mut machine, link(4)), [], "it is not committed");
    assert_eq!(machine.zab.summary().committed, z(2, 0));
    machine.recv(link(2), Message::Ack { zxid: z(2, 1) });
    let messages = sent(&mut machine, link(4));
    assert_eq!(zxids(&messages), [z(2, 1)]);
    let commit = Message::Commit { zxid: z(2, 1) };
    assert_eq!(messages.last(), Some(&commit));
}

#[test]
fn a_promotion_does_not_replace_the_confirmation_of_an_empty_observer() {
    let mut machine = leading();
    send_info(&mut machine, 4, FRESH);
    let voters = Membership::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.4=d:1:2");
    let (members, payload) = (voters.unwrap(), Bytes::from([]));
    machine.step(Input::ProposeMembers { members, payload });
    machine.recv(link(2), Message::Ack { zxid: z(2, 1) });
    assert!(machine.zab.cx.votes(ServerId(4)));
    confirm_term(&mut machine);
    assert_matches!(
        sent(&mut machine, link(4))[..],
        [Message::LeaderInfo { epoch: EPOCH }, Message::Ping { .. }]
    );
}

#[test]
fn an_amnesiac_observer_is_readmitted_like_a_voter() {
    let mut machine = leading();
    send_info(&mut machine, 4, promise(0, Standing::Amnesiac));
    confirm_term(&mut machine);
    machine.recv(link(4), ack_epoch());
    machine.recv(link(4), Message::Ack { zxid: z(2, 0) });
    assert!(!sent(&mut machine, link(4)).contains(&Message::Readmitted));
    machine.recv(link(2), Message::Ack { zxid: z(2, 1) });
    assert!(sent(&mut machine, link(4)).contains(&Message::Readmitted));
}

#[test]
fn observers_make_no_quorum() {
    let member = promise(1, Standing::Member);
    let mut machine = Machine::new(config(1, 3), recovered(&[z(1, 0), z(1, 1)], member));
    machine.suggest(1);
    for peer in [4, 5, 6] {
        connect(&mut machine, peer);
        let (accepted, standing) = (Epoch(1), Standing::Member);
        machine.recv(link(peer), Message::FollowerInfo { accepted, standing });
    }
    assert_eq!(machine.messages(), [], "no epoch is chosen");
    send_info(&mut machine, 2, member);
    let recipients = select!(machine.take_outputs(), Output::Send { link, .. } => link);
    assert!(
        recipients == [link(2)],
        "observers get the epoch only once it is established"
    );
}
