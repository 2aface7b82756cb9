//! How long a leader bears silence, and how long it bears being owed.

use super::at_leader::{connect, inform, leading, link, offering};
use super::*;
use crate::interface::Role;
use crate::io::Note;

const MILLI: Duration = Duration::from_millis(1);

/// Lets time pass up to an instant, while these learners answer every ping.
fn pass(machine: &mut Machine, until: Instant, answering: &[u64]) {
    while machine.now < until {
        let next = machine.zab.next_deadline().expect("a leader pulses");
        machine.now = next.min(until).max(machine.now);
        machine.give(Input::Timeout);
        answer(machine, answering);
    }
}

fn answer(machine: &mut Machine, answering: &[u64]) {
    let pings: Vec<(LinkId, u64)> = machine
        .said
        .iter()
        .filter_map(|output| {
            if let Output::Send {
                link,
                message: Message::Ping { round, .. },
            } = output
            {
                Some((*link, *round))
            } else {
                None
            }
        })
        .collect();
    let other = |output: &Output| {
        !matches!(
            output,
            Output::Send {
                message: Message::Ping { .. },
                ..
            }
        )
    };
    machine.said.retain(other);
    for (to, round) in pings {
        if answering.iter().any(|peer| link(*peer) == to) {
            machine.say(to, Message::Pong { round });
        }
    }
}

/// Server 3 as well.
fn leading_two() -> Machine {
    let mut machine = leading();
    inform(&mut machine, 3, promise(1, Standing::Member));
    super::at_leader::synchronise(&mut machine, 3);
    machine.say(link(3), Message::Ack { zxid: z(2, 0) });
    machine.take();
    machine
}

#[test]
fn silence_is_borne_for_its_limit_and_not_longer() {
    let mut machine = leading_two();
    let end = machine.now + TICK * 5;
    pass(&mut machine, end, &[2]);
    assert_eq!(machine.closed(), []);
    pass(&mut machine, end + TICK, &[2]);
    assert_eq!(machine.closed(), [(link(3), CloseReason::Silence)]);
}

#[test]
fn an_acknowledgement_may_be_owed_for_the_limit_and_not_longer() {
    let mut machine = leading_two();
    machine.wait(MILLI * 30);
    let payload = Bytes::from([1]);
    machine.give(Input::Propose { payload });
    machine.say(link(2), Message::Ack { zxid: z(2, 1) });
    // Pulses come every half tick, and this pulse exactly at the limit.
    let end = machine.now + TICK * 5;
    let before = machine.now + TICK * 3;
    pass(&mut machine, before, &[2, 3]);
    machine.now = end;
    machine.give(Input::Timeout);
    answer(&mut machine, &[2, 3]);
    assert_eq!(machine.closed(), []);
    pass(&mut machine, end + TICK, &[2, 3]);
    assert_eq!(machine.closed(), [(link(3), CloseReason::Slow)]);
}

#[test]
fn a_learner_that_comes_to_nothing_is_let_go_of() {
    let mut machine = leading();
    connect(&mut machine, 3);
    let end = machine.now + TICK * 10;
    pass(&mut machine, end, &[2]);
    assert_eq!(machine.closed(), []);
    pass(&mut machine, end + TICK, &[2]);
    assert_eq!(machine.closed(), [(link(3), CloseReason::Silence)]);

    let mut machine = leading();
    inform(&mut machine, 3, promise(1, Standing::Member));
    let end = machine.now + TICK * 15;
    pass(&mut machine, end, &[2, 3]);
    assert_eq!(machine.closed(), []);
    pass(&mut machine, end + TICK, &[2, 3]);
    assert_eq!(machine.closed(), [(link(3), CloseReason::Slow)]);
}

#[test]
fn a_write_that_takes_longer_than_a_follower_may_owe_it_ends_the_term() {
    let mut machine = leading_two();
    // A pulse sees that nothing waits.
    pass(&mut machine, Instant::from_millis(1050), &[2, 3]);
    let calm = machine.now;
    machine.disk = Disk::Hangs;
    let mut writes = Vec::new();
    for counter in 1..=2 {
        let payload = Bytes::from([1]);
        machine.give(Input::Propose { payload });
        writes.push(machine.last_write().expect("a record"));
        let zxid = z(2, counter);
        for peer in [2, 3] {
            machine.say(link(peer), Message::Ack { zxid });
        }
    }
    pass(&mut machine, calm + TICK * 5, &[2, 3]);
    assert!(matches!(machine.zab.summary().role, Role::Leading { .. }));

    let mut quick = machine.clone();
    quick.give(Input::Persisted { ticket: writes[1] });
    pass(&mut quick, calm + TICK * 9, &[2, 3]);
    assert!(matches!(quick.zab.summary().role, Role::Leading { .. }));

    // One finished write is not enough: more writes may keep coming.
    machine.give(Input::Persisted { ticket: writes[0] });
    pass(&mut machine, calm + TICK * 6, &[2, 3]);
    let noted = |output: &Output| matches!(output, Output::Note(Note::DiskStalled));
    assert!(machine.take().iter().any(noted));
    let vote = |machine: &Machine| machine.zab.summary().vote;
    assert_eq!(vote(&machine), None, "it is no candidate meanwhile");
    machine.give(Input::Persisted { ticket: writes[1] });
    assert!(vote(&machine).is_some(), "the disk has caught up");
}

#[test]
fn a_learner_whose_link_broke_finds_what_follows_its_snapshot_for_a_while() {
    let mut machine = offering();
    machine.give(Input::Disconnected { link: link(3) });
    let writes = |machine: &mut Machine, counters: core::ops::RangeInclusive<u32>| {
        for counter in counters {
            let payload = Bytes::from([1]);
            machine.give(Input::Propose { payload });
            let zxid = z(2, counter);
            machine.say(link(2), Message::Ack { zxid });
        }
        machine.zab.summary().window_start
    };
    assert_eq!(writes(&mut machine, 1..=3), z(1, 1));
    let later = machine.now + TICK * 11;
    pass(&mut machine, later, &[2]);
    assert!(writes(&mut machine, 4..=5) > z(1, 1));
}

/// A member of three with long limits.
fn patient(me: u64) -> Machine {
    let config = Settings {
        init_limit: 200,
        ..config(me, 3)
    };
    let member = promise(1, Standing::Member);
    Machine::new(config, recovered(&[z(1, 0), z(1, 1)], member))
}

/// Lets time pass until the server looks for a leader; how long that was.
fn until_it_looks(machine: &mut Machine) -> Duration {
    let began = machine.now;
    while machine.zab.summary().role != Role::Looking {
        machine.now = machine
            .zab
            .next_deadline()
            .expect("something is waited for");
        machine.give(Input::Timeout);
    }
    machine.now.since(began)
}

#[test]
fn a_leader_that_tells_no_epoch_is_given_a_little_time_and_twice_as_much_the_next_time() {
    let mut machine = patient(2);
    let waited = (1..=3).map(|dialled| {
        machine.suggest(1);
        let (link, peer) = (LinkId(dialled), ServerId(1));
        machine.give(Input::Connected { link, peer });
        until_it_looks(&mut machine)
    });
    let waited: Vec<Duration> = waited.collect();
    assert_eq!(waited, [3, 6, 12].map(Duration::from_secs));
}

#[test]
fn a_leader_to_which_nobody_comes_votes_for_itself_last() {
    let mut machine = patient(1);
    machine.suggest(1);
    assert_eq!(until_it_looks(&mut machine), Duration::from_secs(2));
    let own = |machine: &Machine| machine.zab.summary().vote.expect("it may vote").epoch;
    assert_eq!(own(&machine), Epoch(0));
    machine.wait(Duration::from_secs(10));
    machine.suggest(2);
    until_it_looks(&mut machine);
    assert_eq!(own(&machine), Epoch(1), "each other one had its turn");
}
