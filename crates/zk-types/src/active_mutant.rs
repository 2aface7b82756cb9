//! Which mutant is on. Each thread has its own, so that a test cannot affect the ones beside it.

extern crate std;

use core::cell::Cell;

std::thread_local! {
    static ACTIVE: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Switches the named mutant on for this thread, and any other off; `""` switches all off.
pub fn activate_mutant(name: &str) {
    ACTIVE.set((!name.is_empty()).then(|| hash(name)));
}

/// Whether the named mutant is on for this thread.
pub fn mutant_is_active(name: &str) -> bool {
    ACTIVE.get().is_some_and(|active| active == hash(name))
}

fn hash(name: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(name.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mutant_is_on_only_in_the_thread_that_switched_it_on() {
        activate_mutant("mine");
        let elsewhere = std::thread::spawn(|| mutant_is_active("mine"));
        assert!(!elsewhere.join().unwrap());
        assert!(mutant_is_active("mine") && !mutant_is_active("another"));
    }
}
