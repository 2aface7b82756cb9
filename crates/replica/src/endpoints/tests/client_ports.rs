//! Tests of how the client ports follow a server's own line.

use super::*;

#[test]
fn the_first_reconfiguration_can_open_the_plaintext_port() {
    let [before, after] = ["a:8:9;;2", "a:8:9;1;2"].map(|line| Member::parse(line).unwrap());
    let at = |role, port| ListenAddress::new(role, ([127, 0, 0, 1], port).into());
    let open = [at(PortRole::SecureClient, 2), at(PortRole::Client, 1)];
    let mut listeners = Listeners::new(open[..1].to_vec(), Some(&before));
    listeners.on_serving(Some(&before));
    assert_eq!(listeners.follow(Some(&after), &[]), Some(open.to_vec()));
}

#[test]
fn client_ports_follow_the_line_or_ask_for_a_restart() {
    use PortRole::{Client, SecureClient};
    let line = |clients: &str| Member::parse(&format!("a:8:9{clients}")).unwrap();
    let (plain, tls) = ((Client, 1), (SecureClient, 2));
    let check = |open: &[(PortRole, u16)], lines: &[&str], ports: &[u16], restart: &[PortRole]| {
        let listen = |&(role, port): &(PortRole, u16)| {
            ListenAddress::new(role, ([127, 0, 0, 1], port).into())
        };
        let mut open: Vec<_> = open.iter().map(listen).collect();
        let mut listeners = Listeners::new(open.clone(), Some(&line(lines[0])));
        let mut outdated = Vec::new();
        for own in lines[1..].iter().map(|clients| line(clients)) {
            open = listeners.follow(Some(&own), &[]).unwrap_or(open);
            outdated = listeners.need_restart(&own);
            assert_eq!(listeners.need_restart(&own), []);
        }
        assert!(open.iter().all(|it| it.address.ip().is_loopback()));
        let open: Vec<u16> = open.iter().map(|it| it.address.port()).collect();
        assert_eq!((&*open, &*outdated), (ports, restart), "{lines:?}");
    };
    check(&[plain, tls], &[";1;2", ";;2"], &[2], &[]);
    check(&[plain, tls], &[";1", ";2"], &[2], &[]);
    let quorum = (PortRole::Quorum, 8);
    check(&[plain, quorum], &[";1", ";;2"], &[8], &[SecureClient]);
    check(&[plain, tls], &[";1;2", ";;2", ";3;2"], &[2, 3], &[]);
    check(&[plain], &[";1", ";3"], &[3], &[]);
    // A port that moves does not open on all addresses.
    check(&[plain], &["", ";3"], &[3], &[]);
    check(&[plain], &[";127.0.0.1:1", ";3"], &[3], &[Client]);
    // The plaintext port comes from `clientPort`.
    check(&[plain, tls], &[";;2", ";;2"], &[1, 2], &[]);
    check(&[plain], &[";1", ""], &[1], &[]);
    // The operator has removed it from the file only.
    check(&[tls], &[";;2", ";1;2"], &[2], &[Client]);
    check(&[tls], &[";2", ";2", ";3"], &[2], &[Client]);
    check(&[plain], &[";1", ";b:1"], &[1], &[Client]);
    check(&[plain, tls], &[";1;2", ";1;3"], &[1, 2], &[SecureClient]);
    check(&[plain, tls], &[";1;2", ";1"], &[1, 2], &[SecureClient]);
}

#[test]
fn the_first_host_in_a_line_needs_a_restart_of_a_port_on_all_addresses() {
    let line = |clients: &str| Member::parse(&format!("a:8:9{clients}")).unwrap();
    let at = |role, port| ListenAddress::new(role, ([0, 0, 0, 0], port).into());
    let restart = |clients| {
        let open = [at(PortRole::Client, 1), at(PortRole::SecureClient, 2)];
        let mut listeners = Listeners::new(open.to_vec(), Some(&line("")));
        listeners.follow(Some(&line(clients)), &[]);
        listeners.need_restart(&line(clients))
    };
    assert_eq!(restart(";1;2"), []);
    assert_eq!(restart(";10.0.0.1:1;2"), [PortRole::Client]);
    assert_eq!(restart(";1;a:2"), [PortRole::SecureClient]);
}

#[test]
fn a_line_that_names_its_tls_port_twice_opens_no_plaintext_port() {
    let [before, after] = ["a:8:9;;2", "a:8:9;2;2"].map(|line| Member::parse(line).unwrap());
    let tls = ListenAddress::new(PortRole::SecureClient, ([127, 0, 0, 1], 2).into());
    let mut listeners = Listeners::new([tls].into(), Some(&before));
    listeners.on_serving(Some(&before));
    assert_eq!(listeners.follow(Some(&after), &[]), None);
}
