//! Carries out what the links and the store ask for.

use super::backlog::Backlog;
use super::state::State;
use super::{Activity, Node, Notice, Output, RequestError, StateMachine, Work};
use zab_core::io::Input as ZabInput;
use zab_links::{self as links, Need};
use zab_store as store;

impl<M: StateMachine> Node<M> {
    #[inline]
    pub(super) fn on_link_effect(&mut self, effect: links::Effect) {
        match effect {
            links::Effect::Dial { link, to, port } => self.dial(link, to, port),
            links::Effect::Send { link, bytes } => {
                self.outputs.push_back(Output::Send { link, bytes });
            }
            links::Effect::SendVectored { link, bytes } => {
                let bytes = bytes.into_vec();
                self.outputs.push_back(Output::Send { link, bytes });
            }
            links::Effect::Close { link } => self.outputs.push_back(Output::Close { link }),
            links::Effect::Zab(ZabInput::Notification { from, notification })
                if !self.admits(from, &notification) => {}
            links::Effect::Zab(input) => self.work.push_back(Work::Zab(input)),
            links::Effect::Hint(voters) => {
                self.hinted_voters = voters;
                self.update_routes();
                self.send_withheld();
            }
            links::Effect::Refused { to, port } => self.dials.on_refused(to, port),
            links::Effect::Rejected { why, .. } => self.notify(Notice::PeerRejected(why)),
            // Only links that feed only members report this.
            links::Effect::Unlisted => {}
            links::Effect::MembersDiffer { server } => self.notify(Notice::MembersDiffer(server)),
        }
    }

    #[inline(never)]
    pub(super) fn on_store_effect(&mut self, effect: store::Effect) {
        match effect {
            store::Effect::Unload | store::Effect::ReloadFailed(_) => {
                unreachable!("a node keeps its state while it loads a snapshot")
            }
            store::Effect::Zab(input) => self.work.push_back(Work::Zab(input)),
            store::Effect::Installed => {
                self.pauses.activity = Some(Activity::Install);
                let loaded = self.loader.loaded.take();
                self.state = loaded.expect("an installed snapshot was loaded");
                self.clock.reset(self.now, self.state.times);
                self.finish_covered();
                self.report_installed_snapshot();
                self.notify(Notice::SnapshotInstalled(self.store.applied()));
            }
            store::Effect::SnapshotTaken { zxid, .. } => {
                self.notify(Notice::SnapshotTaken(zxid));
                self.finish_backups();
            }
            store::Effect::ReplacedFilesKept { prefix } => {
                self.notify(Notice::ReplacedFilesKept { prefix });
            }
            store::Effect::SnapshotFailed(reason) => {
                self.notify(Notice::SnapshotFailed(reason));
                self.fail_backups(RequestError::SnapshotFailed);
            }
            store::Effect::SnapshotRefused(reason) => self.notify(Notice::SnapshotRefused(reason)),
            store::Effect::Corrupt(file) => self.notify(Notice::FileCorrupt(file)),
            store::Effect::SetAside { prefix } => {
                (self.state, self.backlog) = (State::default(), Backlog::default());
                self.complete_at = None;
                self.clock.reset(self.now, self.state.times);
                self.report_installed_snapshot();
                self.notify(Notice::FilesSetAside { prefix });
            }
            store::Effect::OldFilesSetAside { prefix } => {
                self.notify(Notice::FilesSetAside { prefix });
            }
            store::Effect::Restart => {
                self.fail_unsent(RequestError::NoLeader);
                self.notify(Notice::Waiting(
                    self.links.waiting_for(self.now, Need::Restart),
                ));
                self.restart_by = Some(self.now + self.settings.peer_timeout);
                self.stop(Output::Restart);
            }
            store::Effect::BaseWritten { .. } => unreachable!("a node begins no base"),
        }
    }
}
