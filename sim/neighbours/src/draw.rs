//! Draws the script of a seed.

mod edits;

use client_core::{ClientRequest, Create, CreateMode, CreateReply};
use sim_environment::{Micros, NoiseRules, Port, Rng, SECOND};
use sim_script::draws::Stream;
use sim_script::fault::{Crash, Fault, Injection, Partition};
use sim_script::options::Profile;
use sim_script::script::{Ask, Line, Op, Script};
use sim_script::settings::Settings;
use std::ops::Range;
use zk_types::{Acl, Perms};

pub(crate) fn draw(seed: u64) -> Script {
    let knobs = Settings::draw(seed, Profile::Neighbours);
    let mut draw = Draw {
        rng: Rng::new(seed, Stream::Nemesis, 0),
        now: 2 * knobs.tick,
        tick: knobs.tick,
        size: knobs.servers,
        ops: Vec::new(),
        faults: Vec::new(),
    };
    if knobs.reconfigures && draw.rng.percent(60) {
        draw.inject(Fault::RestateMembers);
    }
    // Either ensemble may have the later epoch, and either the longer log.
    for first in [0, draw.size] {
        draw.interrupt_bootstrap(first..first + knobs.voters());
        draw.restart_some_times(first..first + draw.size);
    }
    for _ in 0..draw.rng.range(1, 3) {
        draw.work(2 * draw.tick);
        draw.mistake(knobs.voters());
        draw.now += 4 * draw.tick;
    }
    if draw.rng.percent(30) {
        draw.work(2 * draw.tick);
        draw.give_up_data();
        draw.now += 4 * draw.tick;
    }
    draw.ops.sort_by_key(|op| op.at);
    draw.faults.sort_by_key(|injection| injection.at);
    Script {
        seed,
        profile: Profile::Neighbours,
        knobs: Settings {
            faults_end: draw.now,
            ..knobs
        },
        ops: draw.ops,
        faults: draw.faults,
        noise: NoiseRules::silent(),
    }
}

struct Draw {
    rng: Rng,
    now: Micros,
    tick: Micros,
    /// The servers in one ensemble.
    size: usize,
    ops: Vec<Op>,
    faults: Vec<Injection>,
}

impl Draw {
    fn mistake(&mut self, voters: usize) {
        let size = self.size;
        let server = self.rng.index(2 * size);
        let first = server - server % size;
        let ensemble = first..first + size;
        let spares = 2 * size..3 * size;
        let neighbour = |server| (server + size) % (2 * size);
        let duration = self.rng.range(2 * self.tick, 8 * self.tick);
        // After a long downtime the volume meets a new leader, and after a short one the election.
        let crash = self
            .rng
            .percent(40)
            .then(|| Crash::process().back_after(self.tick));
        let swap = |with| Fault::SwapDisks {
            server,
            with,
            duration,
            crash,
        };
        // More servers allow more lists.
        if self.rng.percent(if size > 3 { 50 } else { 20 }) {
            return self.edit_lists(&ensemble, voters);
        }
        let fault = match self.rng.below(18) {
            0 | 1 => swap(neighbour(server)),
            2 | 3 => {
                self.fork(server);
                self.restart_some_times(ensemble.clone());
                swap(spares.start + server % size)
            }
            4 | 5 => {
                let line = first + (server + 1 + self.rng.index(size - 1)) % size;
                let any = self.rng.index(3 * size);
                let instead = self.rng.pick(&[neighbour(line), neighbour(line), any]);
                if self.rng.percent(50) {
                    self.inject_at(self.now + duration / 2, Fault::RestateMembers);
                }
                Fault::Misaddress {
                    server,
                    line,
                    instead,
                    duration,
                }
            }
            6 if self.rng.percent(50) => Fault::Unreachable { server, duration },
            6 => {
                let port = self.rng.pick(&[Port::Quorum, Port::Quorum, Port::Election]);
                Fault::UnreachablePort {
                    server,
                    port,
                    duration,
                }
            }
            7 | 8 => {
                self.requests(&spares, duration, true);
                let unedited = self.rng.percent(50);
                if self.rng.percent(30) {
                    // Only the clone's address can give it away while its original is down.
                    let crash = Crash::process().back_after(duration + 8 * self.tick);
                    self.inject_at(self.now + 1, Fault::Crash { server, crash });
                }
                if self.rng.percent(70) {
                    Fault::CloneServer {
                        server,
                        unedited,
                        duration,
                    }
                } else {
                    Fault::CloneEnsemble {
                        server,
                        unedited,
                        duration,
                    }
                }
            }
            9 | 10 => return self.standalone(server, &ensemble, duration),
            11 => Fault::VolumeWithoutId { server, duration },
            12 | 13 => {
                let gap = self.rng.log_uniform(1, 4 * self.tick);
                return self.restore(server, &ensemble, gap);
            }
            14 => {
                self.inject(Fault::StaleFiles { server, duration });
                return self.work(2 * duration);
            }
            15 => return self.mount_late(server, &ensemble),
            16 => {
                self.inject(Fault::Refound { server, duration });
                return self.work(duration + 2 * self.tick);
            }
            _ => return self.grow(duration),
        };
        self.inject(fault);
        self.disturb(&ensemble, duration);
        self.work(duration);
    }

    /// Lets a clone of the ensemble and its original go separate ways.
    fn fork(&mut self, server: usize) {
        let duration = 8 * self.tick;
        let end = self.now + duration;
        self.inject(Fault::CloneEnsemble {
            server,
            unedited: false,
            duration,
        });
        self.now += 2 * self.tick;
        let spares = 2 * self.size..3 * self.size;
        self.requests(&spares, 2 * self.tick, true);
        if self.rng.percent(70) {
            self.work(2 * self.tick);
        } else {
            self.now += 2 * self.tick;
        }
        self.restart_some_times(spares);
        self.now = end + self.tick;
    }

    fn standalone(&mut self, server: usize, ensemble: &Range<usize>, duration: Micros) {
        if self.rng.percent(25) {
            if self.rng.percent(50) {
                // This member misses the last writes.
                let crash = Crash::process().back_after(4 * self.tick);
                self.inject(Fault::Crash { server, crash });
                self.work(3 * self.tick);
            }
            self.inject(Fault::StandaloneEnsemble { server, duration });
            self.disturb(ensemble, 2 * duration);
        } else if self.rng.percent(15) {
            self.inject(Fault::UpgradeAndShrinkTo { server, duration });
        } else if self.rng.percent(50) {
            self.inject(Fault::ShrinkTo { server, duration });
        } else {
            self.inject(Fault::Standalone { server, duration });
            self.disturb(ensemble, 2 * duration);
        }
        for machine in ensemble.clone() {
            if machine == server && self.rng.percent(35) {
                self.stop_after_first_write(server, duration);
            } else if self.rng.percent(70) {
                let writes = self.rng.percent(65);
                self.requests(&(machine..machine + 1), duration, writes);
            }
        }
        self.now += duration + self.tick;
        self.work(duration);
    }

    /// A server meets an ensemble that has gone on without its data.
    fn give_up_data(&mut self) {
        let duration = self.rng.range(2 * self.tick, 4 * self.tick);
        if self.rng.percent(25) {
            return self.grow(duration);
        }
        // The oldest copies start first, and have time to elect a leader.
        let first = self.rng.pick(&[0, self.size]);
        self.restore(first, &(first..first + self.size), duration / 2);
    }

    fn restore(&mut self, server: usize, ensemble: &Range<usize>, gap: Micros) {
        let duration = self.rng.log_uniform(self.tick / 4, 2 * self.tick);
        self.inject(Fault::RestoreVolumes {
            server,
            duration,
            gap,
        });
        for _ in ensemble.clone() {
            self.work(duration + self.tick / 4);
        }
        let starting = self.tick + gap * u64::try_from(self.size).expect("few servers");
        self.disturb(ensemble, starting);
        self.work(starting);
    }

    fn grow(&mut self, duration: Micros) {
        let count = 1 + self.rng.index(3);
        self.inject(Fault::Grow { count, duration });
        let spares = 2 * self.size..3 * self.size;
        for machine in spares.clone().take(count) {
            if self.rng.percent(15) {
                self.stop_after_first_write(machine, duration);
                continue;
            }
            let writes = self.rng.percent(55);
            self.requests(&(machine..machine + 1), duration, writes);
        }
        self.disturb(&spares, 2 * duration);
        self.now += duration;
        self.requests(&spares, duration, true);
        self.now += duration;
    }

    /// The server's client writes once. The server stops before it has logged that write, or with
    /// the write as its last record.
    fn stop_after_first_write(&mut self, server: usize, within: Micros) {
        let at = self.now + self.rng.range(within / 2, within * 3 / 4);
        self.ops.push(Op {
            at,
            client: server,
            ask: create(&format!("write{:03}", self.ops.len())),
            line: Line::default(),
        });
        let crash = self.rng.pick(&[Crash::process(), Crash::lost()]);
        let crash = crash.back_after(self.rng.log_uniform(self.tick / 20, within));
        let delay = self.rng.log_uniform(2_000, 50_000);
        self.inject_at(at + delay, Fault::Crash { server, crash });
    }

    /// Sometimes adds crashes and partitions.
    fn disturb(&mut self, machines: &Range<usize>, within: Micros) {
        for _ in 0..self.rng.pick(&[0, 0, 0, 1, 2, 4]) {
            let server = machines.start + self.rng.index(machines.len());
            let duration = self.rng.log_uniform(self.tick / 20, 7 * self.tick);
            let fault = match self.rng.below(7) {
                0 | 1 => Fault::Partition {
                    partition: Partition::Isolate(server),
                    duration,
                },
                2 => Fault::RestateMembers,
                _ => {
                    let crash = self.rng.pick(&[Crash::process(), Crash::lost()]);
                    Fault::Crash {
                        server,
                        crash: crash.back_after(duration),
                    }
                }
            };
            let at = self.now + self.rng.below(within);
            self.inject_at(at, fault);
        }
    }

    /// Sometimes crashes servers while they agree on their history's id. The last voter is the
    /// first to lead.
    fn interrupt_bootstrap(&mut self, voters: Range<usize>) {
        if self.rng.percent(20) {
            // The leader's own writes complete, while no follower gets them.
            let at = self.rng.log_uniform(4_000, 50_000);
            let partition = Partition::Isolate(voters.end - 1);
            let (server, duration) = (voters.end - 1, self.tick / 4);
            // With `initialize` files, a majority waits ten seconds for the rest.
            let downtime = 12 * SECOND + 6 * self.tick;
            let crash = Crash::lost().back_after(downtime);
            self.inject_at(
                at,
                Fault::Partition {
                    partition,
                    duration,
                },
            );
            self.inject_at(at + duration / 2, Fault::Crash { server, crash });
            self.now = self.now.max(downtime + 2 * self.tick);
            return;
        }
        let mut at = 0;
        for _ in 0..self.rng.pick(&[0, 1, 2, 4]) {
            at += self.rng.log_uniform(2_000, 100_000);
            let any = voters.start + self.rng.index(voters.len());
            let server = self.rng.pick(&[voters.end - 1, any]);
            let crash = self
                .rng
                .pick(&[Crash::process(), Crash::process(), Crash::lost()]);
            let crash = crash.back_after(self.rng.log_uniform(1_000, 2 * self.tick));
            self.inject_at(at, Fault::Crash { server, crash });
        }
    }

    fn restart_some_times(&mut self, machines: Range<usize>) {
        for _ in 0..self.rng.pick(&[0, 0, 1, 2]) {
            self.now += self.tick / 2;
            for server in machines.clone() {
                let crash = Crash::process().back_after(1_000);
                self.inject(Fault::Crash { server, crash });
            }
            self.now += 3 * self.tick / 2;
        }
    }

    /// Lets time pass while clients write to both ensembles.
    fn work(&mut self, duration: Micros) {
        for first in [0, self.size] {
            self.requests(&(first..first + self.size), duration, true);
        }
        self.now += duration;
    }

    fn requests(&mut self, clients: &Range<usize>, within: Micros, writes: bool) {
        for _ in 0..self.rng.log_uniform(2, 12) {
            self.ops.push(Op {
                at: self.now + self.rng.below(within),
                client: clients.start + self.rng.index(clients.len()),
                ask: if writes {
                    create(&format!("write{:03}", self.ops.len()))
                } else {
                    Ask::Close
                },
                line: Line::default(),
            });
        }
    }

    fn inject_at(&mut self, at: Micros, fault: Fault) {
        self.faults.push(Injection {
            at,
            fault,
            kind: None,
            line: Line::default(),
        });
    }

    fn inject(&mut self, fault: Fault) {
        self.inject_at(self.now, fault);
    }
}

pub(crate) fn create(name: &str) -> Ask {
    Ask::Request(ClientRequest::Create(Create {
        path: format!("/{name}"),
        data: Some(name.into()),
        acl: vec![Acl::world(Perms::ALL)],
        mode: CreateMode::Persistent,
        reply: CreateReply::Path,
    }))
}
