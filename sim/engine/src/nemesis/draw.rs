//! Turns a kind of fault into an action that is possible now. Nothing of the world changes by drawing.

use super::Nemesis;
use crate::host::CUT;
use crate::world::World;
use sim_core::internal::{Port, Side};
use sim_oracles::violation::Violation;
use sim_script::fault::mishap::{Mishap, StormKind};
use sim_script::fault::{Action, Partition};
use sim_script::names::Machine;
use sim_script::settings::{FaultKind, Settings};

impl World {
    /// Draws what a fault does; nothing when it is not possible.
    pub(super) fn draw(&mut self, fault: FaultKind) -> Result<Vec<Action>, Violation> {
        let action = match fault {
            FaultKind::Mishap(kind) => return Ok(self.draw_mishap(kind)),
            FaultKind::PowerLossOfAll => return Ok(self.draw_power_loss_of_all()),
            FaultKind::CrashInRecovery => return Ok(self.draw_crash_in_recovery()),
            FaultKind::CrashStorm => return Ok(self.draw_crash_storm()),
            FaultKind::StallAndReset => return Ok(self.draw_stall_and_reset()),
            FaultKind::Rudeness => {
                let key = || Action::Rude {
                    key: self.nemesis.rng.next_u64(),
                };
                return Ok(std::iter::repeat_with(key).take(4).collect());
            }
            FaultKind::Disk(fault) => return self.draw_harm(fault),
            FaultKind::Rot => self.draw_rot()?,
            FaultKind::ProcessCrash => self.of_running(Nemesis::draw_process_crash),
            FaultKind::PowerLoss => self.of_running(Nemesis::draw_power_loss),
            FaultKind::CrashAtEffect => self.of_running(Nemesis::draw_crash_at_effect),
            FaultKind::CrashAtFile => self.of_running(Nemesis::draw_crash_at_file),
            FaultKind::Pause => self.of_running(Nemesis::draw_pause),
            FaultKind::SlowDisk => self.of_running(Nemesis::draw_slow_disk),
            FaultKind::StalledDisk => self.of_running(Nemesis::draw_stalled_disk),
            FaultKind::DiskError => self.of_running(Nemesis::draw_disk_error),
            FaultKind::Wipe => self.of_any(Nemesis::draw_wipe),
            FaultKind::PromiseLoss => self.of_any(Nemesis::draw_promise_loss),
            FaultKind::WallJump => self.of_any(Nemesis::draw_wall_jump),
            FaultKind::LeaderPause => self.draw_leader_pause(),
            FaultKind::Partition => Some(self.draw_partition()),
            FaultKind::OneWay => Some(self.draw_one_way()),
            FaultKind::IsolateLeader => return Ok(self.draw_isolated_leader()),
            FaultKind::IsolatePort => Some(self.draw_isolated_port()),
            FaultKind::IsolateClients => {
                let server = self.nemesis.rng.index(self.settings.servers);
                Some(self.draw_block(Partition::Clients(server)))
            }
            FaultKind::Clog => Some(self.draw_clog()),
            FaultKind::Reset | FaultKind::Cut | FaultKind::ClientReset => {
                self.draw_broken_stream(fault)
            }
            FaultKind::ClientPause => Some(self.draw_client_pause()),
            FaultKind::Nonsense => {
                let key = || Action::Hostile {
                    key: self.nemesis.rng.next_u64(),
                };
                return Ok(std::iter::repeat_with(key).take(3).collect());
            }
        };
        Ok(action.into_iter().collect())
    }

    // Servers.

    fn running(&self) -> Vec<usize> {
        let runs = |index: &usize| self.hosts[*index].replica().is_some();
        (0..self.hosts.len()).filter(runs).collect()
    }

    fn any_running(&mut self) -> Option<usize> {
        let running = self.running();
        (!running.is_empty()).then(|| self.nemesis.rng.pick(&running))
    }

    fn of_running(
        &mut self,
        draw: impl Fn(&mut Nemesis, &Settings, usize) -> Action,
    ) -> Option<Action> {
        let server = self.any_running()?;
        Some(draw(&mut self.nemesis, &self.settings, server))
    }

    fn of_any(
        &mut self,
        draw: impl Fn(&mut Nemesis, &Settings, usize) -> Action,
    ) -> Option<Action> {
        let server = self.nemesis.rng.index(self.hosts.len());
        Some(draw(&mut self.nemesis, &self.settings, server))
    }

    fn draw_leader_pause(&mut self) -> Option<Action> {
        let server = self.leader()?;
        let ticks = self.nemesis.rng.range(1, 4) * u64::from(self.settings.sync_limit);
        let length = (ticks * self.settings.tick).min(self.settings.safety / 8);
        Some(Action::Pause { server, length })
    }

    fn draw_power_loss_of_all(&mut self) -> Vec<Action> {
        let running = self.running().into_iter();
        let die = |server| Action::Die {
            server,
            fate: self.nemesis.power_loss(&self.settings),
        };
        running.map(die).collect()
    }

    fn draw_crash_in_recovery(&mut self) -> Vec<Action> {
        let Some(first) = self.any_running() else {
            return Vec::new();
        };
        let mut actions = vec![Action::Die {
            server: first,
            fate: self.nemesis.power_loss(&self.settings),
        }];
        for server in 0..self.hosts.len() {
            if server == first || self.hosts[server].replica().is_none() {
                let operations = self.nemesis.rng.below(40);
                actions.push(Action::DieInRecovery {
                    server,
                    operations: u32::try_from(operations).expect("small"),
                    fate: self.nemesis.power_loss(&self.settings),
                });
            }
        }
        actions
    }

    fn draw_crash_storm(&mut self) -> Vec<Action> {
        let Some(server) = self.any_running() else {
            return Vec::new();
        };
        let mut fates = Vec::new();
        for soon in [true, true, false] {
            let mut fate = self.nemesis.power_loss(&self.settings);
            if soon {
                let longest = self.settings.tick * 2;
                fate.restart_after = Some(self.nemesis.rng.log_uniform(1_000, longest));
            }
            fates.push(fate);
        }
        let again = |fate| Action::DieAgain {
            server,
            effects: self.nemesis.rng.log_uniform(1, 100),
            fate,
        };
        let mut actions = vec![Action::Die {
            server,
            fate: fates[0],
        }];
        actions.extend(fates[1..].iter().copied().map(again));
        actions
    }

    // Paths.

    fn draw_block(&mut self, rift: Partition) -> Action {
        let length = self.nemesis.duration(&self.settings);
        Action::Block { rift, length }
    }

    /// A leader that is asked for much when nobody follows has a long tail to be cut later; it may
    /// die then.
    fn draw_isolated_leader(&mut self) -> Vec<Action> {
        let Some(server) = self.leader() else {
            return Vec::new();
        };
        let mut actions = vec![self.draw_block(Partition::Around(server))];
        let rng = &mut self.nemesis.rng;
        if rng.percent(30) {
            actions.push(Action::Mishap(Mishap::Storm {
                kind: StormKind::Pipeline,
                server,
                count: u32::try_from(rng.log_uniform(10, 400)).expect("small"),
            }));
        }
        if self.nemesis.rng.percent(30) {
            actions.push(Action::DieAtFile {
                server,
                prefix: CUT.to_owned(),
                times: 1,
                fate: self.nemesis.death_by_plan(&self.settings),
            });
        }
        actions
    }

    fn draw_partition(&mut self) -> Action {
        let servers = (0..self.settings.servers).map(Machine::Server);
        let machines = servers.chain((0..self.settings.clients).map(Machine::Client));
        let rng = &mut self.nemesis.rng;
        let side = machines.filter(|_| rng.percent(50)).collect();
        self.draw_block(Partition::Between(side))
    }

    fn draw_one_way(&mut self) -> Action {
        let servers = self.settings.servers;
        let from = self.nemesis.rng.index(servers);
        let to = (from + 1 + self.nemesis.rng.index(servers - 1)) % servers;
        self.draw_block(Partition::OneWay {
            from: Machine::Server(from),
            to: Machine::Server(to),
        })
    }

    fn draw_isolated_port(&mut self) -> Action {
        let port = self.nemesis.rng.pick(&[Port::Election, Port::Quorum]);
        let server = self.nemesis.rng.index(self.settings.servers);
        self.draw_block(Partition::AtPort { server, port })
    }

    fn draw_clog(&mut self) -> Action {
        let servers = self.settings.servers;
        let nodes = servers + self.settings.clients;
        let rng = &mut self.nemesis.rng;
        let from = rng.index(servers);
        let to = (from + 1 + rng.index(nodes - 1)) % nodes;
        let (to, port) = if to < servers {
            let port = rng.pick(&[Port::Election, Port::Quorum]);
            (Machine::Server(to), port)
        } else {
            (Machine::Client(to - servers), Port::Client)
        };
        let tick = self.settings.tick;
        Action::Clog {
            from: Machine::Server(from),
            to,
            port,
            by: rng.log_uniform((tick / 20).max(1), tick * 2),
            length: self.nemesis.duration(&self.settings),
        }
    }

    fn draw_broken_stream(&mut self, fault: FaultKind) -> Option<Action> {
        let of_clients = fault == FaultKind::ClientReset;
        let mut open = self.net.open();
        open.retain(|conn| {
            let name = self.net.name(*conn);
            name.is_some_and(|name| (name.port == Port::Client) == of_clients)
        });
        if open.is_empty() {
            return None;
        }
        let rng = &mut self.nemesis.rng;
        let conn = self.net.name(rng.pick(&open))?;
        if fault != FaultKind::Cut {
            return Some(Action::Reset { conn });
        }
        Some(Action::Cut {
            conn,
            side: rng.pick(&[Side::Dialler, Side::Accepter]),
            bytes: usize::try_from(rng.log_uniform(1, 20_000)).expect("small"),
        })
    }

    // Disks.

    fn draw_stall_and_reset(&mut self) -> Vec<Action> {
        let Some(server) = self.any_running() else {
            return Vec::new();
        };
        let length = self.nemesis.duration(&self.settings);
        let after = self.nemesis.rng.range(length / 8, length);
        vec![
            Action::StallDisk { server, length },
            Action::ResetLinks { server, after },
        ]
    }

    fn draw_rot(&mut self) -> Result<Option<Action>, Violation> {
        let server = self.nemesis.rng.index(self.hosts.len());
        let host = &self.hosts[server];
        let place = self
            .oracles
            .corruptible_place(server, host, &mut self.nemesis.rng)?;
        let Some((file, offset)) = place else {
            return Ok(None);
        };
        let bit = u8::try_from(self.nemesis.rng.below(8)).expect("small");
        // Rot is found when a server starts; by then the server has often removed the damaged file.
        let dies = self.nemesis.rng.percent(50);
        let fate = dies.then(|| self.nemesis.power_loss(&self.settings));
        Ok(Some(Action::Rot {
            server,
            file: file.name,
            offset,
            bit,
            fate,
        }))
    }

    // Clients.

    fn draw_client_pause(&mut self) -> Action {
        let client = self.nemesis.rng.index(self.clients.len());
        let longest = (self.settings.session_timeout.1 * 2).min(self.settings.safety / 4);
        let shortest = (self.settings.tick / 2).clamp(1, longest);
        let length = self.nemesis.rng.log_uniform(shortest, longest);
        Action::PauseClient { client, length }
    }
}
