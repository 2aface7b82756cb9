//! The example of `recipes`, which uses neither this crate nor tokio, beside a client of this crate.

#[path = "../../recipes/examples/blocking.rs"]
mod blocking;

use crate::builder;
use std::sync::mpsc;
use std::time::Duration;
use vivarium_client::recipes::Lock;
use vivarium_client::{Acl, BlockingClient, ConnectSettings};

#[test]
fn a_blocking_program_keeps_its_lock_follows_a_watch_and_releases() {
    let ensemble = builder(1).start_blocking().unwrap();
    let rival = BlockingClient::open(&ensemble.connect_string(), ConnectSettings::default());
    let rival = rival.unwrap();
    rival
        .wait(rival.ensure_path("/config", &Acl::open()))
        .unwrap();
    let (servers, timeout) = (vec![ensemble.client_address(1)], Duration::from_secs(4));
    let (report, reports) = mpsc::channel();
    let program = std::thread::spawn(move || {
        let outcome = blocking::run(servers, timeout, |line| report.send(line).unwrap());
        outcome.map_err(|error| error.to_string())
    });
    assert_eq!(
        reports.recv().unwrap(),
        "holds the lock, and watches /config"
    );

    // Without renewal, the program's lease would end during this wait.
    let lock = Lock::new(&rival, "/locks/config");
    assert!(
        rival
            .wait(lock.acquire_within(timeout))
            .is_err_and(|error| error.is_timeout())
    );
    rival.wait(rival.set_data("/config", b"1", None)).unwrap();
    assert_eq!(reports.recv().unwrap(), "/config has changed");

    rival.wait(rival.delete("/config", None)).unwrap();
    assert_eq!(program.join().unwrap(), Ok(()));
    assert_eq!(rival.wait(lock.contenders()).unwrap(), [""; 0]);
}
