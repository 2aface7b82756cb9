//! Every stated time, to the microsecond: nothing happens just before it, and the stated thing
//! happens at it. Source: `zab/details.md` §6.1, `zab/timers.md` §10, and the comments beside the
//! timers.

mod election;
mod follower;
mod leader;

use super::*;
use crate::interface::Role;

/// The clock's resolution. What takes "more than" a limit happens this much after it.
pub(super) const MICRO: Duration = Duration::from_micros(1);

/// The limits of [`shipped`].
const INIT_LIMIT: Duration = secs(22);
const SYNC_LIMIT: Duration = secs(10);
const DIAL_TIMEOUT: Duration = secs(2);

const MEMBER: Promise = Promise {
    accepted: Epoch(1),
    standing: Standing::Member,
};

/// What the other servers do at the start, and after each timeout.
type Peers<'a> = &'a dyn Fn(&mut Machine);
type Event<'a> = &'a dyn Fn(&Machine) -> bool;

const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// The defaults, but with one more tick in `init_limit`. Otherwise `init_limit + sync_limit` could
/// not be told from three `sync_limit`.
fn shipped(me: u64, voters: u64) -> Settings {
    let voters = QuorumRule::majority((1..=voters).map(ServerId));
    Settings {
        init_limit: 11,
        ..Settings::recommended(ServerId(me), Ensemble::Voters(voters), History::default())
    }
}

fn member(settings: Settings) -> Machine {
    Machine::new(settings, recovered(&[z(1, 0), z(1, 1)], MEMBER))
}

pub(super) fn silent(_: &mut Machine) {}

fn looks(machine: &Machine) -> bool {
    machine.role() == Role::Looking
}

fn dials(machine: &Machine) -> bool {
    let is_dial = |output: &Output| matches!(output, Output::Dial { .. });
    machine.outputs.iter().any(is_dial)
}

fn notifies(machine: &Machine) -> bool {
    let is_notify = |output: &Output| matches!(output, Output::Notify { .. });
    machine.outputs.iter().any(is_notify)
}

pub(super) fn closes(link: LinkId, why: CloseReason) -> impl Fn(&Machine) -> bool {
    move |machine| machine.clone().closed().contains(&(link, why))
}

/// `name` is that of [`Message::name`].
pub(super) fn sends(over: LinkId, name: &'static str) -> impl Fn(&Machine) -> bool {
    move |machine| {
        let sent =
            select!(&machine.outputs, Output::Send { link, message } => (*link, message.name()));
        sent.contains(&(over, name))
    }
}

/// `pause`, with the jitter that the server will draw next.
fn jittered(machine: &Machine, pause: Duration) -> Duration {
    let drawn = machine.clone().zab.cx.jittered(pause);
    assert!((pause..=pause * 5 / 4).contains(&drawn), "{drawn:?}");
    drawn
}

/// Runs the timers that expire in less than `after`, none of which may cause `event`. Returns the
/// server before and after the last of them.
#[track_caller]
fn run_up_to(start: &Machine, after: Duration, peers: Peers<'_>, event: Event<'_>) -> [Machine; 2] {
    let mut machine = start.clone();
    peers(&mut machine);
    machine.take_outputs();
    let mut previous = machine.clone();
    let mut turn = bound("timers keep expiring, but time stands still");
    while let Some(next) = machine.zab.next_deadline()
        && next < start.now + after
    {
        turn();
        previous = machine.clone();
        machine.now = next;
        machine.step(Input::Timeout);
        let waited = next.since(start.now);
        assert!(!event(&machine), "after {waited:?}, instead of {after:?}");
        peers(&mut machine);
    }
    [previous, machine]
}

/// Asserts that `probe` holds `after` the start, and not just before. Returns the server as the
/// later probe has left it.
#[track_caller]
fn assert_from(start: &Machine, after: Duration, probe: &dyn Fn(&mut Machine) -> bool) -> Machine {
    let (mut early, mut due) = (start.clone(), start.clone());
    early.wait(after - MICRO);
    assert!(!probe(&mut early), "it happens before {after:?}");
    due.wait(after);
    assert!(probe(&mut due), "it does not happen after {after:?}");
    due
}

/// Asserts that a timer of its own causes `event`. Returns the server after that.
#[track_caller]
pub(super) fn assert_timer(
    start: &Machine,
    after: Duration,
    peers: Peers<'_>,
    event: Event<'_>,
) -> Machine {
    let [_, machine] = run_up_to(start, after, peers, event);
    let deadline = machine.zab.next_deadline().map(|at| at.since(start.now));
    assert_eq!(deadline, Some(after));
    assert_timeout_causes(machine, start.now, after, event)
}

/// Asserts that a periodic check causes `event` if it runs `after` the start, and not if it runs
/// just before. The last check is delayed to those times. Returns the server after the event.
#[track_caller]
pub(super) fn assert_limit(
    start: &Machine,
    after: Duration,
    peers: Peers<'_>,
    event: Event<'_>,
) -> Machine {
    let [machine, _] = run_up_to(start, after, peers, event);
    let check = machine.zab.next_deadline().expect("a check is pending");
    assert!(check < start.now + after, "no check runs in {after:?}");
    assert_timeout_causes(machine, start.now, after, event)
}

#[track_caller]
fn assert_timeout_causes(
    mut machine: Machine,
    start: Instant,
    after: Duration,
    event: Event<'_>,
) -> Machine {
    machine.now = start;
    assert_from(&machine, after, &|machine| {
        machine.step(Input::Timeout);
        event(machine)
    })
}
