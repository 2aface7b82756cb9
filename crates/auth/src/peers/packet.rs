//! The packets of an exchange between servers. Source: `operations.md` §10.3.

use alloc::vec::Vec;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    InProgress,
    Done,
    Failed,
}

impl Status {
    fn number(self) -> i32 {
        match self {
            Status::InProgress => 0,
            Status::Done => 1,
            Status::Failed => -1,
        }
    }
}

/// Encodes the magic number, the status and the length-prefixed token.
pub(super) fn packet(status: Status, token: &[u8]) -> Vec<u8> {
    let length = i32::try_from(token.len()).expect("tokens are short");
    with_length(status, length, token)
}

/// The end of an exchange without a last token: Java writes −1 for a missing one.
pub(super) fn done_without_token() -> Vec<u8> {
    with_length(Status::Done, -1, b"")
}

fn with_length(status: Status, length: i32, token: &[u8]) -> Vec<u8> {
    let (status, length) = (status.number().to_be_bytes(), length.to_be_bytes());
    [&MAGIC[..], &status, &length, token].concat()
}

pub(super) struct Packet<'a> {
    pub(super) status: Status,
    pub(super) token: &'a [u8],
}

/// The first packet, `None` until all of its bytes have arrived.
pub(super) fn read(bytes: &[u8]) -> Result<Option<Packet<'_>>, ()> {
    let Some((head, rest)) = bytes.split_first_chunk::<HEAD_BYTES>() else {
        return Ok(None);
    };
    let number =
        |at: usize| i32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
    let status = match number(8) {
        0 => Status::InProgress,
        1 => Status::Done,
        -1 => Status::Failed,
        _ => return Err(()),
    };
    let length = usize::try_from(number(12).max(0)).map_err(|_| ())?;
    if length > TOKEN_BYTES_MAX {
        return Err(());
    }
    let token = rest.get(..length);
    Ok(token.map(|token| Packet { status, token }))
}

pub(super) const MAGIC: [u8; 8] = 0x5F24_3501_3501_EDCC_u64.to_be_bytes();
pub(super) const HEAD_BYTES: usize = 16;
/// An Active Directory ticket lists its principal's groups, in up to 48,000 bytes.
const TOKEN_BYTES_MAX: usize = 64 << 10;
