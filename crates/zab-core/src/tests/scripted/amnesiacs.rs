//! When a leader offers its epoch to an amnesiac, and what the answers of an amnesiac count for.

use super::at_leader::{EPOCH, ack_epoch, elected, leading, link, send_ack_epoch, send_info};
use super::voter_states::{confirm, is_readmitted, leading_two_of, pings, with_an_amnesiac};
use super::*;
use crate::interface::SyncTag;

#[test]
fn no_epoch_is_offered_to_an_amnesiac_whose_old_link_made_the_quorum() {
    let mut machine = leading();
    let link = link(12);
    machine.step(Input::Accepted {
        link,
        peer: ServerId(2),
        handshake: Handshake::default(),
    });
    let (accepted, standing) = (EPOCH, Standing::Amnesiac);
    machine.recv(link, Message::FollowerInfo { accepted, standing });
    assert_eq!(offers(&mut machine), []);
}

fn offers(machine: &mut Machine) -> Vec<LinkId> {
    select!(machine.take_outputs(),
        Output::Send { link, message: Message::LeaderInfo { .. } } => link)
}

#[test]
fn an_amnesiac_gets_the_epoch_once_a_voter_has_answered_since_it_connected() {
    let mut machine = leading();
    machine.wait(TICK);
    machine.step(Input::Timeout);
    let earlier = pings(&mut machine);
    send_info(&mut machine, 3, promise(1, Standing::Amnesiac));
    for (link, round) in earlier {
        machine.recv(link, Message::Pong { round });
    }
    assert_eq!(offers(&mut machine), []);
    confirm(&mut machine, &[2]);
    assert_eq!(offers(&mut machine), [link(3)]);
}

#[test]
fn during_discovery_an_amnesiac_waits_for_a_log_that_is_not_ahead() {
    let mut machine = elected(3);
    send_info(&mut machine, 2, promise(1, Standing::Member));
    send_info(&mut machine, 3, promise(1, Standing::Amnesiac));
    confirm(&mut machine, &[2]);
    assert_eq!(offers(&mut machine), [link(2)]);

    let mut behind = machine.clone();
    let ahead = ack_epoch(&[z(1, 0), z(1, 1), z(1, 2)], true);
    behind.recv(link(2), ahead);
    assert_eq!(offers(&mut behind), []);

    send_ack_epoch(&mut machine, 2);
    assert_eq!(offers(&mut machine), [link(3)]);
}

#[test]
fn two_of_four_voters_offer_only_an_established_epoch() {
    let mut machine = elected(4);
    for peer in [2, 3] {
        send_info(&mut machine, peer, promise(1, Standing::Member));
    }
    send_info(&mut machine, 4, promise(1, Standing::Amnesiac));
    machine.take_outputs();
    send_ack_epoch(&mut machine, 2);
    confirm(&mut machine, &[2]);
    assert_eq!(offers(&mut machine), []);
    confirm(&mut machine, &[3]);
    send_ack_epoch(&mut machine, 3);
    assert_eq!(offers(&mut machine), [link(4)]);

    // The epoch has begun, but no follower has acknowledged its marker.
    let mut machine = elected(4);
    for peer in [2, 3] {
        send_info(&mut machine, peer, promise(1, Standing::Member));
    }
    for peer in [2, 3] {
        send_ack_epoch(&mut machine, peer);
    }
    machine.take_outputs();
    send_info(&mut machine, 4, promise(1, Standing::Amnesiac));
    let asked = pings(&mut machine);
    let [(first, round), (second, _)] = asked[..] else {
        panic!("both followers are asked: {asked:?}");
    };
    machine.recv(first, Message::Pong { round });
    assert_eq!(offers(&mut machine), []);
    machine.recv(second, Message::Pong { round });
    assert_eq!(offers(&mut machine), [link(4)]);

    let mut machine = leading_two_of(4);
    send_info(&mut machine, 4, promise(1, Standing::Amnesiac));
    confirm(&mut machine, &[2]);
    assert_eq!(offers(&mut machine), [link(4)]);
}

/// Server 5 connects after the ping, and so is not asked.
#[test]
fn a_promise_confirms_a_leader_to_an_amnesiac_but_not_to_a_sync() {
    let mut machine = with_an_amnesiac();
    machine.recv(link(2), Message::Ack { zxid: z(2, 1) });
    machine.step(Input::Disconnected { link: link(4) });
    machine.step(Input::Sync { tag: SyncTag(5) });
    machine.take_outputs();
    send_info(&mut machine, 4, promise(2, Standing::Amnesiac));
    confirm(&mut machine, &[2]);
    send_info(&mut machine, 5, promise(1, Standing::Member));
    assert_eq!(offers(&mut machine), [link(5)]);
    send_ack_epoch(&mut machine, 5);
    assert_eq!(offers(&mut machine), [link(4)]);

    let zxid = machine.zab.last_zxid();
    for peer in [2, 5] {
        machine.recv(link(peer), Message::Ack { zxid });
    }
    assert_eq!(machine.zab.summary().committed, zxid);
    assert_eq!(machine.zab.summary().syncs, 1);
    let asked = pings(&mut machine);
    let (_, round) = asked.iter().find(|(to, _)| *to == link(5)).unwrap();
    machine.recv(link(5), Message::Pong { round: *round });
    assert_eq!(machine.zab.summary().syncs, 0);
}

#[test]
fn an_amnesiac_confirms_no_sync() {
    let mut machine = leading_two_of(4);
    machine.step(Input::Sync { tag: SyncTag(5) });
    send_info(&mut machine, 4, promise(1, Standing::Amnesiac));
    confirm(&mut machine, &[2]);
    send_ack_epoch(&mut machine, 4);
    machine.recv(link(4), Message::Ack { zxid: z(2, 1) });
    machine.wait(TICK);
    machine.step(Input::Timeout);
    confirm(&mut machine, &[4]);
    assert_eq!(machine.zab.summary().syncs, 1);
    confirm(&mut machine, &[3]);
    assert_eq!(machine.zab.summary().syncs, 0);
}

/// Both may have forgotten a promise to the same candidate.
#[test]
fn an_amnesiac_is_no_witness_for_another() {
    let mut machine = with_an_amnesiac();
    send_info(&mut machine, 5, promise(1, Standing::Amnesiac));
    confirm(&mut machine, &[2, 3]);
    send_ack_epoch(&mut machine, 5);
    let zxid = machine.zab.last_zxid();
    for peer in [5, 4, 2] {
        machine.recv(link(peer), Message::Ack { zxid });
    }
    assert!(!is_readmitted(&mut machine));
    machine.recv(link(3), Message::Ack { zxid });
    assert!(is_readmitted(&mut machine));
}

#[cfg(mutants)]
#[test]
fn the_mutants_that_trust_an_amnesiac_or_its_leader_too_soon_are_killed() {
    let readmission =
        super::voter_states::an_amnesiac_is_readmitted_once_a_quorum_of_the_others_has_a_new_record;
    let kills: [(_, fn()); _] = [
        (
            "any-log-confirms-a-candidate",
            during_discovery_an_amnesiac_waits_for_a_log_that_is_not_ahead,
        ),
        (
            "deposed-leader-offers-its-epoch",
            an_amnesiac_gets_the_epoch_once_a_voter_has_answered_since_it_connected,
        ),
        (
            "half-the-voters-confirm-a-leader",
            two_of_four_voters_offer_only_an_established_epoch,
        ),
        ("amnesiac-pong-counted", an_amnesiac_confirms_no_sync),
        (
            "amnesiac-is-a-witness",
            an_amnesiac_is_no_witness_for_another,
        ),
        ("amnesiac-ack-counted", readmission),
        ("amnesiac-listed-as-counted", readmission),
        ("old-record-is-a-witness", readmission),
        ("votes-after-synchronising", readmission),
    ];
    for (mutant, test) in kills {
        crate::tests::assert_killed(mutant, test);
    }
}
