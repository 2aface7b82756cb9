//! Holds a task of several disk operations at one of them, as a disk does that is slow for a moment.

use super::text::op_text;
use super::{Context, Host, LANES};
use replica::Replica;
use sim_environment::{Micros, is_snapshot};
use sim_script::fault::Task;
use sim_script::names::server_name;
use wal::{DiskOp, DiskTask};
use zk_types::probe;

#[derive(Clone, Default)]
pub(super) struct Holds {
    /// They outlast a restart, so that one can wait for the catch-up of a server that is down.
    planned: Vec<Plan>,
    /// The holds that the nemesis has not seen yet, with their durations.
    begun: Vec<(Task, Micros)>,
    /// The task of each lane's last operation.
    previous: [Option<Task>; LANES],
    /// The task whose snapshot the next manifest lists.
    unlisted: Option<Task>,
}

#[derive(Clone)]
struct Plan {
    task: Task,
    steps_left: u32,
    duration: Micros,
}

impl Holds {
    pub(super) fn cancel(&mut self) {
        self.planned.clear();
    }

    pub(super) fn on_crash(&mut self) {
        (self.previous, self.unlisted) = Default::default();
    }

    /// Tells from its files which task an operation belongs to.
    fn classify(&mut self, lane: usize, step: &DiskTask, is_loading: bool) -> Option<Task> {
        let task = match &step.op {
            DiskOp::Read { file, .. } if step.is_scrub() || !is_snapshot(&file.name) => None,
            DiskOp::Read { .. } if is_loading => Some(Task::Reload),
            DiskOp::Read { .. } => Some(Task::Send),
            DiskOp::Write { file, .. } if file.name == "staged.tmp" => Some(Task::Receive),
            DiskOp::Write { file, .. } | DiskOp::Sync { file } if file.name == "manifest" => {
                // Only the last operation of a request has an ID.
                let finished = self.unlisted.take_if(|_| step.id.is_some());
                finished.or(self.unlisted)
            }
            DiskOp::Write { file, .. }
            | DiskOp::Sync { file }
            | DiskOp::Truncate { file, .. }
            | DiskOp::Allocate { file, .. } => owner_of(&file.name),
            DiskOp::Rename { from, to } if is_snapshot(&to.name) => {
                self.unlisted = owner_of(&from.name);
                self.unlisted
            }
            DiskOp::Rename { from: file, .. }
            | DiskOp::Recycle { from: file, .. }
            | DiskOp::Remove { file } => {
                (is_snapshot(&file.name) || file.name.starts_with("log.")).then_some(Task::Removal)
            }
            DiskOp::SyncDirectory { .. } => self.previous[lane],
        };
        self.previous[lane] = task;
        task
    }

    /// Counts a step, and returns how long it is held, if at all.
    fn count(&mut self, task: Task) -> Option<Micros> {
        let index = self.planned.iter().position(|it| it.task == task)?;
        let plan = &mut self.planned[index];
        plan.steps_left -= 1;
        (plan.steps_left == 0).then(|| self.planned.remove(index).duration)
    }
}

fn owner_of(temporary_file: &str) -> Option<Task> {
    match temporary_file {
        "snapshot.tmp" => Some(Task::Snapshot),
        "staged.tmp" => Some(Task::Install),
        _ => None,
    }
}

impl Host {
    /// Steps count from 1. A second plan for a task begins to count after the first.
    pub(crate) fn plan_hold(&mut self, task: Task, step: u32, duration: Micros) {
        self.holds.planned.push(Plan {
            task,
            steps_left: step,
            duration,
        });
    }

    pub(crate) fn take_begun_hold(&mut self) -> Option<(Task, Micros)> {
        self.holds.begun.pop()
    }

    /// The time until which an operation that begins now is held, if it is.
    pub(super) fn held_until(
        &mut self,
        lane: usize,
        step: &DiskTask,
        cx: &mut Context<'_>,
    ) -> Option<Micros> {
        let is_loading = self.replica().is_some_and(Replica::is_loading);
        let task = self.holds.classify(lane, step, is_loading)?;
        let duration = self.holds.count(task)?;
        self.holds.begun.push((task, duration));
        if let Some(playback) = &mut cx.playback {
            playback.on_hold(self.index, task);
        }
        match task {
            Task::Snapshot => probe!("snapshot-held"),
            Task::Send => probe!("send-held"),
            Task::Receive => probe!("receive-held"),
            Task::Install => probe!("install-held"),
            Task::Reload => probe!("reload-held"),
            Task::Removal => probe!("removal-held"),
        }
        let now = cx.queue.now();
        let text = format!("waits for its disk to {}", op_text(&step.op));
        cx.notes.add(now, server_name(self.index), text);
        // The operation is scheduled ahead, so healing cannot release it.
        Some((now + duration).min(cx.settings.faults_end))
    }
}
