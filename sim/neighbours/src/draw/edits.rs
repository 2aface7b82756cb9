//! Draws the edits of a careless operator, and volumes that are mounted late.

use super::Draw;
use sim_environment::Micros;
use sim_script::fault::{Crash, Fault, MemberRole, Mount};
use std::ops::Range;

const VOTER: MemberRole = MemberRole::Voter(1);

/// A role for each server, and the number of quorum groups.
type List = (Vec<MemberRole>, usize);

impl Draw {
    /// Rolls out a few lists, one after another. Each may reach only some of its servers.
    pub(super) fn edit_lists(&mut self, ensemble: &Range<usize>, voters: usize) {
        let first = self.faults.len();
        let mut original = vec![VOTER; voters];
        original.resize(self.size, MemberRole::Observer);
        let mut lists = vec![(original, 1)];
        for _ in 0..self.rng.pick(&[1, 2, 2, 3, 3, 4, 5]) {
            let list = self.next_list(&lists);
            let began = self.now;
            self.roll_out(&list, ensemble);
            lists.push(list);
            self.now += self.rng.log_uniform(self.tick / 50, 4 * self.tick);
            let (end, within) = (self.now, self.now - began);
            self.now = began;
            if self.rng.percent(50) {
                self.disturb(ensemble, within);
            }
            self.requests(ensemble, within, true);
            self.now = end;
        }
        self.now += 2 * self.tick;
        self.requests(ensemble, self.tick, true);
        self.now += self.tick;
        let mut undoing = 2 * self.tick;
        for injection in &mut self.faults[first..] {
            if let Fault::EditList { duration, .. } = &mut injection.fault {
                *duration = self.now - injection.at;
                undoing += self.tick / 4;
            }
        }
        self.work(undoing);
    }

    fn next_list(&mut self, lists: &[List]) -> List {
        let (mut roles, groups) = lists.last().expect("the first is the original").clone();
        let votes = |role: &MemberRole| matches!(role, MemberRole::Voter(_));
        let left_out =
            self.rng
                .pick(&[MemberRole::Absent, MemberRole::Absent, MemberRole::Observer]);
        roles.resize(roles.len().max(self.size), MemberRole::Absent);
        match self.rng.below(12) {
            // The last servers go, as when a StatefulSet is scaled down.
            0 | 1 => {
                let last = roles.iter().rposition(votes).unwrap_or(0);
                let kept = last.saturating_sub(self.rng.pick(&[0, 0, 1, 1, 2]));
                roles[kept.max(1)..].fill(left_out);
            }
            2 | 3 => {
                for _ in 0..self.rng.range(1, 3) {
                    roles[self.rng.index(self.size)] = left_out;
                }
            }
            // The servers that were left out get a list of their own.
            4 | 5 => {
                let swap = |role| if votes(role) { left_out } else { VOTER };
                roles = roles[..self.size].iter().map(swap).collect();
            }
            6 => return lists[self.rng.index(lists.len())].clone(),
            7 => roles = vec![VOTER; self.size + self.rng.index(3)],
            8 => {
                let weighted = MemberRole::Voter(self.rng.pick(&[0, 2, 3]));
                for role in &mut roles {
                    *role = self.rng.pick(&[*role, VOTER, weighted, left_out]);
                }
            }
            9 => return (roles, self.rng.pick(&[2, 2, 3])),
            _ => roles.clear(),
        }
        (roles, self.rng.pick(&[1, 1, groups]))
    }

    /// A rolling restart, or a full stop. With no voter in the list, each server gets none, or only
    /// its own line.
    fn roll_out(&mut self, (roles, groups): &List, ensemble: &Range<usize>) {
        let has_voter = (roles.iter()).any(|it| matches!(it, MemberRole::Voter(1..)));
        let share = self.rng.pick(&[100, 100, 60]);
        let gap = self.rng.log_uniform(1_000, 2 * self.tick);
        let downtime = self.rng.pick(&[0, 0, gap * self.size as Micros]);
        let (stops_others, is_descending) = (self.rng.percent(25), self.rng.percent(50));
        for step in 0..self.size {
            let position = match is_descending {
                true => self.size - 1 - step,
                false => step,
            };
            let server = ensemble.start + position;
            let mut roles = roles.clone();
            if !has_voter {
                roles = vec![MemberRole::Absent; position];
                roles.push(self.rng.pick(&[MemberRole::Absent, VOTER]));
            } else if roles[position] == MemberRole::Absent {
                if stops_others {
                    let crash = Crash::process().back_after(self.rng.range(gap, 8 * self.tick));
                    self.inject(Fault::Crash { server, crash });
                }
                continue;
            }
            if !self.rng.percent(share) {
                continue;
            }
            self.inject(Fault::EditList {
                server,
                groups: *groups,
                roles,
                duration: 0,
                crash: (downtime > 0).then(|| Crash::process().back_after(downtime)),
            });
            if self.rng.percent(15) {
                self.interrupt_election(ensemble, self.now + downtime);
            }
            self.now += gap;
        }
        self.now += downtime;
    }

    /// Crashes a server at about the time at which a new epoch's marker is stored.
    fn interrupt_election(&mut self, ensemble: &Range<usize>, start: Micros) {
        let server = ensemble.start + self.rng.index(self.size);
        let crash = self.rng.pick(&[Crash::process(), Crash::lost()]);
        let crash = crash.back_after(self.rng.log_uniform(1_000, 4 * self.tick));
        let at = start + self.rng.log_uniform(4_000, 400_000);
        self.inject_at(at, Fault::Crash { server, crash });
    }

    /// Often, some peers miss the last writes, and the others are down when the volume returns.
    pub(super) fn mount_late(&mut self, server: usize, ensemble: &Range<usize>) {
        let is_aimed = self.rng.percent(60);
        let duration = match is_aimed {
            true => 8 * self.tick,
            false => self.rng.log_uniform(self.tick / 10, 8 * self.tick),
        };
        self.inject(Fault::Unmount {
            server,
            mount: Mount::Both,
            duration,
            crash: Crash::process().back_after(1_000),
        });
        if is_aimed {
            let mut peers = Vec::from_iter(ensemble.clone().filter(|it| *it != server));
            peers.rotate_left(self.rng.index(self.size - 1));
            for (index, server) in peers.into_iter().enumerate() {
                let lags = index < (self.size - 1) / 2;
                let at = self.now + duration - if lags { 4 * self.tick } else { 1 };
                let crash = Crash::process().back_after(4 * self.tick + self.tick / 2);
                self.inject_at(at, Fault::Crash { server, crash });
            }
        } else {
            self.disturb(ensemble, 2 * duration);
        }
        self.work(duration);
        self.work(5 * self.tick);
    }
}
