//! Applies faults and heals them. Nothing here is random, apart from the keys in the faults
//! themselves.

use super::loss::loses_data;
use super::{clients, disks, members, mistakes, network, processes};
use crate::environment::Environment;
use crate::event::Event;
use crate::handle::Handle;
use crate::workload::Workload;
use sim_environment::{ConnNumber, Micros};
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind, Family, Fault, FaultKind, Injection};
use sim_script::names::server_name;
use sim_script::script::Line;
use sim_trace::shared_list::Log;
use sim_trace::trace::Kind;

/// The time after which an applied fault must be healed, or `None` if there is nothing to undo.
pub(super) type HealAfter = Option<Micros>;

/// Whether a fault can happen now. The error completes "it was skipped, because …".
pub(crate) type Possible = Result<(), &'static str>;

pub(super) const DOWN: &str = "the server was down";
pub(super) const DAMAGED: &str = "the server's disk had another fault already";
pub(super) const OVER_BUDGET: &str =
    "the ensemble need not survive the loss of this server's data now (the fault budget)";

/// Returns the reason from a family's `check`, unless the condition holds.
macro_rules! require {
    ($condition:expr, $why:expr) => {
        let is_met: bool = $condition;
        if !is_met {
            return Ok(Err($why));
        }
    };
}
pub(super) use require;

#[derive(Clone, Default)]
pub(crate) struct Injector {
    /// All faults that were applied.
    pub(crate) log: Log<Injection>,
    /// Indexed by the number in [`Event::Heal`]; `None` once healed.
    active: Vec<Option<ActiveFault>>,
}

#[derive(Clone)]
struct ActiveFault {
    fault: Fault,
    /// The connection that the fault's name referred to when it was applied.
    conn: Option<ConnNumber>,
}

impl Injector {
    /// Restarts a server's process for the operator. That is no fault, so scripts do not record it.
    pub(crate) fn restart(server: usize, cx: &mut Handle<'_>) {
        let mut crash = Crash::lost().back_after(cx.env.settings.tick);
        crash.kind = CrashKind::Process;
        let stop = Fault::Crash { server, crash };
        cx.ensemble.oracles.on_fault(&stop, cx.env.queue.now());
        processes::apply(&stop, cx);
    }

    /// Does nothing if the fault has no target now, or exceeds the fault budget.
    pub(crate) fn inject(
        &mut self,
        mut fault: Fault,
        kind: Option<FaultKind>,
        workload: &mut Workload,
        cx: &mut Handle<'_>,
    ) -> Result<Possible, Violation> {
        disks::expand_file_name(&mut fault, cx);
        if let Err(why) = check(&fault, cx)? {
            return Ok(Err(why));
        }
        record(&fault, kind, cx.env);
        let (oracles, now) = (&mut cx.ensemble.oracles, cx.env.queue.now());
        oracles.load.on_fault(&fault, now);
        oracles.on_fault(&fault, now);
        let conn = fault.conn().and_then(|name| cx.env.net.open_by_name(name));
        let heal_after = match fault.family() {
            Family::Processes => processes::apply(&fault, cx),
            Family::Network => network::apply(&fault, conn, &mut cx.env.net),
            Family::Disks => disks::apply(&fault, cx)?,
            Family::Mistakes => mistakes::apply(&fault, cx)?,
            Family::Members => members::apply(&fault, cx)?,
            Family::Clients => clients::apply(&fault, workload, cx)?,
            Family::Neighbours => unreachable!("`{fault}` needs a second ensemble"),
        };
        if let Some(duration) = heal_after {
            cx.env.queue.after(duration, Event::Heal(self.active.len()));
            self.active.push(Some(ActiveFault {
                fault: fault.clone(),
                conn,
            }));
        }
        self.log.push(Injection {
            at: cx.env.queue.now(),
            fault,
            kind,
            line: Line::default(),
        });
        Ok(Ok(()))
    }

    pub(crate) fn heal(&mut self, number: usize, cx: &mut Handle<'_>) {
        let Some(ActiveFault { fault, conn }) = self.active[number].take() else {
            return;
        };
        if let Fault::Clog { delay, .. }
        | Fault::Delay { delay, .. }
        | Fault::DelayLinks { delay, .. } = fault
        {
            cx.env.delayed_until = cx.env.delayed_until.max(cx.env.queue.now() + delay);
        }
        match fault.family() {
            Family::Processes => processes::heal(&fault, cx),
            Family::Network => network::heal(&fault, conn, cx.env),
            Family::Disks => disks::heal(&fault, cx),
            Family::Mistakes => mistakes::heal(&fault, cx),
            Family::Members | Family::Clients | Family::Neighbours => {
                unreachable!("`{fault}` needs no healing")
            }
        }
    }

    pub(crate) fn heal_all(&mut self, cx: &mut Handle<'_>) {
        for number in 0..self.active.len() {
            self.heal(number, cx);
        }
    }
}

fn check(fault: &Fault, cx: &mut Handle<'_>) -> Result<Possible, Violation> {
    let is_budgeted = fault.family() == Family::Disks || !loses_data(fault);
    assert!(is_budgeted, "`{fault}` must be in the family `Disks`");
    let servers = cx.ensemble.hosts.len();
    require!(
        fault.servers().iter().all(|server| *server < servers),
        "there is no such server"
    );
    match fault.family() {
        Family::Processes => processes::check(fault, cx),
        Family::Network => Ok(network::check(fault, &cx.env.net)),
        Family::Disks => disks::check(fault, cx),
        Family::Mistakes => mistakes::check(fault, cx),
        Family::Members => members::check(fault, cx),
        Family::Clients => Ok(clients::check(fault, &cx.env.settings)),
        Family::Neighbours => Ok(Err("it needs a second ensemble")),
    }
}

fn record(fault: &Fault, kind: Option<FaultKind>, env: &mut Environment) {
    let words = fault.to_string();
    env.trace_hash
        .push(env.queue.now(), 50, 0, words.as_bytes());
    if let Some(kind) = kind {
        env.count(kind.name());
    }
    // Suggestions and probes are too frequent for the story, but a transcript shows every fault.
    if matches!(fault, Fault::Suggest { .. } | Fault::Probes { .. }) {
        env.notes.transcript.add(env.queue.now(), "fault", &words);
    }
    match fault {
        Fault::Suggest { server, .. } => env
            .notes
            .record(|recorder| recorder.add_note(Kind::Note, &server_name(*server), &words)),
        Fault::Probes { .. } => env.count("probes"),
        _ => env.note("fault", words),
    }
}
