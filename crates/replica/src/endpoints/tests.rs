//! Tests of address edits, dial routes, listeners and file updates.

use super::*;
use alloc::format;
use alloc::string::ToString;
use core::time::Duration;

const ME: ServerId = ServerId(1);

/// Servers 1, 2 … at these hosts.
fn list(hosts: &[&str], version: u64) -> Membership {
    let line = |(id, host)| format!("server.{id}={host}:2888:3888\n");
    let lines: String = (1..).zip(hosts).map(line).collect();
    Membership::parse(&format!("{lines}version={version:x}")).unwrap()
}

fn settled(list: &Membership) -> Lists<'_> {
    Lists {
        applied: Some(list).filter(|list| list.version() != 0),
        in_force: list,
        pending: None,
        is_bootstrapping: false,
    }
}

/// A server's endpoints, with the history that survives its restarts.
struct Server {
    settings: Settings,
    endpoints: Endpoints,
    outputs: Vec<Output>,
}

impl Server {
    fn start(file: &Membership, log: &Membership) -> Server {
        Server::with(Settings::new(ME), file, log)
    }

    fn with(settings: Settings, file: &Membership, log: &Membership) -> Server {
        let endpoints = Endpoints::new(&settings, file, settled(log));
        let outputs = Vec::new();
        let mut server = Server {
            settings,
            endpoints,
            outputs,
        };
        server.commit(log);
        server
    }

    fn restart(self, file: &Membership, log: &Membership) -> Server {
        Server::with(self.settings, file, log)
    }

    fn commit(&mut self, log: &Membership) {
        self.endpoints.on_lists(settled(log));
        while let Some(output) = self.endpoints.poll_output() {
            if let Output::UpdateFile {
                ticket,
                update: FileUpdate::AddressHistory(bytes),
            } = &output
            {
                self.settings.address_history.clone_from(bytes);
                self.endpoints
                    .on_file_updated(Instant::ZERO, *ticket, Ok(()));
            }
            self.outputs.push(output);
        }
    }

    fn dial(&mut self, link: u64, to: u64, port: PeerPort) -> String {
        let dial = self
            .endpoints
            .dial(Instant::ZERO, LinkId(link), ServerId(to), port, None);
        let Output::PeerDial { address, .. } = dial else {
            panic!("{dial:?}")
        };
        format!("{}:{}", address.host, address.port)
    }

    fn host_of(&self, server: u64) -> &str {
        &self.endpoints.addresses(ServerId(server))[0].host
    }

    fn claims(&self) -> Vec<(u64, String)> {
        let claims = self.endpoints.address_book().former.into_iter();
        claims.map(|(peer, address)| (peer.0, address)).collect()
    }

    fn reported(&self, notice: &Notice) -> bool {
        let is_it =
            |output: &Output| matches!(output, Output::Notice(reported) if reported == notice);
        self.outputs.iter().any(is_it)
    }
}

#[test]
fn a_copy_at_corrected_addresses_dials_only_those_and_proposes_them() {
    let (original, copy) = (list(&["a", "b", "c"], 0), list(&["x", "y", "z"], 0));
    let log = list(&["a", "b", "c"], 7);
    let with_history = Server::start(&original, &log).restart(&copy, &log);
    for server in [with_history, Server::start(&copy, &log)] {
        assert_eq!([server.host_of(2), server.host_of(3)], ["y", "z"]);
        assert_eq!(server.claims(), []);
        assert_eq!(
            server.endpoints.correction(),
            Some(&list(&["x", "y", "z"], 7))
        );
        let servers = [1, 2, 3].map(ServerId).into();
        assert!(server.reported(&Notice::AddressesEdited { servers }));
        // The file is read-only, and the log is not corrected yet.
        let mut server = server.restart(&copy, &log);
        assert_eq!(server.host_of(2), "y");
        server.commit(&list(&["x", "y", "z"], 9));
        assert_eq!(server.endpoints.correction(), None);
    }
}

#[test]
fn a_stale_file_does_not_undo_a_reconfiguration() {
    let file = list(&["a", "b", "c"], 0);
    for moved in [["a", "y", "c"], ["x", "y", "z"]] {
        let server = Server::start(&file, &file).restart(&file, &list(&moved, 7));
        assert_eq!(server.host_of(2), "y");
        assert_eq!(
            (server.endpoints.correction(), server.claims()),
            (None, Vec::new())
        );
    }
    let without_history = Server::start(&file, &list(&["a", "y", "c"], 7));
    assert_eq!(without_history.host_of(2), "y");
    let servers = [ServerId(2)].into();
    assert!(without_history.reported(&Notice::ConfigFileOverridden { servers }));
}

#[test]
fn an_edit_lasts_until_a_reconfiguration_gives_that_server_another_address() {
    let log = list(&["a", "b", "c"], 7);
    let mut server = Server::start(&list(&["a", "y", "c"], 7), &log);
    server.commit(&list(&["a", "b", "c", "d"], 8));
    assert_eq!(server.host_of(2), "y");
    server.commit(&list(&["a", "q", "c", "d"], 9));
    assert_eq!(server.host_of(2), "q");
    let servers = [ServerId(2)].into();
    assert!(server.reported(&Notice::ConfigFileOverridden { servers }));
}

#[test]
fn a_moved_server_names_its_former_address_also_to_a_peer_that_has_moved() {
    let (before, moved) = (list(&["a", "b", "c"], 0), list(&["x", "b", "z"], 0));
    let former = [2, 3].map(|peer| (peer, "a:2888:3888".to_string()));
    for log in [None, Some(list(&["a", "b", "c"], 7))] {
        let start =
            |server: Server, file: &Membership| server.restart(file, log.as_ref().unwrap_or(file));
        let server = Server::start(&before, log.as_ref().unwrap_or(&before));
        let server = start(server, &moved);
        assert_eq!(server.claims(), former);
        let server = start(server, &moved);
        assert_eq!(server.claims(), former, "a restart forgets nothing");
        let server = start(server, &before);
        assert!(
            server
                .claims()
                .iter()
                .all(|(_, address)| !address.starts_with("a:"))
        );
    }
}

#[test]
fn a_copy_with_a_wildcard_line_names_its_former_address_to_a_member_that_its_file_lacks() {
    let log = list(&["a", "b", "c", "d"], 7);
    let server = Server::start(&list(&["0.0.0.0", "b", "c"], 0), &log);
    let copy = server.restart(&list(&["0.0.0.0", "y", "z"], 0), &log);
    assert_eq!(copy.claims(), [(4, "a:2888:3888".to_string())]);
}

#[test]
fn a_new_name_for_the_same_socket_is_no_move() {
    let mut settings = Settings::new(ME);
    let bound = "10.0.0.1:2888".parse().unwrap();
    settings.listen = [ListenAddress::new(PortRole::Quorum, bound)].into();
    let (before, renamed) = (list(&["10.0.0.1", "b"], 0), list(&["a", "b"], 0));
    let server = Server::with(settings, &before, &before).restart(&renamed, &renamed);
    assert_eq!(server.claims(), []);
}

#[test]
fn an_unreadable_history_counts_as_missing() {
    let file = list(&["a", "b"], 0);
    let history = Server::start(&file, &file).settings.address_history;
    for length in 0..history.len() {
        let mut settings = Settings::new(ME);
        settings.address_history = history[..length].to_vec();
        assert_eq!(
            Server::with(settings, &file, &file)
                .settings
                .address_history,
            history
        );
    }
}

#[test]
fn a_failed_dial_moves_on_to_the_next_address_and_a_closed_link_does_not() {
    let file = Membership::parse("server.1=a:1:2\nserver.2=b:1:2|c:3:4").unwrap();
    let mut server = Server::start(&file, &file);
    assert_eq!(server.dial(1, 2, PeerPort::Election), "b:2");
    server.endpoints.dials().on_lost(LinkId(1));
    assert_eq!(server.dial(2, 2, PeerPort::Election), "c:4");
    server.endpoints.dials().on_connected(LinkId(2));
    server.endpoints.dials().on_lost(LinkId(2));
    assert_eq!(server.dial(3, 2, PeerPort::Election), "c:4");
    // With a short tick, the protocol abandons every dial within a second.
    let later = Instant::ZERO + Duration::from_millis(600);
    server.endpoints.dials().on_abandoned(later, LinkId(3));
    assert_eq!(server.dial(4, 2, PeerPort::Election), "c:4");
    server.endpoints.dials().on_abandoned(later, LinkId(4));
    assert_eq!(server.dial(5, 2, PeerPort::Election), "b:2");
}

#[test]
fn an_observer_port_that_has_answered_is_kept_when_its_link_closes() {
    let file = Membership::parse("server.1=a:1:2:observer\nserver.2=b:1:2").unwrap();
    let mut settings = Settings::new(ME);
    settings.observer_port = Some(9);
    let mut server = Server::with(settings, &file, &file);
    assert_eq!(server.dial(1, 2, PeerPort::Quorum), "b:1");
    server.endpoints.dials().on_lost(LinkId(1));
    for link in 2..5 {
        assert_eq!(server.dial(link, 2, PeerPort::Quorum), "b:9");
        server.endpoints.dials().on_connected(LinkId(link));
        if link == 2 {
            server.endpoints.dials().on_bytes(LinkId(link));
        }
        server.endpoints.dials().on_lost(LinkId(link));
    }
}

#[test]
fn ports_follow_the_members_and_no_number_is_taken_twice() {
    use PortRole::{Client, Election, Observer, Quorum};
    let ports = |ip: &str, settled: Option<[u16; 2]>, proposed: Option<[u16; 2]>| {
        let roles = [Client, Quorum, Election, Observer].into_iter().zip(1..);
        let listen =
            |(role, port)| ListenAddress::new(role, format!("{ip}:{port}").parse().unwrap());
        let configured: Vec<ListenAddress> = roles.map(listen).collect();
        let member = |[quorum, election]: [u16; 2]| {
            Member::parse(&format!("a:{quorum}:{election}")).unwrap()
        };
        let dialled: Vec<Member> = settled.into_iter().chain(proposed).map(member).collect();
        let wanted =
            Listeners::new(configured.clone()).follow(settled.map(member).as_ref(), &dialled);
        let wanted = wanted.unwrap_or(configured);
        wanted
            .iter()
            .map(|port| port.address.port())
            .collect::<Vec<_>>()
    };
    let own = "127.0.0.1";
    assert_eq!(ports(own, None, None), [1, 2, 3, 4]);
    assert_eq!(ports(own, None, Some([5, 3])), [1, 2, 3, 4, 5]);
    assert_eq!(ports(own, Some([5, 6]), None), [1, 5, 6, 4]);
    assert_eq!(ports(own, Some([2, 3]), Some([3, 2])), [1, 2, 3, 4]);
    assert_eq!(ports(own, Some([3, 2]), None), [1, 3, 2, 4]);
    assert_eq!(ports(own, Some([4, 3]), None), [1, 2, 3, 4]);
    assert_eq!(ports("0.0.0.0", Some([5, 6]), None), [1, 2, 3, 4, 5, 6]);
}

#[test]
fn a_failed_write_is_retried_with_the_newest_list_and_reported_once() {
    let file = list(&["a", "b"], 0);
    let mut server = Server::start(&file, &file);
    let take_write = |server: &mut Server| {
        let writes = server.outputs.drain(..).filter_map(|output| {
            let Output::UpdateFile {
                ticket,
                update: FileUpdate::Members { members, .. },
            } = output
            else {
                return None;
            };
            Some((ticket, members.version()))
        });
        let [write] = writes.collect::<Vec<_>>().try_into().unwrap();
        write
    };
    server.commit(&list(&["a", "b"], 7));
    server.commit(&list(&["a", "b"], 8));
    let (mut ticket, version) = take_write(&mut server);
    assert_eq!(version, 7);
    let mut now = Instant::ZERO;
    for failures in 0..3 {
        server
            .endpoints
            .on_file_updated(now, ticket, Err("read-only"));
        now = server.endpoints.next_deadline().unwrap();
        server.endpoints.on_timeout(now);
        server.commit(&list(&["a", "b"], 8));
        let is_report =
            |output: &Output| matches!(output, Output::Notice(Notice::FileNotUpdated { .. }));
        assert_eq!(server.outputs.iter().any(is_report), failures == 0);
        let (next, version) = take_write(&mut server);
        assert_eq!(version, 8);
        ticket = next;
    }
    server.endpoints.on_file_updated(now, ticket, Ok(()));
    assert_eq!(server.endpoints.next_deadline(), None);
}

#[test]
fn a_copy_with_a_wildcard_line_takes_its_old_address_out_of_the_log() {
    let copy = Server::start(&list(&["0.0.0.0", "y", "z"], 0), &list(&["a", "b", "c"], 7));
    assert_eq!(
        copy.endpoints.correction(),
        Some(&list(&["0.0.0.0", "y", "z"], 7))
    );
}

#[test]
fn a_server_without_data_keeps_its_corrected_addresses_when_the_old_log_arrives() {
    let (settings, file) = (Settings::new(ME), list(&["x", "y", "z"], 0));
    let empty = Lists {
        is_bootstrapping: true,
        ..settled(&file)
    };
    let endpoints = Endpoints::new(&settings, &file, empty);
    let mut server = Server {
        settings,
        endpoints,
        outputs: Vec::new(),
    };
    server.commit(&file);
    server.commit(&list(&["a", "b", "c"], 7));
    assert_eq!(server.host_of(2), "y");
}

#[test]
fn a_pod_with_a_new_ip_address_and_an_old_template_has_not_moved() {
    let bound = |ip: &str| {
        [ListenAddress::new(
            PortRole::Quorum,
            format!("{ip}:2888").parse().unwrap(),
        )]
        .into()
    };
    let (template, log) = (list(&["a", "b", "c"], 0), list(&["a.full", "b", "c"], 5));
    let mut settings = Settings::new(ME);
    settings.listen = bound("10.0.0.1");
    let mut server = Server::with(settings, &log, &log);
    server.settings.listen = bound("10.0.0.9");
    let server = server.restart(&template, &log);
    assert_eq!(
        (server.endpoints.correction(), server.claims()),
        (None, Vec::new())
    );
}

#[test]
fn a_reconfiguration_back_to_the_former_address_ends_a_move() {
    let (log, moved) = (list(&["a", "b", "c"], 7), list(&["x", "b", "c"], 7));
    let mut server = Server::start(&log, &log).restart(&moved, &log);
    server.commit(&list(&["x", "b", "c"], 8));
    assert_eq!(server.claims().len(), 2);
    server.commit(&list(&["a", "b", "c"], 9));
    assert_eq!(server.claims(), []);
}

#[test]
fn an_edit_overrides_a_first_list_that_is_not_committed_yet() {
    let (old, edited) = (list(&["a", "b", "c"], 0), list(&["a", "x", "c"], 0));
    let pending = list(&["a", "b", "c"], 7);
    let mut settings = Server::start(&old, &old).settings;
    for _start in 0..2 {
        let lists = Lists {
            pending: Some(&pending),
            ..settled(&edited)
        };
        let mut endpoints = Endpoints::new(&settings, &edited, lists);
        endpoints.on_lists(lists);
        assert_eq!(endpoints.addresses(ServerId(2))[0].host, "x");
        settings.address_history = endpoints.edits.encode();
    }
}

#[test]
fn a_copy_whose_log_loses_the_new_addresses_does_not_dial_the_original() {
    let (old, log) = (list(&["a", "b", "c"], 0), list(&["a", "b", "c"], 7));
    let copy = list(&["x", "y", "z"], 0);
    let mut server = Server::start(&old, &log).restart(&copy, &log);
    server.commit(&list(&["x", "y", "z"], 8));
    let mut server = server.restart(&copy, &log);
    assert_eq!(server.host_of(2), "y");
    assert_eq!(server.endpoints.correction(), None);
    server.commit(&list(&["x", "w", "z"], 9));
    assert_eq!(server.host_of(2), "w");
}

#[cfg(mutants)]
#[test]
fn a_mutant_that_simulated_runs_seldom_reach_is_killed() {
    let name = "stale-address-taken-for-an-edit";
    zk_types::activate_mutant(name);
    let outcome = std::panic::catch_unwind(a_stale_file_does_not_undo_a_reconfiguration);
    zk_types::activate_mutant("");
    assert!(outcome.is_err(), "{name} survives");
    std::println!("{name}: killed");
}
