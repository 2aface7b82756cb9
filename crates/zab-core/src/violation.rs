//! The ways in which a peer's message can break the protocol.

/// Why a peer's message was refused. The link is then closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Violation {
    /// Only a leader sends this message.
    WrongRole,
    /// The message is not allowed in this phase.
    WrongPhase,
    /// The reported position is not that of any log.
    ImpossiblePosition,
    /// The acknowledged record was never sent, or is already acknowledged.
    UnexpectedAck,
    /// The ping was never sent, or is already answered.
    UnexpectedPong,
    /// The chunk is not in the offered snapshot, or exceeds the number of requests allowed.
    UnavailableChunk,
    /// The confirmed readmission is not the one that was offered.
    UnofferedReadmission,
}
