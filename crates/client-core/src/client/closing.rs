//! Closes the session. One that may own ephemeral znodes reconnects to do so. Otherwise a lock that
//! is released during an election would stay until the session expires.

use super::Client;
use crate::api::End;
use crate::link::{KnownTo, Phase};
use crate::outgoing::encode;
use crate::pending::Purpose;
use crate::request::{ClientRequest, Create, CreateMode, MultiOp};
use zk_proto::Request;
use zk_types::{Instant, Op};

/// Whether the application has closed the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Closing {
    No,
    /// The client does not reconnect after this time.
    Until(Instant),
}

impl Client {
    pub(super) fn on_close(&mut self, now: Instant) {
        if self.closing != Closing::No || matches!(self.phase, Phase::Terminated(_)) {
            return;
        }
        self.closing = Closing::Until(now + self.session.timeout);
        self.close_session(now);
    }

    /// Sends or queues `closeSession`, or ends the client if that is not worth a reconnect.
    pub(super) fn close_session(&mut self, now: Instant) {
        let frees_nodes = self.session.may_own_nodes && self.session.known_to == KnownTo::Quorum;
        zk_types::mutant!("close-needs-a-connection", frees_nodes = false);
        if !frees_nodes && !matches!(self.phase, Phase::Up { .. }) {
            self.finish(End::Closed);
        } else if !self.pending.will_close() {
            let request = Request::Write(Op::CloseSession);
            self.submit(now, encode(&request, Purpose::Close));
        }
    }
}

pub(super) fn creates_ephemeral(request: &ClientRequest) -> bool {
    let is_ephemeral = |create: &Create| {
        matches!(
            create.mode,
            CreateMode::Ephemeral | CreateMode::EphemeralSequential
        )
    };
    let is_part = |op: &MultiOp| matches!(op, MultiOp::Create(create) if is_ephemeral(create));
    matches!(request, ClientRequest::Create(create) if is_ephemeral(create))
        || matches!(request, ClientRequest::Multi(ops) if ops.iter().any(is_part))
        || matches!(request, ClientRequest::GuardedWrite { write, .. } if is_part(write))
}
