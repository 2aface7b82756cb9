//! `status`, `members list` and `top` with one address, on an ensemble that accepts only TLS.

use crate::support::{Process, TestDir, free_ports, run};
use serde_json::{Value, json};
use std::path::Path;

const SUPER: [&str; 2] = ["--auth", "digest:super:secret"];

/// No `server.N` line has a client port, as in the manual's first `zoo.cfg`.
fn start(id: usize, ports: [u16; 9], certificates: &Path) -> (Process, TestDir) {
    let [_, _, _, a, b, c, d, e, f] = ports;
    let (home, certificates) = (TestDir::new(), certificates.display());
    home.write_myid(id);
    let file = home.config(&format!(
        "dataDir=DATA\ntickTime=200\ninitLimit=50\nsyncLimit=20\nmaxSessionTimeout=30000\n\
         secureClientPort={}\nsecureClientPortAddress=127.0.0.1\nssl.clientAuth=none\n\
         ssl.keyStore.location={certificates}/127.0.0.1.pem\nssl.trustStore.location={certificates}/authority.pem\n\
         DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\naudit.enable=true\n\
         server.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}\nserver.3=127.0.0.1:{e}:{f}\n",
        ports[id - 1]
    ));
    (Process::start(&["serve", &file]), home)
}

#[test]
fn one_address_shows_the_ensemble_evicts_a_session_and_reports_a_lost_quorum() {
    let (ports, certificates) = (free_ports::<9>(), TestDir::new());
    let directory = certificates.path().display().to_string();
    assert_eq!(run(&["certs", &directory, "127.0.0.1"]).0, Some(0));
    let mut servers = [1, 2, 3].map(|id| start(id, ports, certificates.path()));
    for (server, _) in &mut servers {
        server.wait_for_log("serves clients");
    }
    let address = |index: usize| format!("127.0.0.1:{}", ports[index]);
    let (first, authority) = (address(0), format!("{directory}/authority.pem"));
    let ask = |words: &[&str]| {
        let (code, out, error) =
            run(&[words, &["-s", &first, "--ca", &authority, "--json"]].concat());
        (
            code,
            serde_json::from_str(&out).unwrap_or(Value::Null),
            error,
        )
    };
    let column = |rows: &Value, name: &str| -> Vec<Value> {
        let rows = rows.as_array().unwrap().iter();
        rows.map(|row| row[name].clone()).collect()
    };

    let watching = ["top", "-s", &address(2), "--ca", &authority, "--json"];
    let mut victim = Process::start(&[&watching[..], &SUPER].concat());
    victim.wait_for_stdout("{");
    let (code, listed, error) = ask(&["members", "list"]);
    assert_eq!(code, Some(0), "{error}");
    let mut modes = column(&listed, "mode");
    assert_eq!(column(&ask(&["status"]).1, "role"), modes);
    modes.sort_by_key(Value::to_string);
    assert_eq!(modes, ["follower", "follower", "leader"]);
    assert_eq!(column(&listed, "address"), [0, 1, 2].map(address));

    let (code, top, error) = ask(&[&["top", "--once"][..], &SUPER].concat());
    assert_eq!((code, &top["complete"]), (Some(0), &json!(true)), "{error}");
    let mut sessions = top["sessions"].as_array().unwrap().iter();
    let session = sessions.find(|session| session["server"] == 3).unwrap();
    assert_eq!(session["user"], "super");
    let evict = ["top", "--evict", session["id"].as_str().unwrap()];
    for refused in [&evict[..], &["top", "--once"]] {
        let (code, _, error) = ask(refused);
        assert!(
            code == Some(1) && error.contains("only the super user"),
            "{error}"
        );
    }
    let evict = [&evict[..], &SUPER].concat();
    assert_eq!(ask(&evict).1, json!({ "evicted": session["id"] }));
    servers[0].0.wait_for_log("operation=evictSession");
    victim.wait_for_log("the session has expired");
    assert!(ask(&evict).2.contains("does not exist"));

    let watching = ["top", "-s", &first, "--ca", &authority, "--json"];
    let mut top = Process::start(&[&watching[..], &["--timeout", "3s"], &SUPER].concat());
    top.wait_for_stdout("{");
    servers[1].0.kill();
    servers[2].0.kill();
    servers[0].0.wait_for_log("has not served clients");
    let (code, rows, _) = ask(&["status"]);
    assert_eq!(
        (code, json!(column(&rows, "serving"))),
        (Some(1), json!([false, null, null]))
    );
    assert_eq!(rows[0]["reason"]["name"], "quorum");
    assert!(
        rows[0]["error"]
            .as_str()
            .unwrap()
            .contains("has had no leader for")
    );
    top.wait_for_log("cannot read the load: no response within");
}
