//! A member that is not whole at a start. It runs as an empty amnesiac, and leaves its files alone
//! until it has to write.

use super::super::disk::{Disk, Image};
use super::World;
use std::rc::Rc;
use zk_types::{Epoch, Promise, ServerId, Standing};

/// Whether a server that is not whole can read its promise.
#[derive(Clone, Copy, Debug)]
pub(super) enum OldPromise {
    Readable,
    Unreadable,
}

impl World {
    /// Makes the next start of a stopped server find its files incomplete.
    pub(super) fn hide_files(&mut self, id: ServerId, promise: OldPromise) {
        let node = self.node(id);
        let old = node.disk.image.clone();
        let accepted = match promise {
            OldPromise::Readable => old.promise.accepted,
            OldPromise::Unreadable => Epoch(0),
        };
        node.disk = Disk::new(Image {
            promise: Promise {
                accepted,
                standing: Standing::Amnesiac,
            },
            history: old.history.clone(),
            ..Image::empty()
        });
        node.untouched = Some(Rc::new(old));
    }

    /// A write is about to complete, so the files that were left alone are gone for good.
    pub(super) fn replace_files(&mut self, id: ServerId) {
        let node = self.node(id);
        if node.untouched.take().is_some() {
            node.wipes += 1;
            node.lost = true;
        }
    }
}
