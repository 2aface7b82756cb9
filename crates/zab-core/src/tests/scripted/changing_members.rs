//! The settings and the steps with which a program changes its members.

use super::at_leader::{link, send_ack_epoch, send_info, snapshot};
use super::contract::{pong, voters};
use super::*;
use crate::MembersStep::{Done, Impossible, NotLeading, Propose, Wait};

fn changing(listed: Membership) -> Settings {
    Settings::for_changing_members(ServerId(1), listed, None, History::default())
}

/// Server 1 leads three voters. Server 2 follows, and server 3 is down.
fn leader() -> Machine {
    let disk = recovered(&[z(1, 0), z(1, 1)], promise(1, Standing::Member));
    let mut machine = Machine::new(changing(voters(1..=3)), disk);
    assert_eq!(machine.zab.members_step(&voters(1..=3), 1), NotLeading);
    machine.suggest(1);
    send_info(&mut machine, 2, promise(1, Standing::Member));
    send_ack_epoch(&mut machine, 2);
    machine.recv(link(2), Message::Ack { zxid: z(2, 0) });
    machine
}

#[test]
fn a_change_waits_for_a_ping_and_logs_the_current_members_first() {
    for (wanted, still_leads) in [(voters([1, 2]), true), (voters([2]), false)] {
        let mut machine = leader();
        let round = machine.zab.next_ping_round();
        let next = |machine: &Machine| machine.zab.members_step(&wanted, round);
        assert_eq!(next(&machine), Wait);
        machine.step(Input::PingLearners);
        pong(&mut machine, 2);
        assert_eq!(machine.zab.members_step(&voters([1, 3]), round), Wait);

        for members in [voters(1..=3), wanted.clone()] {
            assert_eq!(next(&machine), Propose(members.clone()));
            let payload = [].into();
            machine.step(Input::ProposeMembers { members, payload });
            assert_eq!(next(&machine), Wait);
            assert_eq!(machine.zab.members_step(&voters(1..=3), round), Wait);
            // The record, and then the repetition that proves its commit.
            for _ in 0..2 {
                let zxid = machine.zab.last_zxid();
                machine.recv(link(2), Message::Ack { zxid });
            }
        }
        assert_eq!(next(&machine), Done);
        assert_eq!(machine.zab.next_zxid().is_some(), still_leads);
    }
}

#[test]
fn a_change_is_impossible_with_unsafe_settings_or_votes_that_cannot_be_counted() {
    let is_impossible = |edit: fn(&mut Settings), wanted| {
        let mut settings = changing(voters([1]));
        edit(&mut settings);
        let zab = Machine::new(settings, Recovered::default()).zab;
        matches!(zab.members_step(&wanted, 1), Impossible(_))
    };
    assert!(!is_impossible(|_| {}, voters([1, 2])));
    assert!(is_impossible(|_| {}, voters([])));
    assert!(is_impossible(|_| {}, voters(256..=265)));
    let edits: [fn(&mut Settings); 3] = [
        |it| it.reconfigurable = false,
        |it| it.ensemble = Ensemble::Standalone,
        |it| it.ensemble = config(1, 1).ensemble,
    ];
    for edit in edits {
        assert!(is_impossible(edit, voters([1, 2])));
    }
}

#[test]
fn the_members_of_the_snapshot_replace_the_listed_ones() {
    let (grown, history) = (Some(voters(1..=3)), History::default());
    let settings = Settings::for_changing_members(ServerId(1), voters([1]), grown, history);
    let mut disk = recovered(&[], promise(1, Standing::Member));
    disk.base = Some(snapshot());
    let zab = Machine::new(settings, disk).zab;
    assert_eq!((zab.members().len(), zab.next_zxid()), (3, None));
}

#[test]
fn a_sole_voter_that_may_have_grown_does_not_lead_without_its_promise() {
    let leads_with_and_without_log = |settings: &Settings| {
        [&[z(1, 0)][..], &[]].map(|log| {
            let disk = recovered(log, promise(1, Standing::Amnesiac));
            let zab = Machine::new(settings.clone(), disk).zab;
            zab.next_zxid().is_some()
        })
    };
    for settings in [member_of(1, &voters([1])), changing(voters([1]))] {
        assert_eq!(leads_with_and_without_log(&settings), [false, false]);
    }
}

/// Such a record would take effect without a quorum of the old members.
#[test]
#[should_panic(expected = "only the protocol marks members as refounded")]
fn proposed_members_cannot_pass_for_refounded_ones() {
    let mut machine = Machine::new(changing(voters([1])), Recovered::default());
    assert!(machine.zab.next_zxid().is_some());
    machine.step(Input::ProposeMembers {
        members: voters([2]),
        payload: crate::ConfigRecord::REFOUNDED.into(),
    });
}
