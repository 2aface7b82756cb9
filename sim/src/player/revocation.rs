//! A lock that a holder releases only after a revocation.

use super::errand::Errand;
use super::plays::LOCK;
use super::{Deed, Machine, Mood, Player};
use client_core::{ClientRequest, Response};
use recipes::{Claim, REVOKE, Standing, contenders};

impl Player {
    /// Holds the lock until another client asks for it, or asks the holder.
    pub(super) fn hold_until_revoked(&mut self, mood: Mood) {
        let Some(Machine::Contender(contender, _)) = &mut self.machines[0] else {
            return self.contend(Claim::Lock, mood);
        };
        let standing = contender.standing();
        if let Standing::Held { is_revoked, .. } = standing {
            self.finished += 1;
            if is_revoked {
                let node = contender.node().expect("it holds the lock");
                self.deeds.push(Deed::WasRevoked(node.to_owned()));
            }
            if is_revoked || mood == (Mood::Finishing { is_awaited: false }) {
                contender.release();
            }
        } else if standing == Standing::Waiting && self.dice.percent(15) {
            let (path, watch) = (LOCK.to_owned(), None);
            self.send(ClientRequest::GetChildren { path, watch });
        }
    }

    /// Asks the first contender of a list for the lock. A client asks each holder once, so a holder that misses the
    /// request keeps the lock.
    pub(super) fn go_on_revoking(&mut self, errand: Errand) {
        match (errand.request, errand.answer) {
            (_, Some(Ok(Response::Children { names, .. }))) => {
                let queue = contenders(Claim::Lock, &names);
                let holder = queue.first().map(|name| format!("{LOCK}/{name}"));
                if let Some(path) = holder.filter(|path| self.revoked.as_ref() != Some(path)) {
                    self.deeds.push(Deed::Revokes(path.clone()));
                    self.send(ClientRequest::SetData {
                        path,
                        data: Some(REVOKE.to_vec()),
                        version: None,
                    });
                }
            }
            (ClientRequest::SetData { path, .. }, Some(Ok(_))) => self.revoked = Some(path),
            _ => {}
        }
    }
}
