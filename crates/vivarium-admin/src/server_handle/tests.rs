use super::*;
use futures::FutureExt;
use futures::future::join_all;
use shell_core::ServerSettings;
use tempfile::TempDir;
use vivarium_server::Hosted;
use wal_fs::{DataDirectories, WhenMissing};
use zk_types::ServerId;

/// A standalone server that serves clients.
pub(crate) async fn start() -> (ServerHandle, Hosted, TempDir) {
    let home = tempfile::tempdir().unwrap();
    let directories = DataDirectories::open(home.path(), home.path(), WhenMissing::Create);
    let mut settings = ServerSettings::new(replica::Config::new(ServerId(1)), directories.unwrap());
    settings.client_address = ([127, 0, 0, 1], 0).into();
    let hosted = Hosted::start(settings).unwrap();
    let server = ServerHandle::new();
    server.started(hosted.inspector());
    while !server.health().await.unwrap().is_serving {}
    (server, hosted, home)
}

/// Begins a pause of an hour, as if after a very long report.
pub(crate) async fn pause_reports(server: &ServerHandle) {
    pause(server, &server.0.general).await;
}

pub(crate) async fn pause_scrapes(server: &ServerHandle) {
    pause(server, &server.0.scrapes).await;
}

pub(crate) async fn pause_brief_queries(server: &ServerHandle) {
    pause(server, &server.0.brief).await;
}

async fn pause(server: &ServerHandle, queue: &Queue) {
    *queue.next_start.lock().await = server.0.clock.now() + Duration::from_secs(3600);
}

fn long(_: &Replica) {
    let clock = Clock::start();
    while clock.now().since(Instant::ZERO) < Duration::from_millis(300) {
        std::hint::spin_loop();
    }
}

#[tokio::test]
async fn the_super_user_does_not_wait_behind_a_long_view() {
    let (server, hosted, _home) = start().await;
    // The next general query has to wait for ten seconds after this one.
    server.query(long).await.unwrap();
    // The super user's next query waits for less than a second.
    server.query_privileged(long).await.unwrap();
    let next = timeout(TIMEOUT, server.query_privileged(|_| ()));
    assert_eq!(next.await, Ok(Ok(())));
    hosted.stop().await.unwrap();
}

#[tokio::test]
async fn the_super_user_pauses_only_while_there_is_a_session() {
    use std::io::{Read, Write};
    let (server, hosted, _home) = start().await;
    let pauses = async || {
        server.query_privileged(long).await.unwrap();
        *server.0.privileged.next_start.lock().await > server.0.clock.now()
    };
    assert!(!pauses().await);
    let mut client = std::net::TcpStream::connect(hosted.client_address()).unwrap();
    // A connect request for a session of 16 s, with a password of 16 zeros.
    let mut request = [0; 48];
    (request[3], request[18], request[31]) = (44, 0x40, 16);
    client.write_all(&request).unwrap();
    client.read_exact(&mut [0; 4]).unwrap();
    assert!(pauses().await);
    hosted.stop().await.unwrap();
}

#[tokio::test]
async fn a_brief_query_that_was_descheduled_causes_only_a_short_pause() {
    let (server, hosted, _home) = start().await;
    server.query_briefly(long).await.unwrap();
    let next = timeout(TIMEOUT, server.query_briefly(|_| ()));
    assert_eq!(next.await, Ok(Ok(())));
    hosted.stop().await.unwrap();
}

#[tokio::test]
async fn a_crowd_of_probes_shares_a_query_but_none_gets_an_earlier_answer() {
    let (server, hosted, _home) = start().await;
    let earlier = server.health().await.unwrap();
    let held = server.0.probes.next_start.lock().await;
    let mut crowd: Vec<_> = (0..20).map(|_| server.health().boxed()).collect();
    assert!(crowd.iter_mut().all(|probe| probe.now_or_never().is_none()));
    drop(held);
    let answers: Vec<_> = join_all(crowd).await.into_iter().flatten().collect();
    assert!(!Arc::ptr_eq(&earlier, &answers[0]));
    let shared = answers.iter().filter(|it| Arc::ptr_eq(it, &answers[0]));
    assert_eq!(shared.count(), 20);
    hosted.stop().await.unwrap();
}

#[tokio::test]
async fn a_cancelled_request_leaves_its_queue() {
    let (server, hosted, _home) = start().await;
    pause_reports(&server).await;
    let captured = Arc::new(());
    let copy = Arc::clone(&captured);
    assert!(server.query(move |_| drop(copy)).now_or_never().is_none());
    assert_eq!(Arc::strong_count(&captured), 1);
    hosted.stop().await.unwrap();
}

#[test]
fn anonymous_requests_get_at_most_5_percent_of_the_thread() {
    let inner = ServerHandle::new().0;
    let queues = [&inner.general, &inner.scrapes, &inner.brief, &inner.probes];
    let shares = queues.map(|queue| 1.0 / f64::from(queue.pause_factor + 1));
    assert!(shares.iter().sum::<f64>() <= 0.05);
}
