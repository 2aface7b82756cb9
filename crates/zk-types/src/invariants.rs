//! The notation for invariants that are too costly for a server to check. The simulator does.

/// Descriptions of the invariants that do not hold.
#[doc(hidden)]
pub type Violated = alloc::vec::Vec<&'static str>;

/// Adds the description of each false condition to a [`Violated`].
#[doc(hidden)]
#[macro_export]
macro_rules! invariants {
    ($violated:ident; $($description:literal => $holds:expr,)+) => {$(
        let holds: bool = $holds;
        if !holds {
            $violated.push($description);
        }
    )+};
}
