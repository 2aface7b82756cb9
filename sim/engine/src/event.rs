//! The events in the queue of a run.

use sim_environment::{ConnNumber, Named, NetEvent};
use sim_script::fault::{Fault, SessionStep};
use zk_types::Epoch;

#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// An event of the network, with the name of the connection or machine concerned.
    Net(NetEvent, u64),
    /// The server's index, its process number and the event, which is ignored if the server has
    /// restarted since.
    Host(usize, u64, HostEvent),
    Client(usize, ClientEvent),
    /// A misbehaving client's pause is over.
    Misbehaving(ConnNumber),
    /// A probe's pause is over.
    Probe(ConnNumber),
    /// A lock holder's timer may be due.
    Holder(usize),
    /// New probes connect.
    SendProbes,
    DrawRequests(usize),
    /// Every client syncs, reads and writes.
    SendWitnesses,
    /// Every client sends several requests at once.
    SendBurst,
    /// The clients create a znode of this size, or delete it.
    Swell(Option<usize>),
    /// A client sends requests for this znode.
    SendAimed(usize, Aim, Box<str>),
    /// The nemesis looks at the leader's timers.
    FollowTimers,
    /// A client with watches may leave its server for a while.
    BeginAbsence,
    ScriptedOp,
    ScriptedFault,
    DrawFault,
    /// A later fault of an incident that has begun.
    FollowUp(Box<Fault>),
    /// The nemesis strikes this client's session, if it is still at this step.
    StrikeSession(usize, SessionStep),
    /// The nemesis suggests a leader.
    Suggest,
    /// An operator changes addresses.
    ChangeAddresses,
    /// The active fault with this number ends.
    Heal(usize),
    CheckPhase,
    CheckAvailability,
    Migration(MigrationEvent),
    /// A timer of the operator may be due.
    Operator,
    Console,
    /// A monitoring system sends four-letter words.
    Monitor,
}

impl Named for Event {
    /// A stable key that orders simultaneous events. Faults come first and operations second, so
    /// that a script has the same order as the run that recorded it.
    fn name(&self) -> u64 {
        let number = |index: &usize| u64::try_from(*index).expect("few of them");
        match self {
            Event::DrawFault
            | Event::FollowUp(_)
            | Event::StrikeSession(..)
            | Event::ChangeAddresses
            | Event::Suggest
            | Event::SendProbes
            | Event::FollowTimers
            | Event::BeginAbsence
            | Event::ScriptedFault => 0,
            Event::DrawRequests(_)
            | Event::SendWitnesses
            | Event::SendBurst
            | Event::Swell(_)
            | Event::SendAimed(..)
            | Event::ScriptedOp => 1,
            Event::Heal(_) => 2,
            Event::CheckPhase => 3,
            Event::CheckAvailability => 4,
            Event::Operator => 20,
            Event::Console => 25,
            Event::Monitor => 26,
            Event::Host(index, _, event) => {
                let event = match event {
                    HostEvent::Run => 0,
                    HostEvent::Timer => 1,
                    HostEvent::Start => 2,
                    HostEvent::Kerberos => 15,
                    HostEvent::Resume => 3,
                    HostEvent::Disk(lane) => 4 + number(lane),
                };
                1 << 60 | number(index) << 8 | event
            }
            Event::Client(index, event) => {
                let event = match event {
                    ClientEvent::Timer => 0,
                    ClientEvent::HealthCheck => 1,
                    ClientEvent::NewSession { .. } => 2,
                    ClientEvent::Resume => 3,
                    ClientEvent::TakeLock => 9,
                };
                2 << 60 | number(index) << 8 | event
            }
            Event::Misbehaving(conn) | Event::Probe(conn) => 3 << 60 | number(conn),
            Event::Net(_, name) => 4 << 60 | name,
            Event::Holder(index) => 5 << 60 | number(index),
            Event::Migration(_) => 7 << 60,
        }
    }
}

/// What aimed requests do to a znode and its child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Aim {
    /// Make one of them due at the leader's next scan.
    Doom,
    /// Make one of them an ephemeral znode of the client.
    Own,
    /// Create both.
    Fill,
    Change,
    /// Create and delete another child many times.
    Churn,
    /// Set every kind of watch.
    Watch,
    /// Check or remove some kinds of watch.
    Unwatch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostEvent {
    /// Inputs are waiting.
    Run,
    /// The replica's deadline may have come.
    Timer,
    /// The operation under way in a lane is done.
    Disk(usize),
    /// A late answer of the Kerberos library is due.
    Kerberos,
    Start,
    Resume,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientEvent {
    /// Its deadline may have come.
    Timer,
    /// The client's next step in checking that it is served.
    HealthCheck,
    /// The client opens a new session, since the last session is over.
    NewSession {
        /// The generation that it replaces.
        after: u64,
    },
    Resume,
    /// The bystander's next lock is due.
    TakeLock,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum MigrationEvent {
    Apache(ApacheEvent),
    Operator(OperatorEvent),
}

impl From<ApacheEvent> for Event {
    fn from(event: ApacheEvent) -> Event {
        Event::Migration(MigrationEvent::Apache(event))
    }
}

impl From<OperatorEvent> for Event {
    fn from(event: OperatorEvent) -> Event {
        Event::Migration(MigrationEvent::Operator(event))
    }
}

/// Events of the Apache ensemble. One with an epoch is ignored in any other epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ApacheEvent {
    Tick,
    /// A quorum has acknowledged the outstanding proposals.
    Commit(Epoch),
    Elect,
    /// A quorum has the new leader's log.
    Establish(Epoch),
    /// The leader fails.
    Depose(Epoch),
    Restart(usize),
}

/// Events of a migration's operator.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OperatorEvent {
    /// Point a client at the new servers.
    Redirect(usize),
    /// Point every client at the old servers, and stop the new ones.
    Abort,
    /// Restart the servers of an ensemble that was tried out, now with `migrate.from`.
    EndTrial,
    /// Look at the servers of an ensemble that was tried out.
    Inspect,
    /// Start the command.
    Run,
    /// A command's deadline may have come.
    Wake(u64),
    /// Kill a command.
    Interrupt(u64),
    /// The old ensemble has committed a write to the cutover znode: the worst moment for a power
    /// failure.
    CutoverCommitted,
    /// The power of a new server fails.
    PowerLoss(usize),
}
