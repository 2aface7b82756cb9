//! Optimistic read-modify-write.

use super::{Client, Node, node};
use crate::error::Error;
use crate::runtime::paced;
use client_core::ClientRequest;
use futures::future::join;
use recipes::retries::conflict_delay;
use zk_types::{ErrorCode, Stat};

impl Client {
    /// Replaces a node's data with `change(data)`. If another client changes the node in the
    /// meantime, `change` is called again with the new data.
    ///
    /// # Errors
    /// See [`Error`]. After [`Error::is_outcome_unknown`] the change may have been made: read the
    /// node before another try.
    pub async fn update(
        &self,
        path: &str,
        mut change: impl FnMut(&[u8]) -> Vec<u8>,
    ) -> Result<Stat, Error> {
        let runtime = self.runtime();
        let (mut read_ahead, mut conflicts) = (None, 0_u32);
        loop {
            let current = match read_ahead {
                Some(current) => current,
                None => self.get_for_update(path).await?,
            };
            let (data, sent) = (change(&current.data), runtime.now());
            let write = self.set_data(path, &data, Some(current.stat.version));
            // `change` runs in the caller's future, so updates cannot queue. Instead, every other
            // attempt has a read right behind it. If it fails, the next is a round trip ahead of
            // the winner, who would otherwise win again and again.
            let reads_ahead = conflicts % 2 == 1;
            let read = async {
                let (path, watch) = (path.to_owned(), None);
                reads_ahead.then(|| self.perform(ClientRequest::GetData { path, watch }))
            };
            let read = match join(write, read).await {
                (Err(error), read) if error.code() == Some(ErrorCode::BadVersion) => read,
                (outcome, _) => return outcome,
            };
            conflicts += 1;
            read_ahead = None;
            if let Some(read) = read {
                read_ahead = paced(read).await.result.ok().map(node);
            } else if conflicts > 1 {
                let delay =
                    conflict_delay(conflicts, runtime.now() - sent, runtime.random_seed()[0]);
                runtime.sleep(delay).await;
            }
        }
    }

    /// Stale data only fails the write's version check, but a stale refusal would skip the write.
    async fn get_for_update(&self, path: &str) -> Result<Node, Error> {
        match self.get_data(path).await {
            Err(error) if matches!(error.code(), Some(ErrorCode::NoNode | ErrorCode::NoAuth)) => {
                self.catch_up(path).await?;
                self.get_data(path).await
            }
            read => read,
        }
    }
}
