//! Connection statistics for admin commands.

use crate::api::Reading;
use core::net::IpAddr;
use server_metrics::ConnectionShown;
use zk_types::{SessionId, WallTime};

/// A client connection's statistics, as in `cons`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientConnection {
    /// The address of the client.
    pub ip: IpAddr,
    /// The port of the client.
    pub port: u16,
    /// The session; `None` before the client has a session.
    pub session: Option<SessionId>,
    /// The timeout of the session in milliseconds.
    pub timeout_ms: i32,
    /// When the client connected.
    pub accepted: WallTime,
    /// Whether the client uses TLS.
    pub is_encrypted: bool,
    /// Whether the server reads from the connection.
    pub reading: Reading,
    /// The number of frames received.
    pub received: u64,
    /// Answers and events that were sent.
    pub sent: u64,
    /// Requests without an answer.
    pub queued: usize,
    /// The last answered operation, in the four letters of `cons`; `NA` for none.
    pub last_operation: &'static str,
    /// The xid of the last request, −1 for none.
    pub last_cxid: i32,
    /// The zxid in the answer, −1 for none.
    pub last_zxid: i64,
    /// When the answer was given, in milliseconds of the server's own clock.
    pub last_answer_ms: u64,
    /// Request latency in milliseconds: last, minimum, mean and maximum.
    pub latency_ms: [u64; 4],
}

impl ClientConnection {
    pub(crate) fn new(shown: &ConnectionShown) -> ClientConnection {
        let (answers, latency) = (&shown.answers, &shown.answers.latency);
        ClientConnection {
            ip: shown.ip,
            port: shown.port,
            session: shown.session,
            timeout_ms: shown.timeout_ms,
            accepted: shown.accepted,
            is_encrypted: shown.is_encrypted,
            reading: if shown.is_reading {
                Reading::Resumed
            } else {
                Reading::Paused
            },
            received: shown.received,
            sent: answers.sent,
            queued: shown.queued,
            last_operation: answers.last_op,
            last_cxid: answers.last_cxid,
            last_zxid: answers.last_zxid,
            last_answer_ms: answers.last_at.as_millis(),
            latency_ms: [
                latency.last_ms(),
                latency.min_ms(),
                latency.mean_ms(),
                latency.max_ms(),
            ],
        }
    }
}
