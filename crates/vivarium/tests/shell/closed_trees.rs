//! Recursive commands on a tree that the caller may read only in part.

use super::{Fixture, output, shell};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

/// `/t/a` and `/t/a/1` can be opened by anyone, and `/t/b` by nobody.
fn partly_closed() -> Fixture {
    let zk = Fixture::new();
    zk.piped(
        "create /t\ncreate /t/a\ncreate /t/a/1\ncreate /t/a/1/x\ncreate /t/b\ncreate /t/c\n\
         create /t/c/1\nsetAcl /t/a/1 world:anyone:a\nsetAcl /t/a world:anyone:a\n\
         setAcl /t/b world:anyone:w\n",
    );
    zk
}

#[test]
fn ls_shows_what_it_can_and_names_each_closed_znode() {
    let zk = partly_closed();
    let (code, out, error) = shell(&zk.server.address(), &["ls", "-R", "/t"]);
    assert_eq!(
        (code, out.as_str()),
        (Some(1), "/t\n/t/a\n/t/b\n/t/c\n/t/c/1\n")
    );
    assert_eq!(
        error,
        "Insufficient permission : /t/a\nInsufficient permission : /t/b\n"
    );
    assert_eq!(
        zk.fails(&["ls", "-R", "/t/b"]).1,
        "Insufficient permission : /t/b"
    );
    let script = output(&zk.server.address(), &[], b"ls -R /t\nls /t\n");
    assert_eq!(script.status.code(), Some(1));
}

#[test]
fn set_acl_descends_into_the_znodes_that_it_opens() {
    let zk = partly_closed();
    let (code, error) = zk.fails(&["setAcl", "-R", "/t", "world:anyone:ra"]);
    assert_eq!(
        (code, error.as_str()),
        (1, "Insufficient permission : /t/b")
    );
    for path in ["/t/a/1/x", "/t/c/1"] {
        assert_eq!(zk.ok(&["getAcl", path]), "'world,'anyone\n: ra\n");
    }
}

#[test]
fn set_acl_reaches_every_znode_although_it_takes_away_all_rights() {
    let zk = Fixture::new();
    let children: String = (0..300)
        .map(|n| format!("create /t/{n}\ncreate /t/{n}/x\n"))
        .collect();
    zk.piped(&format!(
        "create /t\n{children}setAcl /t/7 world:anyone:ra\n"
    ));
    let (code, error) = zk.fails(&["setAcl", "-R", "-v", "0", "/t", "world:anyone:w"]);
    assert_eq!(
        (code, error.as_str()),
        (1, "version No is not valid : /t/7")
    );
    let reads: String = (0..300).map(|n| format!("get /t/{n}/x\n")).collect();
    let error = output(&zk.server.address(), &[], reads.as_bytes()).stderr;
    assert_eq!(
        String::from_utf8(error)
            .unwrap()
            .matches("Insufficient")
            .count(),
        300
    );
}

/// Relays one connection, but holds `setACL` requests back until there are as many as the next of
/// `batches`. Returns their paths.
fn relay_in_batches(listener: &TcpListener, server: &str, batches: &[usize]) -> Vec<String> {
    const SET_ACL: u32 = 7;
    const PING: u32 = 11;
    let (mut client, mut server) = (
        listener.accept().unwrap().0,
        TcpStream::connect(server).unwrap(),
    );
    let (mut replies, mut back) = (server.try_clone().unwrap(), client.try_clone().unwrap());
    let copy = thread::spawn(move || io::copy(&mut replies, &mut back));
    let (mut paths, mut held, mut batches, mut length) = (Vec::new(), Vec::new(), batches, [0; 4]);
    while client.read_exact(&mut length).is_ok() {
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        client.read_exact(&mut frame).unwrap();
        let number = |at: usize| u32::from_be_bytes(frame[at..at + 4].try_into().unwrap());
        // A ping shows that the client waits for a reply.
        if number(4) == PING && !held.is_empty() {
            break;
        }
        held.push([&length[..], &frame].concat());
        if number(4) == SET_ACL {
            paths.push(String::from_utf8(frame[12..][..number(8) as usize].to_vec()).unwrap());
            if held.len() < batches[0] {
                continue;
            }
            batches = &batches[1..];
        }
        server
            .write_all(&std::mem::take(&mut held).concat())
            .unwrap();
    }
    // The server may have closed the connection.
    let _ = (server.shutdown(Shutdown::Both), copy.join());
    paths
}

#[test]
fn set_acl_is_pipelined_in_order_also_below_the_znodes_that_it_opens() {
    let zk = Fixture::new();
    let closed: Vec<_> = (100..250).map(|number| format!("/t/{number}")).collect();
    let close = |path| format!("create {path}\ncreate {path}/x\nsetAcl {path} world:anyone:a\n");
    zk.piped(&format!(
        "create /t\n{}",
        closed.iter().map(close).collect::<String>()
    ));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (relay, server) = (
        listener.local_addr().unwrap().to_string(),
        zk.server.address(),
    );
    let paths = thread::spawn(move || relay_in_batches(&listener, &server, &[128, 23, 128, 22]));
    let (code, _, error) = shell(&relay, &["setAcl", "-R", "/t", "world:anyone:ra"]);
    assert_eq!(code, Some(0), "{error}");
    let below = closed.iter().map(|path| format!("{path}/x")).collect();
    assert_eq!(
        paths.join().unwrap(),
        [vec!["/t".to_owned()], closed, below].concat()
    );
}

#[test]
fn deleteall_deletes_nothing_unless_it_can_list_everything() {
    let zk = partly_closed();
    assert_eq!(zk.fails(&["deleteall", "/t"]).0, 1);
    assert_eq!(zk.ok(&["ls", "/t/c"]), "[1]\n");
    zk.ok(&["deleteall", "/t/c", "-b", "0"]);
    assert_eq!(zk.ok(&["ls", "/t"]), "[a, b]\n");
}
