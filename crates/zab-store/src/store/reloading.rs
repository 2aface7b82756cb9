//! Loads an installed snapshot from its file, if the memory cannot hold two states. The old state
//! is dropped only once the snapshot is durable, and the protocol learns of the install only once
//! the new state is complete.

use super::{Effect, Loader, Store};
use alloc::vec::Vec;
use wal::{SnapshotReader, Ticket as WalTicket};
use zab_core::Ticket;
use zab_core::io::Input as ZabInput;
use zk_types::SnapshotId;

/// A reserved id for these reads. The protocol's own tickets never get this high.
pub(super) const RELOAD_TICKET: WalTicket = WalTicket(u64::MAX - 2);

const READ_BYTES: u32 = 1 << 20;

#[derive(Clone)]
pub(super) struct Reload {
    install: WalTicket,
    id: SnapshotId,
    reader: SnapshotReader,
    offset: u64,
    /// The result of the last read, until it is loaded.
    pub(super) chunk: Option<Vec<u8>>,
    /// Disk work that completed after the install. The protocol expects completions in order.
    pub(super) later: Vec<ZabInput>,
}

impl Store {
    pub(super) fn begin_reload(&mut self, install: WalTicket, id: SnapshotId) {
        let (_, meta) = self.installing.as_ref().expect("an install is under way");
        // The log before the snapshot is gone.
        self.applied = meta.clone();
        self.reload = Some(Reload {
            install,
            id,
            reader: SnapshotReader::new(),
            offset: 0,
            chunk: None,
            later: Vec::new(),
        });
        self.effects.push_back(Effect::Unload);
        self.wal.read_snapshot(RELOAD_TICKET, id, 0, READ_BYTES);
    }

    /// Loads the next part of an installed snapshot after [`Effect::Unload`], and returns whether
    /// there was one. Call it after [`Store::settle`], and repeat both until it returns `false`.
    pub fn reload(&mut self, loader: &mut dyn Loader) -> bool {
        let Some(reload) = &mut self.reload else {
            return false;
        };
        let Some(chunk) = reload.chunk.take() else {
            return false;
        };
        reload.offset += chunk.len() as u64;
        if chunk.is_empty() || reload.reader.push(&chunk, loader).is_err() {
            self.effects
                .push_back(Effect::ReloadFailed(wal::snapshot_file(reload.id)));
        } else if reload.reader.finished() == Some(reload.id) {
            let Reload { install, later, .. } = self.reload.take().expect("it was just used");
            self.on_installed(install);
            self.effects.push_back(Effect::Zab(ZabInput::Installed {
                ticket: Ticket(install.0),
                members: loader.members().cloned(),
            }));
            self.effects.extend(later.into_iter().map(Effect::Zab));
        } else {
            self.wal
                .read_snapshot(RELOAD_TICKET, reload.id, reload.offset, READ_BYTES);
        }
        true
    }
}
