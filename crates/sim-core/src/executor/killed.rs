//! The tasks of killed processes, whose destructors must not run during a simulation.

use std::any::Any;
use std::cell::RefCell;

thread_local! {
    static KILLED: RefCell<Option<Vec<Box<dyn Any>>>> = const { RefCell::new(None) };
}

/// Leaks the tasks, except within [`collecting_killed_tasks`].
pub(super) fn keep(tasks: Box<dyn Any>) {
    KILLED.with_borrow_mut(|killed| match killed {
        Some(killed) => killed.push(tasks),
        None => _ = Box::leak(tasks),
    });
}

/// Frees the killed tasks after `run`. A search of many runs would otherwise fill the memory.
pub(crate) fn collecting_killed_tasks<T>(run: impl FnOnce() -> T) -> T {
    KILLED.set(Some(Vec::new()));
    let result = run();
    drop(KILLED.take());
    result
}
