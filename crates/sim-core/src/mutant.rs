//! Switches on the deliberate bug that `VIVARIUM_MUTANT` names.
//!
//! A test that passes without running the bug looks like one that has missed it. So an unknown name
//! is refused, and a test that never reaches a known one prints a warning.

mod names;

use std::cell::RefCell;
use std::io::{self, Write as _};

/// Printed when the test's thread ends. Only then is it known that none of the test's simulations
/// has reached the mutant.
struct Warning {
    test: String,
    text: Option<String>,
}

thread_local! {
    static WARNING: RefCell<Option<Warning>> = const { RefCell::new(None) };
}

/// The mutant that a simulation or a property runs with. Keep it until that ends.
#[non_exhaustive]
pub struct RequestedMutant {
    /// The value of the variable.
    pub name: String,
}

impl RequestedMutant {
    /// Switches the mutant on for this thread. Returns `None` if the variable is unset or empty.
    ///
    /// # Panics
    /// If the build has no mutants, or none has that name.
    #[must_use]
    pub fn activate() -> Option<Self> {
        let name = std::env::var_os("VIVARIUM_MUTANT").filter(|it| !it.is_empty())?;
        let name = name.to_string_lossy().into_owned();
        WARNING.with_borrow_mut(|warning| {
            warning.get_or_insert_with(|| Warning {
                test: std::thread::current().name().unwrap_or("a test").to_owned(),
                text: Some(format!(
                    "never reached a mutant named `{name}`. Add the requests and faults that lead to it."
                )),
            });
        });
        if cfg!(not(mutants)) {
            // A test that expects a panic would hide the one below.
            set_warning(Some(format!(
                "cannot run `{name}` without `--cfg mutants`."
            )));
            panic!(
                "VIVARIUM_MUTANT asks for `{name}`, but this build has no mutants; build with \
                 RUSTFLAGS=\"--cfg mutants\", or unset the variable"
            );
        }
        if let Some(nearest) = names::nearest(&name).filter(|nearest| *nearest != name) {
            set_warning(Some(format!("cannot run `{name}`, which is no mutant.")));
            panic!(
                "VIVARIUM_MUTANT asks for `{name}`, which is no mutant; the nearest name is \
                 `{nearest}`. Correct the name, or unset the variable"
            );
        }
        #[cfg(mutants)]
        zk_types::activate_mutant(&name);
        Some(RequestedMutant { name })
    }

    /// Notes that the cases run in other processes, whose warnings the test harness hides.
    pub(crate) fn note_fork(&self) {
        set_warning(Some(format!(
            "cannot tell whether it reached a mutant named `{}`. To find out, run it without `fork` and \
             `timeout`.",
            self.name
        )));
    }
}

fn set_warning(text: Option<String>) {
    WARNING.with_borrow_mut(|warning| {
        if let Some(warning) = warning {
            warning.text = text;
        }
    });
}

impl Drop for RequestedMutant {
    fn drop(&mut self) {
        #[cfg(mutants)]
        if zk_types::probes::take_reached().contains(self.name.as_str()) {
            set_warning(None);
        }
    }
}

impl Drop for Warning {
    fn drop(&mut self) {
        if let Some(text) = &self.text {
            // The test harness hides what a passing test prints with `eprintln!`.
            let _ = io::stderr().write_all(format!("{} {text}\n", self.test).as_bytes());
        }
    }
}
