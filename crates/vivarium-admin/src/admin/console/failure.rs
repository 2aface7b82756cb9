//! The errors of console requests, and helpers that read query parameters.

use crate::admin::answer;
use crate::admin::json::{Fields, field};
use crate::http::{Request, Response};
use crate::server_handle::Unavailable;
use vivarium_client::Error;
use zk_types::ErrorCode;

pub(super) type Outcome<T = Fields> = Result<T, Failure>;

#[derive(Debug)]
pub(super) struct Failure {
    status: u16,
    message: String,
    /// ZooKeeper's error code, which lets the web page distinguish a missing znode from a conflict.
    code: Option<ErrorCode>,
}

impl Failure {
    pub(super) fn new(status: u16, message: impl Into<String>) -> Failure {
        Failure {
            status,
            message: message.into(),
            code: None,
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

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure {
            code: error.code(),
            ..Failure::new(400, error.to_string())
        }
    }
}

impl From<Failure> for Response {
    fn from(failure: Failure) -> Response {
        let code = failure.code.map(ErrorCode::code);
        let fields = vec![field("error", failure.message), field("code", code)];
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
