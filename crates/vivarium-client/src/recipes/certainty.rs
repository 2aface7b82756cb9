//! Asking the leader now and then, for whoever holds something.

use super::CROWDED;
use crate::Client;
use client_core::{ClientError, ConnectionState};
use futures::future::{AbortHandle, FutureExt, abortable};
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use zk_types::{ErrorCode, Instant};

/// The session of a holder, which stays certain as long as the leader answers.
///
/// Pings do not suffice. A server that has lost its leader answers them for a while, and meanwhile the leader may end the
/// session and another client may get the lock.
pub(super) struct Certainty {
    client: Client,
    asking: Option<AssertUnwindSafe<AbortHandle>>,
}

impl Certainty {
    pub(super) fn new(client: &Client) -> Certainty {
        Certainty {
            client: client.clone(),
            asking: None,
        }
    }

    /// Waits until the leader has answered lately, and from then on sees to it that the leader goes on answering.
    pub(super) async fn keep(&mut self) -> Result<(), ClientError> {
        let client = self.client.clone();
        renew(&client).await?;
        let (asking, handle) = abortable(async move {
            while !matches!(client.session().state, ConnectionState::Over(_)) {
                let (now, certain_until) = client.certainty();
                let pause = pause(now, certain_until, client.session().timeout);
                client.runtime().sleep(pause).await;
                // Without an answer the session soon counts as uncertain, and the holder need not know more.
                let _ = renew(&client).await;
            }
        });
        self.client.runtime().spawn(asking.map(drop));
        self.asking = Some(AssertUnwindSafe(handle));
        Ok(())
    }

    /// The time, and until when the session lives for certain.
    pub(super) fn now(&self) -> (Instant, Option<Instant>) {
        self.client.certainty()
    }
}

impl Drop for Certainty {
    fn drop(&mut self) {
        if let Some(asking) = &self.asking {
            asking.abort();
        }
    }
}

/// Asks the leader, unless it has just answered. A session may have thousands of holders, and one of them asks for all.
async fn renew(client: &Client) -> Result<(), ClientError> {
    let _turn = client.turn_to_ask().await;
    let ((now, certain_until), timeout) = (client.certainty(), client.session().timeout);
    let answered = *client.leader_answered();
    let is_recent = answered.is_some_and(|at| now.since(at) < timeout / ASKED_MAX);
    if is_old(now, certain_until, timeout) && !is_recent {
        hear_leader(client).await?;
        *client.leader_answered() = Some(client.certainty().0);
    }
    Ok(())
}

/// Whether at most half of the session timeout is certain.
fn is_old(now: Instant, certain_until: Option<Instant>, timeout: Duration) -> bool {
    certain_until.is_none_or(|until| until <= now + timeout / 2)
}

/// How long a holder may wait: until the certainty is old. An answer proves only what the server had heard a while
/// before, so after idle times it takes several answers until the certainty is fresh again.
fn pause(now: Instant, certain_until: Option<Instant>, timeout: Duration) -> Duration {
    let left = certain_until.map_or(Duration::ZERO, |until| until.since(now));
    left.saturating_sub(timeout / 2).max(timeout / ASKED_MAX)
}

/// How often the leader is asked within a session timeout, at most.
const ASKED_MAX: u32 = 24;

/// Waits for an answer of the leader, also while the client has too much else to ask.
pub(super) async fn hear_leader(client: &Client) -> Result<(), ClientError> {
    let client = client.repeating_reads();
    loop {
        match client.sync("/").await.map_err(|error| error.cause) {
            Err(
                ClientError::TooManyRequests { .. } | ClientError::Server(ErrorCode::ThrottledOp),
            ) => client.runtime().sleep(CROWDED).await,
            heard => return heard,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_to_anybody_serves_all_holders_for_a_while() {
        let timeout = Duration::from_secs(12);
        let asked = Instant::from_millis(5_000);
        let certain_until = Some(asked + timeout * 2 / 3);
        let second = Duration::from_secs(1);
        assert!(!is_old(asked + second, certain_until, timeout));
        assert!(is_old(asked + second * 2, certain_until, timeout));
        assert!(is_old(asked, None, timeout));
        assert_eq!(pause(asked, certain_until, timeout), second * 2);
        assert_eq!(
            pause(asked + second * 2, certain_until, timeout),
            second / 2
        );
    }
}
