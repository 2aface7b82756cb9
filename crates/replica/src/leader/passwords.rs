//! The leader decides whether new sessions get random passwords. A server of an earlier release
//! would tell their clients that they have expired, so that needs every member. The log keeps the
//! decision for the times when a member is absent.

use super::{Context, Effect, Leader, Submission};
use crate::envelope::{self, Origin};
use crate::messages::{ForwardedRequest, RequestTag};
use zk_types::{SessionId, Txn, TxnHeader, mutant};

/// Whether new sessions get random passwords.
#[derive(Clone, Copy)]
pub(super) struct PasswordSwitch {
    is_random: bool,
    /// What the log says, with this leader's proposals.
    logged: bool,
}

impl PasswordSwitch {
    pub(super) fn new(logged: bool) -> PasswordSwitch {
        PasswordSwitch {
            is_random: logged,
            logged,
        }
    }

    /// `servers` says of each other server whether it knows random passwords, or `None` if it is
    /// absent. Returns whether the decision has changed.
    fn decide(&mut self, servers: impl Iterator<Item = Option<bool>>) -> bool {
        let (mut has_earlier, mut has_absent) = (false, false);
        for knows in servers {
            has_earlier |= knows == Some(false);
            has_absent |= knows.is_none();
        }
        mutant!("absent-member-counts-as-upgraded", has_absent = false);
        let is_random = !has_earlier && (self.is_random || !has_absent);
        core::mem::replace(&mut self.is_random, is_random) != is_random
    }
}

impl Leader {
    /// The decision, if this server leads.
    pub(crate) fn has_random_passwords(&self) -> Option<bool> {
        Some(self.term.as_ref()?.passwords.is_random)
    }

    /// See [`PasswordSwitch::decide`]. A standalone server logs nothing, because it needs nobody.
    pub(crate) fn decide_on_passwords(
        &mut self,
        servers: impl Iterator<Item = Option<bool>>,
    ) -> bool {
        let has_changed = self.term().passwords.decide(servers);
        if has_changed && self.has_peers {
            mutant!("password-switch-not-logged", return true);
            let log = Effect::Submit(Submission::SwitchPasswords);
            self.effects.push_back(log);
        }
        has_changed
    }

    pub(super) fn log_password_switch(&mut self, context: &Context<'_>) {
        let switch = &mut self.term().passwords;
        let is_random = switch.is_random;
        if core::mem::replace(&mut switch.logged, is_random) == is_random {
            return;
        }
        let origin = Origin {
            server: self.config.me,
            tag: RequestTag::NONE,
        };
        let header = TxnHeader {
            session: SessionId::NONE,
            cxid: 0,
            zxid: context.next,
            time: context.wall,
        };
        let txn = envelope::password_switch(is_random);
        self.propose_prepared(origin, header, txn, context.now);
    }

    /// Proposes the opening of a session. The server that asked for it sees in the record which
    /// password its client gets.
    pub(super) fn propose_opening(
        &mut self,
        origin: Origin,
        request: &ForwardedRequest,
        timeout_ms: i32,
        context: &Context<'_>,
    ) {
        // No handshake awaits the upgrade of a local session. Its client has its password already.
        let keeps_hash = self.term().passwords.is_random || origin.tag == RequestTag::NONE;
        mutant!("password-follows-from-the-id", keeps_hash = false);
        let hash = request.password_hash().filter(|_| keeps_hash);
        let header = TxnHeader {
            session: request.session,
            cxid: request.cxid,
            zxid: context.next,
            time: context.wall,
        };
        let txn = Txn::CreateSession { timeout_ms };
        self.propose_with_hash(origin, header, txn, hash, context.now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_release_decides_and_an_absent_member_changes_nothing() {
        let (new, earlier, absent) = (Some(true), Some(false), None);
        for before in [false, true] {
            for (servers, after) in [
                (&[][..], true),
                (&[new, new], true),
                (&[new, absent], before),
                (&[earlier, new], false),
                (&[absent, earlier], false),
            ] {
                let mut switch = PasswordSwitch::new(before);
                assert_eq!(switch.decide(servers.iter().copied()), after != before);
                assert_eq!(switch.is_random, after, "{before} {servers:?}");
            }
        }
    }
}
