//! Each way in which a server ends.

use super::plain_text::{MemberPorts, wait_for_port};
use super::protections::{as_in_the_readme, lock, member};
use super::shells::{Owner, Server, Shell};
use crate::support::settings::TIMEOUT;
use crate::support::{connect_request, mount_other_data};
use shell_core::{ServerEvent, ServerFailure};
use std::assert_matches;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use tokio::sync::oneshot;
use wal_fs::DirectoryError;
use zab_core::Role;

pub(super) async fn a_stopped_server_ends_in_order(shell: Shell) {
    let outcome = ends_in_order(shell, Owner::Stops, |_, _| {}).await;
    assert!(outcome.is_ok(), "{outcome:?}");
}

pub(super) async fn a_failed_server_ends_in_order(shell: Shell) {
    let outcome = ends_in_order(shell, Owner::AwaitsFailure, |server, data| {
        mount_other_data(data);
        if let Ok(mut client) = TcpStream::connect(server.address) {
            let _ = client.write_all(&connect_request());
            let _ = std::io::read_to_string(client);
        }
        std::fs::remove_dir_all(data).unwrap();
        std::fs::rename(data.with_extension("hidden"), data).unwrap();
    });
    let failure = outcome.await.unwrap_err().to_string();
    assert!(failure.contains("other data"), "{failure}");
}

pub(super) async fn a_server_that_panics_ends_in_order(shell: Shell) {
    let outcome = ends_in_order(shell, Owner::AwaitsFailure, |server, _| {
        server.inspector.inspect(|_| panic!("on purpose"));
    });
    assert_matches!(outcome.await, Err(ServerFailure::Panicked));
}

pub(super) async fn a_server_that_loses_its_runtime_ends_in_order(shell: Shell) {
    let outcome = ends_in_order(shell, Owner::DropsRuntime, |_, _| {}).await;
    assert_matches!(outcome, Ok(()) | Err(ServerFailure::RuntimeGone));
}

pub(super) async fn a_sink_that_keeps_panicking_ends_only_its_server(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let mut settings = as_in_the_readme(1, lock(home.path()).unwrap());
    let mut is_broken = false;
    settings.events = Box::new(move |event| {
        is_broken |= matches!(event, ServerEvent::NotRecorded(_));
        assert!(!is_broken, "on purpose");
    });
    let server = shell.serve(settings);
    server
        .inspector
        .report(ServerEvent::NotRecorded(String::new()));
    assert_eq!(server.next_role(), Role::Looking);
    assert_matches!(server.failure(), ServerFailure::Panicked);
    drop(lock(home.path()).unwrap());
}

/// Ends a leader while one of its file operations hangs.
async fn ends_in_order(
    shell: Shell,
    owner: Owner,
    fault: fn(&Server, &Path),
) -> Result<(), ServerFailure> {
    let (home, ports) = (tempfile::tempdir().unwrap(), [MemberPorts::reserve()]);
    let data = home.path().join("data");
    let mut settings = member(1, &ports, lock(&data).unwrap());
    let ((begin, begun), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    let released = Mutex::new(released);
    settings.file_writer = Some(Arc::new(move |_| {
        let _ = begin.send(());
        let _ = released.lock().unwrap().recv();
        Ok(())
    }));
    let mut server = shell.serve(settings);
    begun.recv_timeout(TIMEOUT).unwrap();

    server.tell(owner);
    fault(&server, &data);
    assert_eq!(server.next_role(), Role::Looking);
    assert_drops_queries(&server).await;
    wait_for_port(server.address, false).await;
    if owner != Owner::DropsRuntime {
        server.wait_for_executor().await;
    }
    assert_matches!(lock(&data), Err(DirectoryError::InUse(_)));
    assert!(server.outcome.try_recv().is_err());

    drop(release);
    let outcome = server.outcome.recv_timeout(TIMEOUT).unwrap();
    drop(lock(&data).unwrap());
    for port in &ports[0].0 {
        TcpListener::bind(port.address()).unwrap();
    }
    assert_drops_queries(&server).await;
    outcome
}

async fn assert_drops_queries(server: &Server) {
    let (answer, answered) = oneshot::channel();
    server.inspector.inspect(move |_| _ = answer.send(()));
    assert!(answered.await.is_err());
}

#[test]
fn the_handle_of_a_dead_std_server_does_not_wait_for_it_to_serve() {
    let home = tempfile::tempdir().unwrap();
    let mut settings = as_in_the_readme(1, lock(home.path()).unwrap());
    let (set_role, roles) = mpsc::channel();
    settings.on_role(move |role| _ = set_role.send(role));
    let server = crate::support::serve(settings);
    server.inspector().inspect(|_| panic!("on purpose"));
    assert_eq!(roles.iter().last(), Some(Role::Looking));
    drop(lock(home.path()).unwrap());
    assert!(!server.wait_until_serving(std::time::Duration::MAX));
    assert_eq!(server.role(), Role::Looking);
}

#[tokio::test]
async fn a_tokio_server_whose_start_is_dropped_stops() {
    let home = tempfile::tempdir().unwrap();
    let mut settings = as_in_the_readme(1, lock(home.path()).unwrap());
    let (set_role, mut role) = tokio::sync::watch::channel(Role::Looking);
    settings.on_role(move |role| _ = set_role.send(role));
    let mut start = Box::pin(shell_tokio::Server::start(settings));
    if let Some(started) = futures_lite::future::poll_once(&mut start).await {
        // This thread was descheduled for the whole recovery.
        return started.unwrap().stop().await.unwrap();
    }
    role.wait_for(|it| shell_core::serves(*it)).await.unwrap();
    drop(start);
    while role.changed().await.is_ok() {}
    assert!(lock(home.path()).is_ok());
}
