//! What programs written for the first release rely on: these tests have to compile.

use crate::builder;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;
use vivarium_client::{AddressError, Client};

#[test]
fn a_client_may_be_used_where_panics_are_caught() {
    fn may_be_used<T: UnwindSafe + RefUnwindSafe>() {}
    may_be_used::<Client>();
}

#[tokio::test]
#[expect(deprecated, reason = "this is the test of the adapters")]
async fn the_deprecated_ways_to_connect_still_work() {
    use vivarium_client::{ConnectError, ConnectOptions};
    let ensemble = builder(1).start().await.unwrap();
    let client = Client::connect(&ensemble.connect_string(), Default::default()).await;
    assert!(client.unwrap().exists("/").await.unwrap().is_some());
    let client = Client::open(&ensemble.connect_string(), ConnectOptions::default()).await;
    assert!(client.is_ok());

    let error = Client::connect("", Default::default()).await.unwrap_err();
    assert_eq!(error, ConnectError::Address(AddressError::Empty));
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let options = ConnectOptions {
        connect_within: Duration::from_millis(20),
        ..Default::default()
    };
    let error = Client::connect(&address, options).await.unwrap_err();
    assert_eq!(error, ConnectError::NoServer);
}
