//! The random walk: picks the next event, request or fault.

use super::events::Event;
use super::{Elections, World};
use crate::interface::Role;
use crate::io::Input;
use core::assert_matches;
use core::time::Duration;
use std::vec::Vec;
use zk_types::ServerId;

impl World {
    /// One step of the walk.
    pub(crate) fn step(&mut self) {
        self.steps += 1;
        let micros = u64::try_from(self.random.below(self.setup.step_micros) + 1).unwrap();
        self.now += Duration::from_micros(micros);
        // Faults come in bursts, so that the ensemble can commit records in between.
        let rarity = if self.steps % 400 < 100 { 1 } else { 8 };
        if self.setup.fault_every > 0 && self.random.one_in(self.setup.fault_every * rarity) {
            self.fault();
        }
        self.restart_due();
        match self.random.below(20) {
            0..=2 => self.propose_somewhere(),
            3 => {
                let id = self.random_server();
                self.sync(id);
            }
            7 | 8 if self.setup.caller.is_erratic => self.call_somewhere(),
            4 if self.setup.elections == Elections::Adversarial => self.suggest_somewhere(),
            6 if self.setup.reconfigures && self.random.one_in(8) => self.change_members(),
            5 if self.random.one_in(10) => {
                let id = self.random_server();
                self.snapshot(id);
            }
            _ => {
                let events = self.events();
                if events.is_empty() {
                    self.now += Duration::from_millis(5);
                } else {
                    let event = events[self.random.below(events.len())];
                    if (!self.is_slow(event) || self.random.one_in(50))
                        && (!self.is_late(event) || self.random.one_in(300))
                    {
                        self.run(event);
                    }
                }
            }
        }
    }

    /// Whether the event is a close that this end should be slow to notice.
    fn is_late(&self, event: Event) -> bool {
        let Event::Receive(index, side) = event else {
            return false;
        };
        let connection = &self.connections[index];
        connection.queues[side].is_empty() && connection.slow_close[side]
    }

    fn is_slow(&self, event: Event) -> bool {
        self.route(event)
            .is_some_and(|route| self.slow.contains(&route))
    }

    pub(super) fn random_server(&mut self) -> ServerId {
        ServerId(u64::try_from(self.random.below(self.nodes.len())).unwrap() + 1)
    }

    fn restart_due(&mut self) {
        let steps = self.steps;
        let due: Vec<ServerId> = self
            .nodes
            .iter()
            .filter(|(_, node)| node.down_until.is_some_and(|at| at <= steps))
            .map(|(id, _)| *id)
            .collect();
        due.into_iter().for_each(|id| self.start(id));
    }

    fn propose_somewhere(&mut self) {
        let id = self.random_server();
        let length = self.random.below(40);
        self.propose(id, length);
    }

    pub(crate) fn propose(&mut self, id: ServerId, length: usize) {
        let node = &self.nodes[&id];
        if node
            .zab
            .as_ref()
            .is_some_and(|zab| zab.next_zxid().is_some())
        {
            assert_matches!(node.role, Role::Leading { .. });
            let number = u64::try_from(self.steps).unwrap().to_be_bytes();
            let payload: Vec<u8> = number.into_iter().cycle().take(length).collect();
            self.handle(
                id,
                Input::Propose {
                    payload: payload.into(),
                },
            );
            if self.random.one_in(4) {
                self.propose(id, length);
            }
            self.pass_soon(id, Input::BatchEnd);
        }
    }

    fn suggest_somewhere(&mut self) {
        let leader = self.random_server();
        let all = self.random.one_in(3);
        for _ in 0..if all { self.nodes.len() } else { 1 } {
            let id = self.random_server();
            if self.nodes[&id].zab.is_some() {
                self.suggest(id, leader);
            }
        }
        // Some notifications are delivered, because servers learn voter states from notifications.
        if let Some((from, to, notification)) = self.mesh.pop()
            && self.random.one_in(4)
        {
            self.handle(to, Input::Notification { from, notification });
        }
        self.mesh.truncate(50);
    }
}
