//! The traits of a replicated state machine.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::error::Error;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A state that every node keeps a copy of. [`Default`] gives the state before the first command.
///
/// Derive `Serialize` and `Deserialize` to get [`Snapshot`].
pub trait StateMachine: Default + Snapshot {
    /// A change to the state. The log stores it in the [postcard](https://docs.rs/postcard) format, so a later version
    /// may add enum variants at the end, but must not change existing ones.
    type Command: Serialize + DeserializeOwned;

    /// The result of a command, for the node that submitted it.
    type Reply;

    /// Applies a committed command. Every node applies the same commands in the same order, and applies them again after
    /// a restart.
    ///
    /// The new state and the reply must depend only on the old state and the command: no clock, no randomness, no I/O,
    /// no iteration over a `HashMap`. Reject a command with an error in the reply, not with a panic.
    fn apply(&mut self, command: Self::Command) -> Self::Reply;
}

/// Saves and restores a state, so that the log can be shortened and a node that lags can catch up.
///
/// Any type that implements `Serialize` and `DeserializeOwned` has this trait, and is saved in one piece. The node pauses
/// for that long, so implement the trait yourself for a state of more than some tens of megabytes.
pub trait Snapshot {
    /// The state as it is now, in pieces. The node takes them at the pace of its disk and applies commands meanwhile, so
    /// the iterator must own what it returns: a clone of a persistent map, for example.
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send>;

    /// Adds a piece to a state that began as the default. Pieces arrive as [`Snapshot::save`] returned them, in order.
    ///
    /// # Errors
    /// When this version of the state machine cannot read the piece. The node discards the state.
    fn restore(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>>;
}

impl<T: Serialize + DeserializeOwned> Snapshot for T {
    /// # Panics
    /// When the state uses a serde feature that postcard lacks, such as `#[serde(flatten)]`.
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        let piece = postcard::to_allocvec(self)
            .unwrap_or_else(|error| panic!("postcard cannot encode the state: {error}"));
        Box::new(core::iter::once(piece))
    }

    fn restore(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        *self = decode(piece)?;
        Ok(())
    }
}

/// Decodes a value that fills `bytes`. Leftover bytes mean that another type was encoded.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        Ok(_) => Err("bytes are left after the value".into()),
        Err(error) => Err(error.to_string()),
    }
}
