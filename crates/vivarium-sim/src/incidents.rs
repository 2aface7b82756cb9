//! Short incidents for property tests: their steps, and the strategy that draws them.

use proptest::collection::{SizeRange, vec};
use proptest::option::weighted;
use proptest::prelude::{Just, Strategy, prop_oneof};
use proptest::sample::select;
use sim_core::internal::minimal_lists;

/// A step of an incident, for [`Simulation::run_incidents`](crate::Simulation::run_incidents).
///
/// A step that is named after a [`Fault`](crate::Fault) inflicts it on a whole group at once. A step
/// that awaits something gives up after three seconds. A step that does not apply is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// Lets this many milliseconds pass.
    Wait(u64),
    /// Waits until a client sends a write.
    AwaitWrite,
    /// Waits until the first server applies a new transaction.
    AwaitCommit,
    /// Waits until a client learns that a write has succeeded.
    AwaitReply,
    /// Cuts the group off from the servers outside it. Clients can still reach isolated servers.
    Isolate(Group),
    /// Stalls the disks.
    StallDisk(Group),
    /// Suspends the processes.
    Pause(Group),
    /// Kills the processes.
    Crash(Group),
    /// Cuts the power.
    PowerLoss(Group),
    /// Resets the connections.
    ResetConnections(Group),
    /// Fails each disk's next write or sync.
    DiskError(Group),
    /// Wipes the disks, as long as a majority keeps its data.
    WipeDisk(Group),
    /// Corrupts the disks, as long as a majority keeps its data.
    CorruptDisk(Group),
    /// Withholds the reply to each client's next write, and ends its connection a second later.
    LoseReply(Group),
    /// Starts or resumes the processes, and their stalled disks.
    Restart(Group),
    /// Ends all partitions.
    Reconnect,
    /// Ends the incident and all faults, and waits until every server serves.
    Recover,
}

/// Machines by their roles. Servers keep the roles that they had at the incident's first fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Group {
    /// The leader.
    Leader,
    /// All servers but the leader.
    Followers,
    /// The leader, with one follower too few for a quorum.
    LeadersMinority,
    /// The servers outside that minority.
    OutsideMinority,
    /// The leader, with just enough followers for a quorum.
    LeadersQuorum,
    /// The servers outside that quorum.
    OutsideQuorum,
    /// All servers.
    Servers,
    /// The application that was active last.
    Client,
    /// All applications.
    Clients,
}

/// A proptest strategy for the steps of `count` incidents, each of a few seconds.
///
/// An incident divides the servers in two. It hinders one side, adds a second fault while a write
/// is under way, and may let one side return before the other. Some incidents strike all servers,
/// and some strike clients. The list shrinks until no step can be removed.
pub fn incidents(count: impl Into<SizeRange>) -> impl Strategy<Value = Vec<Step>> {
    let sides = select(&[
        [Group::Leader, Group::Followers],
        [Group::LeadersMinority, Group::OutsideMinority],
        [Group::LeadersQuorum, Group::OutsideQuorum],
    ]);
    let incident = sides.prop_shuffle().prop_flat_map(incident);
    minimal_lists(vec(incident, count).prop_map(|it| it.concat()), None)
}

fn incident([side, rest]: [Group; 2]) -> impl Strategy<Value = Vec<Step>> {
    let servers = || select(vec![side, rest, Group::Servers]);
    let clients = || select(&[Group::Client, Group::Clients]);
    let hindrance = prop_oneof![
        10 => Just(Step::Isolate(side)),
        5 => Just(Step::StallDisk(side)),
        2 => Just(Step::StallDisk(Group::Servers)),
        3 => Just(Step::Pause(side)),
        1 => clients().prop_map(Step::Isolate),
        1 => clients().prop_map(Step::LoseReply),
    ];
    let second_fault = prop_oneof![
        14 => Just(Step::PowerLoss(Group::Servers)),
        3 => servers().prop_map(Step::PowerLoss),
        4 => servers().prop_map(Step::Crash),
        2 => servers().prop_map(Step::ResetConnections),
        2 => servers().prop_map(Step::Pause),
        1 => servers().prop_map(Step::DiskError),
        1 => servers().prop_map(Step::WipeDisk),
        1 => servers().prop_map(Step::CorruptDisk),
        1 => clients().prop_map(Step::Crash),
        1 => clients().prop_map(Step::Pause),
    ];
    // A leader with nothing pending has less reason to doubt that it leads.
    let lull = Just(vec![Step::AwaitReply, Step::Wait(100)]);
    // The hindered side knows least, so it is the one that could carry on without a write.
    let early_return = select(vec![side, side, side, rest])
        .prop_map(|group| vec![Step::Reconnect, Step::Restart(group), Step::Wait(1_500)]);
    let then = |(steps, last)| [steps, vec![last]].concat();
    let phases = (
        weighted(0.7, (prop_oneof![edge(), lull], hindrance).prop_map(then)),
        weighted(0.5, interval()),
        weighted(0.8, (edge(), second_fault).prop_map(then)),
        weighted(0.2, interval()),
        weighted(0.6, early_return),
    );
    phases.prop_map(|phases| {
        let steps = <[_; 5]>::from(phases).into_iter().flatten().flatten();
        steps.chain([Step::Recover]).collect()
    })
}

/// A moment in the course of a write. A fault at a random time would rarely hit one.
fn edge() -> impl Strategy<Value = Vec<Step>> {
    prop_oneof![
        1 => (0..4_u64).prop_map(|ms| vec![Step::AwaitWrite, Step::Wait(ms)]),
        2 => Just(vec![Step::AwaitWrite, Step::AwaitCommit]),
        2 => Just(vec![Step::AwaitReply]),
    ]
}

/// Time for a round trip, for an election, or for a short session to expire.
fn interval() -> impl Strategy<Value = Vec<Step>> {
    prop_oneof![2 => 1..200_u64, 5 => 1_000..2_500_u64, 1 => 6_000..10_000_u64]
        .prop_map(|ms| vec![Step::Wait(ms)])
}
