//! Tests of address edits, dial routes, listeners and file updates.

mod client_ports;
mod warnings;

use super::*;
use alloc::format;
use auth::PeerAuthRules;
use core::time::Duration;
use quorum_proto::{Handshake, Hello, PeerFrame, PortKind};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use zab_links::{Effect, accepted_link};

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
        is_logged: list.version() != 0,
        pending: None,
        is_bootstrapping: false,
    }
}

/// A server's endpoints, with the history that survives its restarts.
struct Server {
    settings: Settings,
    endpoints: Endpoints,
    links: Links,
    outputs: Vec<Output>,
}

impl Server {
    fn start(file: &Membership, log: &Membership) -> Server {
        Server::with(Settings::new(ME), file, log)
    }

    fn with(settings: Settings, file: &Membership, log: &Membership) -> Server {
        let endpoints = Endpoints::new(&settings, file, settled(log));
        let outputs = Vec::new();
        let protocol = zab_core::Settings::recommended(
            settings.config.me,
            zab_core::Ensemble::Members(file.clone()),
            zab_core::History::default(),
        );
        let auth = (PeerAuthRules::default(), ChaCha8Rng::seed_from_u64(0));
        let mut server = Server {
            links: Links::new(&protocol, 0, log, auth, Instant::ZERO),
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
        let mut rounds = 0..10_000;
        while let Some(output) = self.endpoints.poll_output() {
            assert!(rounds.next().is_some(), "the outputs never end");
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
        let dial =
            self.endpoints
                .dial(Instant::ZERO, LinkId(link), ServerId(to), port, &self.links);
        let Output::PeerDial { address, .. } = dial else {
            panic!("{dial:?}")
        };
        format!("{}:{}", address.host, address.port)
    }

    fn serving(mut self, log: &Membership) -> Server {
        self.endpoints
            .on_serving(log, zk_types::Zxid(log.version()).epoch());
        self.commit(log);
        self
    }

    fn hosts_of(&self, server: u64) -> Vec<String> {
        let addresses = self.endpoints.addresses(ServerId(server), &self.links);
        addresses.into_iter().map(|address| address.host).collect()
    }

    /// Receives the handshake of a peer with this config file and log.
    fn accept(&mut self, id: u64, file: &Membership, log: &Membership) {
        self.accept_peer(Server::with(Settings::new(ServerId(id)), file, log));
    }

    fn accept_peer(&mut self, mut peer: Server) {
        let id = peer.settings.config.me.0;
        for server in [&mut *self, &mut peer] {
            server
                .links
                .set_addresses(server.endpoints.address_book(&server.links));
        }
        let (now, accepted) = (Instant::ZERO, accepted_link(id));
        self.links.on_accepted(now, accepted, PeerPort::Quorum);
        peer.links.dial_quorum(LinkId(1), ME);
        self.receive_from(peer, accepted);
    }

    /// Receives on the link `accepted` what `peer` sends on the one that it has dialled.
    fn receive_from(&mut self, mut peer: Server, accepted: LinkId) {
        let now = Instant::ZERO;
        let mut rounds = 0..10_000;
        while let Some(effect) = peer.links.poll_effect() {
            assert!(rounds.next().is_some(), "the outputs never end");
            if let Effect::Dial { link, .. } = effect {
                peer.links.on_connected(now, link);
                peer.links.flush();
            } else if let Effect::Send { bytes, .. } = effect {
                self.links.on_bytes(now, accepted, &bytes);
            }
        }
        // The callback is not answered.
        self.links.on_timeout(now + Duration::from_secs(4));
    }

    fn correction(&self) -> Option<Membership> {
        self.endpoints.correction(&self.links)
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
        assert_eq!([server.hosts_of(2), server.hosts_of(3)], [["y"], ["z"]]);
        let servers = [1, 2, 3].map(ServerId).into();
        assert!(server.reported(&Notice::AddressesEdited { servers }));
        // The file is read-only, and the log is not corrected yet.
        let mut server = server.serving(&log).restart(&copy, &log);
        assert_eq!(server.hosts_of(2), ["y"]);
        server.accept(2, &copy, &log);
        assert_eq!(server.correction(), Some(list(&["x", "y", "z"], 7)));
        server.commit(&list(&["x", "y", "z"], 9));
        assert_eq!(server.correction(), None);
    }
}

#[test]
fn a_stale_file_does_not_undo_a_reconfiguration() {
    let file = list(&["a", "b", "c"], 0);
    for moved in [["a", "y", "c"], ["x", "y", "z"]] {
        let log = list(&moved, 7);
        let mut server = Server::start(&file, &file)
            .serving(&file)
            .restart(&file, &log);
        assert_eq!(server.hosts_of(2), ["y", "b"]);
        server.accept(3, &list(&["a", "b", moved[2]], 0), &log);
        assert_eq!(server.correction(), None);
    }
    let without_history = Server::start(&file, &list(&["a", "y", "c"], 7));
    assert_eq!(without_history.hosts_of(2), ["y", "b"]);
    let servers = [ServerId(2)].into();
    assert!(without_history.reported(&Notice::ConfigFileOverridden { servers }));
}

#[test]
fn an_edit_of_a_rewritten_file_that_lags_behind_the_log_is_kept() {
    let first = list(&["a", "b", "c"], 0);
    let (edited, log) = (list(&["a", "y", "c"], 7), list(&["a", "b", "c", "d"], 8));
    let server = Server::start(&first, &first)
        .serving(&first)
        .restart(&edited, &log);
    assert_eq!(server.hosts_of(2), ["y", "b"]);
    let servers = [ServerId(2)].into();
    assert!(server.reported(&Notice::AddressesEdited { servers }));
}

#[test]
fn a_file_that_was_put_back_or_is_ahead_of_the_log_has_no_edit() {
    let log = list(&["a", "y", "c"], 7);
    for version in [0, 5, 8] {
        let server = Server::start(&log, &log)
            .serving(&log)
            .restart(&list(&["a", "b", "c"], version), &log);
        assert_eq!(server.hosts_of(2), ["y", "b"], "{version}");
    }
}

#[test]
fn an_edit_lasts_until_a_reconfiguration_gives_that_server_another_address() {
    let log = list(&["a", "b", "c"], 7);
    let mut server = Server::start(&list(&["a", "y", "c"], 7), &log).serving(&log);
    server.commit(&list(&["a", "b", "c", "d"], 8));
    assert_eq!(server.hosts_of(2), ["y", "b"]);
    server.commit(&list(&["a", "q", "c", "d"], 9));
    assert_eq!(server.hosts_of(2), ["q"]);
}

#[test]
fn an_edit_is_proposed_only_if_a_second_file_has_it_and_its_server_has_not_stayed() {
    let (log, edited) = (
        list(&["a", "b", "c", "d"], 7),
        list(&["a", "y", "c", "d"], 7),
    );
    let mut server = Server::start(&edited, &log).serving(&log);
    server.accept(3, &log, &log);
    assert_eq!(server.correction(), None);
    server.accept(4, &edited, &log);
    assert_eq!(server.correction(), Some(edited));
    server.accept(2, &log, &log);
    assert_eq!(server.correction(), None);
}

#[test]
fn a_wrong_host_is_corrected_once_another_file_is_edited_whichever_server_leads() {
    let (right, wrong) = (list(&["a", "b", "c"], 0), list(&["a", "b", "x"], 0));
    let (log, corrected) = (list(&["a", "b", "x"], 7), list(&["a", "b", "c"], 7));
    // Server 1 leads. The numbers are those of the server with the wrong host, and of the one whose
    // file is edited.
    for (listed, editor) in [(3, 1), (3, 2), (1, 2), (3, 0), (1, 0)] {
        let swapped = |list: &Membership| {
            let host = |id| list.get(ServerId(id)).unwrap().clone();
            let list = list.clone().with_member(ServerId(listed), host(3));
            list.with_member(ServerId(3), host(listed))
        };
        let [right, wrong, log, corrected] = [&right, &wrong, &log, &corrected].map(swapped);
        let start = |id| {
            let first = if id == editor { &wrong } else { &right };
            let server = Server::with(Settings::new(ServerId(id)), first, first);
            server.serving(first).restart(&right, &log).serving(&log)
        };
        let mut leader = start(1);
        leader.accept_peer(start(2));
        leader.accept_peer(start(3));
        // Without an edit, this is a planned move with read-only files.
        assert_eq!(leader.correction(), (editor != 0).then_some(corrected));
    }
}

#[test]
fn a_copy_logs_neither_a_typo_nor_an_address_of_the_original() {
    let (log, copy) = (list(&["a", "b", "c"], 7), list(&["x", "y", "z"], 0));
    for file in [list(&["x", "y", "typo"], 0), list(&["x", "y"], 0)] {
        let mut server = Server::start(&file, &log).serving(&log);
        server.accept(2, &copy, &log);
        assert_eq!(
            server.correction(),
            Some(list(&["x", "y", "server-3.invalid"], 7))
        );
        server.commit(&list(&["x", "y", "server-3.invalid"], 8));
        server.accept(3, &copy, &log);
        assert_eq!(server.correction(), Some(list(&["x", "y", "z"], 8)));
    }
}

#[test]
fn an_unreadable_history_counts_as_missing() {
    let file = list(&["a", "b"], 0);
    let history = Server::start(&file, &file).settings.address_history;
    // The last two fields are optional.
    for length in 0..history.len() - 2 {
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
fn a_vote_goes_to_where_the_peer_connects_from_until_another_server_answers_there() {
    let file = list(&["a", "b"], 0);
    let (mut server, mut peer) = (
        Server::start(&file, &file),
        Server::with(Settings::new(ServerId(2)), &file, &file),
    );
    let (now, accepted, origin) = (Instant::ZERO, accepted_link(2), [192, 0, 2, 7].into());
    let fallback = |server: &mut Server, port| {
        let Server {
            endpoints, links, ..
        } = server;
        let dial = endpoints.dial(now, LinkId(9), ServerId(2), port, links);
        let Output::PeerDial { address, .. } = dial else {
            panic!("{dial:?}")
        };
        address.fallback
    };
    assert_eq!(fallback(&mut server, PeerPort::Election), None);

    server.endpoints.dials().on_accepted(accepted, Some(origin));
    server.links.on_accepted(now, accepted, PeerPort::Election);
    peer.links.ask_voters(now);
    server.receive_from(peer, accepted);
    assert_eq!(fallback(&mut server, PeerPort::Election), Some(origin));
    assert_eq!(fallback(&mut server, PeerPort::Quorum), None);

    server.endpoints.on_lost(accepted, &server.links);
    server.links.on_closed(now, accepted);
    assert_eq!(fallback(&mut server, PeerPort::Election), Some(origin));

    let dials = server.endpoints.dials();
    dials.on_refused(ServerId(2), PeerPort::Election, None);
    assert_eq!(fallback(&mut server, PeerPort::Election), None);
}

#[test]
fn a_server_on_the_disk_of_a_copy_hints_at_its_own_addresses() {
    let (file, copy) = (list(&["a", "b", "c"], 0), list(&["x", "y", "z"], 7));
    let server = Server::start(&file, &copy);
    let book = server.endpoints.address_book(&server.links);
    assert_eq!(book.newest, Some(list(&["a", "b", "c"], 7)));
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
            Listeners::new(configured.clone(), None).follow(settled.map(member).as_ref(), &dialled);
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

/// With its old file, the server would bootstrap a second ensemble once it has lost its disk.
#[test]
fn the_file_of_a_former_sole_voter_names_the_new_voters() {
    let (alone, grown) = (list(&["a"], 0), list(&["a", "b"], 7));
    let handed_over = Membership::parse("server.2=b:2888:3888\nversion=7").unwrap();
    for next in [&grown, &handed_over] {
        let mut server = Server::start(&alone, &alone).serving(&alone);
        server.commit(next);
        let written = server.outputs.iter().find_map(|output| {
            let Output::UpdateFile {
                update: FileUpdate::Members { members, .. },
                ..
            } = output
            else {
                return None;
            };
            Some(members)
        });
        assert_eq!(written, Some(&grown), "{next}");
    }
}

#[test]
fn a_failed_write_is_retried_with_the_newest_list_and_reported_once() {
    let file = list(&["a"], 0);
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
    let log = list(&["a", "b", "c"], 7);
    let mut copy = Server::start(&list(&["0.0.0.0", "y", "z"], 0), &log);
    copy.accept(2, &list(&["x", "y", "z"], 0), &log);
    assert_eq!(copy.correction(), Some(list(&["0.0.0.0", "y", "z"], 7)));
}

#[test]
fn a_server_without_data_keeps_its_corrected_addresses_when_the_old_log_arrives() {
    let file = list(&["x", "y", "z"], 0);
    let mut server = Server::start(&file, &file);
    server.commit(&list(&["a", "b", "c"], 7));
    assert_eq!(server.hosts_of(2), ["y"]);
}

#[test]
fn a_pod_with_an_old_template_has_not_moved() {
    let (template, log) = (list(&["a", "b", "c"], 0), list(&["a.full", "b", "c"], 5));
    let mut server = Server::start(&log, &log)
        .serving(&log)
        .restart(&template, &log);
    server.accept(2, &template, &log);
    assert_eq!(server.correction(), None);
}

#[test]
fn an_edit_overrides_a_first_list_that_is_not_committed_yet() {
    let (old, edited) = (list(&["a", "b", "c"], 0), list(&["a", "x", "c"], 0));
    let pending = list(&["a", "b", "c"], 7);
    let Server {
        mut settings,
        links,
        ..
    } = Server::start(&old, &old);
    for _start in 0..2 {
        let lists = Lists {
            pending: Some(&pending),
            ..settled(&edited)
        };
        let mut endpoints = Endpoints::new(&settings, &edited, lists);
        endpoints.on_lists(lists);
        assert_eq!(endpoints.addresses(ServerId(2), &links)[0].host, "x");
        settings.address_history = endpoints.saved;
    }
}

#[test]
fn a_copy_whose_log_loses_the_new_addresses_does_not_dial_the_original() {
    let (old, log) = (list(&["a", "b", "c"], 0), list(&["a", "b", "c"], 7));
    let copy = list(&["x", "y", "z"], 0);
    let mut server = Server::start(&old, &log).restart(&copy, &log).serving(&log);
    server.commit(&list(&["x", "y", "z"], 8));
    let mut server = server.restart(&copy, &log);
    assert_eq!(server.hosts_of(2), ["y"]);
    assert_eq!(server.correction(), None);
    server.commit(&list(&["x", "w", "z"], 9));
    assert_eq!(server.hosts_of(2), ["w", "y"]);
}

#[test]
fn a_copy_whose_log_is_cut_back_does_not_dial_a_removed_member_of_the_original() {
    let (file, log) = (list(&["x", "y"], 9), list(&["a", "b", "c"], 7));
    let server = Server::start(&file, &log);
    assert_eq!(server.hosts_of(2), ["y"]);
    assert!(server.hosts_of(3).is_empty());
}

/// The handshake of a process of server 2.
fn handshake(incarnation: u64) -> Vec<u8> {
    let hello = Hello {
        sender: ServerId(2),
        storage: 0,
        recipient: ME,
        port: PortKind::Election,
    };
    let mut handshake = Handshake::new(hello);
    handshake.process.incarnation = incarnation;
    let mut bytes = Vec::new();
    PeerFrame::Handshake(handshake).encode(&mut bytes);
    bytes
}

#[test]
fn a_clone_of_the_leader_is_refused_for_as_long_as_the_leader_sends() {
    let file = list(&["a", "b", "c"], 0);
    let mut links = Server::start(&file, &file).links;
    links.dial_quorum(LinkId(1), ServerId(2));
    let mut effects = core::iter::from_fn(|| links.poll_effect());
    let Some(Effect::Dial { link, .. }) = effects.find(|it| !matches!(it, Effect::Zab(_))) else {
        panic!("the leader is not dialled");
    };
    let mut now = Instant::ZERO;
    links.on_connected(now, link);
    let mut heartbeat = Vec::new();
    PeerFrame::Message(zab_core::io::Message::Heartbeat { timeout_ms: 1_000 })
        .encode(&mut heartbeat);
    // No callback is answered.
    let mut is_admitted = |number, dialling, leader_sends| {
        let accepted = accepted_link(number);
        links.on_accepted(now, accepted, PeerPort::Election);
        links.on_bytes(now, accepted, &handshake(dialling));
        if leader_sends {
            links.on_bytes(now, link, &heartbeat);
        }
        now = Instant::ZERO + Duration::from_secs(4 * number);
        links.on_timeout(now);
        links.election_link_from(ServerId(2)) == Some(accepted)
    };
    let (leader, clone) = (7, 8);
    assert!(is_admitted(1, leader, true));
    assert!(!is_admitted(2, clone, true));
    assert!(is_admitted(3, clone, false));
}

#[test]
fn a_refused_clone_stays_refused_when_its_original_stops_answering() {
    let file = list(&["a", "b", "c"], 0);
    let mut links = Server::start(&file, &file).links;
    let mut now = Instant::ZERO;
    let mut is_admitted = |number, dialling, answering: Option<u64>| {
        let accepted = accepted_link(number);
        links.on_accepted(now, accepted, PeerPort::Election);
        links.on_bytes(now, accepted, &handshake(dialling));
        let mut rounds = 0..10_000;
        while let Some(effect) = links.poll_effect() {
            assert!(rounds.next().is_some(), "the outputs never end");
            if let (Effect::Dial { link, .. }, Some(answering)) = (effect, answering) {
                links.on_connected(now, link);
                links.on_bytes(now, link, &handshake(answering));
            }
        }
        now = Instant::ZERO + Duration::from_secs(4 * number);
        links.on_timeout(now);
        links.election_link_from(ServerId(2)) == Some(accepted)
    };
    let (original, clone) = (7, 8);
    assert!(!is_admitted(1, clone, Some(original)));
    assert!(!is_admitted(2, clone, None));
    assert!(is_admitted(3, clone, Some(clone)));
}

#[test]
fn the_protocol_learns_whether_a_peer_has_dialled_this_server() {
    let file = list(&["a", "b", "c"], 0);
    let mut server = Server::start(&file, &file);
    let reports = |links: &mut Links| {
        let mut reports = Vec::new();
        let mut rounds = 0..10_000;
        while let Some(effect) = links.poll_effect() {
            assert!(rounds.next().is_some(), "the outputs never end");
            if let Effect::Dial { link, .. } = effect {
                links.on_connected(Instant::ZERO, link);
            } else if let Effect::Zab(zab_core::io::Input::Reachability { is_confirmed }) = effect {
                reports.push(is_confirmed);
            }
        }
        reports
    };
    server.links.dial_quorum(LinkId(1), ServerId(2));
    assert_eq!(reports(&mut server.links), [false]);
    server.accept(3, &file, &file);
    assert_eq!(reports(&mut server.links), [true]);
}

#[cfg(mutants)]
#[test]
fn mutants_that_simulated_runs_seldom_reach_are_killed() {
    let tests: [(&str, fn()); 9] = [
        (
            "member-file-never-written",
            the_file_of_a_former_sole_voter_names_the_new_voters,
        ),
        (
            "removed-server-keeps-its-file",
            the_file_of_a_former_sole_voter_names_the_new_voters,
        ),
        (
            "undialled-server-elected",
            the_protocol_learns_whether_a_peer_has_dialled_this_server,
        ),
        (
            "foreign-addresses-hinted",
            a_server_on_the_disk_of_a_copy_hints_at_its_own_addresses,
        ),
        (
            "clone-of-the-leader-admitted",
            a_clone_of_the_leader_is_refused_for_as_long_as_the_leader_sends,
        ),
        (
            "stale-address-taken-for-an-edit",
            a_stale_file_does_not_undo_a_reconfiguration,
        ),
        (
            "edit-of-a-lagging-file-is-lost",
            an_edit_of_a_rewritten_file_that_lags_behind_the_log_is_kept,
        ),
        (
            "new-voter-not-called-back",
            a_refused_clone_stays_refused_when_its_original_stops_answering,
        ),
        (
            "refused-clone-forgotten",
            a_refused_clone_stays_refused_when_its_original_stops_answering,
        ),
    ];
    for (name, test) in tests {
        zk_types::activate_mutant(name);
        let outcome = std::panic::catch_unwind(test);
        zk_types::activate_mutant("");
        assert!(outcome.is_err(), "{name} survives");
        std::println!("{name}: killed");
    }
}

#[test]
fn a_link_that_was_admitted_without_a_history_id_is_checked_again() {
    let members = list(&["a", "b", "c"], 0);
    let with_id = |id| {
        let settings = zab_core::Settings::recommended(
            ME,
            zab_core::Ensemble::Members(members.clone()),
            zab_core::History::with_id(zab_core::HistoryId(id)),
        );
        let recovered = zab_core::Recovered {
            promise: zk_types::Promise {
                accepted: zk_types::Epoch(0),
                standing: zk_types::Standing::Fresh,
            },
            base: None,
            records: Vec::new(),
            committed: zk_types::Zxid::ZERO,
        };
        zab_core::Zab::start(
            settings,
            recovered,
            ChaCha8Rng::seed_from_u64(0),
            Instant::ZERO,
        )
    };
    let mut server = Server::start(&members, &members);
    for id in [2, 3] {
        let mut peer = Server::with(Settings::new(ServerId(id)), &members, &members);
        peer.links.update_history(&with_id(id));
        server.accept_peer(peer);
    }
    server.links.update_history(&with_id(2));
    let mut rejected = Vec::new();
    while let Some(effect) = server.links.poll_effect() {
        if let Effect::Rejected { link, .. } = effect {
            rejected.push(link);
        }
    }
    assert_eq!(rejected, [accepted_link(3)]);
}
