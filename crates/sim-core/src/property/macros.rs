//! The syntax of properties.

/// Proptest's macro of the same name, adapted to simulations. Import it by name, and it takes the
/// place of the one in `proptest::prelude`. When a case fails:
///
/// - An argument with `seed` in its name keeps its value. The others are shrunk, without a limit on
///   the number of runs.
/// - Faults are removed until the case passes without any single one of those that are left. That
///   applies to [`faults`](crate::faults), and to `run_with_faults` of `vivarium-sim`.
/// - The case is saved in the package's `proptest-regressions/`, and runs first from then on.
/// - The test panics once, with the timeline of the smallest failing run.
#[macro_export]
macro_rules! proptest {
    (#![proptest_config($config:expr)] $($(#[$meta:meta])* fn $name:ident($($arguments:tt)+) $body:block)*) => {
        $($(#[$meta])* fn $name() {
            $crate::proptest!(@parse $config, $body, [] $($arguments)+);
        })*
    };
    ($($(#[$meta:meta])* fn $name:ident($($arguments:tt)+) $body:block)*) => {
        $crate::proptest! {
            #![proptest_config(::core::default::Default::default())]
            $($(#[$meta])* fn $name($($arguments)+) $body)*
        }
    };
    (@parse $config:expr, $body:expr, [$(($pattern:pat, $strategy:expr))*]) => {
        $crate::internal::check(
            ::core::clone::Clone::clone(&$config),
            ::core::option_env!("CARGO_MANIFEST_DIR").unwrap_or("."),
            ::core::file!(),
            &|inputs| {
                let ($($pattern,)*) = ($(inputs.take(::core::stringify!($pattern), &$strategy)?,)*);
                let (): () = $body;
                ::core::result::Result::Ok(())
            },
        )
    };
    (@parse $config:expr, $body:expr, [$($done:tt)*] $pattern:pat in $strategy:expr $(, $($rest:tt)*)?) => {
        $crate::proptest!(@parse $config, $body, [$($done)* ($pattern, $strategy)] $($($rest)*)?)
    };
    (@parse $config:expr, $body:expr, [$($done:tt)*] $($word:ident)+ : $type:ty $(, $($rest:tt)*)?) => {
        $crate::proptest!(
            @parse $config, $body, [$($done)* ($($word)+, $crate::internal::any::<$type>())] $($($rest)*)?
        )
    };
    (|($($arguments:tt)+)| $body:expr) => {
        $crate::proptest!(@parse ::core::default::Default::default(), $body, [] $($arguments)+)
    };
    ($config:expr, |($($arguments:tt)+)| $body:expr) => {
        $crate::proptest!(@parse $config, $body, [] $($arguments)+)
    };
}
