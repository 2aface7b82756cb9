//! The ways in which a peer's message can break the protocol.

use core::fmt;

/// Why a peer's message was refused. The link is then closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Violation {
    /// The sender's role does not send this message.
    WrongRole,
    /// The message is not allowed in this phase.
    WrongPhase,
    /// The message's content contradicts this server's log, or an earlier message.
    Inconsistent,
    /// No server promises the reported epoch.
    ImpossibleEpoch,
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

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Violation::WrongRole => "its role does not send that message",
            Violation::WrongPhase => "that message is not allowed in this phase",
            Violation::Inconsistent => "that contradicts the log, or an earlier message",
            Violation::ImpossibleEpoch => "no server can have promised that epoch",
            Violation::ImpossiblePosition => "no log has that position",
            Violation::UnexpectedAck => "no such record awaits an acknowledgement",
            Violation::UnexpectedPong => "no such ping awaits an answer",
            Violation::UnavailableChunk => "that part of a snapshot is not on offer",
            Violation::UnofferedReadmission => "that readmission was not offered",
        })
    }
}
