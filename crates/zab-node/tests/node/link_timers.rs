//! Every stated time of `Links`, to the microsecond: nothing happens just before it, and the stated
//! thing happens at it.

use crate::network::Network;
use auth::{Password, PeerAuthRules};
use quorum_proto::PeerFrame;
use std::assert_matches;
use std::time::Duration;
use zab_core::{ChaCha8Rng, Ensemble, History, Membership, Recovered, SeedableRng, Settings, Zab};
use zab_node::links::{AddressBook, DataSize, Effect, Links};
use zab_node::{
    Input, Instant, LinkId, MemberAddress, Need, Notice, PeerPort, RequestId, ServerId, Waiting,
    Zxid, accepted_link,
};

/// The clock's resolution. What takes "more than" a limit happens this much after it.
const MICRO: Duration = Duration::from_micros(1);

const PEER: ServerId = ServerId(2);

fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn members(voters: u64, version: u64) -> Membership {
    let lines: String = (1..=voters)
        .map(|id| format!("server.{id}=h{id}:1:2\n"))
        .collect();
    Membership::parse(&format!("{lines}version={version:x}")).unwrap()
}

fn shipped(me: u64, members: Membership) -> Settings {
    Settings::recommended(ServerId(me), Ensemble::Members(members), History::default())
}

#[derive(Clone)]
struct Server {
    settings: Settings,
    links: Links,
    now: Instant,
    accepted: u64,
}

impl Server {
    /// Server 1 of two.
    fn new() -> Server {
        Server::with(|_| ())
    }

    fn with(change: impl Fn(&mut Settings)) -> Server {
        let mut settings = shipped(1, members(2, 1));
        change(&mut settings);
        Server::start(settings, PeerAuthRules::default(), 0)
    }

    fn start(settings: Settings, auth: PeerAuthRules, seed: u64) -> Server {
        let Ensemble::Members(members) = &settings.ensemble else {
            panic!("links need addresses");
        };
        let (auth, now) = (
            (auth, ChaCha8Rng::seed_from_u64(seed)),
            Instant::from_millis(700),
        );
        Server {
            links: Links::new(&settings, 0, members, auth, now),
            settings,
            now,
            accepted: 0,
        }
    }

    fn effects(&mut self) -> Vec<Effect> {
        const EFFECTS_MAX: usize = 1_000;
        self.links.flush();
        let effects = std::iter::from_fn(|| self.links.poll_effect());
        let effects: Vec<Effect> = effects.take(EFFECTS_MAX).collect();
        assert!(effects.len() < EFFECTS_MAX, "the effects never end");
        effects
    }

    /// Consumes the effects, and returns the first link that they dial.
    fn dialled(&mut self) -> Option<LinkId> {
        self.effects().into_iter().find_map(|effect| {
            let Effect::Dial { link, .. } = effect else {
                return None;
            };
            Some(link)
        })
    }

    fn closes(&mut self, wanted: LinkId) -> bool {
        let is_it = |effect: &Effect| matches!(effect, Effect::Close { link } if *link == wanted);
        self.effects().iter().any(is_it)
    }

    /// Sends a notification to each voter. Returns the first link that this dials.
    fn notify(&mut self) -> Option<LinkId> {
        self.links.ask_voters(self.now);
        self.dialled()
    }

    /// Opens an election link to the first other voter.
    fn connect(&mut self) -> LinkId {
        let link = self.notify().unwrap();
        self.links.on_connected(self.now, link);
        link
    }

    fn accept(&mut self, port: PeerPort) -> LinkId {
        self.accepted += 1;
        let link = accepted_link(self.accepted);
        self.links.on_accepted(self.now, link, port);
        link
    }

    /// Accepts a link with the handshake and a notification of a new process.
    fn meet(&mut self, settings: Settings) -> LinkId {
        let link = self.accept(PeerPort::Election);
        let mut peer = Server::start(settings, PeerAuthRules::default(), self.accepted);
        peer.connect();
        for effect in peer.effects() {
            if let Effect::Send { bytes, .. } = effect {
                self.links.on_bytes(self.now, link, &bytes);
            }
        }
        link
    }

    /// As [`Server::meet`], for server 2. Its callback fails, which admits it at once.
    fn admit_peer(&mut self) {
        let link = self.meet(shipped(2, members(2, 1)));
        let callback = self.dialled().unwrap();
        self.links.on_closed(self.now, callback);
        assert_eq!(self.links.election_link_from(PEER), Some(link));
    }

    /// What it waits for with an empty disk, whose current sync has taken `sync_age`.
    fn waiting(&self, sync_age: Option<Duration>) -> Waiting {
        let rng = ChaCha8Rng::seed_from_u64(0);
        let zab = Zab::start(self.settings.clone(), Recovered::default(), rng, self.now);
        self.links.waiting(self.now, &zab, false, sync_age).unwrap()
    }

    /// Asserts that `probe` holds `after` now, and not just before. Advances to that time.
    #[track_caller]
    fn assert_from(&mut self, after: Duration, probe: impl Fn(&mut Server) -> bool) {
        self.effects();
        let mut early = self.clone();
        early.now += after - MICRO;
        assert!(!probe(&mut early), "it happens before {after:?}");
        self.now += after;
        assert!(probe(self), "it does not happen after {after:?}");
    }

    /// The same for the result of a timeout, which must be the next deadline.
    #[track_caller]
    fn assert_timer(&mut self, after: Duration, event: impl Fn(&mut Server) -> bool) {
        let deadline = self.links.next_deadline().map(|at| at.since(self.now));
        assert_eq!(deadline, Some(after));
        self.assert_from(after, |server| {
            server.links.on_timeout(server.now);
            event(server)
        });
    }
}

#[test]
fn the_pause_before_a_redial_doubles_until_a_dial_succeeds() {
    let mut server = Server::new();
    let link = std::cell::Cell::new(server.notify().unwrap());
    let dials = |server: &mut Server| server.dialled().map(|new| link.set(new)).is_some();
    for pause in [20, 40, 80, 160, 320, 640, 1_000, 1_000] {
        server.links.on_closed(server.now, link.get());
        server.assert_timer(millis(pause), dials);
    }
    server.links.on_connected(server.now, link.get());
    server.links.on_closed(server.now, link.get());
    let link_after_success = server.notify().unwrap();
    server.links.on_closed(server.now, link_after_success);
    server.assert_timer(millis(20), dials);
}

#[test]
fn an_election_link_is_replaced_before_use_after_two_ticks() {
    let mut server = Server::new();
    server.connect();
    server.assert_from(secs(4) + MICRO, |server| server.notify().is_some());
}

#[test]
fn a_handshake_has_five_seconds_or_half_of_sync_limit() {
    for (tick, timeout) in [(100, 5_000), (2_000, 5_000), (3_000, 7_500)] {
        let opens: [fn(&mut Server) -> LinkId; 3] = [
            |server| server.accept(PeerPort::Election),
            |server| server.accept(PeerPort::Quorum),
            // An unknown server claims newer members, and does not send them.
            |server| server.meet(shipped(3, members(3, 2))),
        ];
        for open in opens {
            let mut server = Server::with(|it| (it.tick, it.reconfigurable) = (millis(tick), true));
            let link = open(&mut server);
            server.assert_timer(millis(timeout), |server| server.closes(link));
        }
    }
}

#[test]
fn authentication_has_five_seconds_from_the_connection() {
    let (mut password, mut kerberos) = (PeerAuthRules::default(), PeerAuthRules::default());
    password.login = Some(("server".into(), Password("secret".into())));
    kerberos.service = Some("zookeeper/_HOST".into());
    for auth in [password, kerberos] {
        let mut settings = shipped(1, members(2, 1));
        settings.tick = secs(3);
        let mut server = Server::start(settings, auth, 0);
        let link = server.notify().unwrap();
        server.now += millis(300);
        server.links.on_connected(server.now, link);
        server.assert_timer(secs(5), |server| server.closes(link));
    }
}

#[test]
fn a_callback_has_a_second_or_if_contested_a_tick_of_one_to_four_seconds() {
    for (tick, is_contested, timeout) in [
        (2_000, false, 1),
        (100, true, 1),
        (2_000, true, 2),
        (5_000, true, 4),
    ] {
        let mut server = Server::with(|it| it.tick = millis(tick));
        if is_contested {
            server.admit_peer();
        }
        let link = server.meet(shipped(2, members(2, 1)));
        server.assert_timer(secs(timeout), |it| {
            it.links.election_link_from(PEER) == Some(link)
        });
    }
}

#[test]
fn a_hint_ends_ten_seconds_after_it_was_last_received() {
    let mut frame = Vec::new();
    PeerFrame::Members(members(3, 2)).encode(&mut frame);
    for renewals in 0..2 {
        let mut server = Server::new();
        for _ in 0..=renewals {
            server.now += secs(5);
            let link = server.connect();
            server.links.on_bytes(server.now, link, &frame);
        }
        let is_end = |effect: &Effect| matches!(effect, Effect::Hint(None));
        server.assert_timer(secs(10), |server| server.effects().iter().any(is_end));
    }
}

#[test]
fn a_hint_has_the_configured_addresses_and_not_those_of_the_log() {
    let mut server = Server::with(|it| {
        (it.ensemble, it.reconfigurable) = (Ensemble::Members(members(2, 2)), true);
    });
    let mut addresses = AddressBook::default();
    addresses.newest = Membership::parse(&members(2, 2).to_string().replace("h1", "moved")).ok();
    server.links.set_addresses(addresses);
    let link = server.meet(shipped(2, members(2, 1)));
    server.now += secs(1);
    server.links.on_timeout(server.now);
    let is_hint = |effect: &Effect| {
        matches!(effect, Effect::Send { link: to, bytes }
            if *to == link && String::from_utf8_lossy(bytes).contains("server.1=moved:"))
    };
    assert!(server.effects().iter().any(is_hint));
}

/// A leader calls this after each batch, and its pings cause one twice per tick.
#[test]
fn the_members_are_announced_every_ten_seconds() {
    let mut server = Server::with(|it| it.tick = secs(3));
    for _ in 0..2 {
        server.assert_from(secs(10), |server| {
            server.links.announce_members(server.now);
            let link = server.dialled();
            link.inspect(|link| server.links.on_connected(server.now, *link))
                .is_some()
        });
    }
}

#[test]
fn the_size_of_the_data_is_asked_for_once_per_sync_limit() {
    let mut server = Server::with(|it| it.tick = secs(3));
    server
        .links
        .begin_size_inquiries(server.now, DataSize::new(Zxid::ZERO, 1));
    for _ in 0..2 {
        server.assert_timer(secs(15), |server| server.dialled().is_some());
    }
    server.links.end_size_inquiries();
    assert_eq!(server.links.next_deadline(), None);
}

/// Only that port has a route through `observerMasterPort`, which a firewall leaves open.
#[test]
fn the_size_of_the_data_is_asked_for_on_the_quorum_port() {
    let mut server = Server::new();
    let known = DataSize::new(Zxid::ZERO, 1);
    server.links.begin_size_inquiries(server.now, known);
    server.links.on_timeout(server.now + secs(10));
    let dials = server.effects().into_iter().filter_map(|effect| {
        let Effect::Dial { to, port, .. } = effect else {
            return None;
        };
        Some((to, port))
    });
    assert_eq!(Vec::from_iter(dials), [(PEER, PeerPort::Quorum)]);
}

/// Reports have no deadline, which would wake a server that lacks nothing.
#[test]
fn the_pauses_between_reports_grow_from_five_to_three_hundred_ticks() {
    let mut server = Server::new();
    for _ in 0..2 {
        for ticks in [5, 5, 10, 20, 40, 80, 160, 300, 300] {
            server.assert_from(secs(2 * ticks), |it| it.links.take_due_report(it.now));
        }
        server.now += millis(300);
        server.links.on_service_ended(server.now);
    }
}

#[test]
fn a_link_that_has_lasted_for_two_seconds_was_not_refused() {
    let is_unreachable = |server: &mut Server| server.waiting(None).unreachable == [PEER];
    let mut server = Server::with(|it| it.tick = secs(3));
    let link = server.connect();
    server.clone().assert_from(secs(2), |server| {
        server.links.on_closed(server.now, link);
        is_unreachable(server)
    });

    server.links.on_closed(server.now, link);
    server.connect();
    let need = server.waiting(None).need;
    assert_matches!(need, Need::Handshake { .. });
    server.assert_from(secs(2), is_unreachable);
}

#[test]
fn a_report_blames_the_disk_after_sync_limit_and_a_silent_peer_after_both_limits() {
    let mut server = Server::with(|it| it.init_limit = 11);
    server.admit_peer();
    server.connect();
    let start = server.now;
    server.clone().assert_from(secs(10) + MICRO, |server| {
        let hangs = server.now.since(start);
        server.waiting(Some(hangs)).need == Need::Disk { hangs }
    });
    server.assert_from(secs(32) + MICRO, |it| {
        it.waiting(None).unreachable == [PEER]
    });
}

#[test]
fn a_new_voters_silent_port_is_reported_after_the_timeout_of_a_handshake() {
    let (mut network, [leader, ..]) = Network::serving(|_| ());
    network.start(4, |_| ());
    // No other timer then expires together with the check.
    network.run_for(2_037);
    let address = MemberAddress {
        host: "node4".into(),
        quorum_port: 9,
        election_port: 2,
    };
    let (id, server) = (RequestId(1), ServerId(4));
    network.give(
        leader,
        Input::AddMember {
            id,
            server,
            address,
        },
    );
    let has_warned = |network: &Network| {
        let mut notices = network.notices.iter();
        notices.any(|(node, it)| *node == leader && matches!(it, Notice::VoterUnreachable { .. }))
    };
    network.run_for(0);
    assert_eq!(network.answers[&1], Ok(()));
    let due = network.now + secs(5);
    network.run_for(4_999);
    network.now += millis(1) - MICRO;
    network.run_for(0);
    assert!(!has_warned(&network));
    assert_eq!(network.nodes[&leader].next_deadline(), Some(due));
    network.run_for(1);
    assert!(has_warned(&network));
}
