//! Rejects peers with another history, before any of their votes, promises or member lists is read.

use super::{Effect, Links, Rejection};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use quorum_proto::Handshake;
use zab_core::io::Input as ZabInput;
use zab_core::{Conflict, HistoryId, Outline, Zab};

impl Links {
    /// Sets the history that handshakes state and check. Call it after each step of a protocol that has
    /// [`zab_core::Settings::history`].
    pub fn update_history(&mut self, zab: &Zab) {
        let before = self.history_id();
        zab.update_outline(self.outline.get_or_insert_default());
        if let Some(own) = self.history_id().filter(|own| Some(*own) != before) {
            self.reject_other_ids(own);
        }
    }

    pub(super) fn history_id(&self) -> Option<HistoryId> {
        self.outline.as_ref()?.id()
    }

    /// Rechecks the links that were admitted before this server had an id. Of a peer's handshake, only the id cannot be outdated.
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
        self.outline.as_ref().map_or_else(Vec::new, |outline| {
            postcard::to_allocvec(&outline.abridged()).expect("writing to a vector cannot fail")
        })
    }

    /// What a reply appends to [`Handshake::history`]. The peer may not find the conflict itself,
    /// because an abridged outline can end after the epoch in which the histories parted.
    pub(super) fn conflict_bytes(&self, theirs: &Handshake) -> Vec<u8> {
        let Err(Rejection::OtherHistory { conflict, .. }) = self.check_history(theirs) else {
            return Vec::new();
        };
        postcard::to_allocvec(&conflict).expect("writing to a vector cannot fail")
    }

    /// If all members ran standalone, no leader is left to replace their logs. So all but one give theirs up.
    pub(super) fn compare_standalone_runs(&mut self, handshake: &Handshake) {
        let sender = handshake.hello.sender;
        if self.mesh.contains_key(&sender)
            && let (Some(own), Some(theirs)) = (&self.outline, outline_in(handshake))
            && own.is_superseded_by(self.me, &theirs, sender)
        {
            self.effects.push_back(Effect::Zab(ZabInput::Superseded));
        }
    }

    /// Compares this server's history with the one in a handshake. An earlier release states none, and passes.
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
        Conflict::Fork | _ => {
            "they have diverged, because one ran standalone or in another ensemble"
        }
    }
}
