//! Changes of the servers: by the program, and by the ensemble's list of its members.
//!
//! Source: Apache `ZooKeeper.java`, `updateServerList`.

use super::{Client, Closing};
use crate::Roster;
use crate::api::{ConnectionState, Loss};
use crate::flight::Purpose;
use crate::outgoing::encode;
use alloc::borrow::Cow;
use zk_proto::{OpCode, ReplyHeader, Request, Response};
use zk_types::{ErrorCode, Instant, Membership};

/// Whether the client reads the members of the ensemble.
#[derive(Clone, Debug)]
pub(super) enum Following {
    No,
    /// With the members that were read and not taken yet.
    Yes(Option<Membership>),
}

impl Client {
    /// Uses the servers of `roster` from now on; outputs name them by the roster's numbers. A connection to another
    /// server ends as [`Loss::Closed`], and the session goes on at one of the roster. The caller drains
    /// [`Client::poll_output`] afterwards.
    ///
    /// # Panics
    /// When outputs are left from the input before.
    pub fn use_servers(&mut self, now: Instant, roster: &Roster) {
        assert!(
            self.outputs.is_empty(),
            "outputs are drained between inputs"
        );
        let (first, spare) = roster.ranks();
        self.servers.replace(first, spare, &mut self.rng);
        let Some(server) = self.server() else {
            return;
        };
        let is_listed = roster.servers().any(|listed| listed == server);
        if zk_types::mutant!("client-stays-at-a-dropped-server", is_listed, true) {
            self.servers.put_last(server);
            if !roster.has_members() {
                // The program has replaced the members, and no new connection will read them.
                self.read_members(now);
            }
        } else if self.closing == Closing::No {
            self.drop_connection(now, Loss::Closed);
        }
    }

    /// A client that reads and watches `/zookeeper/config` on each connection to a server with a quorum, whatever its
    /// chroot. [`Client::take_members`] has the result. The watch causes no events.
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

    /// Whether the client has a watch of its own on this path of the server.
    pub(super) fn follows(&self, path: &str) -> bool {
        matches!(self.following, Following::Yes(_)) && path == CONFIG_PATH
    }

    /// A server without a quorum may have an old list.
    pub(super) fn read_members(&mut self, now: Instant) {
        let is_served = self.state == ConnectionState::Connected && self.closing == Closing::No;
        if is_served && self.follows(CONFIG_PATH) {
            let path = Some(Cow::Borrowed(CONFIG_PATH));
            let request = Request::GetData { path, watch: true };
            self.submit(now, encode(&request, Purpose::Members));
        }
    }

    /// A list that may not be read, or is no list of members, changes nothing.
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

const CONFIG_PATH: &str = "/zookeeper/config";
