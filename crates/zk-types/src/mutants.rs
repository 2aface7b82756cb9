//! Mutants: deliberate bugs that the tests must detect. Compiled in only with `--cfg mutants`.

#[cfg(mutants)]
use core::sync::atomic::{AtomicU64, Ordering};

#[cfg(mutants)]
static ACTIVE: AtomicU64 = AtomicU64::new(0);

/// Switches the named mutant on, and any other off; `""` switches all off.
#[cfg(mutants)]
pub fn activate_mutant(name: &str) {
    ACTIVE.store(
        if name.is_empty() { 0 } else { hash(name) },
        Ordering::Relaxed,
    );
}

/// Whether the named mutant is on.
#[cfg(mutants)]
pub fn mutant_is_active(name: &str) -> bool {
    ACTIVE.load(Ordering::Relaxed) == hash(name)
}

#[cfg(mutants)]
fn hash(name: &str) -> u64 {
    name.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// Puts a deliberate bug into builds with `--cfg mutants`. It is active only while the named mutant
/// is on.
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
        let value = if $crate::mutant_is_active($name) {
            $wrong
        } else {
            $correct
        };
        #[cfg(not(mutants))]
        let value = $correct;
        value
    }};
}
