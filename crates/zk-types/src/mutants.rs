//! Probes, which mark rare states, and mutants: deliberate bugs that the tests must detect. Both
//! are compiled in only with `--cfg mutants`.

/// Marks a rare state, such as `probe!("snapshot-overtakes-transfer")`. The simulator reports how
/// many runs reach it, and `cargo xtask simulate fleet --near NAME` aims at it. Compiles to nothing
/// without `--cfg mutants`.
#[macro_export]
macro_rules! probe {
    ($name:literal) => {{
        #[cfg(mutants)]
        $crate::probes::reach(const { $crate::probes::id($name) }, $name);
    }};
}

/// Puts a deliberate bug into builds with `--cfg mutants`. It is active only while the named mutant
/// is on. It is also a [`probe!`](crate::probe) of that name.
///
/// Prefer the first two forms: they are statements of their own, which a reader can skip. The
/// third must not have a side effect in `correct`, and `cargo xtask tidy` keeps it out of `zab-core`,
/// `wal`, `session` and `znode-tree`.
///
/// - `mutant!("name", variable = wrong);` shadows a variable with a wrong value.
/// - `mutant!("name", wrong);` runs a wrong statement, such as an early `return`.
/// - `mutant!("name", correct, wrong)` is an expression with either value.
#[macro_export]
macro_rules! mutant {
    ($name:literal, $variable:ident = $wrong:expr) => {
        let $variable = $crate::mutant!($name, $variable, $wrong);
    };
    ($name:literal, $wrong:expr) => {
        $crate::mutant!($name, (), {
            $wrong;
        })
    };
    ($name:literal, $correct:expr, $wrong:expr) => {{
        #[cfg(mutants)]
        let value = if $crate::probes::reach(const { $crate::probes::id($name) }, $name) {
            $wrong
        } else {
            $correct
        };
        #[cfg(not(mutants))]
        let value = $correct;
        value
    }};
}
