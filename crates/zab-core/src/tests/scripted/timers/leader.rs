//! The timers of a leader.

use super::*;
use crate::interface::DiskMark;
use crate::io::Note;
use crate::pacer::Pacer;
use crate::tests::scripted::at_leader::{
    EPOCH, accept, connect, link, offering_snapshot, send_ack_epoch, send_info,
};
use crate::tests::scripted::heartbeats::{has_noted, join};
use crate::tests::scripted::timeouts::answer_pings;
use crate::tests::scripted::voter_states::with_an_amnesiac;

fn second_answers(machine: &mut Machine) {
    answer_pings(machine, &[2]);
}

fn all_answer(machine: &mut Machine) {
    answer_pings(machine, &[2, 3]);
}

fn elected(settings: Settings) -> Machine {
    let mut machine = member(settings);
    machine.suggest(1);
    machine
}

/// Server 1 of three leads these followers, without a failover timeout.
fn leading(followers: &[u64]) -> Machine {
    let mut machine = elected(Settings {
        failover_timeout: None,
        ..shipped(1, 3)
    });
    followers.iter().for_each(|peer| join(&mut machine, *peer));
    machine
}

#[test]
fn a_leader_notifies_its_supporters_and_pings_twice_per_tick() {
    let table: [(Machine, Event<'_>); 2] = [
        (elected(shipped(1, 3)), &notifies),
        (leading(&[2]), &sends(link(2), "PING")),
    ];
    for (mut machine, event) in table {
        for _ in 0..3 {
            machine = assert_timer(&machine, secs(1), &second_answers, event);
        }
    }
}

#[test]
fn the_wait_for_followers_doubles_up_to_init_limit() {
    for (tick, waits) in [
        (2_000, [4_000, 8_000, 16_000, 22_000, 22_000]),
        (500, [2_000, 4_000, 5_500, 5_500, 5_500]),
    ] {
        let tick = millis(tick);
        let mut machine = member(Settings {
            tick,
            ..shipped(1, 3)
        });
        for wait in waits {
            machine.suggest(1);
            machine = assert_timer(&machine, millis(wait), &silent, &looks);
        }
    }
}

#[test]
fn a_bootstrap_waits_for_init_limit_or_with_a_marked_quorum_for_half_of_it() {
    let mark = DiskMark::New;
    let mut machine = Machine::new(
        Settings {
            mark,
            ..shipped(1, 3)
        },
        Recovered::default(),
    );
    machine.suggest(1);
    assert_timer(&machine, INIT_LIMIT, &silent, &looks);

    accept(
        &mut machine,
        2,
        Handshake {
            mark,
            ..Handshake::default()
        },
    );
    let (accepted, standing) = (Epoch(0), Standing::Fresh);
    machine.recv(link(2), Message::FollowerInfo { accepted, standing });
    assert_limit(
        &machine,
        INIT_LIMIT / 2,
        &silent,
        &sends(link(2), "LEADERINFO"),
    );
}

#[test]
fn each_phase_has_init_limit_and_after_a_failure_three_sync_limits() {
    let mut machine = member(shipped(1, 3));
    for limit in [INIT_LIMIT, SYNC_LIMIT * 3] {
        machine.suggest(1);
        machine.wait(millis(300));
        send_info(&mut machine, 2, MEMBER);
        let failed = assert_timer(&machine, limit, &second_answers, &looks);
        machine.wait(millis(300));
        send_ack_epoch(&mut machine, 2);
        assert_timer(&machine, limit, &second_answers, &looks);
        machine = failed;
    }
}

fn has_lost_the_third(machine: &Machine, why: Option<CloseReason>) -> bool {
    let learner = ServerId(3);
    has_noted(machine, &Note::LearnerLost { learner, why })
}

#[test]
fn a_closed_link_is_noted_only_for_a_member_that_followed() {
    let without_third = Membership::parse("server.1=a:1:2\nserver.2=b:1:2").unwrap();
    for (settings, follows, is_noted) in [
        (shipped(1, 3), true, true),
        (shipped(1, 3), false, false),
        (member_of(1, &without_third), true, false),
    ] {
        let mut machine = elected(settings);
        join(&mut machine, 2);
        if follows {
            join(&mut machine, 3);
        } else {
            send_info(&mut machine, 3, MEMBER);
        }
        machine.step(Input::Disconnected { link: link(3) });
        assert_eq!(has_lost_the_third(&machine, None), is_noted);
    }
}

#[test]
fn a_silent_or_slow_learner_is_dropped_at_its_limit() {
    use CloseReason::{Silence, Slow};
    let synchronised = |machine: &mut Machine| join(machine, 3);
    let owes_an_ack = |machine: &mut Machine| {
        synchronised(machine);
        machine.wait(millis(300));
        machine.propose(&[1]);
        machine.recv(link(2), Message::Ack { zxid: z(2, 1) });
    };
    // It has acknowledged all that it was sent, but its link stays full.
    let held_back = |machine: &mut Machine| {
        synchronised(machine);
        for counter in 1..=2 {
            machine.propose(&[1; 1 << 15]);
            second_answers(machine);
            machine.recv(
                link(2),
                Message::Ack {
                    zxid: z(2, counter),
                },
            );
        }
        machine.recv(link(3), Message::Ack { zxid: z(2, 1) });
    };
    let trickles = |machine: &mut Machine| {
        second_answers(machine);
        machine.step(Input::Receiving { link: link(3) });
    };
    let table: [(Peers<'_>, Peers<'_>, _, _); 5] = [
        (&synchronised, &second_answers, SYNC_LIMIT, Silence),
        (&owes_an_ack, &all_answer, SYNC_LIMIT * 3, Slow),
        (&held_back, &trickles, SYNC_LIMIT * 3, Slow),
        (&|it| connect(it, 3), &second_answers, INIT_LIMIT, Silence),
        (
            &|it| send_info(it, 3, MEMBER),
            &all_answer,
            INIT_LIMIT + SYNC_LIMIT,
            Slow,
        ),
    ];
    for (prepare, peers, limit, why) in table {
        let mut machine = leading(&[2]);
        machine.wait(millis(300));
        prepare(&mut machine);
        let drops = |it: &Machine| closes(link(3), why)(it) && has_lost_the_third(it, Some(why));
        assert_limit(&machine, limit + MICRO, peers, &drops);
    }
}

/// The learner's records wait behind the writes of its readmission, which take four fsyncs.
#[test]
fn a_confirmed_readmission_shows_that_the_learners_disk_works() {
    let mut machine = with_an_amnesiac();
    machine.propose(&[1]);
    for peer in [2, 3] {
        machine.recv(link(peer), Message::Ack { zxid: z(2, 2) });
    }
    let settings = config(1, 5);
    let disk_timeout = settings.tick * settings.sync_limit * 3;
    let answer = |machine: &mut Machine| answer_pings(machine, &[2, 3, 4]);
    let drops = closes(link(4), CloseReason::Slow);
    let [mut machine, _] = run_up_to(&machine, disk_timeout - settings.tick, &answer, &drops);
    let confirmation = Message::FollowerInfo {
        accepted: EPOCH,
        standing: Standing::Member,
    };
    machine.recv(link(4), confirmation);
    assert_limit(&machine, disk_timeout + MICRO, &answer, &drops);
}

#[test]
fn a_leader_without_a_quorum_steps_down_after_sync_limit() {
    let mut machine = leading(&[2]);
    assert_from(&machine, secs(3) + MICRO, &|it| {
        !it.zab.hears_a_quorum(it.now)
    });
    assert_limit(&machine, SYNC_LIMIT + MICRO, &silent, &looks);

    // The new voter, which the new quorum needs, never connects.
    let lines = (1..=4).map(|id| std::format!("server.{id}=h{id}:1:2\n"));
    let members = Membership::parse(&lines.collect::<std::string::String>()).unwrap();
    let payload = Bytes::from([]);
    machine.wait(millis(300));
    machine.step(Input::ProposeMembers { members, payload });
    machine.recv(link(2), Message::Ack { zxid: z(2, 1) });
    assert_limit(&machine, SYNC_LIMIT, &second_answers, &looks);
}

#[test]
fn a_leader_sends_four_heartbeats_per_timeout_and_steps_down_at_the_third_in_isolation() {
    let mut machine = elected(shipped(1, 3));
    join(&mut machine, 2);
    for _ in 0..2 {
        machine = assert_timer(&machine, millis(250), &silent, &sends(link(2), "HEARTBEAT"));
    }
    // The follower's last word comes with a heartbeat, or just after it.
    for (delay, silence) in [(Duration::ZERO, secs(2)), (MICRO, millis(2_250) - MICRO)] {
        machine.wait(delay);
        machine.recv(link(2), Message::HeartbeatAck);
        assert_timer(&machine, silence, &silent, &looks);
    }
}

#[test]
fn a_failover_timeout_applies_from_a_millisecond_to_just_below_sync_limit() {
    for (timeout, applies) in [
        (millis(1) - MICRO, false),
        (millis(1), true),
        (SYNC_LIMIT - MICRO, true),
        (SYNC_LIMIT, false),
    ] {
        let mut settings = shipped(1, 3);
        settings.failover_timeout = Some(timeout);
        assert_eq!(
            settings.failover_timeout_in_effect(),
            applies.then_some(timeout)
        );
    }
}

#[test]
fn a_leader_with_a_stalled_disk_steps_down_sooner_if_that_holds_up_delivery() {
    for (delivers_ahead_of_disk, limit) in [(false, SYNC_LIMIT * 3), (true, secs(1))] {
        let mut machine = elected(Settings {
            delivers_ahead_of_disk,
            learner_backlog_bytes_max: 1_000,
            failover_timeout: None,
            ..shipped(1, 3)
        });
        join(&mut machine, 2);
        join(&mut machine, 3);
        machine.disk = Disk::Hangs;
        for counter in 1..=3 {
            machine.propose(&[1; 600]);
            for peer in [2, 3] {
                machine.recv(
                    link(peer),
                    Message::Ack {
                        zxid: z(2, counter),
                    },
                );
            }
        }
        // The time counts from the next sample, half a tick later.
        let steps_down = |it: &Machine| looks(it) && has_noted(it, &Note::DiskStalled);
        assert_limit(&machine, secs(1) + limit + MICRO, &all_answer, &steps_down);
    }
}

#[test]
fn records_stay_pinned_for_init_limit_after_a_transfer_is_interrupted() {
    let mut machine = offering_snapshot();
    machine.step(Input::Disconnected { link: link(3) });
    assert_limit(&machine, TICK * 10 + MICRO, &second_answers, &|machine| {
        let mut machine = machine.clone();
        for counter in 1..=5 {
            machine.propose(&[1]);
            machine.recv(
                link(2),
                Message::Ack {
                    zxid: z(2, counter),
                },
            );
        }
        machine.zab.summary().window_start > z(1, 1)
    });
}

/// A longer tick than two seconds allows no longer queue.
#[test]
fn a_links_window_shrinks_after_five_quarters_of_a_round_trip_and_a_quarter_tick() {
    for (tick, limit) in [(1, 375), (2, 625), (10, 625)] {
        let mut pacer = Pacer::new(secs(tick), 1_000);
        let (sent_at, window) = (Instant::from_millis(100), pacer.room());
        pacer.on_probe(1, Instant::ZERO);
        pacer.on_answer(1, sent_at);
        pacer.on_sent(window, sent_at);
        pacer.on_probe(2, sent_at);
        for (took, shrinks) in [(millis(limit), false), (millis(limit) + MICRO, true)] {
            let mut pacer = pacer.clone();
            pacer.on_answer(2, sent_at + took);
            assert_eq!(pacer.room() < window, shrinks, "{tick}: {took:?}");
        }
    }
}
