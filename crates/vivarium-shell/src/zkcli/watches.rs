//! Watches that commands set.

use futures::StreamExt;
use vivarium_client::Watch;

/// Keeps a watch for the rest of the session. The shell shows its events.
pub(crate) fn keep(mut watch: Watch) {
    tokio::spawn(async move { while watch.next().await.is_some() {} });
}
