//! Service discovery: a client tracks a service's instances as they register and leave.
//!
//! `cargo run -p vivarium-client --features json --example services`
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use vivarium_client::recipes::{Discovery, Instance};
use vivarium_client::{Client, ConnectSettings, ValueError};
use vivarium_server::Ensemble;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let ensemble = Ensemble::start(1).await?;
    let client = Client::open(&ensemble.connect_string(), ConnectSettings::default()).await?;
    let services = Discovery::new(&client, "/services");
    let _one = services
        .register(&Instance::new("search", "10.0.0.1", 8080))
        .await?;
    let other = services
        .register(&Instance::new("search", "10.0.0.2", 8080))
        .await?;

    let mut known = Vec::new();
    while known.len() < 2 {
        known = follow(&services, &known).await?;
    }
    other.remove().await;
    follow(&services, &known).await?;
    Ok(())
}

/// Waits for a change, and prints the service's addresses.
async fn follow(services: &Discovery, known: &[Instance]) -> Result<Vec<Instance>, ValueError> {
    let instances = services.instances_but("search", known).await?;
    let addresses = instances
        .iter()
        .filter_map(|instance| instance.address.as_deref());
    println!(
        "the service is at {}",
        addresses.collect::<Vec<_>>().join(" and ")
    );
    Ok(instances)
}
