//! The events in the queue of a run.

use sim_core::internal::{ConnNumber, Named, NetEvent};
use zk_types::Epoch;

/// Something that is due.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// An event of the network, with the name of the connection or machine concerned.
    Net(NetEvent, u64),
    /// An event of a server; void if the server has started again since.
    Host(usize, u64, HostEvent),
    /// Of a client.
    Client(usize, ClientEvent),
    /// Of a client without manners.
    Misbehaving(ConnNumber),
    /// A probe's pause is over.
    Probe(ConnNumber),
    /// New probes connect.
    SendProbes,
    /// A client thinks of something to ask for.
    Think(usize),
    /// What the script asks for next.
    ScriptedOp,
    /// What the script does next.
    ScriptedFault,
    /// The nemesis strikes.
    DrawFault,
    /// Servers that look for a leader are told whom to follow.
    Suggest,
    /// An operator changes addresses.
    ChangeAddresses,
    /// The nemesis takes something back.
    Heal(usize),
    /// The director looks whether the world has come far enough.
    Look,
    /// Of the old ensemble or the operator of a migration.
    Migration(MigrationEvent),
    /// A timer of the operator may be due.
    Operator,
    /// Somebody looks at the console.
    Console,
}

impl Named for Event {
    /// What is drawn or written down comes first, in one order whichever of the two it is.
    fn name(&self) -> u64 {
        let number = |index: &usize| u64::try_from(*index).expect("few of them");
        match self {
            Event::DrawFault
            | Event::ChangeAddresses
            | Event::Suggest
            | Event::SendProbes
            | Event::ScriptedFault => 0,
            Event::Think(_) | Event::ScriptedOp => 1,
            Event::Heal(_) => 2,
            Event::Look => 3,
            Event::Operator => 20,
            Event::Console => 25,
            Event::Host(index, _, event) => {
                let event = match event {
                    HostEvent::Run => 0,
                    HostEvent::Timer => 1,
                    HostEvent::Start => 2,
                    HostEvent::Resume => 3,
                    HostEvent::Disk(lane) => 4 + number(lane),
                };
                1 << 60 | number(index) << 8 | event
            }
            Event::Client(index, event) => {
                let event = match event {
                    ClientEvent::Timer => 0,
                    ClientEvent::HealthCheck => 1,
                    ClientEvent::NewSession => 2,
                    ClientEvent::Resume => 3,
                };
                2 << 60 | number(index) << 8 | event
            }
            Event::Misbehaving(conn) | Event::Probe(conn) => 3 << 60 | number(conn),
            Event::Net(_, name) => 4 << 60 | name,
            Event::Migration(_) => 7 << 60,
        }
    }
}

/// What a host waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostEvent {
    /// Inputs are waiting.
    Run,
    /// The replica's deadline may have come.
    Timer,
    /// The operation under way in a lane is done.
    Disk(usize),
    /// The process starts.
    Start,
    /// The process goes on after a pause.
    Resume,
}

/// What a client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientEvent {
    /// Its deadline may have come.
    Timer,
    /// The client's next step to prove that servers serve it.
    HealthCheck,
    /// The client opens a new session, since the last session is over.
    NewSession,
    /// It goes on after a pause.
    Resume,
}

/// What a migration waits for.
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

/// What the old ensemble waits for. An event with an epoch is void in any other.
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

/// What the operator waits for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OperatorEvent {
    /// Point a client at the new servers.
    Redirect(usize),
    /// Point every client at the old servers, and stop the new ones.
    Abort,
    /// Start the command.
    Run,
    /// A command's deadline may have come.
    Wake(u64),
    /// Kill a command.
    Interrupt(u64),
    /// The old ensemble has committed a write to the cutover znode: the worst moment for a power failure.
    CutoverCommitted,
    /// The power of a new server fails.
    PowerLoss(usize),
}
