//! Reads Apache ZooKeeper's snapshot files: a header, sessions, ACLs (`access`), nodes and optional
//! trailers (`Seals`).
//!
//! Source: `operations.md` §5.3.

mod parts;
mod writer;

pub use parts::{Part, Parts};
pub use writer::SnapshotWriter;

use crate::{Damage, Fault};
use adler2::Adler32;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use jute::{DecodeError, Reader};
use zk_types::{Acl, Perms, SessionId, StoredStat, WallTime, ZnodePath, Zxid};

pub(crate) const MAGIC: i32 = 0x5A4B_534E;
pub(crate) const VERSION: i32 = 2;

/// The number of the open ACL (`world:anyone`), which is never in the ACL table.
pub const OPEN_ACCESS: i64 = -1;

/// The terminator after the last node, and after each checksum.
const END: &str = "/";

/// The length of a *seal*: the checksum and terminator after each section.
const SEAL_BYTES: usize = 13;
/// The length of the last-zxid section, including its seal.
const LAST_ZXID_BYTES: usize = 8 + SEAL_BYTES;

/// From this version on, the digest is a number and not text.
const DIGEST_VERSION: i32 = 2;

/// The sections before the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Head {
    /// The sessions, with their timeouts in milliseconds.
    pub sessions: Vec<(SessionId, i32)>,
    /// The ACLs of the nodes.
    pub access: AccessLists,
}

/// ACLs by the numbers that nodes refer to.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct AccessLists(BTreeMap<i64, Vec<Acl>>);

impl AccessLists {
    /// Adds an ACL under its number.
    pub fn insert(&mut self, number: i64, list: Vec<Acl>) {
        self.0.insert(number, list);
    }

    /// The ACL with this number. It may be missing for a node that was created while Apache wrote
    /// the snapshot; the log then has it.
    pub fn get(&self, number: i64) -> Option<Cow<'_, [Acl]>> {
        if number == OPEN_ACCESS {
            return Some(Cow::Owned(Acl::open().to_vec()));
        }
        self.0.get(&number).map(|list| Cow::Borrowed(&**list))
    }
}

/// A node of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Node<'a> {
    /// Its validated path.
    pub path: Cow<'a, str>,
    /// Its data.
    pub data: Option<&'a [u8]>,
    /// The number of its ACL.
    pub access: i64,
    /// Its metadata.
    pub stat: StoredStat,
}

/// The optional sections after the nodes. Older releases write neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Seals {
    /// A zxid, and the tree's version 2 digest at that zxid.
    pub digest: Option<(Zxid, u64)>,
    /// The last transaction when the snapshot was complete.
    pub last_zxid: Option<Zxid>,
}

/// The nodes of a snapshot, parents first. The checksum follows the last node, so trust them only
/// once [`Nodes::finish`] succeeds.
#[derive(Clone, Debug)]
pub struct Nodes<'a> {
    input: Input<'a>,
    state: State,
    /// Where the last complete node ends in the input.
    complete: usize,
}

/// The state of [`Nodes`] between two pieces of a file.
#[derive(Clone)]
pub struct PausedNodes {
    start: usize,
    checksum: Adler32,
}

impl PausedNodes {
    /// Continues with the bytes after those that were consumed.
    pub fn resume(self, rest: &[u8]) -> Nodes<'_> {
        Nodes {
            input: Input::new(rest, self),
            state: State::Reading,
            complete: 0,
        }
    }
}

impl core::fmt::Debug for PausedNodes {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "PausedNodes(at {})", self.start)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Reading,
    Ended,
    Failed(Damage),
}

/// Starts to read a snapshot from the contents of an uncompressed file. To pass it in pieces, see
/// [`Nodes::pause`].
///
/// # Errors
/// When the file is not a snapshot, or is corrupt before the first node.
pub fn read_snapshot(file: &[u8]) -> Result<(Head, Nodes<'_>), Damage> {
    let (start, checksum) = (0, Adler32::new());
    let mut input = Input::new(file, PausedNodes { start, checksum });
    if !file.starts_with(&MAGIC.to_be_bytes()) {
        let expected = "snapshot";
        return Err(Damage::at(0, Fault::Magic { expected }));
    }
    input.read(|reader| {
        reader.int("magic")?;
        let version = reader.int("version")?;
        if version != VERSION {
            return Err(Fault::Version(version));
        }
        reader.long("dbid")?;
        Ok(())
    })?;
    let sessions = input.read(|reader| {
        let sessions = reader.vector("sessions", |reader| {
            Ok((SessionId(reader.long("id")?), reader.int("timeout")?))
        })?;
        Ok(sessions.unwrap_or_default())
    })?;
    let access = input.read(|reader| {
        let lists = reader.vector("access lists", |reader| {
            Ok((reader.long("number")?, read_access_list(reader)?))
        })?;
        Ok(lists.unwrap_or_default().into_iter().collect())
    })?;
    let head = Head {
        sessions,
        access: AccessLists(access),
    };
    let (state, complete) = (State::Reading, input.offset());
    Ok((
        head,
        Nodes {
            input,
            state,
            complete,
        },
    ))
}

fn read_access_list(reader: &mut Reader<'_>) -> Result<Vec<Acl>, DecodeError> {
    let list = reader.vector("access list", |reader| {
        Ok(Acl {
            perms: Perms(reader.int("perms")?),
            scheme: read_text(reader, "scheme")?.into_owned(),
            id: read_text(reader, "id")?.into_owned(),
        })
    })?;
    Ok(list.unwrap_or_default())
}

fn read_text<'a>(
    reader: &mut Reader<'a>,
    field: &'static str,
) -> Result<Cow<'a, str>, DecodeError> {
    reader.ustring(field)?.ok_or(DecodeError::Null { field })
}

impl<'a> Nodes<'a> {
    fn read(&mut self) -> Result<Option<Node<'a>>, Damage> {
        let start = self.input.offset();
        let node = self.input.read(|reader| Ok(read_node(reader)?))?;
        if let Some(node) = &node {
            ZnodePath::validate(&node.path)
                .map_err(|why| self.input.damage(start, Fault::Path(why)))?;
            self.complete = self.input.offset();
        }
        Ok(node)
    }

    /// Where the next node begins in the file.
    pub fn offset(&self) -> u64 {
        u64::try_from(self.input.start + self.input.offset()).unwrap_or(u64::MAX)
    }

    /// Stops after the last complete node, and returns how many bytes of the input are consumed. Call
    /// this if the input is not the end of the file: an error may then only mean that a node is cut off.
    pub fn pause(mut self) -> (usize, PausedNodes) {
        let Input {
            file,
            start,
            checksum,
            ..
        } = &mut self.input;
        checksum.write_slice(&file[..self.complete]);
        let (start, checksum) = (*start + self.complete, *checksum);
        (self.complete, PausedNodes { start, checksum })
    }

    /// Reads any remaining nodes, and verifies the rest of the file.
    ///
    /// # Errors
    /// When any part of the file is corrupt.
    pub fn finish(mut self) -> Result<Seals, Damage> {
        for node in self.by_ref() {
            node?;
        }
        if let State::Failed(damage) = self.state {
            return Err(damage);
        }
        self.input.check_seal()?;
        let mut seals = Seals::default();
        // The trailing sections are untagged and optional, so their length identifies them. Ignore
        // anything that later releases add after them.
        if self.input.reader.remaining() > LAST_ZXID_BYTES {
            seals.digest = self.input.read(read_digest)?;
            self.input.check_seal()?;
        }
        if self.input.reader.remaining() > 0 {
            let zxid = self
                .input
                .read(|reader| Ok(reader.long("lastProcessedZxid")?))?;
            self.input.check_seal()?;
            seals.last_zxid = Some(Zxid(zxid.cast_unsigned()));
        }
        Ok(seals)
    }
}

impl<'a> Iterator for Nodes<'a> {
    type Item = Result<Node<'a>, Damage>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.state != State::Reading {
            return None;
        }
        let read = self.read();
        match read {
            Ok(Some(_)) => {}
            Ok(None) => self.state = State::Ended,
            Err(damage) => self.state = State::Failed(damage),
        }
        read.transpose()
    }
}

/// The next node, or `None` for the end of the nodes.
fn read_node<'a>(reader: &mut Reader<'a>) -> Result<Option<Node<'a>>, DecodeError> {
    let path = read_text(reader, "path")?;
    if path == END {
        return Ok(None);
    }
    let path = if path.is_empty() {
        Cow::Borrowed("/")
    } else {
        path
    };
    Ok(Some(Node {
        path,
        data: reader.buffer("data")?,
        access: reader.long("access list")?,
        stat: read_stat(reader)?,
    }))
}

fn read_stat(reader: &mut Reader<'_>) -> Result<StoredStat, DecodeError> {
    let zxid = |reader: &mut Reader<'_>, field| Ok(Zxid(reader.long(field)?.cast_unsigned()));
    Ok(StoredStat {
        czxid: zxid(reader, "czxid")?,
        mzxid: zxid(reader, "mzxid")?,
        ctime: WallTime(reader.long("ctime")?),
        mtime: WallTime(reader.long("mtime")?),
        version: reader.int("version")?,
        cversion: reader.int("cversion")?,
        aversion: reader.int("aversion")?,
        owner: reader.long("ephemeralOwner")?,
        pzxid: zxid(reader, "pzxid")?,
    })
}

/// The digest and its zxid. `None` for version 1, which is another algorithm, and for zxid 0, which
/// Apache writes if the digest is unknown.
fn read_digest(reader: &mut Reader<'_>) -> Result<Option<(Zxid, u64)>, Fault> {
    let zxid = Zxid(reader.long("zxid")?.cast_unsigned());
    if reader.int("digestVersion")? < DIGEST_VERSION {
        reader.ustring("digest")?;
        return Ok(None);
    }
    let digest = reader.long("digest")?.cast_unsigned();
    Ok((zxid != Zxid::ZERO).then_some((zxid, digest)))
}

/// A cursor in a file, with a running checksum.
#[derive(Clone)]
struct Input<'a> {
    file: &'a [u8],
    /// The offset of `file` in the whole file.
    start: usize,
    reader: Reader<'a>,
    /// How many bytes are in the checksum.
    summed: usize,
    checksum: Adler32,
}

impl<'a> Input<'a> {
    fn new(file: &'a [u8], PausedNodes { start, checksum }: PausedNodes) -> Self {
        let reader = Reader::new(file, start + file.len());
        Input {
            file,
            start,
            reader,
            summed: 0,
            checksum,
        }
    }

    fn damage(&self, offset: usize, fault: Fault) -> Damage {
        Damage::at(self.start + offset, fault)
    }

    fn offset(&self) -> usize {
        self.file.len() - self.reader.remaining()
    }

    /// Runs a decoder, and reports any error at its start offset.
    fn read<T>(
        &mut self,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, Fault>,
    ) -> Result<T, Damage> {
        let start = self.offset();
        read(&mut self.reader).map_err(|fault| self.damage(start, fault))
    }

    /// Verifies the checksum of all preceding bytes, and the terminator after it.
    fn check_seal(&mut self) -> Result<(), Damage> {
        let start = self.offset();
        self.checksum.write_slice(&self.file[self.summed..start]);
        self.summed = start;
        let sum = i64::from(self.checksum.checksum());
        self.read(|reader| {
            let is_valid = reader.long("checksum")? == sum && read_text(reader, "end")? == END;
            is_valid.ok_or(Fault::Checksum)
        })
    }
}

impl core::fmt::Debug for Input<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Input(at {} of {})", self.offset(), self.file.len())
    }
}
