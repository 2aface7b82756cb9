//! Draws holds of a server's long tasks, and what happens while one lasts. Without a hold, such a
//! task ends before any request, timer or fault can meet it.

use super::draw::Draw;
use super::{Nemesis, aimed};
use crate::event::Event;
use crate::handle::Handle;
use sim_environment::{Micros, Port};
use sim_script::fault::{Fault, Partition, Task};

pub(super) fn draw(draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let (leader, tick) = (draw.ensemble.leader()?, draw.settings.tick);
    let task = draw
        .rng
        .pick(&[Task::Snapshot, Task::Snapshot, Task::Removal]);
    let server = draw.server();
    let mut faults = vec![hold(server, task, leader, draw)];
    if draw.rng.percent(50) {
        faults.push(Fault::RequestSnapshot { server });
    }
    if draw.settings.servers == 1 || draw.rng.percent(30) {
        return Some(faults);
    }
    // A learner misses some writes, so that it may need a snapshot.
    let learner = draw.other_server(leader);
    let duration = draw.uniform(tick / 2, tick * 3);
    if draw.rng.percent(30) {
        let crash = draw.any_crash().back_after(duration);
        faults.push(Fault::Crash {
            server: learner,
            crash,
        });
    } else {
        faults.push(Fault::Partition {
            partition: Partition::Isolate(learner),
            duration,
        });
        faults.push(Fault::ResetLinks {
            server: learner,
            after: 1,
        });
    }
    if draw.rng.percent(20) {
        // The leader then offers a snapshot that it cannot read to its end.
        let damage = Fault::TruncateSnapshot {
            server: leader,
            permille: draw.uniform(0, 999),
            crash: None,
        };
        draw.later(duration * 9 / 10..duration, damage);
    }
    // Holds at every stage would outlast the run, so a catch-up mostly gets one.
    let mut tasks = vec![Task::Send, Task::Receive, Task::Install];
    let chosen = draw.rng.pick(&tasks);
    tasks.extend((!draw.settings.memory_limits.is_empty()).then_some(Task::Reload));
    for task in tasks {
        let percent = match task {
            Task::Reload => 80,
            Task::Install => 50,
            _ => 10,
        };
        if task == chosen || draw.rng.percent(percent) {
            let server = if task == Task::Send { leader } else { learner };
            faults.push(hold(server, task, leader, draw));
        }
    }
    Some(faults)
}

/// The step has no upper limit, so no task can outgrow it. Only its mean follows the task's length.
fn hold(server: usize, task: Task, leader: usize, draw: &mut Draw<'_>) -> Fault {
    let replica = draw.ensemble.hosts[leader].replica().expect("it leads");
    let bytes = replica.newest_snapshot().map_or(0, |it| it.bytes);
    let chunks = bytes / u64::from(replica.config().chunk_bytes);
    let mean = match task {
        Task::Snapshot => 4 + chunks / 2,
        Task::Send | Task::Receive => 2 + chunks / 3,
        Task::Install | Task::Removal => 4,
        Task::Reload => 1 + (bytes >> 20),
    };
    let mut step = 1;
    while draw.rng.below(mean) > 0 {
        step += 1;
    }
    let tick = draw.settings.tick;
    let duration = match draw.rng.percent(70) {
        true => draw.uniform(tick / 2, tick * 2),
        false => draw.duration(),
    };
    Fault::Hold {
        server,
        task,
        step,
        duration,
    }
}

impl Nemesis {
    /// Schedules the requests and faults that meet a hold which has just begun.
    pub(crate) fn on_hold(
        &mut self,
        server: usize,
        task: Task,
        duration: Micros,
        cx: &mut Handle<'_>,
    ) {
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        if draw.rng.percent(50) {
            draw.later(0..duration, Fault::RequestSnapshot { server });
        }
        let is_catching_up = !matches!(task, Task::Snapshot | Task::Removal);
        match draw.rng.below(10) {
            0..3 => {
                for fault in aimed::faults(server, draw) {
                    draw.later(0..duration, fault);
                }
            }
            3..7 if is_catching_up => {
                // The newest link is that of the learner which is catching up.
                let mut links = draw.open_conns(|conn| conn.port == Port::Quorum);
                links.retain(|it| [it.from.server(), it.to.server()].contains(&Some(server)));
                if let Some(conn) = links.pop() {
                    draw.later(0..duration, Fault::Reset { conn });
                }
            }
            // The link stalls as well, while the leader is free to replace the snapshot.
            7.. if task == Task::Receive => {
                let port = Port::Quorum;
                let partition = Partition::AtPort { server, port };
                draw.later(
                    0..1,
                    Fault::Partition {
                        partition,
                        duration,
                    },
                );
            }
            _ => {}
        }
        let burst_delay = draw.log_uniform(1, duration.max(1));
        for (delay, fault) in std::mem::take(&mut draw.follow_ups) {
            cx.env.queue.after(delay, Event::FollowUp(Box::new(fault)));
        }
        cx.env.queue.after(burst_delay, Event::SendBurst);
    }
}
