//! `vivarium migrate` at servers that require SASL.

use crate::support::{Process, TestDir, run};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::{fs, thread};

const OLD: &str = "Zookeeper version: 3.9.5\nConnections: 1\nZxid: 0x5\nMode: leader\n";
const MNTR: &str = "zk_server_state\tleader\nzk_learners\t1\nzk_synced_followers\t0\n";
const NEW: &str =
    "Migration state: id=1 stage=following zxid=0x5 servers=1 diverged=false\nMode: observer\n";

/// The address of a proxy that answers four-letter words itself, and passes sessions on.
fn proxy(server: String, srvr: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let pipe = |mut from: TcpStream, mut to: TcpStream| {
        thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Write)));
    };
    let serve = move |mut client: TcpStream| -> io::Result<()> {
        let mut word = [0; 4];
        client.read_exact(&mut word)?;
        match &word {
            b"srvr" => client.write_all(srvr.as_bytes()),
            b"mntr" => client.write_all(MNTR.as_bytes()),
            b"cons" => Ok(()),
            _ => {
                let mut server = TcpStream::connect(&server)?;
                server.write_all(&word)?;
                pipe(client.try_clone()?, server.try_clone()?);
                pipe(server, client);
                Ok(())
            }
        }
    };
    thread::spawn(move || {
        for client in listener.incoming() {
            // The command reports a connection that fails.
            let _ = client.and_then(&serve);
        }
    });
    address
}

#[test]
fn finish_names_a_missing_login_and_needs_none_at_the_old_servers() {
    let homes = [(TestDir::new(), "other"), (TestDir::new(), "admin")];
    let [mut old, mut new] = homes.each_ref().map(|(home, user)| {
        let users = home.path().join("users");
        fs::write(&users, format!("{user}:secret\n")).unwrap();
        Process::serve(&home.standalone(&format!(
            "sasl.usersFile={}\nsessionRequireClientSASLAuth=true",
            users.display()
        )))
    });
    let address = new.address();
    let (from, to) = (proxy(old.address(), OLD), proxy(address.clone(), NEW));
    let finish = [
        "migrate",
        "finish",
        "-s",
        &to,
        "--old",
        &from,
        "--timeout",
        "1s",
    ];
    let (code, _, error) = run(&finish);
    assert!(code == Some(1) && error.contains("pass --user"), "{error}");

    let password = homes[1].0.path().join("password").display().to_string();
    fs::write(&password, "secret").unwrap();
    let login = ["--user", "admin", "--password-file", &password];
    let (_, _, log) = run(&[&finish[..], &login].concat());
    let stat = ["stat", "/zookeeper/vivarium-migration"];
    let (code, _, error) = run(&[&["shell", "-s", &address][..], &login, &stat].concat());
    assert_eq!(code, Some(0), "{log}{error}");
    old.stop();
    new.stop();
}
