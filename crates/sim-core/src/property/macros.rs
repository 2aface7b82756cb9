//! The syntax of properties.

/// Proptest's macro of the same name, adapted to simulations. Import it by name, and it takes the
/// place of the one in `proptest::prelude`. When a case fails:
///
/// - An argument with `seed` in its name keeps its value. The others are shrunk, in at most 10,000
///   runs unless you set `max_shrink_iters`.
/// - Faults are removed until the case passes without any single one of those that are left. That
///   applies to [`faults`](crate::faults), and to `run_with_faults` of `vivarium-sim`.
/// - A smaller case counts only if it fails at the same assertion. The smallest is run several times,
///   and is called minimal only if it repeats exactly.
/// - The case is saved in the package's `proptest-regressions/`, and runs first from then on.
/// - The test panics once, with the timeline of the smallest failing run.
///
/// If all cases pass, the test still fails if it checked nothing in any of them:
///
/// - Commands, jobs or applications were added, and never ran; no application's request succeeded;
///   or a task of a `Cluster` had not returned.
/// - Faults were inflicted, and all were skipped. This needs at least eight cases.
/// - Histories were checked, and no call succeeded. This needs at least eight cases too.
///
/// Further cases run first if that may be chance. A case that returns early or is rejected never
/// counts against the test. Such a failure is neither shrunk nor saved.
///
/// With `fork` or `timeout`, the report is in the test's output, and a case that crashes or times
/// out is not shrunk. `result_cache` has no effect.
#[macro_export]
macro_rules! proptest {
    (#![proptest_config($config:expr)] $($(#[$meta:meta])* fn $name:ident($($arguments:tt)+) $body:block)*) => {
        $($(#[$meta])* fn $name() {
            let test = ::core::concat!(::core::module_path!(), "::", ::core::stringify!($name));
            $crate::proptest!(@parse ($config, ::core::option::Option::Some(test), [] $body) [] $($arguments)+);
        })*
    };
    ($($(#[$meta:meta])* fn $name:ident($($arguments:tt)+) $body:block)*) => {
        $crate::proptest! {
            #![proptest_config(::core::default::Default::default())]
            $($(#[$meta])* fn $name($($arguments)+) $body)*
        }
    };
    (@parse ($config:expr, $test:expr, [$($capture:tt)?] $body:expr) [$($done:tt)*]) => {
        $crate::internal::set_up($crate::internal::Config::clone(&$config), |config| {
            $crate::internal::check(
                config,
                &$crate::internal::Source {
                    package: ::core::option_env!("CARGO_MANIFEST_DIR").unwrap_or("."),
                    file: ::core::file!(),
                    test: $test,
                },
                &$crate::proptest!(@strategies $($done)*),
                $($capture)? |$crate::proptest!(@patterns $($done)*)| {
                    let (): () = $body;
                    $crate::internal::note_complete();
                    ::core::result::Result::Ok(())
                },
            );
            ::core::result::Result::Ok(())
        })
    };
    (@parse $head:tt [$($done:tt)*] $pattern:pat in $strategy:expr $(, $($rest:tt)*)?) => {
        $crate::proptest!(@parse $head [$($done)* ($pattern, $strategy)] $($($rest)*)?)
    };
    (@parse $head:tt $done:tt ($pattern:pat) : $type:ty $(, $($rest:tt)*)?) => {
        $crate::proptest!(@parse $head $done $pattern in $crate::internal::any::<$type>() $(, $($rest)*)?)
    };
    (@parse $head:tt $done:tt $($word:ident)+ : $($rest:tt)+) => {
        $crate::proptest!(@parse $head $done ($($word)+) : $($rest)+)
    };
    (@parse $head:tt $done:tt $pattern:tt : $($rest:tt)+) => {
        $crate::proptest!(@parse $head $done ($pattern) : $($rest)+)
    };
    (@parse $($rest:tt)*) => {
        ::core::compile_error!("write each argument as `pattern in strategy` or as `name: Type`")
    };
    (@strategies ($pattern:pat, $strategy:expr) $($rest:tt)*) => {
        (::core::stringify!($pattern), &$strategy, $crate::proptest!(@strategies $($rest)*))
    };
    (@patterns ($pattern:pat, $strategy:expr) $($rest:tt)*) => {
        ($pattern, $crate::proptest!(@patterns $($rest)*))
    };
    (@$list:ident) => { () };
    (|($($arguments:tt)+)| $body:expr) => {
        $crate::proptest!(::core::default::Default::default(), |($($arguments)+)| $body)
    };
    (move |($($arguments:tt)+)| $body:expr) => {
        $crate::proptest!(::core::default::Default::default(), move |($($arguments)+)| $body)
    };
    ($config:expr, |($($arguments:tt)+)| $body:expr) => {
        $crate::proptest!(@parse ($config, ::core::option::Option::None, [] $body) [] $($arguments)+)
    };
    ($config:expr, move |($($arguments:tt)+)| $body:expr) => {
        $crate::proptest!(@parse ($config, ::core::option::Option::None, [move] $body) [] $($arguments)+)
    };
}

#[cfg(test)]
mod tests {
    use proptest::collection::hash_set;
    use proptest::strategy::Strategy;
    use proptest::test_runner::{Config, basic_result_cache};
    use std::cell::Cell;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    crate::proptest! {
        #[test]
        fn arguments_are_written_as_in_proptest(
            count in 1..5, share in 0.0..1.0, _: u8, [a, b]: [u8; 2], ((c, _)): (u8, u8), mut d: u8,
        ) {
            d &= a & b & c;
            assert!(count < 5 && share < 1.0 && d <= a);
        }
    }

    #[test]
    fn a_strategy_may_borrow_and_a_closure_may_move() {
        let (names, own) = (["a".to_owned()], "a".to_owned());
        let (index, config) = ((0..1_usize).boxed(), &Config::with_cases(2));
        crate::proptest!(config, move |(name in index.prop_map(|it| &names[it]))| assert_eq!(*name, own));
    }

    #[test]
    fn a_strategy_may_use_the_question_mark() {
        let below =
            |end: &str| crate::proptest!(|(count in 0..end.parse::<u8>()?)| assert!(count < 7));
        below("7");
        let report = catch_unwind(|| below("seven")).unwrap_err();
        let report = report.downcast::<String>().unwrap();
        assert!(report.contains("invalid digit"), "{report}");
    }

    #[test]
    fn shrinking_ends_and_obeys_its_limit() {
        for (limit, runs_max, end) in [
            (u32::MAX, 999, "n = 7\n"),
            (3, 4, "stopped"),
            (0, 1, "not shrunk"),
        ] {
            let (mut config, runs) = (Config::default(), Cell::new(0));
            (config.failure_persistence, config.max_shrink_iters) = (None, limit);
            config.result_cache = basic_result_cache;
            let report = catch_unwind(AssertUnwindSafe(|| {
                crate::proptest!(config, |(_set in hash_set(0..999, 9), _faults in crate::faults(3, 1..4), n: u64)| {
                    runs.set(runs.get() + 1);
                    assert!(n < 7);
                });
            }));
            let report = report.unwrap_err().downcast::<String>().unwrap();
            assert!(
                runs.get() <= runs_max && report.contains(end),
                "{runs:?}: {report}"
            );
        }
    }
}
