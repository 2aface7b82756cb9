//! What follows from a slow disk or a failed term. `timers` has the exact times.

use super::at_leader::{leading, link, send_info};
use super::*;
use crate::interface::Role;
use crate::io::Note;
use core::assert_matches;

/// Advances to `until`, while the learners in `answering` answer every ping.
fn advance(machine: &mut Machine, until: Instant, answering: &[u64]) {
    let mut turn = bound("timers keep expiring, but time stands still");
    while machine.now < until {
        turn();
        let next = machine.zab.next_deadline().expect("a leader pulses");
        machine.now = next.min(until).max(machine.now);
        machine.step(Input::Timeout);
        answer_pings(machine, answering);
    }
}

pub(super) fn answer_pings(machine: &mut Machine, answering: &[u64]) {
    let pings = select!(&machine.outputs,
        Output::Send { link, message: Message::Ping { round, .. } } => (*link, *round));
    let is_not_ping = |output: &Output| {
        !matches!(
            output,
            Output::Send {
                message: Message::Ping { .. },
                ..
            }
        )
    };
    machine.outputs.retain(is_not_ping);
    for (to, round) in pings {
        if answering.iter().any(|peer| link(*peer) == to) {
            machine.recv(to, Message::Pong { round });
        }
    }
}

/// A leader with servers 2 and 3 as followers.
fn leading_two() -> Machine {
    let mut machine = leading();
    send_info(&mut machine, 3, promise(1, Standing::Member));
    super::at_leader::send_ack_epoch(&mut machine, 3);
    machine.recv(link(3), Message::Ack { zxid: z(2, 0) });
    machine.take_outputs();
    machine
}

#[test]
fn a_leader_steps_down_if_its_own_write_exceeds_three_sync_limits() {
    let mut machine = leading_two();
    // Let one periodic check sample the idle disk.
    advance(&mut machine, Instant::from_millis(1050), &[2, 3]);
    let idle_at = machine.now;
    machine.disk = Disk::Hangs;
    let mut writes = Vec::new();
    for counter in 1..=2 {
        machine.propose(&[1]);
        writes.push(machine.pop_write().expect("a record"));
        let zxid = z(2, counter);
        for peer in [2, 3] {
            machine.recv(link(peer), Message::Ack { zxid });
        }
    }
    advance(&mut machine, idle_at + TICK * 15, &[2, 3]);
    assert_matches!(machine.zab.summary().role, Role::Leading { .. });

    let mut quick = machine.clone();
    quick.step(Input::Persisted { ticket: writes[1] });
    advance(&mut quick, idle_at + TICK * 19, &[2, 3]);
    assert_matches!(quick.zab.summary().role, Role::Leading { .. });

    // One finished write is not enough: more writes may keep coming.
    machine.step(Input::Persisted { ticket: writes[0] });
    advance(&mut machine, idle_at + TICK * 16, &[2, 3]);
    let noted = |output: &Output| matches!(output, Output::Note(Note::DiskStalled));
    assert!(machine.take_outputs().iter().any(noted));
    let vote = |machine: &Machine| machine.zab.summary().vote;
    assert_eq!(vote(&machine), None, "it is no candidate meanwhile");
    machine.step(Input::Persisted { ticket: writes[1] });
    assert!(vote(&machine).is_some(), "the disk has caught up");
}

/// One of three voters, with a long `init_limit`.
fn with_long_init_limit(me: u64) -> Machine {
    let config = Settings {
        init_limit: 200,
        ..config(me, 3)
    };
    let member = promise(1, Standing::Member);
    Machine::new(config, recovered(&[z(1, 0), z(1, 1)], member))
}

/// Advances until the server starts an election, and returns the elapsed time.
fn time_until_election(machine: &mut Machine) -> Duration {
    let began = machine.now;
    let mut turn = bound("no election begins");
    while machine.zab.summary().role != Role::Looking {
        turn();
        machine.now = machine.zab.next_deadline().expect("a timer is set");
        machine.step(Input::Timeout);
    }
    machine.now.since(began)
}

#[test]
fn the_timeout_for_leaderinfo_doubles_after_each_failure() {
    let mut machine = with_long_init_limit(2);
    let waited = (1..=3).map(|dialled| {
        machine.suggest(1);
        let (link, peer) = (LinkId(dialled), ServerId(1));
        machine.step(Input::Connected { link, peer });
        time_until_election(&mut machine)
    });
    let waited: Vec<Duration> = waited.collect();
    assert_eq!(waited, [3, 6, 12].map(Duration::from_secs));
}

#[test]
fn a_leader_that_no_follower_reaches_ranks_itself_last() {
    let mut machine = with_long_init_limit(1);
    machine.suggest(1);
    assert_eq!(time_until_election(&mut machine), Duration::from_secs(2));
    let own = |machine: &Machine| machine.zab.summary().vote.expect("it may vote").epoch;
    assert_eq!(own(&machine), Epoch(0));
    machine.wait(Duration::from_secs(10));
    machine.suggest(2);
    time_until_election(&mut machine);
    assert_eq!(own(&machine), Epoch(1), "the demotion has expired");
}
