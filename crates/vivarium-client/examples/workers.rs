//! Workers follow settings, see the other workers, and elect a leader. The leader leaves, and
//! another worker leads.
//!
//! `cargo run -p vivarium-client --example workers`
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use vivarium_client::recipes::{CachedTree, Election, Group};
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode};
use vivarium_server::Ensemble;

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    let ensemble = Ensemble::start(3).await?;
    let servers = ensemble.connect_string();
    let client = Client::open(&servers, ConnectSettings::default()).await?;
    client.ensure_path("/app", &Acl::open()).await?;
    let mode = CreateMode::Persistent;
    client
        .create("/app/greeting", b"hello", mode, &Acl::open())
        .await?;

    let workers = ["ann", "ben", "cem"].map(|name| tokio::spawn(work(servers.clone(), name)));
    let group = Group::new(&client, "/app/workers");
    let mut members = Vec::new();
    while members.len() < workers.len() {
        members = group.members_but(&members).await?;
    }
    client
        .set_data("/app/greeting", b"good morning", None)
        .await?;
    for worker in workers {
        worker.await??;
    }
    Ok(())
}

/// Waits for a new greeting, then leads for a moment.
async fn work(servers: String, name: &str) -> Outcome {
    let client = Client::open(&servers, ConnectSettings::default()).await?;
    let mut settings = CachedTree::node(&client, "/app/greeting").await?;
    let _membership = Group::new(&client, "/app/workers").join(name, b"").await?;
    while settings
        .get("/app/greeting")?
        .is_some_and(|node| node.data == b"hello")
    {
        settings.changed().await?;
    }
    if let Some(greeting) = settings.get("/app/greeting")? {
        println!("{name} says {}", String::from_utf8_lossy(&greeting.data));
    }

    let election = Election::new(&client, "/app/leader").named(name);
    let leadership = election.campaign().await?;
    println!("{name} leads with the number {}", leadership.fence().0);
    leadership.release().await;
    Ok(())
}
