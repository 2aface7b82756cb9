//! A single request that interferes with a recipe's znodes, as another program might.

use client_core::{ClientError, ClientRequest, Response};
use recipes::{Ask, Input, Output, Recipe};

/// A request that is sent once, whatever the answer.
#[derive(Clone, Debug)]
pub(super) struct SingleRequest {
    pub(super) request: ClientRequest,
    pub(super) answer: Option<Result<Response, ClientError>>,
    is_sent: bool,
}

impl SingleRequest {
    pub(super) fn new(request: ClientRequest) -> SingleRequest {
        SingleRequest {
            request,
            answer: None,
            is_sent: false,
        }
    }
}

impl Recipe for SingleRequest {
    fn handle(&mut self, input: Input<'_>) {
        if let Input::Answer { result, .. } = input {
            self.answer = Some(result);
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        let was_sent = std::mem::replace(&mut self.is_sent, true);
        (!was_sent).then(|| Output::Request {
            ask: Ask(0),
            request: self.request.clone(),
        })
    }

    fn is_over(&self) -> bool {
        self.answer.is_some()
    }
}

/// The deletion of any version of a node.
pub(super) fn deletion(path: &str) -> ClientRequest {
    let (path, version) = (path.to_owned(), None);
    ClientRequest::Delete { path, version }
}
