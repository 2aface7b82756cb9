//! Keeps this server out of its ensemble while that may lack the data of the Apache ensemble that
//! it replaces: after an import from a server that lagged, or with data that was never migrated.
//!
//! The server withdraws from the protocol, and does not merely turn its clients away. Otherwise it
//! would help other servers to a quorum, and they would serve that data.

use super::Replica;
use crate::io::Output;
use crate::migration::CutoverCheck;
use crate::report::Mode;
use crate::settings::Settings;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use zab_core::Role;
use zab_core::io::{Input as ZabInput, Message};
use zab_links::Need;
use zk_types::{Zxid, mutant};

#[derive(Clone)]
pub(super) struct ApacheChecks {
    migrate_from: Vec<(String, u16)>,
    /// Until the old ensemble has answered.
    pub(super) cutover: Option<Box<CutoverCheck>>,
    /// [`Settings::last_apache_zxid`], if this server started without data.
    last_apache_zxid: Option<Zxid>,
    /// Why this server has withdrawn.
    pub(super) need: Option<Need>,
}

impl ApacheChecks {
    /// `is_new` says whether the server has no data, and has lost none.
    pub(super) fn new(settings: &Settings, is_new: bool) -> ApacheChecks {
        ApacheChecks {
            migrate_from: settings.migrate_from.clone(),
            cutover: None,
            last_apache_zxid: settings.last_apache_zxid.filter(|_| is_new),
            need: None,
        }
    }
}

impl Replica {
    /// Withdraws until the old ensemble has said whether it had a cutover, or has had time to.
    pub(super) fn begin_cutover_check(&mut self) {
        mutant!("own-data-ignores-the-old-ensemble", return);
        let (servers, tree) = (&self.apache_checks.migrate_from, self.state.tree_config());
        let check = CutoverCheck::new(&self.config, servers, tree, self.now);
        self.apache_checks.cutover = Some(Box::new(check));
        self.withdraw_for(Need::OldEnsemble);
    }

    /// Acts on the progress of that check. A denial holds until a restart: data that existed before
    /// a cutover cannot come from it.
    pub(super) fn follow_cutover_check(&mut self) {
        let Some(check) = &self.apache_checks.cutover else {
            return;
        };
        let (has_cutover, is_awaited) = (check.has_cutover(), check.is_awaited());
        if has_cutover.is_some() {
            let closes = check.links().map(|link| Output::PeerClose { link });
            self.outputs.extend(closes);
            self.apache_checks.cutover = None;
        }
        if has_cutover == Some(false) {
            self.withdraw_for(Need::Cutover);
            self.report_waiting();
        } else if (has_cutover.is_some() || !is_awaited)
            && self.apache_checks.need == Some(Need::OldEnsemble)
        {
            self.apache_checks.need = None;
            if self.data_limit.outgrown().is_none() {
                self.agenda.zab(ZabInput::Return);
            }
        }
    }

    /// Replaces the first offer of a snapshot if its history begins with an import that lacks
    /// writes in this server's Apache files. Apache acknowledged a write only once a quorum had it,
    /// so the servers that do join cannot form a quorum without an acknowledged write.
    ///
    /// The ensemble's later zxids say nothing, because it uses the same epochs as Apache did.
    pub(super) fn refuse_lagging_import(&mut self, input: ZabInput) -> ZabInput {
        let ZabInput::Message {
            message: Message::Snap { meta, .. },
            ..
        } = &input
        else {
            return input;
        };
        let is_offer = matches!(self.role, Role::FollowingPrepare { .. });
        let is_first = is_offer && self.zab.last_zxid() == Zxid::ZERO;
        mutant!("lagging-import-is-joined", is_first = false);
        let own = self.apache_checks.last_apache_zxid.filter(|_| is_first);
        // No record follows an import in its own epoch.
        let imported = meta.segments.lasts().first();
        let imported = imported.filter(|_| self.zab.history().is_imported());
        match own.zip(imported.copied()) {
            Some((own, imported)) if own > imported => {
                self.apache_checks.need = Some(Need::NewerImport { own, imported });
                self.report_waiting();
                ZabInput::Withdraw
            }
            Some(_) | None => input,
        }
    }

    fn withdraw_for(&mut self, need: Need) {
        self.end_service();
        if self.clients.mode() != Mode::Closed {
            self.clients.on_role(self.now, Role::Looking);
        }
        if self.apache_checks.need.replace(need).is_none() {
            self.agenda.zab(ZabInput::Withdraw);
        }
    }
}
