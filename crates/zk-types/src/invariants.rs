//! The notation for invariants that are too costly for a server to check. The simulator does.

/// Whether to run the assertions that would slow a server down. True in debug builds, in tests, and
/// in every build of the simulator.
///
/// Use this in place of `debug_assert!`. The workspace's test profile turns debug assertions off in
/// most crates, for speed, and keeps them on in this one.
#[doc(hidden)]
pub const EXPENSIVE_ASSERTIONS: bool = cfg!(any(debug_assertions, mutants));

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
