//! The reply that a request states, and the names of errors in replies.

use super::layout::{begins_with, parts, with_single_spaces};
use client_core::{ClientError, PartError};
use core::fmt;
use zk_types::ErrorCode;

const NO_REPLY: &str = "no reply";

/// The beginning of the reply that a request must get before the faults end, or `no reply`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatedReply(String);

impl StatedReply {
    pub(super) fn new(text: &str) -> Self {
        StatedReply(with_single_spaces(text))
    }

    /// `reply` is the transcript's text after `-> `, or `None` if none came before the faults ended.
    pub fn matches(&self, reply: Option<&str>) -> bool {
        match reply {
            Some(reply) => reply_begins_with(&with_single_spaces(reply), &self.0),
            None => self.0 == NO_REPLY,
        }
    }
}

impl fmt::Display for StatedReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Each part of a multi may be cut short, so that no file needs to quote an error's message.
pub(super) fn reply_begins_with(reply: &str, beginning: &str) -> bool {
    let (seen, stated) = (parts(reply), parts(beginning));
    let unnamed = Vec::from_iter(seen.iter().copied().map(without_error_name));
    begins_with(reply, beginning)
        || begins_with(&unnamed.join(" ; "), beginning)
        || stated.len() <= seen.len()
            && seen
                .iter()
                .zip(stated)
                .all(|(seen, stated)| begins_with(seen, stated))
}

/// The files of earlier releases expect `error: MESSAGE`.
fn without_error_name(part: &str) -> String {
    match part
        .strip_prefix("error ")
        .and_then(|it| it.split_once(':'))
    {
        Some((_, message)) => format!("error:{message}"),
        None => part.to_owned(),
    }
}

/// ZooKeeper's name for an error, or the client's own if ZooKeeper has none.
pub fn error_name(error: ClientError) -> String {
    let name = match error {
        ClientError::Server(code) => return format!("{code:?}"),
        ClientError::Path(_) => "BadArguments",
        ClientError::SessionExpired => "SessionExpired",
        ClientError::AuthFailed => "AuthFailed",
        ClientError::ConnectionLoss => "ConnectionLoss",
        ClientError::Closed => "Closed",
        ClientError::TooLong { .. } => "TooLong",
        ClientError::TooManyRequests { .. } => "TooManyRequests",
        ClientError::UnknownCode(_) => "UnknownCode",
    };
    name.to_owned()
}

/// The name of the error of one part of a multi.
pub fn part_error_name(error: PartError) -> String {
    match error {
        PartError::RolledBack => "RolledBack".to_owned(),
        PartError::Failed(code) => error_name(ClientError::Server(code)),
    }
}

pub(super) fn is_error_name(word: &str) -> bool {
    let without_code = [
        "ConnectionLoss",
        "Closed",
        "TooLong",
        "TooManyRequests",
        "UnknownCode",
        "RolledBack",
    ];
    without_code.contains(&word)
        || ErrorCode::ALL
            .iter()
            .any(|code| error_name(ClientError::Server(*code)) == word)
}
