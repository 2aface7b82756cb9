//! What the jobs of several properties do.

use futures::future::join;
use std::time::Duration;
use vivarium_client::{Client, ConnectSettings, runtime};

pub(crate) const TICK: Duration = Duration::from_secs(2);
/// That of a `Workload`'s clients too.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(4);

pub(crate) fn start(servers: &str) -> Client {
    let mut settings = ConnectSettings::default();
    settings.session_timeout = SESSION_TIMEOUT;
    Client::start(servers, settings).unwrap()
}

/// Called at the start of a job, ends in the workload's next burst.
pub(crate) fn next_burst() -> impl Future<Output = ()> {
    let due = runtime::now() + Duration::from_millis(500);
    async move { runtime::sleep(due - runtime::now()).await }
}

/// Waits for about as long as a request may take.
pub(crate) async fn jitter() {
    runtime::sleep(Duration::from_micros(10 << random(10))).await;
}

/// Awaits requests. One time in three, the session turns to a random server while they are in flight.
pub(crate) async fn moving<T>(client: &Client, requests: impl Future<Output = T>) -> T {
    let leave = async {
        if random(3) == 0 {
            jitter().await;
            let servers = client.servers();
            for list in [&servers[random(servers.len())], &servers.join(",")] {
                client.set_servers(list).await.unwrap();
            }
        }
    };
    join(requests, leave).await.0
}

/// A number below `end`, which the seed decides.
pub(crate) fn random(end: usize) -> usize {
    usize::from(runtime::random_seed()[0]) % end
}

/// A value that no other write has.
pub(crate) fn unique() -> String {
    let bytes = runtime::random_seed();
    let letters = bytes[..12].iter().map(|it| char::from(b'a' + it % 26));
    letters.collect()
}
