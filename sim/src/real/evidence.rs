//! The data collected from a run on real servers.

use super::Target;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use sim_environment::Micros;

/// The evidence of a run: the bytes between clients and servers, and the servers' logs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The kind of the servers.
    pub target: Target,
    /// The servers' tick.
    pub tick: Micros,
    /// The wall clock at time 0, in milliseconds since 1970.
    pub began_ms: i64,
    /// When the run ended.
    pub ended: Micros,
    /// The established connections of clients.
    pub conversations: Vec<Conversation>,
    /// The log files of each server.
    pub logs: Vec<Vec<LogFile>>,
    /// The leaders of epochs.
    #[serde(rename = "reigns")]
    pub leaders: Vec<Leadership>,
}

/// The bytes of one connection of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversation {
    /// Which client, from 0.
    pub client: usize,
    /// Which server, from 0.
    pub server: usize,
    /// Whether the connection lasted to the end, and the client had received all bytes.
    pub is_open: bool,
    /// In the order in which the client sent and received them.
    pub pieces: Vec<Chunk>,
}

/// Bytes as the client sent or received them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    /// A sequence number across all chunks of the run, taken before sending or after receiving.
    pub order: u64,
    /// Time since the start of the run.
    pub time: Micros,
    /// The sender.
    pub from: Sender,
    /// The bytes.
    pub bytes: Blob,
}

/// An end of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sender {
    /// The client.
    Client,
    /// The server.
    Server,
}

/// A file of a server's log directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    /// The name of the file, without directories.
    pub name: String,
    /// The contents of the file.
    pub bytes: Blob,
}

/// The leader of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The epoch.
    pub epoch: u32,
    /// The server, from 0.
    pub server: usize,
    /// The first time that the server was seen to lead; it may have led for a while.
    pub since: Micros,
}

/// Bytes, written down as hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Blob(pub Vec<u8>);

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&base16ct::lower::encode_string(&self.0))
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let digits = String::deserialize(deserializer)?;
        base16ct::mixed::decode_vec(digits)
            .map(Blob)
            .map_err(|_| de::Error::custom("expected pairs of hexadecimal digits"))
    }
}
