//! Draws the overloads of the profile `crowd`. Each is a short sequence of faults, and several may
//! overlap.

use super::Nemesis;
use crate::event::Event;
use crate::handle::Handle;
use crate::workload::Workload;
use crate::workload::load::{EPHEMERAL_BYTES, LEAK_BYTES};
use sim_environment::{Micros, Rng, Side};
use sim_oracles::load::BYSTANDER;
use sim_script::fault::{Crash, Fault, LoadKind};

/// Consecutive clients, never including the bystander.
#[derive(Clone, Copy)]
struct Group {
    first: usize,
    last: usize,
}

impl Group {
    fn size(self) -> usize {
        self.last - self.first + 1
    }
}

struct Overload<'o, 'h> {
    rng: &'o mut Rng,
    cx: &'o mut Handle<'h>,
    workload: &'o Workload,
    /// The time from now to the next fault of the sequence.
    delay: Micros,
}

impl Nemesis {
    /// Schedules one overload, and the draw of the next.
    pub(crate) fn draw_overload(&mut self, workload: &Workload, cx: &mut Handle<'_>) {
        if !cx.ensemble.oracles.load.has_begun() {
            cx.env.queue.after(cx.env.settings.tick, Event::DrawFault);
            return;
        }
        let pause = 1 + self.rng.below(2 * cx.env.settings.fault_interval);
        cx.env.queue.after(pause, Event::DrawFault);
        let mut overload = Overload {
            rng: &mut self.rng,
            cx,
            workload,
            delay: 1,
        };
        match overload.rng.below(9) {
            0 => overload.reread_directory(),
            1 => overload.reread_value(),
            2 => overload.restore_watches(),
            3 => overload.leak_watches(),
            4 => overload.leak_znodes(),
            5 => overload.read_slowly(),
            6 => overload.expire_large_session(),
            7 => overload.write_together(),
            _ => overload.stop_follower(),
        }
    }
}

impl Overload<'_, '_> {
    fn reread_directory(&mut self) {
        let (writer, children) = (self.group(1), self.count(50, 800));
        self.load(writer, LoadKind::Children, children);
        self.wait();
        let kinds = [LoadKind::Listings, LoadKind::Listings, LoadKind::Counts];
        let (kind, depth) = (self.rng.pick(&kinds), self.count(1, 4));
        self.load(self.everybody(), kind, depth);
        self.wait();
        self.load(writer, LoadKind::Children, 1);
        self.load(self.everybody(), kind, 1);
    }

    fn reread_value(&mut self) {
        let (writer, depth) = (self.group(1), self.count(1, 6));
        self.load(writer, LoadKind::Uploads, 1);
        self.wait();
        self.load(self.everybody(), LoadKind::Downloads, depth);
    }

    fn restore_watches(&mut self) {
        let Group { first, last } = self.everybody();
        let watchers = Group {
            first: first + 1,
            last,
        };
        self.load(watchers, LoadKind::Subscriptions, 1);
        self.wait();
        self.disconnect(watchers, self.cx.env.settings.tick / 2);
        let kind = self.rng.pick(&[LoadKind::Updates, LoadKind::Children]);
        let changes = self.count(30, 300);
        self.load(Group { first, last: first }, kind, changes);
    }

    fn leak_watches(&mut self) {
        let leakers = self.any_group();
        let watches = self.part_of_memory(30, 200) / LEAK_BYTES;
        self.load(leakers, LoadKind::Watches, watches / leakers.size());
    }

    fn leak_znodes(&mut self) {
        let leakers = self.any_group();
        let (kind, count) = if self.rng.percent(70) {
            (LoadKind::Znodes, self.part_of_memory(30, 50) / LEAK_BYTES)
        } else {
            let count = self.part_of_memory(10, 20) / EPHEMERAL_BYTES;
            (LoadKind::Ephemerals, count)
        };
        for _ in 0..2 {
            self.load(leakers, kind, count / leakers.size());
            self.wait();
        }
    }

    fn read_slowly(&mut self) {
        let (writer, readers) = (self.group(1), self.any_group());
        self.load(writer, LoadKind::Uploads, 1);
        self.wait();
        let tick = self.cx.env.settings.tick;
        let duration = self.rng.log_uniform(tick / 4, 4 * tick);
        for client in &self.workload.clients[readers.first..=readers.last] {
            if let Some(conn) = client.conn().and_then(|conn| self.cx.env.net.name(conn)) {
                self.inject(Fault::StallReader {
                    conn,
                    side: Side::Dialler,
                    duration,
                });
            }
        }
        let reads = self.count(50, 200);
        self.load(readers, LoadKind::Downloads, reads / readers.size());
    }

    fn expire_large_session(&mut self) {
        let (owner, ephemerals) = (self.group(1), self.count(100, 1_200));
        self.load(owner, LoadKind::Ephemerals, ephemerals);
        self.wait();
        let watchers = self.group(3);
        self.load(watchers, LoadKind::Subscriptions, 1);
        self.disconnect(owner, 2 * self.cx.env.settings.session_timeout.1);
    }

    fn write_together(&mut self) {
        let (kind, depth) = if self.rng.percent(50) {
            (LoadKind::Uploads, self.count(1, 3))
        } else {
            (LoadKind::Updates, self.count(2, 20))
        };
        self.load(self.everybody(), kind, depth);
    }

    /// The follower's clients take their watches to the other servers.
    fn stop_follower(&mut self) {
        let watches = self.part_of_memory(5, 40) / LEAK_BYTES / self.everybody().size();
        self.load(self.everybody(), LoadKind::Watches, watches);
        self.wait();
        let mut servers = self.cx.ensemble.running();
        servers.retain(|server| self.cx.ensemble.oracles.load.can_spare(*server));
        if !servers.is_empty() {
            let server = self.rng.pick(&servers);
            let downtime = self.rng.below(4 * self.cx.env.settings.tick);
            let crash = Crash::process().back_after(downtime);
            self.inject(Fault::Crash { server, crash });
        }
    }

    fn everybody(&self) -> Group {
        Group {
            first: BYSTANDER + 1,
            last: self.cx.env.settings.clients - 1,
        }
    }

    fn group(&mut self, size: usize) -> Group {
        let all = self.everybody();
        let first = all.first + self.rng.index(all.size() - size + 1);
        let last = first + size - 1;
        Group { first, last }
    }

    fn any_group(&mut self) -> Group {
        let size = self.rng.pick(&[1, 4, self.everybody().size()]);
        self.group(size)
    }

    fn count(&mut self, low: u64, high: u64) -> usize {
        usize::try_from(self.rng.log_uniform(low, high)).expect("small")
    }

    /// Draws a number of bytes between two percentages of the memory limit.
    fn part_of_memory(&mut self, low: u64, high: u64) -> usize {
        let percent = self.cx.env.settings.memory_limits[0] / 100;
        self.count(low * percent, high * percent)
    }

    fn wait(&mut self) {
        let tick = self.cx.env.settings.tick;
        self.delay += self.rng.log_uniform(tick / 10, tick);
    }

    fn load(&mut self, Group { first, last }: Group, kind: LoadKind, count: usize) {
        self.inject(Fault::Load {
            first,
            last,
            kind,
            count: u16::try_from(count.max(1)).expect("small"),
        });
    }

    fn disconnect(&mut self, Group { first, last }: Group, duration: Micros) {
        self.inject(Fault::Disconnect {
            first,
            last,
            duration,
        });
    }

    fn inject(&mut self, fault: Fault) {
        let event = Event::FollowUp(Box::new(fault));
        self.cx.env.queue.after(self.delay, event);
        self.delay += 1;
    }
}
