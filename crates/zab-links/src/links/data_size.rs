//! How a server that the data has outgrown learns its size without synchronising: it asks the
//! voters in a callback, which they answer with or without a leader. See ADR 0022.

use super::{Effect, Links, PeerPort, Purpose};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;
use quorum_proto::{DataSize, Handshake};
use zab_core::{LinkId, Settings};
use zk_types::{Instant, Membership, ServerId};

#[derive(Clone)]
pub(super) struct DataSizes {
    /// This server's answer to the question.
    pub(super) own: Option<DataSize>,
    /// The newest size that it knows of, from its withdrawal until it has caught up.
    pub(super) newest: Option<DataSize>,
    /// When it asks next, while it has withdrawn.
    pub(super) ask_at: Option<Instant>,
    /// The pause between two questions, which is also how long an answer may take.
    interval: Duration,
}

impl DataSizes {
    pub(super) fn new(settings: &Settings) -> DataSizes {
        DataSizes {
            own: None,
            newest: None,
            ask_at: None,
            interval: settings.tick * settings.sync_limit,
        }
    }
}

impl Links {
    /// Sets the size that this server reports to those that ask.
    #[inline]
    pub fn set_data_size(&mut self, own: Option<DataSize>) {
        let sizes = &mut self.data_sizes;
        sizes.own = own;
        let is_reached = |newest: &mut DataSize| own.is_some_and(|own| own.zxid >= newest.zxid);
        if sizes.ask_at.is_none() {
            sizes.newest.take_if(is_reached);
        }
    }

    /// Asks the voters once per `sync_limit` for a size that is at least as new as `known`.
    pub fn begin_size_inquiries(&mut self, now: Instant, known: DataSize) {
        self.data_sizes.newest = Some(known);
        self.data_sizes.ask_at = Some(now + self.data_sizes.interval);
    }

    /// Stops asking. From now on, leaders are told to skip to [`Links::newest_data_size`].
    pub fn end_size_inquiries(&mut self) {
        self.data_sizes.ask_at = None;
        self.close_inquiries();
    }

    /// The newest known size, from the first inquiry until this server's own data is as new.
    #[inline]
    pub fn newest_data_size(&self) -> Option<DataSize> {
        self.data_sizes.newest
    }

    pub(super) fn inquire_if_due(&mut self, now: Instant) {
        if self.data_sizes.ask_at.is_none_or(|at| at > now) {
            return;
        }
        self.data_sizes.ask_at = Some(now + self.data_sizes.interval);
        self.close_inquiries();
        let hinted = self.hint().into_iter().flat_map(Membership::voters);
        let voters = hinted.map(|(id, _)| id).chain(self.mesh.keys().copied());
        let voters: BTreeSet<ServerId> = voters.filter(|id| *id != self.me).collect();
        // Behind a firewall, an observer has a route only to the port that it replicates from.
        for to in voters {
            self.dial(Purpose::Inquiry { to }, to, PeerPort::Quorum);
        }
    }

    fn close_inquiries(&mut self) {
        let links = self.links.iter();
        let open = links.filter(|(_, link)| matches!(link.purpose, Purpose::Inquiry { .. }));
        for id in open.map(|(id, _)| *id).collect::<Vec<LinkId>>() {
            self.close(id);
        }
    }

    pub(super) fn on_inquiry_reply(&mut self, server: ServerId, reply: &Handshake) {
        if reply.hello.sender != server || self.check_history(reply).is_err() {
            let (to, port) = (server, PeerPort::Quorum);
            return self.effects.push_back(Effect::Refused { to, port });
        }
        // A server that lags may still have the size from before the data grew.
        if let (Some(stated), Some(newest)) = (reply.data_size, &mut self.data_sizes.newest)
            && stated.zxid >= newest.zxid
        {
            *newest = stated;
        }
    }
}
