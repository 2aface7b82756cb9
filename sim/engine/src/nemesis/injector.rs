//! Applies faults and heals them. Nothing here is random, apart from the keys in the faults
//! themselves.

use super::{clients, disks, members, mistakes, network, processes};
use crate::environment::Environment;
use crate::event::Event;
use crate::handle::Handle;
use crate::workload::Workload;
use sim_core::internal::{ConnNumber, Micros};
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind, Family, Fault, FaultKind, Injection};
use sim_script::names::server_name;
use sim_trace::shared_list::Log;
use sim_trace::trace::Kind;

/// The time after which an applied fault must be healed, or `None` if there is nothing to undo.
pub(super) type HealAfter = Option<Micros>;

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
        processes::apply(&Fault::Crash { server, crash }, cx);
    }

    /// Returns false if the fault has no target now, or exceeds the fault budget.
    pub(crate) fn inject(
        &mut self,
        fault: Fault,
        kind: Option<FaultKind>,
        workload: &mut Workload,
        cx: &mut Handle<'_>,
    ) -> Result<bool, Violation> {
        if !is_possible(&fault, cx)? {
            return Ok(false);
        }
        record(&fault, kind, cx.env);
        cx.ensemble
            .oracles
            .load
            .on_fault(&fault, cx.env.queue.now());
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
        });
        Ok(true)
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
            Family::Network => network::heal(&fault, conn, &mut cx.env.net),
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

fn is_possible(fault: &Fault, cx: &mut Handle<'_>) -> Result<bool, Violation> {
    if fault
        .servers()
        .iter()
        .any(|server| *server >= cx.ensemble.hosts.len())
    {
        return Ok(false);
    }
    match fault.family() {
        Family::Processes => processes::is_possible(fault, cx),
        Family::Network => Ok(network::is_possible(fault, &cx.env.net)),
        Family::Disks => disks::is_possible(fault, cx),
        Family::Mistakes => mistakes::is_possible(fault, cx),
        Family::Members => members::is_possible(fault, cx),
        Family::Clients => Ok(clients::is_possible(fault, &cx.env.settings)),
        Family::Neighbours => Ok(false),
    }
}

fn record(fault: &Fault, kind: Option<FaultKind>, env: &mut Environment) {
    let words = fault.to_string();
    env.trace_hash
        .push(env.queue.now(), 50, 0, words.as_bytes());
    if let Some(kind) = kind {
        env.count(kind.name());
    }
    // Suggestions and probes are too frequent for the story.
    match fault {
        Fault::Suggest { server, .. } => env
            .notes
            .record(|recorder| recorder.add_note(Kind::Note, &server_name(*server), &words)),
        Fault::Probes { .. } => env.count("probes"),
        _ => env.note("fault", words),
    }
}
