//! The oracles' own parser of the messages between servers. Source: `docs/formats/peer-wire.md`.

use crate::bytes::{Bytes, Malformed};
use crate::image::VoterState;

/// The first bytes of every authentication packet. As the length of a frame it would be too long.
pub const AUTH_MAGIC: [u8; 8] = 0x5F24_3501_3501_EDCC_u64.to_be_bytes();

/// The bytes that a server counts for a record in memory, in addition to its body.
pub const RECORD_OVERHEAD_BYTES: usize = 96;

/// The start of a payload with several records. Each is reported as a proposal of its own.
const PROPOSALS: [u8; 2] = [2, 23];

/// From a leader or an observer master: the answer to a rejoin.
pub const REJOINED: PeerMessage = PeerMessage::App { kind: Some(3) };

/// A message between two servers, with the fields that rules need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    Handshake {
        version: u16,
        sender: u64,
        recipient: u64,
        incarnation: u64,
        is_callback: bool,
        has_moved: bool,
    },
    FollowerInfo {
        accepted: u32,
        standing: VoterState,
    },
    LeaderInfo {
        epoch: u32,
    },
    AckEpoch {
        /// The last zxid of each epoch in the learner's history.
        segments: Vec<u64>,
        /// Whether the leader may count this acknowledgement towards its quorum.
        counted: bool,
    },
    Trunc {
        to: u64,
    },
    Snap {
        zxid: u64,
    },
    SnapDone {
        last: u64,
    },
    /// `chain` is the hash of the log up to this record, and `bytes` is the memory that the record
    /// occupies.
    Proposal {
        zxid: u64,
        chain: u64,
        bytes: usize,
        is_config: bool,
    },
    Ack {
        zxid: u64,
    },
    Commit {
        zxid: u64,
    },
    NewLeader {
        epoch: u32,
        target: u64,
    },
    UpToDate {
        committed: u64,
    },
    Ping {
        round: u64,
        committed: u64,
    },
    Pong {
        round: u64,
    },
    SnapAllowance,
    SnapWant,
    Readmitted,
    Sync {
        serial: u64,
    },
    SyncDone {
        serial: u64,
    },
    /// A message of the layer above. `kind` is its first byte, whose meaning depends on the
    /// direction.
    App {
        kind: Option<u8>,
    },
    Heartbeat {
        timeout_ms: u64,
    },
    Notification(Notification),
    Other,
}

/// An election message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Notification {
    /// Epoch, zxid and server of the vote.
    pub vote: Option<(u64, u64, u64)>,
    pub round: u64,
    pub state: PeerState,
    pub standing: VoterState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerState {
    Looking,
    Following,
    Leading,
}

/// Splits one direction of a link into frames.
#[derive(Clone, Debug, Default)]
pub struct Reader {
    bytes: Vec<u8>,
}

impl Reader {
    /// Takes sent bytes; returns the frames that are complete now.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<PeerMessage>, Malformed> {
        let mut buffered = std::mem::take(&mut self.bytes);
        let mut unparsed = if buffered.is_empty() {
            bytes
        } else {
            buffered.extend_from_slice(bytes);
            &buffered
        };
        let mut messages = Vec::new();
        unparsed = skip_authentication(unparsed);
        loop {
            // A frame is a 4-byte length, the payload and a 4-byte checksum.
            let mut rest = Bytes(unparsed);
            let Ok(length) = rest.int() else { break };
            let length = usize::try_from(length).map_err(|_| Malformed)?;
            let Some(payload) = rest.0.get(..length).filter(|_| rest.0.len() >= length + 4) else {
                break;
            };
            if let Some(batch) = payload.strip_prefix(&PROPOSALS) {
                let mut batch = Bytes(batch);
                for _ in 0..batch.number()? {
                    messages.push(proposal(&mut batch)?);
                }
            } else {
                messages.push(read(payload)?);
            }
            unparsed = &unparsed[length + 8..];
        }
        let left = unparsed.len();
        if buffered.is_empty() {
            buffered.extend_from_slice(&bytes[bytes.len() - left..]);
        } else {
            buffered.drain(..buffered.len() - left);
        }
        self.bytes = buffered;
        Ok(messages)
    }
}

/// Skips the authentication packets at the start of a link.
pub fn skip_authentication(mut bytes: &[u8]) -> &[u8] {
    while let Some(packet) = bytes.strip_prefix(&AUTH_MAGIC) {
        let Some((head, rest)) = packet.split_first_chunk::<8>() else {
            break;
        };
        let length = i32::from_be_bytes([head[4], head[5], head[6], head[7]]);
        let Some(rest) = rest.get(usize::try_from(length).unwrap_or(0)..) else {
            break;
        };
        bytes = rest;
    }
    bytes
}

fn read(payload: &[u8]) -> Result<PeerMessage, Malformed> {
    let mut bytes = Bytes(payload);
    match bytes.byte()? {
        1 => Ok(handshake(&mut bytes).unwrap_or(PeerMessage::Other)),
        // A member list, or a request for that list.
        4 | 5 => Ok(PeerMessage::Other),
        2 => message(&mut bytes),
        3 => notification(&mut bytes).map(PeerMessage::Notification),
        _ => Err(Malformed),
    }
}

fn handshake(bytes: &mut Bytes<'_>) -> Result<PeerMessage, Malformed> {
    bytes.take(4)?;
    let version = u16::from_be_bytes([bytes.byte()?, bytes.byte()?]);
    bytes.take(2)?;
    let sender = bytes.long()?.cast_unsigned();
    bytes.take(8)?;
    let recipient = bytes.long()?.cast_unsigned();
    bytes.take(13)?;
    let former_address = u16::from_be_bytes([bytes.byte()?, bytes.byte()?]);
    bytes.take(former_address.into())?;
    Ok(PeerMessage::Handshake {
        version,
        sender,
        recipient,
        incarnation: bytes.number()?,
        is_callback: bytes.byte()? == 1,
        has_moved: bytes.byte()? == 1,
    })
}

fn message(bytes: &mut Bytes<'_>) -> Result<PeerMessage, Malformed> {
    Ok(match bytes.number()? {
        0 => PeerMessage::FollowerInfo {
            accepted: epoch(bytes)?,
            standing: standing(bytes)?,
        },
        1 => PeerMessage::LeaderInfo {
            epoch: epoch(bytes)?,
        },
        2 => {
            let segments = epoch_ends(bytes)?;
            let (_base, _committed) = (bytes.number()?, bytes.number()?);
            let counted = bytes.byte()? == 1;
            PeerMessage::AckEpoch { segments, counted }
        }
        4 => PeerMessage::Trunc {
            to: bytes.number()?,
        },
        5 => PeerMessage::Snap {
            zxid: bytes.number()?,
        },
        6 => PeerMessage::SnapWant,
        8 => PeerMessage::SnapDone {
            last: epoch_ends(bytes)?.last().copied().unwrap_or_default(),
        },
        9 => proposal(bytes)?,
        10 => PeerMessage::Ack {
            zxid: bytes.number()?,
        },
        11 => PeerMessage::Commit {
            zxid: bytes.number()?,
        },
        12 => PeerMessage::NewLeader {
            epoch: epoch(bytes)?,
            target: bytes.number()?,
        },
        13 => PeerMessage::UpToDate {
            committed: bytes.number()?,
        },
        14 => PeerMessage::Readmitted,
        15 => PeerMessage::Ping {
            round: bytes.number()?,
            committed: bytes.number()?,
        },
        16 => PeerMessage::Pong {
            round: bytes.number()?,
        },
        17 => PeerMessage::Sync {
            serial: bytes.number()?,
        },
        18 => PeerMessage::SyncDone {
            serial: bytes.number()?,
        },
        19 => PeerMessage::App {
            kind: bytes.number().and_then(|_length| bytes.byte()).ok(),
        },
        20 => PeerMessage::Heartbeat {
            timeout_ms: bytes.number()?,
        },
        24 => PeerMessage::SnapAllowance,
        _ => PeerMessage::Other,
    })
}

fn proposal(bytes: &mut Bytes<'_>) -> Result<PeerMessage, Malformed> {
    let zxid = bytes.number()?;
    let _committed = bytes.number()?;
    // 0 is an epoch marker, 1 a transaction and 2 a configuration.
    let kind = bytes.number()?;
    let length = if kind == 0 { 0 } else { bytes.number()? };
    let body = bytes.take(usize::try_from(length).map_err(|_| Malformed)?)?;
    Ok(PeerMessage::Proposal {
        zxid,
        chain: bytes.number()?,
        bytes: body.len() + RECORD_OVERHEAD_BYTES,
        is_config: kind == 2,
    })
}

fn notification(bytes: &mut Bytes<'_>) -> Result<Notification, Malformed> {
    let vote = match bytes.byte()? {
        0 => None,
        _ => Some((bytes.number()?, bytes.number()?, bytes.number()?)),
    };
    let round = bytes.number()?;
    let state = match bytes.number()? {
        0 => PeerState::Looking,
        1 => PeerState::Following,
        2 => PeerState::Leading,
        _ => return Err(Malformed),
    };
    Ok(Notification {
        vote,
        round,
        state,
        standing: standing(bytes)?,
    })
}

fn standing(bytes: &mut Bytes<'_>) -> Result<VoterState, Malformed> {
    match bytes.number()? {
        0 => Ok(VoterState::Fresh),
        1 => Ok(VoterState::Member),
        2 => Ok(VoterState::Damaged),
        3 => Ok(VoterState::Amnesiac),
        _ => Err(Malformed),
    }
}

/// The last zxid of each epoch of a history.
fn epoch_ends(bytes: &mut Bytes<'_>) -> Result<Vec<u64>, Malformed> {
    let count = bytes.number()?;
    (0..count).map(|_| bytes.number()).collect()
}

fn epoch(bytes: &mut Bytes<'_>) -> Result<u32, Malformed> {
    u32::try_from(bytes.number()?).map_err(|_| Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_read_as_it_is_documented_also_in_pieces() {
        let frame = [
            0, 0, 0, 7, 2, 0x0b, 0x82, 0x80, 0x80, 0x80, 0x10, 1, 2, 3, 4,
        ];
        let mut reader = Reader::default();
        assert_eq!(reader.push(&frame[..9]), Ok(Vec::new()));
        let messages = PeerMessage::Commit {
            zxid: 0x1_0000_0002,
        };
        assert_eq!(reader.push(&frame[9..]), Ok(vec![messages]));
    }
}
