//! The way of a request from a handle to the driver, and of its answer back.

use super::Client;
use crate::driver::{Answer, Command, SetsWatch};
use crate::observe::{observe, operation_and_path};
use crate::runtime::paced;
use crate::{Error, Watch, below};
use client_core::{ClientError, ClientRequest, Response};
use recipes::retries::{RetryLimit, Shape};
use tokio::sync::oneshot;

impl Client {
    pub(super) async fn call(
        &self,
        operation: &'static str,
        path: &str,
        request: ClientRequest,
    ) -> Result<Response, Error> {
        let answer = self.exchange(request, SetsWatch::No);
        let answer = observe(operation, path, answer).await;
        answer.result.map_err(|cause| Error {
            operation,
            path: path.to_owned(),
            cause,
        })
    }

    pub(super) async fn call_and_watch(
        &self,
        operation: &'static str,
        path: &str,
        request: ClientRequest,
    ) -> Result<(Response, Watch), Error> {
        let answer = self.exchange(request, SetsWatch::Yes);
        let Answer { result, watch } = observe(operation, path, answer).await;
        match result {
            Ok(response) => Ok((response, watch.expect("a watch was asked for"))),
            Err(cause) => Err(Error {
                operation,
                path: path.to_owned(),
                cause,
            }),
        }
    }

    /// Sends any request at once, and only once, with the tracing and metrics of the public methods.
    /// The caller decides how the wait counts against its budget.
    pub(crate) fn perform(&self, request: ClientRequest) -> impl Future<Output = Answer> + use<> {
        let sets_watch = matches!(
            request,
            ClientRequest::Exists { watch: Some(_), .. }
                | ClientRequest::GetData { watch: Some(_), .. }
                | ClientRequest::GetChildren { watch: Some(_), .. }
                | ClientRequest::AddWatch { .. }
        );
        let listen = if sets_watch {
            SetsWatch::Yes
        } else {
            SetsWatch::No
        };
        let (operation, path) = operation_and_path(&request);
        let path = path.to_owned();
        let answer = self.send(request, listen);
        async move { observe(operation, &path, answer).await }
    }

    async fn exchange(&self, request: ClientRequest, listen: SetsWatch) -> Answer {
        if !(self.repeats_reads && request.is_read()) {
            return paced(self.send(request, listen)).await;
        }
        let (mut limit, shape) = (RetryLimit::default(), Shape::of(&request));
        loop {
            let answer = paced(self.send(request.clone(), listen)).await;
            if !matches!(answer.result, Err(ClientError::ConnectionLoss)) {
                return answer;
            }
            limit.on_result(shape, &answer.result);
            if let Err(error) = limit.check(shape) {
                return Answer::failed(error);
            }
        }
    }

    /// Dropping the future withdraws the request, unless it has been sent to a server.
    fn send(
        &self,
        mut request: ClientRequest,
        listen: SetsWatch,
    ) -> impl Future<Output = Answer> + use<> {
        let ((answer, answered), root) = (oneshot::channel(), self.root.clone());
        below::add_chroot(&root, &mut request);
        let is_queued = self.driver().send(Command::Request {
            request,
            listen,
            answer,
        });
        async move {
            let mut answer = match answered.await {
                Ok(answer) => answer,
                // The runtime has shut down, perhaps after the request was sent.
                Err(_) if is_queued => Answer::failed(ClientError::ConnectionLoss),
                Err(_) => Answer::failed(ClientError::Closed),
            };
            if let Ok(response) = &mut answer.result {
                below::strip_chroot(&root, response);
            }
            answer.watch = answer.watch.map(|watch| watch.below(&root));
            answer
        }
    }
}
