//! Updates the server list (the [`Roster`]), from the application or by watching ("following")
//! `/zookeeper/config`.
//!
//! Source: Apache `ZooKeeper.java`, `updateServerList`.

use super::{Client, Closing};
use crate::Roster;
use crate::api::{ConnectionState, Loss};
use crate::outgoing::encode;
use crate::pending::Purpose;
use alloc::borrow::Cow;
use zk_proto::{OpCode, ReplyHeader, Request, Response};
use zk_types::{ErrorCode, Instant, Membership};

/// Whether the client reads the members of the ensemble.
#[derive(Clone, Debug)]
pub(super) enum Following {
    No,
    /// Holds the latest member list until [`Client::take_members`] is called.
    Yes(Option<Membership>),
}

impl Client {
    /// Replaces the server list. Outputs use the roster's server numbers from now on. If the
    /// current server is not listed, the connection ends with [`Loss::Closed`], and the session
    /// moves to a listed one. Drain [`Client::poll_output`] afterwards.
    ///
    /// # Panics
    /// If earlier outputs were not drained.
    pub fn use_servers(&mut self, now: Instant, roster: &Roster) {
        assert!(
            self.outputs.is_empty(),
            "outputs are drained between inputs"
        );
        let (preferred, fallback) = roster.preferred_and_fallback();
        self.servers.replace(preferred, fallback, &mut self.rng);
        self.addresses.replace(roster.servers());
        let Some(server) = self.server() else {
            return;
        };
        let is_listed = roster.servers().any(|listed| listed == server);
        zk_types::mutant!("client-stays-at-a-dropped-server", is_listed = true);
        if is_listed {
            self.servers.put_last(server);
            if !roster.has_members() {
                // The application's list has replaced the members, and no reconnect will reread
                // them.
                self.read_members(now);
            }
        } else if self.closing == Closing::No {
            self.drop_connection(now, Loss::Closed);
        }
    }

    /// A client that reads and watches `/zookeeper/config` on each connection to a server with a
    /// quorum, whatever its chroot. [`Client::take_members`] has the result. The watch causes no
    /// events.
    #[must_use]
    pub fn following_members(mut self) -> Self {
        self.following = Following::Yes(None);
        self
    }

    /// The members of the ensemble, if they were read since the last call; for [`Roster::follow`].
    pub fn take_members(&mut self) -> Option<Membership> {
        match &mut self.following {
            Following::No => None,
            Following::Yes(members) => members.take(),
        }
    }

    /// Whether the client has an internal watch on this server path.
    pub(super) fn has_config_watch(&self, path: &str) -> bool {
        matches!(self.following, Following::Yes(_)) && path == CONFIG_PATH
    }

    /// Reads and watches the member list, except on a read-only server, whose list may be stale.
    pub(super) fn read_members(&mut self, now: Instant) {
        let is_served = self.state == ConnectionState::Connected && self.closing == Closing::No;
        if is_served && self.has_config_watch(CONFIG_PATH) {
            let path = Some(Cow::Borrowed(CONFIG_PATH));
            let request = Request::GetData { path, watch: true };
            self.submit(now, encode(&request, Purpose::Members));
        }
    }

    /// Stores the member list, unless it is unreadable or malformed.
    pub(super) fn on_members(
        &mut self,
        now: Instant,
        header: ReplyHeader,
        body: &[u8],
    ) -> Result<(), Loss> {
        if header.err == ErrorCode::ThrottledOp.code() {
            self.read_members(now);
        } else if header.err == 0 {
            let Ok(Response::Data { data, .. }) = Response::decode(OpCode::GetData, body) else {
                return Err(Loss::Protocol);
            };
            let text = core::str::from_utf8(data.as_deref().unwrap_or_default());
            if let Some(members) = text.ok().and_then(|text| Membership::parse(text).ok()) {
                self.following = Following::Yes(Some(members));
            }
        }
        Ok(())
    }
}

pub(super) const CONFIG_PATH: &str = "/zookeeper/config";
