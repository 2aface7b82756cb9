//! The client against servers in this process.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod budget;
mod calls;
mod features;
mod first_release;
mod limits;
mod moving;
mod recipes;
mod runtimes;
mod sans_io;
mod sharing;
#[path = "../examples/smol.rs"]
mod smol;
mod yielding;

use vivarium_client::{Client, ConnectSettings};
use vivarium_server::Ensemble;

async fn connect(ensemble: &Ensemble) -> Client {
    let options = ConnectSettings::default();
    let client = Client::open(&ensemble.connect_string(), options).await;
    client.unwrap()
}

async fn connect_with_short_timeout(ensemble: &Ensemble) -> Client {
    let mut options = ConnectSettings::default();
    options.session_timeout = std::time::Duration::from_millis(400);
    let client = Client::open(&ensemble.connect_string(), options).await;
    client.unwrap()
}
