//! Unique user names for an online game. A name stays reserved while its player is connected.
//!
//! `cargo run -p vivarium-client --example user_names`
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use futures::StreamExt;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, Error, ErrorCode};
use vivarium_server::Ensemble;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let ensemble = Ensemble::start(1).await?;
    let server = ensemble.connect_string();
    let first = Client::open(&server, ConnectSettings::default()).await?;
    let second = Client::open(&server, ConnectSettings::default()).await?;
    first.ensure_path("/players", &Acl::open()).await?;

    println!(
        "the first player gets the name: {}",
        take_name(&first, "grace").await?
    );
    println!(
        "the second player gets the name: {}",
        take_name(&second, "grace").await?
    );
    let (_, mut freed) = second.exists_and_watch("/players/grace").await?;
    first.close().await;
    freed.next().await;
    println!("the first player has left");
    println!(
        "the second player gets the name: {}",
        take_name(&second, "grace").await?
    );
    Ok(())
}

/// Takes a name for the session of this client; false when another player has the name.
async fn take_name(client: &Client, name: &str) -> Result<bool, Error> {
    let path = format!("/players/{name}");
    let (mode, open) = (CreateMode::Ephemeral, Acl::open());
    match client.create(&path, b"", mode, &open).await {
        Ok(_) => Ok(true),
        Err(error) if error.code() == Some(ErrorCode::NodeExists) => Ok(false),
        Err(error) => Err(error),
    }
}
