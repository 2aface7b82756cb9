//! Waits outside the simulation fail the test, and waits within it do not.

use futures::channel::oneshot;
use futures::future;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Mutex, watch};
use vivarium_client::runtime;
use vivarium_sim::Simulation;

const SECOND: Duration = Duration::from_secs(1);

fn run<F: Future<Output = ()> + 'static>(main: impl FnMut() -> F + 'static) {
    let mut simulation = Simulation::new(1, 1);
    simulation.spawn(main);
    simulation.run_for(SECOND);
}

#[track_caller]
fn assert_fails(expected: &str, test: impl FnOnce()) {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err(expected);
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or_else(|| panic.downcast_ref().copied()).unwrap();
    assert!(message.contains(expected), "{message}");
}

/// Calls `test` without a tokio runtime, with an entered one, and as `#[tokio::test]` would.
fn in_every_context(test: impl Fn()) {
    test();
    let tokio = Builder::new_current_thread().enable_all().build().unwrap();
    tokio.block_on(async { test() });
    let _entered = tokio.enter();
    test();
}

#[test]
fn tokio_timers_are_refused() {
    in_every_context(|| {
        assert_fails("runtime::timeout", || {
            run(async || _ = tokio::time::timeout(SECOND, future::pending::<()>()).await);
        });
        assert_fails("machine 1 used a tokio timer", || {
            run(async || runtime::spawn(async { _ = tokio::time::interval(SECOND).tick().await }));
        });
    });
}

#[test]
fn tokio_tasks_are_refused_even_if_nothing_waits_for_them() {
    in_every_context(|| {
        assert_fails("runtime::spawn", || {
            run(async || drop(tokio::spawn(async {})));
        });
        assert_fails("runtime::spawn", || {
            run(async || drop(tokio::task::spawn_local(async {})));
        });
        assert_fails("blocking threads", || {
            run(async || drop(tokio::task::spawn_blocking(|| ())));
        });
    });
}

#[test]
fn tokio_sockets_are_refused() {
    in_every_context(|| {
        assert_fails("in-memory stand-ins", || {
            run(async || drop(tokio::net::TcpListener::bind("127.0.0.1:0").await));
        });
    });
}

#[tokio::test]
async fn the_runtime_of_the_test_is_refused() {
    let handle = Handle::current();
    assert_fails("runtime::spawn", || {
        run(move || {
            drop(handle.spawn(async {}));
            future::ready(())
        });
    });
    assert_fails("yield_now", || run(tokio::task::yield_now));
}

#[test]
fn a_yield_works_without_a_tokio_scheduler() {
    Simulation::new(1, 1).block_on(tokio::task::yield_now());
}

#[test]
fn a_wake_up_from_another_thread_is_refused() {
    assert_fails("machine 1 waited for another thread", || {
        run(async || {
            let (sender, receiver) = oneshot::channel();
            let send = async { thread::spawn(|| sender.send(())).join().unwrap() };
            let _ = future::join(receiver, send).await;
        });
    });
}

// Threads are found through `/proc`.
#[test]
#[cfg(target_os = "linux")]
fn a_thread_that_outlasts_the_run_is_refused() {
    let (_end_of_test, ended) = mpsc::channel::<()>();
    let mut ended = Some(ended);
    assert_fails("started a thread", || {
        run(move || {
            let (ended, (sender, receiver)) = (ended.take().unwrap(), oneshot::channel());
            thread::spawn(move || sender.send(ended.recv()));
            async { _ = receiver.await }
        });
    });
}

#[test]
fn threads_of_the_test_and_threads_that_have_ended_are_accepted() {
    let mut simulation = Simulation::new(1, 1);
    simulation.block_on(async { thread::scope(|scope| drop(scope.spawn(|| ()))) });
    let (_end_of_test, ended) = mpsc::channel::<()>();
    thread::spawn(move || ended.recv());
    simulation.run_for(SECOND);
}

#[test]
fn shared_channels_and_locks_and_endless_waits_are_accepted() {
    in_every_context(|| {
        let mut simulation = Simulation::new(2, 1);
        let (start, started) = watch::channel(false);
        let (lock, turns) = (Rc::new(Mutex::new(())), Rc::new(Cell::new(0)));
        for _ in 0..3 {
            let shared = (started.clone(), Rc::clone(&lock), Rc::clone(&turns));
            simulation.spawn(move || {
                let (mut started, lock, turns) = shared.clone();
                async move {
                    started.changed().await.unwrap();
                    let guard = lock.lock().await;
                    runtime::sleep(SECOND).await;
                    turns.set(turns.get() + 1);
                    drop(guard);
                    future::pending::<()>().await;
                }
            });
        }
        simulation.run_for(60 * SECOND);
        start.send(true).unwrap();
        simulation.run_for(60 * SECOND);
        assert_eq!(turns.get(), 3);
    });
}

#[tokio::test]
async fn the_test_can_use_tokio_between_runs() {
    let mut simulation = Simulation::new(3, 1);
    let (sender, receiver) = oneshot::channel();
    let task = tokio::spawn(receiver);
    simulation.block_on(async { sender.send(7).unwrap() });
    assert_eq!(task.await.unwrap(), Ok(7));
    simulation.run_for(SECOND);
}
