//! Packets between a learner and its leader. They have no length prefix.
//!
//! Source: `operations.md` §12.3.

use alloc::vec::Vec;
use jute::{DecodeError, Reader, Writer};
use zk_types::{Identity, Zxid};

/// Defines the packet types and their wire codes.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $code:literal,)*) => {
        /// A packet type. Each variant's description starts with its sender.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            fn from_code(code: i32) -> Option<Kind> {
                match code {
                    $($code => Some(Kind::$kind),)*
                    _ => None,
                }
            }

            pub(crate) fn code(self) -> i32 {
                match self {
                    $(Kind::$kind => $code,)*
                }
            }
        }
    };
}

kinds! {
    /// Learner: a forwarded client request.
    Request = 1,
    /// Leader: a transaction that is not committed yet.
    Proposal = 2,
    /// Learner: all transactions up to this zxid are on the learner's disk.
    Ack = 3,
    /// Leader: the oldest open proposal is committed.
    Commit = 4,
    /// Leader: a heartbeat. Learner: the reply, with its active sessions.
    Ping = 5,
    /// Learner: a request to resume a session. Leader: the result.
    Revalidate = 6,
    /// Leader: everything before the oldest open sync was sent.
    Sync = 7,
    /// Leader: a committed transaction, to an observer.
    Inform = 8,
    /// Leader: the oldest open proposal, a reconfiguration, is committed.
    CommitAndActivate = 9,
    /// Leader: the last of the missing transactions was sent.
    NewLeader = 10,
    /// Learner: a follower's handshake.
    FollowerInfo = 11,
    /// Leader: the learner may start serving.
    UpToDate = 12,
    /// Leader: the missing transactions follow.
    Diff = 13,
    /// Leader: truncate the log after this transaction.
    Trunc = 14,
    /// Leader: a snapshot follows.
    Snap = 15,
    /// Learner: an observer's handshake.
    ObserverInfo = 16,
    /// Leader: its epoch.
    LeaderInfo = 17,
    /// Learner: its last transaction.
    AckEpoch = 18,
    /// Leader: a committed reconfiguration, to an observer.
    InformAndActivate = 19,
}

/// One packet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Packet<'a> {
    /// Its type.
    pub kind: Kind,
    /// A transaction, an epoch, or nothing, depending on the kind.
    pub zxid: Zxid,
    /// The payload, depending on the kind.
    pub data: Option<&'a [u8]>,
    /// For a request, the client's identities.
    pub identities: Vec<Identity>,
}

impl<'a> Packet<'a> {
    /// A packet without identities.
    pub fn new(kind: Kind, zxid: Zxid, data: Option<&'a [u8]>) -> Packet<'a> {
        Packet {
            kind,
            zxid,
            data,
            identities: Vec::new(),
        }
    }

    /// Attaches a client's identities.
    #[must_use]
    pub fn of(mut self, identities: &[Identity]) -> Packet<'a> {
        self.identities = identities.to_vec();
        self
    }

    /// Consumes the next packet from `bytes`; `None` if it is incomplete.
    ///
    /// # Errors
    /// When the packet is malformed.
    pub fn read(bytes: &mut &'a [u8]) -> Result<Option<Packet<'a>>, DecodeError> {
        let reader = &mut Reader::new(bytes, DATA_BYTES_MAX);
        match read(reader) {
            Ok(packet) => {
                *bytes = reader.rest();
                Ok(Some(packet))
            }
            Err(DecodeError::Short { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Appends the packet.
    pub fn write(&self, out: &mut Vec<u8>) {
        let mut writer = Writer::new(out);
        writer.int(self.kind.code());
        writer.long(self.zxid.0.cast_signed());
        writer.buffer(self.data);
        if self.identities.is_empty() {
            return writer.int(-1);
        }
        writer.count(self.identities.len());
        for identity in &self.identities {
            writer.ustring(Some(&identity.scheme));
            writer.ustring(Some(&identity.id));
        }
    }
}

/// More than the largest transaction: the end of a session with very many ephemeral nodes.
const DATA_BYTES_MAX: usize = 1 << 30;

fn read<'a>(reader: &mut Reader<'a>) -> Result<Packet<'a>, DecodeError> {
    let code = reader.int("type")?;
    let kind = Kind::from_code(code).ok_or(DecodeError::Value {
        field: "type",
        value: code.into(),
    })?;
    let zxid = Zxid(reader.long("zxid")?.cast_unsigned());
    let data = reader.buffer("data")?;
    let identities = reader.vector("authinfo", |reader| {
        let mut text = |field| Ok(reader.ustring(field)?.unwrap_or_default().into_owned());
        Ok(Identity {
            scheme: text("scheme")?,
            id: text("id")?,
        })
    })?;
    Ok(Packet {
        kind,
        zxid,
        data,
        identities: identities.unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn a_packet_is_read_once_its_last_byte_is_there() {
        let client = Identity {
            scheme: "digest".to_string(),
            id: "bob".to_string(),
        };
        for packet in [
            Packet::new(Kind::Diff, Zxid(7), None),
            Packet::new(Kind::Request, Zxid(u64::MAX), Some(b"abc")).of(&[client]),
        ] {
            let mut bytes = Vec::new();
            packet.write(&mut bytes);
            for end in 0..bytes.len() {
                assert_eq!(Packet::read(&mut &bytes[..end]), Ok(None));
            }
            bytes.push(1);
            let mut rest = &bytes[..];
            assert_eq!(Packet::read(&mut rest), Ok(Some(packet)));
            assert_eq!(rest, [1]);
        }
    }

    #[test]
    fn an_unknown_type_is_rejected_at_once() {
        assert!(Packet::read(&mut &99_i32.to_be_bytes()[..]).is_err());
    }
}
