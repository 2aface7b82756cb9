//! The errors of console requests, and helpers that read parameters and bodies.

use crate::admin::answer;
use crate::admin::json::{Fields, field};
use crate::http::{Body, Request, Response};
use crate::server_handle::Unavailable;
use zk_types::ErrorCode;

pub(super) type Outcome<T = Fields> = Result<T, Failure>;

#[derive(Debug)]
pub(super) struct Failure {
    status: u16,
    message: String,
    /// ZooKeeper's error code, which lets the web page distinguish a missing znode from a conflict.
    code: Option<ErrorCode>,
    /// Whether the request may have taken effect, or still may.
    is_outcome_unknown: bool,
}

impl Failure {
    pub(super) fn new(status: u16, message: impl Into<String>) -> Failure {
        Failure {
            status,
            message: message.into(),
            code: None,
            is_outcome_unknown: false,
        }
    }

    /// A request that the tree refused.
    pub(super) fn refused(code: ErrorCode, message: impl Into<String>) -> Failure {
        Failure {
            code: Some(code),
            ..Failure::new(400, message)
        }
    }

    /// A request without credentials. Its code makes the page offer to sign in.
    pub(super) fn signed_out(message: &str) -> Failure {
        Failure {
            code: Some(ErrorCode::NoAuth),
            ..Failure::new(401, message)
        }
    }

    /// A change that was sent, and neither confirmed nor refused.
    pub(super) fn unconfirmed() -> Failure {
        let message = "the outcome is unknown: the ensemble has not confirmed the change, \
                       but may have applied it, or still may";
        Failure {
            is_outcome_unknown: true,
            ..Failure::new(503, message)
        }
    }

    pub(super) fn is(&self, code: ErrorCode) -> bool {
        self.code == Some(code)
    }

    /// The failure of a read from the tree, which has only these two causes.
    pub(super) fn unreadable(code: ErrorCode) -> Failure {
        if code == ErrorCode::NoAuth {
            Failure::refused(code, "this znode is not world-readable; sign in to see it")
        } else {
            Failure::refused(ErrorCode::NoNode, "this znode does not exist")
        }
    }
}

impl From<Unavailable> for Failure {
    fn from(why: Unavailable) -> Failure {
        Failure::new(503, why.message())
    }
}

impl From<Failure> for Response {
    fn from(failure: Failure) -> Response {
        let code = failure.code.map(ErrorCode::code);
        let fields = vec![
            field("error", failure.message),
            field("code", code),
            field("is_outcome_unknown", failure.is_outcome_unknown),
        ];
        answer(failure.status, fields)
    }
}

/// A query parameter that must be present.
pub(super) fn required<'r>(request: &'r Request, name: &str) -> Outcome<&'r str> {
    let value = request.parameter(name);
    value.ok_or_else(|| Failure::new(400, format!("{name} is missing")))
}

/// A numeric query parameter that may be absent.
pub(super) fn number<T: std::str::FromStr>(request: &Request, name: &str) -> Outcome<Option<T>> {
    let parsed = request.parameter(name).map(str::parse).transpose();
    parsed.map_err(|_| Failure::new(400, format!("{name} must be a number")))
}

pub(super) async fn read_body(body: &mut Body, bytes_max: usize) -> Outcome<Vec<u8>> {
    let mut data = Vec::new();
    let bad_request = |error: std::io::Error| Failure::new(400, error.to_string());
    while let Some(part) = body.next().await.map_err(bad_request)? {
        data.extend_from_slice(&part);
        if data.len() > bytes_max {
            return Err(Failure::new(413, "the data is too long"));
        }
    }
    Ok(data)
}
