//! The replicated state of a node, and the body of its snapshots. See `docs/formats/node.md`.

use super::machine::{StateMachine, decode};
use crate::store::{Loader, SnapshotSource};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use wal::{Refused, SnapshotSink};
use zk_types::{Membership, SnapshotMeta};

/// The start of the first piece: a name and the format version.
const MAGIC: &[u8] = b"zab-node\x01";

/// The part of a node that is equal on all nodes after the same records.
#[derive(Default)]
pub(super) struct State<M> {
    pub(super) machine: M,
    /// The members, once a record has named them.
    pub(super) members: Option<Membership>,
    /// The size of the last snapshot that was written or loaded.
    snapshot_bytes: u64,
    /// The size of the commands since that snapshot began.
    pub(super) command_bytes: u64,
    writer: Option<Writer>,
}

/// Splits a snapshot's length-prefixed pieces into chunks.
struct Writer {
    pieces: Box<dyn Iterator<Item = Vec<u8>> + Send>,
    piece: Vec<u8>,
    /// How much of `piece` is written.
    offset: usize,
    written: u64,
}

impl Writer {
    /// The next chunk, which is empty at the end.
    fn chunk(&mut self, bytes_max: usize) -> Vec<u8> {
        let mut chunk = Vec::new();
        while chunk.len() < bytes_max {
            let rest = &self.piece[self.offset..];
            if !rest.is_empty() {
                let count = rest.len().min(bytes_max - chunk.len());
                chunk.extend_from_slice(&rest[..count]);
                self.offset += count;
            } else if let Some(piece) = self.pieces.next() {
                chunk.extend(length_of(&piece).to_be_bytes());
                (self.piece, self.offset) = (piece, 0);
            } else {
                break;
            }
        }
        self.written += length_of(&chunk);
        chunk
    }
}

impl<M: StateMachine> SnapshotSource for State<M> {
    fn begin_snapshot(&mut self) -> Vec<u8> {
        let header = postcard::to_extend(&self.members, MAGIC.to_vec());
        let header = header.expect("members are always encodable");
        self.snapshot_bytes += core::mem::take(&mut self.command_bytes);
        self.writer = Some(Writer {
            pieces: Box::new(self.machine.save().fuse()),
            piece: Vec::new(),
            offset: 0,
            written: 0,
        });
        [&length_of(&header).to_be_bytes()[..], &header].concat()
    }

    fn snapshot_chunk(&mut self, bytes_max: usize) -> Option<Vec<u8>> {
        let writer = self.writer.as_mut().expect("a snapshot was begun");
        let chunk = writer.chunk(bytes_max);
        if chunk.is_empty() {
            self.snapshot_bytes = writer.written;
            self.writer = None;
            return None;
        }
        Some(chunk)
    }

    fn abandon_snapshot(&mut self) {
        self.writer = None;
    }

    /// Assumes that a command adds no more than its own size to the state.
    fn snapshot_bytes_max(&self) -> u64 {
        self.snapshot_bytes + self.command_bytes
    }

    fn data_bytes(&self) -> u64 {
        self.snapshot_bytes
    }
}

/// Rebuilds a state from the body of a snapshot, which arrives in arbitrary chunks.
#[derive(Default)]
pub(super) struct StateLoader<M> {
    /// The beginning of the next piece.
    buffer: Vec<u8>,
    /// The state so far, once the header is read.
    loading: Option<State<M>>,
    pub(super) loaded: Option<State<M>>,
}

impl<M: StateMachine> SnapshotSink for StateLoader<M> {
    fn begin(&mut self, _: &SnapshotMeta) {
        self.discard();
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.buffer.extend_from_slice(bytes);
        let mut rest = &self.buffer[..];
        while let Some((piece, after)) = split_piece(rest) {
            if let Some(state) = &mut self.loading {
                let restored = state.machine.restore(piece);
                restored.map_err(|error| refused(error.to_string()))?;
                state.snapshot_bytes += length_of(piece);
            } else {
                self.loading = Some(State {
                    members: read_header(piece).map_err(refused)?,
                    ..State::default()
                });
            }
            rest = after;
        }
        self.buffer.drain(..self.buffer.len() - rest.len());
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        if !core::mem::take(&mut self.buffer).is_empty() || self.loading.is_none() {
            return Err(refused(OTHER_FORMAT.into()));
        }
        self.loaded = self.loading.take();
        Ok(())
    }

    fn discard(&mut self) {
        *self = StateLoader::default();
    }
}

impl<M: StateMachine> Loader for StateLoader<M> {
    fn members(&self) -> Option<&Membership> {
        self.loaded.as_ref()?.members.as_ref()
    }
}

const OTHER_FORMAT: &str = "another program, or a newer version of zab-node, wrote it";

fn read_header(piece: &[u8]) -> Result<Option<Membership>, String> {
    let members = piece.strip_prefix(MAGIC).ok_or(OTHER_FORMAT)?;
    decode(members).map_err(|error| format!("its member list is invalid: {error}"))
}

/// The first piece and what follows it, if the piece is complete.
fn split_piece(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(usize::try_from(u64::from_be_bytes(*length)).ok()?)
}

pub(super) fn length_of(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).expect("a length fits 64 bits")
}

fn refused(reason: String) -> Refused {
    Refused { reason }
}
