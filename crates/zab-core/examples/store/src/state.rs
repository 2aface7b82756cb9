//! The replicated state, and its snapshots.

use crate::encode;
use session::{SessionId, Sessions};
use wal::{Refused, SnapshotMeta, SnapshotSink};
use zab_core::{Record, RecordBody};
use znode_tree::{Loader, Tree, TreeConfig, Txn, TxnHeader};

/// Use a random key if clients that you do not trust choose the paths.
const HASH_KEY: [u64; 2] = [1, 2];

/// Equal on all servers that have applied the same records.
pub struct State {
    pub tree: Tree,
    pub sessions: Sessions,
    /// The history that has been applied.
    pub applied: SnapshotMeta,
}

impl Default for State {
    fn default() -> State {
        State {
            tree: Tree::new(TreeConfig::new(HASH_KEY)),
            sessions: Sessions::new(),
            applied: SnapshotMeta::default(),
        }
    }
}

impl State {
    /// Applies a committed record. Returns its transaction, unless it is the protocol's own.
    pub(crate) fn apply(&mut self, record: &Record) -> Option<(TxnHeader, Txn)> {
        (self.applied.zxid, self.applied.chain) = (record.zxid, record.chain);
        self.applied.segments.push(record.zxid);
        let RecordBody::Txn(bytes) = &record.body else {
            return None;
        };
        let (header, txn) = postcard::from_bytes(bytes).expect("the leader encoded it");
        // The callback is where watches would be triggered.
        self.tree.apply(&header, &txn, &mut |_| {});
        self.tree.take_quotas_passed();
        self.sessions.apply(&header, &txn);
        Some((header, txn))
    }

    /// The body of a snapshot: the sessions, then the tree.
    pub(crate) fn save(&mut self) -> Vec<u8> {
        let mut bytes = encode(&self.sessions.iter().collect::<Vec<_>>());
        self.tree.begin_snapshot();
        bytes.extend(std::iter::from_fn(|| self.tree.snapshot_chunk(1 << 16)).flatten());
        bytes
    }
}

/// Loads a snapshot, at a start or from the leader.
#[derive(Default)]
pub(crate) struct Loading {
    pub(crate) state: State,
    bytes: Vec<u8>,
}

impl SnapshotSink for Loading {
    fn begin(&mut self, meta: &SnapshotMeta) {
        self.discard();
        self.state.applied = meta.clone();
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        let (sessions, tree): (Vec<(SessionId, i32)>, _) =
            postcard::take_from_bytes(&self.bytes).map_err(refused)?;
        let mut loader = Loader::new(TreeConfig::new(HASH_KEY));
        loader.push(tree).map_err(refused)?;
        self.state.tree = loader.finish().map_err(refused)?;
        self.state.sessions = Sessions::from_entries(sessions);
        Ok(())
    }

    fn discard(&mut self) {
        *self = Loading::default();
    }
}

fn refused(error: impl ToString) -> Refused {
    let reason = error.to_string();
    Refused { reason }
}
