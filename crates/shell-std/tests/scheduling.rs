//! Tests which thread runs the server loop.

use crate::support::serve;
use crate::support::settings::standalone;
use std::sync::mpsc;
use std::thread;
use tokio::sync::oneshot;

#[tokio::test]
async fn the_tokio_shell_runs_on_the_callers_runtime() {
    let home = tempfile::tempdir().unwrap();
    let started = shell_tokio::Server::start(standalone(home.path())).await;
    let mut server = started.unwrap();
    server.wait_until_serving().await.unwrap();
    let (answer, answered) = oneshot::channel();
    let inspector = server.inspector();
    inspector.inspect(move |_| answer.send(thread::current().id()).unwrap());
    assert_eq!(answered.await.unwrap(), thread::current().id());
    server.stop().await.unwrap();
}

#[test]
fn with_io_threads_the_loop_stays_on_the_thread_called_server() {
    let home = tempfile::tempdir().unwrap();
    let mut settings = standalone(home.path());
    settings.io_threads = 2;
    let server = serve(settings);
    let (answer, answered) = mpsc::channel();
    let name = || thread::current().name().map(str::to_owned);
    let inspector = server.inspector();
    inspector.inspect(move |_| answer.send(name()).unwrap());
    assert_eq!(answered.recv().unwrap().as_deref(), Some("server"));
    server.stop().unwrap();
}
