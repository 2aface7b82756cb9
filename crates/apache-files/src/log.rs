//! Reads and writes Apache ZooKeeper's transaction logs. A record is a checksum, a length, a
//! payload and an end byte.
//!
//! Source: `operations.md` §5.2.

use crate::{Damage, Fault};
use alloc::vec::Vec;
use jute::{DecodeError, Reader, Writer};
use zk_proto::{decode_txn, encode_txn};
use zk_types::{SessionId, Txn, TxnHeader, WallTime, Zxid};

pub(crate) const MAGIC: i32 = 0x5A4B_4C47;
pub(crate) const VERSION: i32 = 2;
const HEADER_BYTES: usize = 16;

/// Checksum and length before a record.
const PREFIX_BYTES: usize = 12;
/// The byte that ends each record.
pub(crate) const END: u8 = b'B';
/// Length of a transaction's header.
pub(crate) const TXN_HEADER_BYTES: usize = 32;

const DIGEST_BYTES: usize = 12;
/// The digest version that Vivarium also computes.
const DIGEST_VERSION: i32 = 2;

const CLOSE_SESSION: i32 = -11;

/// A transaction of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// Where it begins in the file.
    pub offset: u64,
    /// Session, zxid and time of the transaction.
    pub header: TxnHeader,
    /// The transaction.
    pub txn: Txn,
    /// The tree's digest after the transaction, if the log has one.
    pub digest: Option<u64>,
}

/// Reads the transactions of a log in order. The iterator ends after the first error.
#[derive(Clone, Debug)]
pub struct LogReader<'a> {
    /// The file without the zeros at its end.
    bytes: &'a [u8],
    /// The offset of `bytes` in the whole file.
    start: usize,
    at: usize,
    /// Where the last complete record ends in `bytes`.
    complete: usize,
    last: Zxid,
    torn: Option<Damage>,
}

/// The state of a [`LogReader`] between two pieces of a file.
#[derive(Clone, Copy, Debug)]
pub struct PausedLog {
    start: usize,
    last: Zxid,
}

impl PausedLog {
    /// Continues with the bytes after those that were consumed.
    pub fn resume(self, rest: &[u8]) -> LogReader<'_> {
        let used = rest.iter().rposition(|&byte| byte != 0);
        LogReader {
            bytes: &rest[..used.map_or(0, |last| last + 1)],
            start: self.start,
            at: 0,
            complete: 0,
            last: self.last,
            torn: None,
        }
    }
}

impl<'a> LogReader<'a> {
    /// A reader over the contents of a file. An empty file, which a crash may leave, is an empty log.
    /// To pass a file in pieces, see [`LogReader::pause`].
    ///
    /// # Errors
    /// When the magic number or the version is wrong.
    pub fn new(file: &'a [u8]) -> Result<Self, Damage> {
        let (start, last) = (0, Zxid::ZERO);
        let first = PausedLog { start, last }.resume(file);
        let (bytes, complete) = (first.bytes, HEADER_BYTES.min(file.len()));
        let log = |at, torn| LogReader {
            at,
            complete,
            torn,
            ..first
        };
        if bytes.is_empty() {
            return Ok(log(0, None));
        }
        let magic = MAGIC.to_be_bytes();
        if bytes.len() < magic.len() && magic.starts_with(bytes) {
            return Ok(log(bytes.len(), Some(Damage::at(0, Fault::Torn))));
        }
        if !bytes.starts_with(&magic) {
            let expected = "transaction log";
            return Err(Damage::at(0, Fault::Magic { expected }));
        }
        // The header ends in zeros, which were trimmed if no transaction follows.
        let mut version = [0; 4];
        let stated = bytes.get(4..).unwrap_or_default();
        let length = stated.len().min(4);
        version[..length].copy_from_slice(&stated[..length]);
        match i32::from_be_bytes(version) {
            VERSION => Ok(log(HEADER_BYTES.min(bytes.len()), None)),
            0 if bytes.len() == magic.len() => {
                Ok(log(bytes.len(), Some(Damage::at(0, Fault::Torn))))
            }
            other => Err(Damage::at(4, Fault::Version(other))),
        }
    }

    /// After iteration, the incomplete record at the end of the log, if any. A crash leaves such a
    /// record, whose write was never acknowledged.
    pub fn torn(&self) -> Option<Damage> {
        self.torn
    }

    /// Stops after the last complete record, and returns how many bytes of the input are consumed.
    /// Call this if the input has the file's header but not its end: an error may then only mean that
    /// a record is cut off.
    pub fn pause(self) -> (usize, PausedLog) {
        let (start, last) = (self.start + self.complete, self.last);
        (self.complete, PausedLog { start, last })
    }

    fn read(&mut self) -> Result<Option<Entry>, Damage> {
        if self.at >= self.bytes.len() {
            return Ok(None);
        }
        let start = self.at;
        let Some(payload) = payload_at(self.bytes, start, &mut { usize::MAX }) else {
            self.at = self.bytes.len();
            if self.has_later_transaction(start) {
                return Err(Damage::at(self.start + start, Fault::DamagedMiddle));
            }
            self.torn = Some(Damage::at(self.start + start, Fault::Torn));
            return Ok(None);
        };
        self.at = start + PREFIX_BYTES + payload.len() + 1;
        let (header, txn, digest) = read_transaction(payload).map_err(|fault| {
            self.at = self.bytes.len();
            Damage::at(self.start + start, fault)
        })?;
        (self.last, self.complete) = (self.last.max(header.zxid), self.at);
        Ok(Some(Entry {
            offset: u64::try_from(self.start + start).unwrap_or(u64::MAX),
            header,
            txn,
            digest,
        }))
    }

    /// Whether a valid later transaction follows the invalid record at `start`. Client data may
    /// imitate many records, so the search has a budget. If that runs out, it conservatively
    /// returns true.
    fn has_later_transaction(&self, start: usize) -> bool {
        let mut budget = self.bytes.len().saturating_mul(BUDGET_FACTOR);
        (start + 1..self.bytes.len()).any(|at| {
            let later = stated_zxid(self.bytes, at).is_some_and(|zxid| zxid > self.last);
            later && (payload_at(self.bytes, at, &mut budget).is_some() || budget == 0)
        })
    }
}

/// The search may checksum this many times the log's length.
const BUDGET_FACTOR: usize = 16;

impl Iterator for LogReader<'_> {
    type Item = Result<Entry, Damage>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// The payload of the valid record at an offset, if any. Deducts the checksummed bytes from
/// `budget`, and sets it to 0 if it is too small.
fn payload_at<'a>(bytes: &'a [u8], at: usize, budget: &mut usize) -> Option<&'a [u8]> {
    let reader = &mut Reader::new(bytes.get(at..)?, 0);
    let stated = reader.long("checksum").ok()?;
    let length = usize::try_from(reader.int("length").ok()?).ok()?;
    let payload = reader.take("payload", length).ok()?;
    if length < TXN_HEADER_BYTES || reader.byte("end").ok()? != END {
        return None;
    }
    let Some(left) = budget.checked_sub(length) else {
        *budget = 0;
        return None;
    };
    *budget = left;
    (stated == i64::from(adler2::adler32_slice(payload))).then_some(payload)
}

/// The zxid of the record that may begin at an offset.
fn stated_zxid(bytes: &[u8], at: usize) -> Option<Zxid> {
    // The checksum is an Adler-32 in a long, so its high half is zero. The session and cxid (12
    // bytes) precede the zxid.
    let checksum_high = bytes.get(at..at.checked_add(4)?)?;
    let zxid_offset = at.checked_add(PREFIX_BYTES + 12)?;
    let zxid = bytes.get(zxid_offset..)?.first_chunk()?;
    (checksum_high == [0; 4]).then_some(Zxid(u64::from_be_bytes(*zxid)))
}

/// Decodes a transaction from a log or from a leader: its header, its record and an optional tree
/// digest.
///
/// # Errors
/// When the bytes are not an Apache transaction.
pub fn read_transaction(payload: &[u8]) -> Result<(TxnHeader, Txn, Option<u64>), Fault> {
    let (record, digest) = match payload.split_last_chunk::<DIGEST_BYTES>() {
        Some((record, end)) if record.len() >= TXN_HEADER_BYTES => (record, read_digest(end)),
        Some(_) | None => (payload, None),
    };
    // No flag marks a digest. Assume one if the transaction decodes without those bytes.
    let (header, txn, digest) = match digest.map(|digest| (decode_record(record), digest)) {
        Some((Ok((header, txn)), digest)) => (header, txn, Some(digest)),
        Some((Err(_), _)) | None => {
            let (header, txn) = decode_record(payload)?;
            (header, txn, None)
        }
    };
    if is_keeper_txn(&txn) {
        return Err(Fault::ForeignTxn);
    }
    Ok((header, txn, digest))
}

fn read_digest(bytes: &[u8]) -> Option<u64> {
    let reader = &mut Reader::new(bytes, 0);
    let version = reader.int("version").ok()?;
    let digest = reader.long("treeDigest").ok()?;
    (version == DIGEST_VERSION).then_some(digest.cast_unsigned())
}

fn decode_record(bytes: &[u8]) -> Result<(TxnHeader, Txn), DecodeError> {
    let reader = &mut Reader::new(bytes, 0);
    let header = TxnHeader {
        session: SessionId(reader.long("clientId")?),
        cxid: reader.int("cxid")?,
        zxid: Zxid(reader.long("zxid")?.cast_unsigned()),
        time: WallTime(reader.long("time")?),
    };
    let code = reader.int("type")?;
    // The paths are missing before 3.6, and if `closeSessionTxn` is disabled.
    if code == CLOSE_SESSION && reader.remaining() == 0 {
        let paths = Vec::new();
        return Ok((header, Txn::CloseSession { paths }));
    }
    decode_txn(bytes)
}

/// Whether a transaction is one of ClickHouse Keeper's, which `zk-proto` decodes as well.
fn is_keeper_txn(txn: &Txn) -> bool {
    match txn {
        Txn::Multi(parts) => parts.iter().any(is_keeper_txn),
        Txn::Keeper(_) => true,
        Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Create(_)
        | Txn::Delete { .. }
        | Txn::DeleteContainer { .. }
        | Txn::SetData { .. }
        | Txn::SetAcl { .. }
        | Txn::Check { .. }
        | Txn::Error(_) => false,
    }
}

/// The inverse of [`read_transaction`].
///
/// # Panics
/// As [`encode_txn`].
pub fn write_transaction(header: &TxnHeader, txn: &Txn, digest: Option<u64>) -> Vec<u8> {
    let mut payload = Vec::new();
    encode_txn(header, txn, &mut payload);
    if let Some(digest) = digest {
        let mut writer = Writer::new(&mut payload);
        writer.int(DIGEST_VERSION);
        writer.long(digest.cast_signed());
    }
    payload
}

/// Writes a log.
#[derive(Clone, Debug)]
pub struct LogWriter {
    out: Vec<u8>,
}

impl LogWriter {
    /// Starts a log with its file header.
    pub fn new() -> LogWriter {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out);
        writer.int(MAGIC);
        writer.int(VERSION);
        writer.long(0); // dbid
        LogWriter { out }
    }

    /// Appends a transaction, and the digest of the tree after it.
    ///
    /// # Panics
    /// As [`encode_txn`].
    pub fn append(&mut self, header: &TxnHeader, txn: &Txn, digest: Option<u64>) {
        let payload = write_transaction(header, txn, digest);
        let mut writer = Writer::new(&mut self.out);
        writer.long(adler2::adler32_slice(&payload).into());
        writer.buffer(Some(&payload));
        writer.byte(END);
    }

    /// Returns the bytes written since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        core::mem::take(&mut self.out)
    }
}

impl Default for LogWriter {
    fn default() -> Self {
        LogWriter::new()
    }
}
