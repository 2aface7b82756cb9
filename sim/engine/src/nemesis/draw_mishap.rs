//! Turns a kind of mishap into an action that is possible now.

use crate::world::World;
use sim_core::internal::{Dials, Port, Side};
use sim_script::fault::mishap::{Limits, Mishap, MishapKind, StormKind};
use sim_script::fault::{Action, Partition, Seat};
use sim_script::names::{ConnName, Machine};

impl World {
    /// Draws what a mishap does; nothing when it is not possible.
    pub(crate) fn draw_mishap(&mut self, kind: MishapKind) -> Vec<Action> {
        let mishap = match kind {
            MishapKind::Swizzle => return self.draw_swizzle(),
            MishapKind::Bridge => return vec![self.draw_bridge()],
            MishapKind::Ring => return vec![self.draw_ring()],
            MishapKind::Migration => return self.draw_migration(),
            MishapKind::PauseOfAll => return self.draw_pause_of_all(),
            MishapKind::Herd => return self.draw_herd(),
            MishapKind::OtherLimits => return self.draw_other_limits(),
            MishapKind::Members => return vec![self.draw_members()],
            MishapKind::Misapply => {
                let server = self.any_server();
                return vec![Action::Misapply { server }];
            }
            MishapKind::LeapSecond => {
                let server = self.any_server();
                let by_ms = -1_000;
                return vec![Action::WallJump { server, by_ms }];
            }
            MishapKind::SlowPeer => Some(Mishap::Slow {
                machine: self.any_machine(),
                by: {
                    let tick = self.settings.tick;
                    self.nemesis.rng.log_uniform((tick / 50).max(1), tick)
                },
                length: self.nemesis.duration(&self.settings),
            }),
            MishapKind::BandwidthCap => Some(Mishap::Cap {
                machine: self.any_machine(),
                rate: self.nemesis.rng.log_uniform(2_000, 200_000),
                length: self.nemesis.duration(&self.settings),
            }),
            MishapKind::CutOneWay
            | MishapKind::Fin
            | MishapKind::HalfOpen
            | MishapKind::BackPressure => self.draw_of_stream(kind),
            MishapKind::ConnectRefused => Some(self.draw_dials(Dials::Refused)),
            MishapKind::ConnectHangs => Some(self.draw_dials(Dials::Ignored)),
            MishapKind::NameLost => Some(self.draw_name(false)),
            MishapKind::NameChanged => Some(self.draw_name(true)),
            MishapKind::SlowCpu => Some(Mishap::SlowCpu {
                server: self.any_server(),
                times: self.nemesis.rng.log_uniform(4, 200),
                length: self.nemesis.duration(&self.settings),
            }),
            MishapKind::FrozenWall => return self.draw_frozen_wall(),
            MishapKind::SessionStorm => Some(self.draw_storm(StormKind::Silence)),
            MishapKind::WatchAvalanche => Some(self.draw_storm(StormKind::Watches)),
            MishapKind::Pipeline => Some(self.draw_storm(StormKind::Pipeline)),
        };
        mishap.into_iter().map(Action::Mishap).collect()
    }

    fn any_server(&mut self) -> usize {
        self.nemesis.rng.index(self.settings.servers)
    }

    fn any_machine(&mut self) -> Machine {
        let servers = self.settings.servers;
        match self.nemesis.rng.index(servers + self.settings.clients) {
            server if server < servers => Machine::Server(server),
            client => Machine::Client(client - servers),
        }
    }

    // Paths.

    /// Servers are cut off together, and come back at times of their own.
    fn draw_swizzle(&mut self) -> Vec<Action> {
        let rng = &mut self.nemesis.rng;
        let servers = 0..self.settings.servers;
        let mut chosen: Vec<usize> = servers.filter(|_| rng.percent(60)).collect();
        if chosen.is_empty() {
            chosen.push(self.any_server());
        }
        let block = |server| Action::Block {
            rift: Partition::Around(server),
            length: self.nemesis.duration(&self.settings),
        };
        chosen.into_iter().map(block).collect()
    }

    fn draw_bridge(&mut self) -> Action {
        let servers = self.settings.servers;
        let bridge = self.any_server();
        let others: Vec<usize> = (0..servers).filter(|server| *server != bridge).collect();
        let (left, right) = others.split_at(others.len() / 2);
        let across = |one: &usize| right.iter().map(|other| (*one, *other)).collect::<Vec<_>>();
        Action::Block {
            rift: Partition::Apart(left.iter().flat_map(across).collect()),
            length: self.nemesis.duration(&self.settings),
        }
    }

    /// Everybody hears itself and its neighbours in a circle, and enough of them for a quorum.
    fn draw_ring(&mut self) -> Action {
        let servers = self.settings.servers;
        let reach = servers / 4;
        let mut apart = Vec::new();
        for one in 0..servers {
            for other in one + 1..servers {
                let distance = other - one;
                if distance.min(servers - distance) > reach {
                    apart.push((one, other));
                }
            }
        }
        Action::Block {
            rift: Partition::Apart(apart),
            length: self.nemesis.duration(&self.settings),
        }
    }

    fn draw_dials(&mut self, dials: Dials) -> Mishap {
        Mishap::Dials {
            server: self.any_server(),
            port: self.nemesis.rng.pick(&Port::ALL),
            dials,
            length: self.nemesis.duration(&self.settings),
        }
    }

    fn draw_name(&mut self, is_changed: bool) -> Mishap {
        let servers = self.settings.servers;
        let from = self.any_machine();
        let to = self.any_server();
        let instead = (to + 1 + self.nemesis.rng.index(servers - 1)) % servers;
        Mishap::Lead {
            from,
            to,
            instead: is_changed.then_some(instead),
            length: self.nemesis.duration(&self.settings),
        }
    }

    // Connections.

    fn draw_of_stream(&mut self, kind: MishapKind) -> Option<Mishap> {
        let open = self.net.open();
        let rng = &mut self.nemesis.rng;
        if open.is_empty() {
            return None;
        }
        let conn = self.net.name(rng.pick(&open))?;
        let side = rng.pick(&[Side::Dialler, Side::Accepter]);
        if kind == MishapKind::Fin {
            return Some(Mishap::Finish { conn });
        }
        if kind == MishapKind::HalfOpen {
            return Some(Mishap::Halve { conn });
        }
        if kind == MishapKind::CutOneWay {
            let bytes = usize::try_from(rng.log_uniform(1, 20_000)).expect("small");
            return Some(Mishap::LoseAfter { conn, side, bytes });
        }
        let length = self.nemesis.duration(&self.settings);
        Some(Mishap::StallReader { conn, side, length })
    }

    fn draw_herd(&mut self) -> Vec<Action> {
        let open = self.net.open().into_iter();
        let names = open.filter_map(|conn| self.net.name(conn));
        let of_clients = |name: &ConnName| name.port == Port::Client;
        let reset = |conn| Action::Reset { conn };
        names.filter(of_clients).map(reset).collect()
    }

    // Machines.

    fn draw_migration(&mut self) -> Vec<Action> {
        let server = self.any_server();
        let length = self.nemesis.duration(&self.settings);
        let by = i64::try_from(self.nemesis.rng.log_uniform(1, 100_000)).expect("small");
        let by_ms = if self.nemesis.rng.percent(50) {
            by
        } else {
            -by
        };
        vec![
            Action::Pause { server, length },
            Action::WallJump { server, by_ms },
        ]
    }

    /// The server may start twice while its clock shows one time.
    fn draw_frozen_wall(&mut self) -> Vec<Action> {
        let server = self.any_server();
        let length = self.nemesis.duration(&self.settings);
        let mut actions = vec![Action::Mishap(Mishap::FreezeWall { server, length })];
        if self.nemesis.rng.percent(50) {
            let mut fate = self.nemesis.power_loss(&self.settings);
            fate.restart_after = Some(length / 8);
            actions.push(Action::Die { server, fate });
            let effects = self.nemesis.rng.log_uniform(10, 1_000);
            actions.push(Action::DieAgain {
                server,
                effects,
                fate,
            });
        }
        actions
    }

    fn draw_pause_of_all(&mut self) -> Vec<Action> {
        let length = self.nemesis.duration(&self.settings);
        let servers = 0..self.settings.servers;
        let pause = |server| Action::Pause { server, length };
        servers.map(pause).collect()
    }

    /// The servers die and restart in turn, with changed limits.
    fn draw_other_limits(&mut self) -> Vec<Action> {
        let mut actions = Vec::new();
        let rng = &mut self.nemesis.rng;
        let small = |drawn: u64| u32::try_from(drawn).expect("small");
        let (init, sync) = (self.settings.init_limit, self.settings.sync_limit);
        let first = rng.index(self.settings.servers);
        for server in 0..self.settings.servers {
            let limits = Limits {
                init_limit: small(rng.range(5.min(init.into()), init.into())),
                sync_limit: small(rng.range(2.min(sync.into()), sync.into())),
                snapshot_txns: small(rng.log_uniform(3, 2_000)),
                segment_bytes: rng.log_uniform(4_096, 262_144),
                window_bytes_max: usize::try_from(rng.log_uniform(256, 1 << 20)).expect("small"),
                chunk_bytes: small(rng.log_uniform(64, 65_536)),
                outstanding_max: small(rng.log_uniform(2, 1_000)),
            };
            actions.push(Action::Mishap(Mishap::Retune { server, limits }));
        }
        // The remaining servers take the new limits when they die for another reason.
        let fate = self.nemesis.power_loss(&self.settings);
        actions.push(Action::Die {
            server: first,
            fate,
        });
        actions
    }

    /// Most servers vote; votes have weights now and then.
    fn draw_members(&mut self) -> Action {
        let rng = &mut self.nemesis.rng;
        let has_weights = rng.percent(15);
        let mut seats = Vec::new();
        for _ in 0..self.settings.servers {
            let weight = if has_weights { rng.pick(&[0, 1, 2]) } else { 1 };
            seats.push(match rng.below(10) {
                0 | 1 => Seat::Out,
                2 | 3 => Seat::Observes,
                _ => Seat::Votes(weight),
            });
        }
        seats[rng.index(self.settings.servers)] = Seat::Votes(1);
        Action::Members { seats }
    }

    // Clients.

    fn draw_storm(&mut self, kind: StormKind) -> Mishap {
        let rng = &mut self.nemesis.rng;
        let most = match rng.below(1_000) {
            0 => 10_000,
            1..20 => 1_000,
            _ => 40,
        };
        let count = rng.log_uniform(most / 10, most);
        Mishap::Storm {
            kind,
            server: self.any_server(),
            count: u32::try_from(count).expect("small"),
        }
    }
}
