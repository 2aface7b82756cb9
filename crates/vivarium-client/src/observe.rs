//! Request spans and metrics, for the features `tracing` and `metrics`.

use crate::driver::Answer;
use client_core::ClientRequest;

/// Awaits a request's reply inside a tracing span, and records its latency and errors.
pub(crate) async fn observe(
    operation: &'static str,
    path: &str,
    answer: impl Future<Output = Answer>,
) -> Answer {
    #[cfg(feature = "metrics")]
    let started = crate::runtime::now();
    #[cfg(feature = "tracing")]
    let answer = {
        let span = tracing::debug_span!("zookeeper", operation, path);
        tracing::Instrument::instrument(answer, span)
    };
    let answer = answer.await;
    #[cfg(feature = "metrics")]
    {
        let seconds = (crate::runtime::now() - started).as_secs_f64();
        metrics::histogram!("zookeeper_client_request_seconds", "operation" => operation)
            .record(seconds);
        if answer.result.is_err() {
            metrics::counter!("zookeeper_client_errors_total", "operation" => operation)
                .increment(1);
        }
    }
    // The arguments are unused without the features.
    let _ = (operation, path);
    answer
}

/// The operation and the path of a request, as the methods of the client name them.
pub(crate) fn operation_and_path(request: &ClientRequest) -> (&'static str, &str) {
    match request {
        ClientRequest::Create(create) => ("create", &create.path),
        ClientRequest::Delete { path, .. } => ("delete", path),
        ClientRequest::Exists { path, .. } => ("exists", path),
        ClientRequest::GetData { path, .. } => ("get_data", path),
        ClientRequest::SetData { path, .. } => ("set_data", path),
        ClientRequest::GetChildren { path, .. } => ("get_children", path),
        ClientRequest::GetChildrenPage { path, .. } => ("get_children_page", path),
        ClientRequest::ServerFeatures => ("features", ""),
        ClientRequest::GetAcl { path } | ClientRequest::GetParentAcl { path } => ("get_acl", path),
        ClientRequest::SetAcl { path, .. } => ("set_acl", path),
        ClientRequest::Sync { path } => ("sync", path),
        ClientRequest::Multi(_) | ClientRequest::GuardedWrite { .. } => ("multi", ""),
        ClientRequest::MultiRead(_) => ("multi_read", ""),
        ClientRequest::AddWatch { path, .. } => ("add_watch", path),
        ClientRequest::RemoveWatches { path, .. } => ("remove_watches", path),
        ClientRequest::CheckWatches { path, .. } => ("check_watches", path),
        ClientRequest::GetEphemerals { prefix } => ("get_ephemerals", prefix),
        ClientRequest::GetAllChildrenNumber { path } => ("get_all_children_number", path),
        ClientRequest::WhoAmI => ("who_am_i", ""),
        ClientRequest::Reconfig { .. } => ("reconfig", ""),
    }
}
