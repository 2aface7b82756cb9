//! Where tasks run, with and without a tokio runtime.

use futures::{channel::oneshot, executor::block_on};
use std::{future::pending, thread, time::Duration};
use vivarium_runtime::{interval, now, spawn, spawn_with_handle, timeout};

#[test]
fn tasks_run_without_tokio_and_survive_the_panic_of_another() {
    const TICK: Duration = Duration::from_millis(1);
    let (sender, number) = oneshot::channel();
    let survivor = spawn_with_handle(async {
        let (number, began) = (number.await, now());
        interval(TICK).tick().await;
        assert_eq!(timeout(TICK, pending::<()>()).await, None);
        assert!(now() >= began + TICK);
        spawn_with_handle(async move { number }).await
    });
    assert!(block_on(spawn_with_handle(async { panic!("on purpose") })).is_err());
    spawn(async { sender.send(7).unwrap() });
    assert_eq!(block_on(survivor), Ok(Ok(Ok(7))));

    let endless = spawn_with_handle(pending::<()>());
    endless.abort();
    assert!(block_on(endless).is_err());
}

#[test]
fn a_task_stays_on_the_callers_tokio_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let task = async { spawn_with_handle(async { thread::current().id() }).await };
    assert_eq!(runtime.unwrap().block_on(task), Ok(thread::current().id()));
}
