//! Changes of members in a random run.

use super::World;
use crate::config_record::ConfigRecord;
use crate::io::Input;
use crate::readiness::MembersStep;
use std::format;
use std::string::String;
use zk_types::{Membership, ServerId};

/// A change that was requested at a server.
#[derive(Clone, Debug)]
pub(super) struct Change {
    wanted: Membership,
    round: u64,
}

impl World {
    /// Asks every server for any members.
    pub(super) fn change_members(&mut self) {
        let lines = self.server_ids().map(|id| match self.random.below(4) {
            0 => String::new(),
            1 => format!("server.{id}=h{id}:1:2:observer\n"),
            _ => format!("server.{id}=h{id}:1:2\n"),
        });
        let wanted = Membership::parse(&lines.collect::<String>()).unwrap();
        let age = self.random.pick(&[1, 2, u64::MAX]);
        for id in self.server_ids() {
            let Some(zab) = &self.nodes[&id].zab else {
                continue;
            };
            let round = zab.next_ping_round();
            if self.setup.steps_members {
                // An operator usually lets one change finish before asking for the next.
                if !self.changes.contains_key(&id) || self.random.one_in(10) {
                    let wanted = wanted.clone();
                    self.changes.insert(id, Change { wanted, round });
                    self.continue_change(id);
                }
            } else if zab.may_propose_members(&wanted, round.saturating_sub(age)) {
                self.pass_members(id, wanted.clone());
            }
        }
    }

    /// Does what `members_step` says, and checks it against the ledger.
    pub(super) fn continue_change(&mut self, id: ServerId) {
        let (Some(change), Some(zab)) = (self.changes.get(&id), &self.nodes[&id].zab) else {
            return;
        };
        let step = zab.members_step(&change.wanted, change.round);
        let delivered = zab.summary().delivered;
        let known = self.oracle.members_at(delivered);
        // The ledger learns of a commit only when a server delivers it.
        let is_ahead_of_ledger = delivered.0 < zab.members().version();
        match step {
            MembersStep::Wait => return,
            MembersStep::Propose(_) | MembersStep::Done if is_ahead_of_ledger => return,
            MembersStep::Propose(members) => {
                let is_ready = zab.may_propose_members(&change.wanted, change.round);
                assert!(is_ready, "a quorum of the new voters is ready");
                let expected = match known {
                    Some(_) => &change.wanted,
                    None => &*self.listed,
                };
                assert_eq!(
                    lines(&members),
                    lines(expected),
                    "the log names the first members before any others"
                );
                return self.pass_members(id, members);
            }
            MembersStep::Done => {
                assert_eq!(
                    known.as_ref().map(lines),
                    Some(lines(&change.wanted)),
                    "a change is done only once it is committed"
                );
                self.count(|| "MembersDone".into());
            }
            MembersStep::NotLeading => assert_eq!(zab.next_zxid(), None),
            MembersStep::Impossible(why) => assert_eq!(change.wanted.voters().count(), 0, "{why}"),
        }
        self.changes.remove(&id);
    }

    fn pass_members(&mut self, id: ServerId, members: Membership) {
        let payload = [].into();
        self.count(|| "ProposeMembers".into());
        self.handle(id, Input::ProposeMembers { members, payload });
    }
}

/// The list without its version.
fn lines(members: &Membership) -> String {
    String::from_utf8_lossy(&ConfigRecord::encode(members, 0, &[])).into()
}
