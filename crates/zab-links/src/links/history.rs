//! Rejects peers with another history, before any of their votes, promises or member lists is read.

use super::{Effect, Links, Rejection};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use quorum_proto::Handshake;
use zab_core::io::Input as ZabInput;
use zab_core::{Conflict, HistoryId, LinkId, Outline, Zab};
use zk_types::{ServerId, mutant};

impl Links {
    /// Sets the history that handshakes state and check. Call it after each step of a protocol that
    /// has [`zab_core::Settings::history`].
    pub fn update_history(&mut self, zab: &Zab) {
        self.note_logged_members(zab.has_logged_members() && !zab.is_founding());
        let before = self.history_id();
        zab.update_outline(self.outline.get_or_insert_default());
        if let Some(own) = self.history_id().filter(|own| Some(*own) != before) {
            self.reject_other_ids(own);
        }
    }

    pub(super) fn history_id(&self) -> Option<HistoryId> {
        self.outline.as_ref()?.id()
    }

    /// Rechecks the links that were admitted before this server had an id. Of a peer's handshake,
    /// only the id cannot be outdated.
    #[cold]
    fn reject_other_ids(&mut self, own: HistoryId) {
        let foreign = self.links.iter().filter_map(|(id, link)| {
            let why = Rejection::OtherHistory {
                server: link.sender()?,
                conflict: Conflict::Foreign,
                theirs: link.history_id.filter(|theirs| *theirs != own)?.to_string(),
                own: own.to_string(),
            };
            Some((*id, why))
        });
        for (id, why) in foreign.collect::<Vec<_>>() {
            self.reject(id, why);
        }
    }

    /// The value of [`Handshake::history`].
    pub(super) fn history_bytes(&self) -> Vec<u8> {
        encode(self.outline.as_ref().map(Outline::abridged))
    }

    /// The same, in the reply to a handshake.
    pub(super) fn history_bytes_for(&self, theirs: &Handshake) -> Vec<u8> {
        let theirs = outline_in(theirs).unwrap_or_default();
        encode(self.outline.as_ref().map(|own| own.abridged_for(&theirs)))
    }

    /// Notes that an [`Effect::Dial`] goes to an address that this server's configuration has for
    /// the peer, and to no other. Only such a peer can make this server
    /// [give up committed records](ZabInput::Refused).
    pub fn on_configured_dial(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.is_configured = true;
        }
    }

    /// Tells the protocol about a peer that has refused this server for writes that one of them
    /// lost.
    pub(super) fn report_lost_writes(&mut self, id: LinkId, reply: &Handshake) {
        let (link, by) = (&self.links[&id], reply.hello.sender);
        // A matching history does not show that the peer belongs to this ensemble:
        // 1. An operator restores a backup as a test ensemble, at addresses that this one has left.
        // 2. This server looks for its leader, and dials such an address from its log or a hint.
        // 3. It gives up its records, and leaves the real ensemble for the test ensemble.
        let is_configured = link.is_configured && link.recipient() == Some(by);
        mutant!("rejoins-at-any-address", is_configured = true);
        if is_configured
            && self.has_same_voters(reply)
            && let (Some(own), Some(outline)) = (&self.outline, outline_in(reply))
            && own.conflict_with(&outline) == Some(Conflict::LostWrites)
        {
            self.effects
                .push_back(Effect::Zab(ZabInput::Refused { by, outline }));
        }
    }

    /// Whether a dialling server was this one's peer before it began to list only itself. A new
    /// server has no history. If a former peer could join as a non-member:
    ///
    /// 1. A starts with only its own line by mistake, and leads alone.
    /// 2. B looks for a leader, and dials A. A logs itself as the only member, and B copies that.
    /// 3. The log now outranks the config files, so correcting A's file no longer helps.
    pub(super) fn is_former_peer(&self, handshake: &Handshake) -> bool {
        mutant!("former-peers-join-a-standalone-run", return false);
        self.has_configured_members()
            && self.members.len() <= 1
            && outline_in(handshake).is_some_and(|theirs| theirs.id().is_some())
    }

    /// What a reply appends to [`Handshake::history`]. The peer may not find the conflict itself,
    /// because an abridged outline can end after the epoch in which the histories parted.
    pub(super) fn conflict_bytes(&self, theirs: &Handshake) -> Vec<u8> {
        let Err(Rejection::OtherHistory { conflict, .. }) = self.check_history(theirs) else {
            return Vec::new();
        };
        postcard::to_vec(&conflict).expect("writing to a vector cannot fail")
    }

    fn has_forked_from(&self, theirs: &Outline) -> bool {
        let own = self.outline.as_ref();
        own.is_some_and(|own| own.conflict_with(theirs) == Some(Conflict::Fork))
    }

    pub(super) fn note_fork(&mut self, handshake: &Handshake) {
        let sender = handshake.hello.sender;
        match outline_in(handshake).filter(|theirs| self.has_forked_from(theirs)) {
            Some(theirs) if self.members.get(sender).is_some() => self.forks.insert(sender, theirs),
            Some(_) | None => self.forks.remove(&sender),
        };
    }

    /// A reply adds no fork: if the peer were corrected later, this server would state the fork to
    /// it once more, and warn of a healthy peer.
    pub(super) fn forget_corrected_fork(&mut self, reply: &Handshake) {
        if outline_in(reply).is_none_or(|theirs| !self.has_forked_from(&theirs)) {
            self.forks.remove(&reply.hello.sender);
        }
    }

    /// What a handshake on the quorum port appends, for the same reason as a reply. Otherwise a
    /// leader that cannot see the fork would end its epoch because of this server's promise.
    pub(super) fn known_fork_bytes(&self, peer: ServerId) -> Vec<u8> {
        let fork = self.forks.get(&peer).filter(|it| self.has_forked_from(it));
        let bytes = fork.map(|_| postcard::to_vec(&Conflict::Fork));
        bytes.and_then(Result::ok).unwrap_or_default()
    }

    /// Compares this server's history with the one in a handshake. A peer whose protocol has no
    /// [`zab_core::Settings::history`] states none, and passes.
    pub(super) fn check_history(&self, handshake: &Handshake) -> Result<(), Rejection> {
        let Some(own) = self
            .outline
            .as_ref()
            .filter(|_| !handshake.history.is_empty())
        else {
            return Ok(());
        };
        let theirs = outline_in(handshake).ok_or("its handshake is malformed")?;
        let conflict = own.conflict_with(&theirs).or(conflict_in(handshake));
        conflict.map_or(Ok(()), |conflict| {
            Err(Rejection::OtherHistory {
                server: handshake.hello.sender,
                conflict,
                theirs: name(&theirs, conflict),
                own: name(own, conflict),
            })
        })
    }
}

fn encode(outline: Option<Outline>) -> Vec<u8> {
    outline.map_or_default(|outline| {
        postcard::to_vec(&outline).expect("writing to a vector cannot fail")
    })
}

pub(super) fn outline_in(handshake: &Handshake) -> Option<Outline> {
    postcard::from_bytes(&handshake.history).ok()
}

fn conflict_in(reply: &Handshake) -> Option<Conflict> {
    let (_, rest) = postcard::take_from_bytes::<Outline>(&reply.history).ok()?;
    postcard::from_bytes(rest).ok()
}

/// Names a history. It has no zxid, so that a log can recognise repetitions of the message.
fn name(outline: &Outline, conflict: Conflict) -> String {
    let id = outline
        .id()
        .map_or_else(|| "(no id)".into(), |id| id.to_string());
    let epoch = outline.last().epoch().0;
    match outline.last_nonce() {
        _ if conflict == Conflict::Foreign => id,
        Some(nonce) => format!("{id} in epoch {epoch} (nonce {nonce:08x})"),
        None => format!("{id} in epoch {epoch}"),
    }
}

/// The cause of a conflict, for operators.
pub(super) fn explain(conflict: Conflict) -> &'static str {
    match conflict {
        Conflict::Foreign => "they belong to different ensembles",
        Conflict::MissingId => {
            "the one without an id is from another ensemble, or has lost its `history` file"
        }
        Conflict::AheadOfLeader => {
            "unless the leader has just been replaced, the later one ran standalone or in a copy of the ensemble"
        }
        Conflict::LostWrites => {
            "the one in the later epoch lacks committed writes of the other, because it comes from an earlier copy; if a \
             quorum of the same voters continues that copy, the other sets its files aside and rejoins once it reaches \
             their leader at an address in its own configuration"
        }
        Conflict::Fork | _ => {
            "they have diverged, because one ran standalone or in another ensemble, or was restored from an earlier copy"
        }
    }
}
