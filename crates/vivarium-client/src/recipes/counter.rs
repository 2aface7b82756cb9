//! A distributed counter.

use super::acl::RecipeAcl;
use super::task::{RecipeHandle, Turn};
use super::{failed, token};
use crate::{Client, Error};
use client_core::ClientError;
use recipes::{Addition, Form, Sum};
use zk_types::{Acl, ErrorCode};

/// A shared counter. Each addition is applied exactly once, even if its reply is lost.
///
/// ```no_run
/// use vivarium_client::recipes::Counter;
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// let orders = Counter::new(client, "/app/orders");
/// println!("this is order {}", orders.add(1).await?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Counter {
    client: Client,
    path: String,
    form: Form,
    acl: RecipeAcl,
}

/// Why a counter was not read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CounterError {
    /// The request failed. After [`Error::is_outcome_unknown`] the addition may have been done.
    #[error(transparent)]
    Request(#[from] Error),
    /// The node's data is not a counter in this encoding.
    #[error("{0} does not contain a counter in the expected format")]
    NoNumber(String),
    /// The sum overflows the counter's encoding. Nothing was added.
    #[error("the counter {0} would overflow")]
    TooLarge(String),
}

impl Counter {
    /// The counter at `path`, shared with kazoo's `Counter`.
    pub fn new(client: &Client, path: &str) -> Counter {
        Counter::in_form(client, path, Form::Text)
    }

    /// The counter at `path`, shared with Curator's `SharedCount`, and kazoo's `Counter` with
    /// `support_curator=True`.
    pub fn shared_count(client: &Client, path: &str) -> Counter {
        Counter::in_form(client, path, Form::Int)
    }

    /// The counter at `path`, shared with Curator's `DistributedAtomicLong`.
    pub fn atomic_long(client: &Client, path: &str) -> Counter {
        Counter::in_form(client, path, Form::Long)
    }

    fn in_form(client: &Client, path: &str, form: Form) -> Counter {
        Counter {
            client: client.clone(),
            path: path.to_owned(),
            form,
            acl: RecipeAcl::new(client, path).writing(),
        }
    }

    /// Sets the ACL of the counter's znodes, in place of the [inherited](crate#acls) one.
    #[must_use]
    pub fn acl(mut self, acl: &[Acl]) -> Counter {
        self.acl.set(acl);
        self
    }

    /// The current value. An unused counter is zero.
    ///
    /// # Errors
    /// See [`CounterError`].
    pub async fn get(&self) -> Result<i64, CounterError> {
        let data = match self.client.get_data(&self.path).await {
            Ok(node) => node.data,
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        let number = self.form.read(&data);
        number.ok_or_else(|| CounterError::NoNumber(self.path.clone()))
    }

    /// Adds `by`, which may be negative, and returns the sum. The additions of a session take turns.
    /// Sessions compete, so a distant one may wait for as long as nearer ones keep adding.
    ///
    /// # Errors
    /// See [`CounterError`].
    pub async fn add(&self, by: i64) -> Result<i64, CounterError> {
        let (path, form, token) = (self.path.clone(), self.form, token());
        let addition = move |acl| Addition::new(&path, form, by, &token, acl);
        let (turn, stop) = (Turn::UntilItEnds, Addition::give_up);
        let mut recipe =
            RecipeHandle::start_creating(&self.client, &self.acl, turn, addition, stop);
        let sum = recipe.until(Addition::sum).await;
        recipe.detach();
        let cause = match sum {
            Some(Sum::Is(sum)) => return Ok(sum),
            Some(Sum::NoNumber) => return Err(CounterError::NoNumber(self.path.clone())),
            Some(Sum::TooLarge) => return Err(CounterError::TooLarge(self.path.clone())),
            Some(Sum::Failed(error)) => error,
            // The addition never began, or its runtime has ended.
            _ => recipe.refusal().unwrap_or(ClientError::ConnectionLoss),
        };
        Err(failed("add", &self.path, cause).into())
    }
}
