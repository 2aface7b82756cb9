//! Installs a snapshot from the leader. Each chunk is *staged* (written to a temporary file) and
//! also loaded into a new state, which replaces the old one once the snapshot is durable. For large
//! states, see `reloading.rs`.

use super::{Effect, SnapshotSource, Store};
use alloc::string::String;
use wal::{SnapshotError, SnapshotReader, SnapshotSink, Ticket as WalTicket, Unread};
use zab_core::Ticket;
use zab_core::io::Input as ZabInput;
use zk_types::{Instant, Membership, SnapshotId, SnapshotMeta};

/// Builds a state from a snapshot, next to the state in use, and keeps it until the caller takes
/// it.
pub trait Loader: SnapshotSink {
    /// The members in the loaded state, if it has applied a configuration record.
    fn members(&self) -> Option<&Membership>;
}

/// A snapshot that is being received.
#[derive(Clone)]
pub(super) struct Staged {
    id: SnapshotId,
    /// `None` once a chunk was missing or invalid.
    reader: Option<SnapshotReader>,
    /// Whether the chunks are loaded as they arrive, and not only verified.
    is_loaded: bool,
    /// Why the loader refused the contents, although they are intact.
    refusal: Option<String>,
}

impl Store {
    /// Whether this server receives a leader's snapshot, or is about to ask for another.
    pub fn awaits_snapshot(&self) -> bool {
        self.staged.is_some() || self.installing.is_some() || self.refused_install.is_some()
    }

    pub(super) fn stage(
        &mut self,
        id: SnapshotId,
        offset: u64,
        bytes: &[u8],
        source: &dyn SnapshotSource,
        loader: &mut dyn Loader,
    ) {
        if offset == 0 {
            assert!(
                self.installing.is_none(),
                "one snapshot is installed at a time"
            );
            loader.discard();
            let reader = Some(SnapshotReader::new());
            let max = self.policy.kept_state_bytes_max;
            let is_loaded = max.is_none_or(|max| source.memory_bytes() <= max);
            self.staged = Some(Staged {
                id,
                reader,
                is_loaded,
                refusal: None,
            });
        }
        // If the earlier chunks were abandoned, the install fails and the leader starts again.
        let staged = self.staged.get_or_insert(Staged {
            id,
            reader: None,
            is_loaded: false,
            refusal: None,
        });
        assert_eq!(staged.id, id, "chunks belong to one snapshot");
        let sink: &mut dyn SnapshotSink = if staged.is_loaded {
            &mut *loader
        } else {
            &mut Unread
        };
        if let Some(reader) = &mut staged.reader
            && let Err(error) = reader.push(bytes, sink)
        {
            if let SnapshotError::Refused { reason } = error {
                staged.refusal = Some(reason);
            }
            loader.discard();
            staged.reader = None;
        }
        // The loader has had the bytes above, where the reason for a refusal is kept.
        self.wal.stage_into(id, offset, bytes, &mut Unread);
    }

    pub(super) fn abandon_staged(&mut self, loader: &mut dyn Loader) {
        if self.staged.take().is_some() {
            loader.discard();
        }
        self.wal.abandon_staged();
    }

    pub(super) fn install(
        &mut self,
        now: Instant,
        ticket: Ticket,
        (id, meta): (SnapshotId, SnapshotMeta),
        source: &mut dyn SnapshotSource,
        loader: &mut dyn Loader,
    ) {
        let staged = self.staged.take().expect("a snapshot is staged");
        assert_eq!(staged.id, id, "the staged snapshot is installed");
        let is_complete = staged
            .reader
            .is_some_and(|reader| reader.finished() == Some(id) && reader.meta() == Some(&meta));
        if is_complete {
            self.abandon_snapshot(source);
            self.wal.install(WalTicket(ticket.0), id, &meta);
            self.unloaded = (!staged.is_loaded).then_some(id);
            self.installing = Some((WalTicket(ticket.0), meta));
        } else if let Some(reason) = staged.refusal {
            self.refused_install = Some((self.install_backoff.on_failure(now), ticket));
            self.effects.push_back(Effect::SnapshotRefused(reason));
        } else {
            loader.discard();
            let failed = ZabInput::InstallFailed { ticket };
            self.effects.push_back(Effect::Zab(failed));
        }
    }

    pub(super) fn on_installed(&mut self, ticket: WalTicket) {
        let (expected, meta) = self.installing.take().expect("an install was under way");
        assert_eq!(expected, ticket, "installs settle one at a time");
        assert!(
            meta.zxid >= self.applied.zxid,
            "an install never takes the state back"
        );
        self.applied = meta;
        self.records_since_snapshot = 0;
        self.scrubbing.on_files_replaced();
        self.effects.push_back(Effect::Installed);
        if let Some(prefix) = self.wal.take_replaced_prefix() {
            self.effects.push_back(Effect::ReplacedFilesKept { prefix });
        }
    }
}
