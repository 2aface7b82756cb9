//! The payload of a transaction record. See `docs/formats/node.md`.

use super::encoding::Encoding;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zk_types::Bytes;

/// The start of a payload in format 2. In format 1, the payload is a command in postcard.
const PREFIX: &[u8] = b"\xd9\xd9\xf7\xffzb\x02";

/// What precedes the command in format 2.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Header {
    /// The leader's wall clock, in milliseconds since the Unix epoch.
    pub(super) time_ms: u64,
    pub(super) sequence: Option<Sequence>,
    /// `None` if there is no command: the entry upgrades the format, or stands for a command that the leader cannot decode.
    pub(super) encoding: Option<Encoding>,
}

/// Identifies a command that its node may send more than once.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Sequence {
    /// A random number that the node drew at its start.
    #[serde(with = "postcard::fixint::be")]
    pub(super) sender: u64,
    pub(super) number: u64,
    /// How many earlier commands the node was waiting for. It has answered all before those.
    pub(super) waiting: u64,
}

/// A parsed payload.
pub(super) struct Entry<'b> {
    /// `None` in format 1.
    pub(super) header: Option<Header>,
    body: &'b [u8],
}

impl<'b> Entry<'b> {
    pub(super) fn encode(header: &Header, body: &[u8]) -> Bytes {
        let mut bytes = Vec::with_capacity(body.len() + 48);
        bytes.extend_from_slice(PREFIX);
        let mut bytes = postcard::to_extend(header, bytes).expect("a header is encodable");
        bytes.extend_from_slice(body);
        bytes.into()
    }

    pub(super) fn parse(payload: &'b [u8]) -> Result<Entry<'b>, String> {
        let Some(rest) = payload.strip_prefix(PREFIX) else {
            let (header, body) = (None, payload);
            return Ok(Entry { header, body });
        };
        let (header, body) = postcard::take_from_bytes(rest).map_err(|error| error.to_string())?;
        let header = Some(header);
        Ok(Entry { header, body })
    }

    pub(super) fn command<C: DeserializeOwned>(&self) -> Result<Option<C>, String> {
        let encoding = self
            .header
            .map_or(Some(Encoding::Postcard), |header| header.encoding);
        encoding
            .map(|encoding| encoding.decode(self.body))
            .transpose()
    }
}
