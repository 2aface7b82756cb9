//! A peer that answers and refuses is not called unreachable.

use crate::support::{Process, TestDir, free_ports};

/// Starts server `id` of two. `ports` has the quorum and election ports of server 1, and then of 2.
fn start(home: &TestDir, id: u64, [a, b, c, d]: [u16; 4], settings: &str) -> Process {
    home.write_myid(id);
    let config = home.config(&format!(
        "dataDir=DATA\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=50\ninitLimit=100\nsyncLimit=50\n\
         preAllocSize=64\nserver.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}\n{settings}"
    ));
    Process::start(&["serve", &config])
}

#[test]
fn two_servers_with_one_id_are_told_to_check_myid() {
    let (homes, [a, b, c, d]) = ([TestDir::new(), TestDir::new()], free_ports());
    let mut first = start(&homes[0], 1, [a, b, c, d], "");
    let _second = start(&homes[1], 1, [c, d, a, b], "");
    first.wait_for_log("server 1 answers at the address of server 2; check `myid`");
}

#[test]
fn tls_on_one_side_only_is_named_on_both() {
    let (homes, ports) = ([TestDir::new(), TestDir::new()], free_ports());
    let store = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/tests/stores/zk9.pem");
    let tls = format!(
        "sslQuorum=true\nssl.quorum.keyStore.location={store}\nssl.quorum.trustStore.location={store}\n"
    );
    let mut first = start(&homes[0], 1, ports, &tls);
    let mut second = start(&homes[1], 2, ports, "");
    first.wait_for_log("its connections to server 2 are accepted, but end before the handshake");
    second.wait_for_log("its connections to server 1 are accepted, but end before the handshake");
}
