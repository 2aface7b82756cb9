//! The steps of a reconfiguration before it is proposed.

/// What a submission has already waited for. Only a reconfiguration waits, in this order.
#[derive(Clone, Copy)]
pub(super) enum Awaited {
    Nothing,
    /// For new servers to copy the data.
    Copies,
    /// For the answers to this round of pings, in its readiness check.
    Pings(u64),
}
