//! New sessions get random passwords. Data from Apache or from an earlier release says otherwise
//! until a leader logs a *switch*. The log keeps that for servers without a leader.

use super::{Context, Effect, Leader, Submission};
use crate::envelope::{self, Origin};
use crate::messages::{ForwardedRequest, RequestTag};
use zk_types::{SessionId, Txn, TxnHeader, mutant};

impl Leader {
    /// Has the switch logged. A standalone server logs none, because it is never without a leader.
    pub(crate) fn switch_passwords(&mut self) {
        mutant!("password-switch-not-logged", return);
        mutant!("password-follows-from-the-id", return);
        if self.has_peers {
            let log = Effect::Submit(Submission::SwitchPasswords);
            self.effects.push_back(log);
        }
    }

    pub(super) fn log_password_switch(&mut self, context: &Context<'_>) {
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
        self.propose_prepared(origin, header, envelope::PASSWORD_SWITCH, context.now);
    }

    /// Proposes the opening of a session, with the hash of its password.
    pub(super) fn propose_opening(
        &mut self,
        origin: Origin,
        request: &ForwardedRequest,
        timeout_ms: i32,
        context: &Context<'_>,
    ) {
        let hash = request.password_hash();
        mutant!("password-follows-from-the-id", hash = None);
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
