//! The handshake: the first frame on a link, from the dialling server.

use crate::decoder::DecodeError;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zab_core::DiskMark;
use zk_types::{Membership, ServerId, Zxid};

/// The version of everything in this crate. See `docs/formats/peer-wire.md` for when it rises.
pub const PROTOCOL_VERSION: u16 = 10;

/// The oldest supported version.
const PROTOCOL_VERSION_OLDEST: u16 = 1;

const MAGIC: [u8; 4] = *b"VIVP";

/// Length of the fields every version has.
const HELLO_BYTES: usize = 32;

/// The byte for a disk that is marked as new.
const DISK_IS_NEW: u8 = 1;

/// A checksum of the `server.N` lines in a server's configuration, sent in handshakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembersSum(pub u32);

impl MembersSum {
    /// The checksum of `lines`, which must be sorted by ID. For the `two` servers on the link, only
    /// the ID is hashed, because servers often have `0.0.0.0` in their own line. Client addresses
    /// are left out.
    pub fn new<'l>(
        lines: impl IntoIterator<Item = (ServerId, &'l str)>,
        two: [ServerId; 2],
    ) -> MembersSum {
        let mut sum = crc32fast::Hasher::new();
        for (id, line) in lines {
            sum.update(&id.0.to_be_bytes());
            if !two.contains(&id) {
                let (peer_address, _) = line.split_once(';').unwrap_or((line, ""));
                sum.update(peer_address.as_bytes());
            }
            sum.update(b"\n");
        }
        MembersSum(sum.finalize())
    }
}

/// Identifies the quorums that a server counts, sent in handshakes. Unlike [`MembersSum`], it
/// ignores addresses, and covers the weights of the two servers on the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct QuorumSum {
    /// A checksum of the voters, with their groups and weights.
    pub checksum: [u8; 4],
    /// Whether they come from the sender's log, and not from its configuration.
    pub is_logged: bool,
}

impl QuorumSum {
    /// Sums up the voters among `members`.
    pub fn new(members: &Membership, is_logged: bool) -> QuorumSum {
        let mut sum = crc32fast::Hasher::new();
        for (id, member) in members.voters() {
            let line = match member.group {
                Some(group) => format!("{} {group} {}\n", id.0, member.weight),
                None => format!("{}\n", id.0),
            };
            sum.update(line.as_bytes());
        }
        QuorumSum {
            checksum: sum.finalize().to_be_bytes(),
            is_logged,
        }
    }
}

/// How much memory the replicated data takes after one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DataSize {
    /// The record, which is committed.
    pub zxid: Zxid,
    /// The size.
    pub bytes: u64,
}

impl DataSize {
    /// The data takes `bytes` after the record `zxid`.
    pub fn new(zxid: Zxid, bytes: u64) -> DataSize {
        DataSize { zxid, bytes }
    }
}

/// The peer port of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PortKind {
    /// Notifications of elections.
    Election,
    /// Messages between a learner and its leader.
    Quorum,
}

impl PortKind {
    fn code(self) -> u8 {
        match self {
            PortKind::Election => 1,
            PortKind::Quorum => 2,
        }
    }

    fn from_code(code: u8) -> Option<PortKind> {
        match code {
            1 => Some(PortKind::Election),
            2 => Some(PortKind::Quorum),
            0 | 3.. => None,
        }
    }
}

/// The fields that the handshake of every version has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Hello {
    /// The dialling server.
    pub sender: ServerId,
    /// The random ID that the sender's data directory was given when it was created.
    pub storage: u64,
    /// The intended receiver: a host name may resolve to another server.
    pub recipient: ServerId,
    /// The intended port.
    pub port: PortKind,
}

/// The first frame on a link. It is written in the oldest version that has all fields that are set.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Handshake {
    /// The sender, recipient and port.
    pub hello: Hello,
    /// The checksum of the sender's `server.N` lines. Since version 2.
    pub members_sum: Option<MembersSum>,
    /// Whether the sender's disk has an `initialize` file, which declares it part of a new
    /// ensemble. Since version 3.
    pub mark: DiskMark,
    /// The version of the newest members that the sender knows. Since version 4, so it also says
    /// that the sender understands [`crate::PeerFrame::Members`] and
    /// [`crate::PeerFrame::MembersWanted`].
    pub members_version: Option<u64>,
    /// The address that the sender's data last ran at, if the sender now runs at another. Since
    /// version 4.
    pub former_address: Option<String>,
    /// Whether the sender understands [`zab_core::io::Message::Heartbeat`]. Version 5 says this,
    /// and adds no bytes.
    pub reads_heartbeats: bool,
    /// The sending process. Since version 6, so it also says that the sender understands a
    /// handshake in reply.
    pub process: Option<Process>,
    /// Identifies the sender's history. Opaque to this crate, and at most
    /// [`Handshake::HISTORY_BYTES_MAX`] long. It is only sent together with [`Handshake::process`].
    pub history: Vec<u8>,
    /// Whether the sender understands [`zab_core::io::Message::Proposals`]. Version 7 says this,
    /// and adds no bytes. It is only sent together with [`Handshake::process`].
    pub reads_batches: bool,
    /// The sender's quorums. Since version 8, and only sent together with
    /// [`Handshake::reads_batches`].
    pub quorum_sum: Option<QuorumSum>,
    /// The newest size that the sender knows of. In a callback it asks for the receiver's, which
    /// the reply states. On the quorum port it asks the leader to skip the states before it. Since
    /// version 9, and only sent together with [`Handshake::quorum_sum`].
    pub data_size: Option<DataSize>,
    /// Whether the sender understands [`zab_core::io::Message::SnapAllowance`]. Version 10 says
    /// this, and adds no bytes. It is only sent together with [`Handshake::quorum_sum`].
    pub reads_allowance: bool,
}

/// The process that sent a handshake, and where it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Process {
    /// A random number, drawn at each start.
    pub incarnation: u64,
    /// Whether the link only asks which process listens at the dialled address.
    pub is_callback: bool,
    /// Whether the sender runs at another address than its data did.
    pub has_moved: bool,
    /// The sender's peer addresses as in a `server.N` line, or nothing.
    pub address: String,
    /// Checksums of the addresses in the sender's configuration.
    pub configured: Vec<[u8; 4]>,
    /// How many of them, from the first, are of edited addresses that the sender's log lacks.
    pub edited: u8,
}

impl Process {
    /// The entry in [`Process::configured`] for an address of `server`.
    pub fn checksum(server: ServerId, address: &str) -> [u8; 4] {
        let mut sum = crc32fast::Hasher::new();
        sum.update(&server.0.to_be_bytes());
        sum.update(address.as_bytes());
        sum.finalize().to_be_bytes()
    }
}

impl Handshake {
    /// The share of [`Handshake::history`] in the 1 KiB that servers accept for a handshake.
    pub const HISTORY_BYTES_MAX: usize = 400;

    /// The longest [`Handshake::former_address`]; a longer one is left out.
    pub const ADDRESS_BYTES_MAX: usize = 512;

    /// A handshake of version 1.
    pub fn new(hello: Hello) -> Handshake {
        Handshake {
            hello,
            members_sum: None,
            mark: DiskMark::None,
            members_version: None,
            former_address: None,
            reads_heartbeats: false,
            process: None,
            history: Vec::new(),
            reads_batches: false,
            quorum_sum: None,
            data_size: None,
            reads_allowance: false,
        }
    }

    fn version(&self) -> u16 {
        if self.process.is_some() && self.reads_batches {
            match (self.quorum_sum, self.data_size) {
                (Some(_), _) if self.reads_allowance => 10,
                (Some(_), Some(_)) => 9,
                (Some(_), None) => 8,
                (None, _) => 7,
            }
        } else if self.process.is_some() {
            6
        } else if self.reads_heartbeats {
            5
        } else if self.members_version.is_some() || self.former_address.is_some() {
            4
        } else if self.mark == DiskMark::New {
            3
        } else if self.members_sum.is_some() {
            2
        } else {
            1
        }
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        let (hello, version) = (&self.hello, self.version());
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&version.to_be_bytes());
        out.extend_from_slice(&[hello.port.code(), 0]);
        for word in [hello.sender.0, hello.storage, hello.recipient.0] {
            out.extend_from_slice(&word.to_be_bytes());
        }
        if version >= 2 {
            out.extend_from_slice(&self.members_sum.map_or(0, |sum| sum.0).to_be_bytes());
        }
        if version >= 3 {
            out.push(if self.mark == DiskMark::New {
                DISK_IS_NEW
            } else {
                0
            });
        }
        if version >= 4 {
            out.extend_from_slice(&self.members_version.unwrap_or(0).to_be_bytes());
            let address = self.former_address.as_deref();
            let address = address.filter(|address| address.len() <= Self::ADDRESS_BYTES_MAX);
            put_text(out, address.unwrap_or_default());
        }
        if let Some(process) = &self.process {
            crate::frame::serialize(&(process, &self.history), out);
        }
        if let Some(sum) = self.quorum_sum.filter(|_| version >= 8) {
            crate::frame::serialize(&sum, out);
        }
        // Version 10 may end before the size. A further field would have to make it mandatory.
        if let Some(size) = self.data_size.filter(|_| version >= 9) {
            crate::frame::serialize(&size, out);
        }
    }

    /// Bytes after the known fields belong to a later version and are skipped.
    pub(crate) fn read(port: PortKind, body: &[u8]) -> Result<Handshake, DecodeError> {
        let Some((fixed, mut rest)) = body.split_first_chunk::<HELLO_BYTES>() else {
            return Err(DecodeError::ShortHello(body.len()));
        };
        if fixed[..4] != MAGIC {
            return Err(DecodeError::Magic);
        }
        let version = u16::from_be_bytes([fixed[4], fixed[5]]);
        if version < PROTOCOL_VERSION_OLDEST {
            return Err(DecodeError::Version(version));
        }
        if PortKind::from_code(fixed[6]) != Some(port) {
            return Err(DecodeError::Port(fixed[6]));
        }
        let word = |at: usize| u64::from_be_bytes(core::array::from_fn(|index| fixed[at + index]));
        let mut handshake = Handshake::new(Hello {
            sender: ServerId(word(8)),
            storage: word(16),
            recipient: ServerId(word(24)),
            port,
        });
        handshake.members_sum = take(&mut rest).map(|sum| MembersSum(u32::from_be_bytes(sum)));
        if take(&mut rest) == Some([DISK_IS_NEW]) {
            handshake.mark = DiskMark::New;
        }
        if version >= 4 {
            handshake.members_version = take(&mut rest).map(u64::from_be_bytes);
            let address = take_text(&mut rest).ok_or(DecodeError::Payload("handshake"))?;
            handshake.former_address = (!address.is_empty()).then(|| address.into());
        }
        handshake.reads_heartbeats = version >= 5 && handshake.members_version.is_some();
        if version >= 6
            && let Ok(((process, history), rest)) = postcard::take_from_bytes(rest)
        {
            (handshake.process, handshake.history) = (Some(process), history);
            handshake.reads_batches = version >= 7;
            if version >= 8
                && let Ok((sum, rest)) = postcard::take_from_bytes(rest)
            {
                handshake.quorum_sum = Some(sum);
                handshake.data_size = postcard::from_bytes(rest).ok().filter(|_| version >= 9);
                handshake.reads_allowance = version >= 10;
            }
        }
        Ok(handshake)
    }
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    let length = u16::try_from(text.len()).expect("it is bounded");
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(text.as_bytes());
}

/// The next text field, which is empty if it is absent. `None` if it is malformed.
fn take_text<'b>(bytes: &mut &'b [u8]) -> Option<&'b str> {
    let length = take(bytes).map_or(0, |length| u16::from_be_bytes(length).into());
    let (text, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    core::str::from_utf8(text)
        .ok()
        .filter(|_| length <= Handshake::ADDRESS_BYTES_MAX)
}

/// The next field. If the handshake ends before or inside it, all later fields are absent too.
fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (field, rest) = core::mem::take(bytes).split_first_chunk()?;
    *bytes = rest;
    Some(*field)
}
