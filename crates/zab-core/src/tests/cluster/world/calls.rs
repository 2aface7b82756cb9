//! The freedom that the documents leave to a caller: late and repeated reports, inputs that nothing
//! has asked for, and other settings. Whatever is held back here, [`Input`] forbids.

use super::super::random::Random;
use super::World;
use crate::io::Input;
use zk_types::{Bytes, EpochSegments, ServerId, SnapshotMeta};

/// How many inputs are kept for repetition.
const STALE_MAX: usize = 24;

/// The habits of the program around each server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    /// Whether it delays and repeats inputs, and passes some for no reason.
    pub(super) is_erratic: bool,
    /// Whether it configures voters without addresses.
    pub(super) has_only_a_rule: bool,
    omits_segments: bool,
}

impl Caller {
    /// Calls as the server does.
    pub(crate) const SERVER: Caller = Caller {
        is_erratic: false,
        has_only_a_rule: false,
        omits_segments: false,
    };

    pub(in crate::tests::cluster) fn any(random: &mut Random) -> Caller {
        Caller {
            is_erratic: !random.one_in(3),
            has_only_a_rule: random.one_in(3),
            omits_segments: random.one_in(4),
        }
    }

    /// The same, but it configures the members with their addresses.
    pub(in crate::tests::cluster) fn with_addresses(self) -> Caller {
        Caller {
            has_only_a_rule: false,
            ..self
        }
    }

    /// What it writes into a snapshot file.
    pub(super) fn stored(self, mut meta: SnapshotMeta) -> SnapshotMeta {
        if self.omits_segments {
            meta.segments = EpochSegments::new();
        }
        meta
    }
}

impl World {
    /// Checks that an install names what is in the file, and adds what only the oracles need.
    pub(super) fn with_segments(&self, mut meta: SnapshotMeta) -> SnapshotMeta {
        if self.setup.caller.omits_segments {
            assert_eq!(meta.segments, EpochSegments::new(), "the file has none");
            for (zxid, _) in &self.oracle.ledger[..self.oracle.position(meta.zxid)] {
                meta.segments.push(*zxid);
            }
        }
        meta
    }

    fn is_erratic(&self) -> bool {
        self.setup.caller.is_erratic && !self.healed
    }

    /// Passes an input now, or after any number of others.
    pub(super) fn pass_soon(&mut self, id: ServerId, input: Input) {
        let is_rare = matches!(input, Input::Installed { .. } | Input::SnapshotTaken { .. });
        if self.is_erratic() && self.random.one_in(if is_rare { 2 } else { 8 }) {
            let takes_a_snapshot = self.random.one_in(4);
            self.late.push((id, input));
            if takes_a_snapshot {
                self.snapshot(id);
            }
        } else {
            self.pass(id, input);
        }
    }

    /// Passes an input now, and perhaps again.
    pub(super) fn pass(&mut self, id: ServerId, input: Input) {
        let is_passed_once = matches!(
            input,
            Input::Staged | Input::Installed { .. } | Input::InstallFailed { .. }
        );
        if is_passed_once || !self.is_erratic() {
            return self.handle(id, input);
        }
        self.remember(id, &input);
        if self.random.one_in(8) {
            self.handle(id, input.clone());
        }
        self.handle(id, input);
    }

    pub(super) fn remember(&mut self, id: ServerId, input: &Input) {
        if self.is_erratic() {
            if self.stale.len() == STALE_MAX {
                self.stale.swap_remove(self.random.below(STALE_MAX));
            }
            self.stale.push((id, input.clone()));
        }
    }

    /// Passes a late input, a stale one, or one that any server must accept in any role.
    pub(super) fn call_somewhere(&mut self) {
        if !self.late.is_empty() && !self.random.one_in(4) {
            let (id, input) = self.late.swap_remove(self.random.below(self.late.len()));
            return self.pass(id, input);
        }
        let (id, bytes) = (self.random_server(), Bytes::from([7]));
        let (id, input) = match self.random.below(12) {
            0 => (id, Input::Timeout),
            1 => (id, Input::BatchEnd),
            2 => (id, Input::ToLeader { bytes }),
            3 => {
                let to = self.random_server();
                (id, Input::ToLearner { to, bytes })
            }
            4 => {
                let voters = self.server_ids().filter(|_| self.random.one_in(2));
                let voters = voters.collect();
                (id, Input::VotersHinted { voters })
            }
            5 if !self.connections.is_empty() => {
                let index = self.random.below(self.connections.len());
                let (id, link) = self.random.pick(&self.connections[index].ends);
                (id, Input::Receiving { link })
            }
            _ if self.stale.is_empty() => return,
            _ => self.stale[self.random.below(self.stale.len())].clone(),
        };
        self.handle(id, input);
    }

    /// Passes all late inputs, and replaces the false hints. A quorum rule names no observers, so a
    /// server that missed their promotion needs a hint to find its leader.
    pub(super) fn finish_calls(&mut self) {
        for (id, input) in core::mem::take(&mut self.late) {
            self.handle(id, input);
        }
        let needs_hint = self.setup.caller.has_only_a_rule && self.setup.reconfigures;
        if self.setup.caller.is_erratic || needs_hint {
            for id in self.server_ids() {
                let voters = self.server_ids().filter(|_| needs_hint).collect();
                self.handle(id, Input::VotersHinted { voters });
            }
        }
    }
}
