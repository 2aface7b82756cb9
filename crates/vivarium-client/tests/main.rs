//! The client against servers in this process.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod calls;
mod features;
mod first_release;
mod moving;
mod recipes;
mod sharing;

use vivarium_client::{Client, ConnectOptions};
use vivarium_server::Ensemble;

async fn connect(ensemble: &Ensemble) -> Client {
    let options = ConnectOptions::default();
    let client = Client::connect(&ensemble.connect_string(), options).await;
    client.unwrap()
}
