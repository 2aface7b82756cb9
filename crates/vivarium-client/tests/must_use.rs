//! The compiler reports a value that releases something, and is dropped at once.
#![deny(unfulfilled_lint_expectations)]

use vivarium_client::recipes::{
    CachedTree, Delivery, Inside, KeptNode, Lease, LockGuard, Membership,
};
use vivarium_client::{BlockingClient, Client, Events, Node, SessionLease, Watch};

/// Compiles only if discarding a value of each type is reported.
macro_rules! must_be_used {
    ($($guard:ty),* $(,)?) => {$(
        const _: fn(fn() -> Option<$guard>) -> Option<()> = {
            #[expect(unused_must_use, reason = "this is the test")]
            fn discard(acquire: fn() -> Option<$guard>) -> Option<()> {
                acquire()?;
                None
            }
            discard
        };
    )*};
}

must_be_used!(
    BlockingClient,
    CachedTree,
    Client,
    Delivery,
    Events,
    Inside,
    KeptNode,
    Lease,
    LockGuard,
    Membership,
    SessionLease,
    (Node, Watch),
);
#[cfg(feature = "json")]
must_be_used!(vivarium_client::recipes::Registration);
