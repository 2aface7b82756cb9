//! Migration from a running Apache ensemble (`migrate.from`). Source: `operations.md` §12,
//! `client-protocol.md` §3.3.

use crate::peer_auth::rules;
use crate::refusals::assert_explained;
use crate::starting_over::apache_synchronisation;
use crate::support::*;
use apache_peer::{Kind, Packet};
use ops_core::finish::{CUTOVER_ZNODE, NewServer, Setting, Stage, Unreached};
use replica::Settings;
use replica::io::Input;
use std::assert_matches;
use std::time::Duration;
use wal::{Disk, Repair, Ticket, Unread, Wal, WalConfig};
use zk_proto::{ConnectRequest, OpCode, Request, decode_op, encode_txn};
use zk_types::{
    Acl, CreateCall, CreateOp, CreateTxn, Epoch, ErrorCode, NodeKind, Op, Promise, ServerId,
    SessionId, Standing, Txn, TxnHeader, WallTime, Zxid,
};
use znode_tree::{Requester, Tree, TreeConfig};

const EPOCH: Epoch = Epoch(5);

/// A migrating server, and the mock Apache leader that it follows.
struct Migrating {
    server: Standalone,
    tree: Tree,
    last: Zxid,
}

impl Migrating {
    fn start() -> Migrating {
        Migrating::start_at(Some(b""))
    }

    /// `members` is the payload of NEWLEADER. Release 3.4 sends none.
    fn start_at(members: Option<&[u8]>) -> Migrating {
        Migrating::start_with(Settings::from(config()), members)
    }

    /// Connects to the leader, which has sent nothing yet.
    fn dial(mut settings: Settings) -> Migrating {
        settings.migrate_from = vec![("old".into(), 2888)];
        let server = Standalone::start_on(MemoryDisk::default(), settings);
        let epoch = Zxid::marker(EPOCH);
        let mut migrating = Migrating {
            server,
            tree: Tree::new(TreeConfig {
                extended_types: true,
                sasl: true,
                x509: true,
                ..TreeConfig::new([1, 2])
            }),
            last: epoch,
        };
        let link = migrating.server.dialled.expect("it dials the leader");
        migrating.server.input(Input::PeerConnected { link });
        migrating
    }

    fn start_with(settings: Settings, members: Option<&[u8]>) -> Migrating {
        let mut migrating = Migrating::dial(settings);
        let (epoch, version) = (migrating.last, 0x1_0000_i32.to_be_bytes());
        migrating.send_from_leader(&[
            Packet::new(Kind::LeaderInfo, epoch, Some(&version)),
            Packet::new(Kind::Diff, Zxid::ZERO, None),
            Packet::new(Kind::NewLeader, epoch, members),
            Packet::new(Kind::UpToDate, epoch, None),
        ]);
        migrating.run();
        migrating
    }

    fn send_from_leader(&mut self, packets: &[Packet<'_>]) {
        let link = self.server.dialled.expect("it dials the leader");
        let mut bytes = Vec::new();
        for packet in packets {
            packet.write(&mut bytes);
        }
        let bytes = &bytes[..];
        self.server.input(Input::PeerBytes { link, bytes });
    }

    /// Lets the leader commit what clients ask for, until nothing is left to do.
    fn run(&mut self) {
        let mut rounds = 0..10_000;
        loop {
            assert!(rounds.next().is_some(), "the server never stops sending");
            self.server.run();
            let sent = std::mem::take(&mut self.server.to_peers);
            if sent.is_empty() {
                return;
            }
            let mut rest = &sent[..];
            while let Some(packet) = Packet::read(&mut rest).expect("a learner sends packets") {
                if packet.kind == Kind::Request {
                    self.commit(packet.data.expect("a request"));
                }
            }
        }
    }

    fn commit(&mut self, request: &[u8]) {
        let header = TxnHeader {
            session: SessionId(long_at(request, 0)),
            cxid: int_at(request, 8),
            zxid: Zxid(self.last.0 + 1),
            time: WallTime(1),
        };
        let opcode = OpCode::from_code(int_at(request, 12)).expect("a known operation");
        assert_ne!(opcode, OpCode::Create2, "release 3.4 would close the link");
        let op = decode_op(opcode, &request[16..], usize::MAX).expect("a whole request");
        let zxid = header.zxid;
        let prepared = (self.tree).prepare(&header, &Requester::new(&[], Ok(())), &op);
        let txn = prepared.expect("it can be done");
        self.tree.apply(&header, &txn, &mut |_| {});
        self.last = zxid;
        let mut payload = Vec::new();
        encode_txn(&header, &txn, &mut payload);
        self.send_from_leader(&[Packet::new(Kind::Inform, zxid, Some(&payload))]);
    }

    fn ask_word(&mut self, word: &str) -> String {
        let (conn, bytes) = (self.server.connect_raw(), word.as_bytes());
        self.server.input(Input::ClientBytes { conn, bytes });
        self.run();
        let sent = self.server.sent.remove(&conn).expect("an answer");
        String::from_utf8_lossy(&sent).into_owned()
    }

    /// The settings that the response to `srvr` names as missing.
    fn lacks(&mut self) -> Vec<Setting> {
        let srvr = self.ask_word("srvr");
        let (_version, rest) = srvr.split_once('\n').expect("it has lines");
        let server = NewServer::parse(rest).expect("it serves");
        server.lacks.iter().collect()
    }

    fn connect(&mut self) -> Client {
        let conn = self.server.connect_raw();
        let bytes = &connect_request(SessionId::NONE, &[0; 16])[..];
        self.server.input(Input::ClientBytes { conn, bytes });
        self.run();
        let sent = self.server.sent.remove(&conn).expect("an answer");
        Client::from_response(conn, &sent).expect("a new session is granted")
    }

    /// Sends pipelined requests, runs until idle, and returns the received frames.
    fn ask(&mut self, client: &mut Client, requests: &[Request<'_>]) -> Vec<Received> {
        let mut bytes = Vec::new();
        for request in requests {
            bytes.extend(client.encode(request));
        }
        let (conn, bytes) = (client.conn, &bytes[..]);
        self.server.input(Input::ClientBytes { conn, bytes });
        self.run();
        self.server.receive(client)
    }
}

#[test]
fn the_event_of_a_write_comes_before_its_answer_and_the_next_watch() {
    let mut migrating = Migrating::start();
    let mut client = migrating.connect();
    migrating.ask(&mut client, &[create("/a", b"", 0), get("/a", true)]);
    let received = migrating.ask(&mut client, &[set("/a", b"x", -1), get("/a", true)]);
    assert_eq!(received.len(), 3);
    assert_eq!(event_of(&received[0]), "NodeDataChanged /a");
    assert_eq!((received[1].err(), received[2].err()), (0, 0));
}

#[test]
fn keeper_extensions_are_hidden_during_a_migration() {
    let mut migrating = Migrating::start();
    let mut client = migrating.connect();
    for path in [
        "/keeper/feature_flags",
        "/keeper/api_version",
        "/keeper/max_request_size",
    ] {
        let received = migrating.ask(&mut client, &[get(path, false)]);
        assert_eq!(received[0].err(), NO_NODE, "{path}");
    }
    let received = migrating.ask(&mut client, &[get("/vivarium/features", false)]);
    assert_eq!(received[0].err(), 0, "reads are answered here");
}

#[test]
fn a_3_4_leader_gets_only_opcodes_that_it_supports() {
    let mut migrating = Migrating::start_at(None);
    let mut client = migrating.connect();
    let created = |call, path: &'static str, flags| {
        Request::Write(Op::Create(CreateOp {
            call,
            path: Some(path.into()),
            data: None,
            acl: open_acl(),
            flags,
            ttl_ms: -1,
        }))
    };
    let requests = [
        created(CreateCall::Create2, "/a", 0),
        created(CreateCall::Container, "/b", CONTAINER),
        get("/a", false),
    ];
    let received = migrating.ask(&mut client, &requests);
    let codes: Vec<i32> = received.iter().map(Received::err).collect();
    assert_eq!(codes, [0, ErrorCode::Unimplemented.code(), 0]);
    assert_explained(&mut migrating.server.notices, "migrate.from");
}

#[test]
fn srvr_names_the_settings_that_the_old_data_needs() {
    let mut settings = Settings::from(config());
    settings.config.extended_types = false;
    let mut migrating = Migrating::start_with(settings, Some(b""));
    let mut client = migrating.connect();
    let limits = "/zookeeper/quota/a/zookeeper_limits";
    let soft_quota = [
        create("/a", b"", 0),
        create("/zookeeper/quota/a", b"", 0),
        create(limits, b"count=5,bytes=-1", 0),
        create("/zookeeper/quota/a/zookeeper_stats", b"count=0,bytes=0", 0),
    ];
    migrating.ask(&mut client, &soft_quota);
    assert_eq!(migrating.lacks(), []);

    let hard_quota = set(limits, b"count=-1,bytes=-1=;countHardLimit=5", -1);
    let mut acl = open_acl().expect("it has an entry");
    (acl[0].scheme, acl[0].id) = (Some("sasl".into()), Some("alice".into()));
    let with_ttl = Request::Write(Op::Create(CreateOp {
        call: CreateCall::Ttl,
        path: Some("/b".into()),
        data: None,
        acl: Some(acl),
        flags: 5,
        ttl_ms: 1_000,
    }));
    migrating.ask(&mut client, &[hard_quota, with_ttl]);
    let expected = [Setting::ExtendedTypes, Setting::EnforceQuota, Setting::Sasl];
    assert_eq!(migrating.lacks(), expected);

    // Another server finds the same in a snapshot, apart from what it allows.
    let snapshot = apache_synchronisation(&migrating.server.replica);
    for extended_types in [false, true] {
        let mut settings = Settings::from(config());
        settings.config.extended_types = extended_types;
        let mut other = Migrating::dial(settings);
        let (link, bytes) = (other.server.dialled.expect("it has dialled"), &snapshot[..]);
        other.server.input(Input::PeerBytes { link, bytes });
        assert_eq!(other.lacks(), expected[usize::from(extended_types)..]);
    }
}

#[test]
fn srvr_names_disabled_acl_schemes_and_a_memory_limit_that_is_too_small() {
    let mut settings = Settings::from(config());
    settings.config.auth.digest = None;
    settings.memory_limit = Some(60_004);
    let mut migrating = Migrating::start_with(settings, Some(b""));
    let mut client = migrating.connect();
    // Each znode is named after its scheme.
    let with_acl = |path: &'static str, id: &'static str| {
        let mut acl = open_acl().expect("it has an entry");
        (acl[0].scheme, acl[0].id) = (Some(path[1..].into()), Some(id.into()));
        Request::Write(Op::SetAcl {
            path: Some(path.into()),
            acl: Some(acl),
            version: -1,
        })
    };
    let open = [create("/digest", b"", 0), create("/x509", b"", 0)];
    migrating.ask(&mut client, &open);
    let mut expected = Vec::new();
    for (request, setting) in [
        (with_acl("/digest", "bob:c2VjcmV0"), Setting::Digest),
        (with_acl("/x509", "CN=app"), Setting::X509),
        (create("/large", &[0; 31_000], 0), Setting::MemoryLimit),
    ] {
        assert_eq!(migrating.lacks(), expected);
        migrating.ask(&mut client, &[request]);
        expected.push(setting);
    }
    assert_eq!(migrating.lacks(), expected);
}

#[test]
fn undo_reaches_nowhere_before_the_cutover() {
    let mut migrating = Migrating::start();
    migrating.server.advance(Duration::from_secs(3));
    let mntr = migrating.ask_word("mntr");
    assert!(mntr.contains("undo_reach_seconds\t0\n"), "{mntr}");
}

#[test]
fn survivors_of_a_cutover_advise_a_replacement_and_never_init() {
    let storage = Storage {
        snapshot_txns: 100,
        window_bytes_max: 1_000,
    };
    let mut ensemble = Ensemble::start(3, storage, 1);
    let snapshot = apache_synchronisation(ensemble.replica(0));
    let zxid = Zxid(ensemble.replica(0).applied().0 + 1);
    let mut cutover = Vec::new();
    Packet::new(Kind::Inform, zxid, Some(&created(zxid.0, 0, CUTOVER_ZNODE))).write(&mut cutover);
    (0..3).for_each(|server| ensemble.stop_server(server));
    ensemble.set_old_leader_listens(true);
    *ensemble.disk(0) = MemoryDisk::default();
    ensemble.set_migrate_from(0);
    ensemble.start_server(0);
    ensemble.advance(TICK / 5);
    ensemble.send_from_old_leader(0, &[snapshot, cutover].concat());
    let mut texts = Vec::new();
    for _ in ["before a restart", "after it"] {
        ensemble.advance(TICK * 30);
        let reason = ensemble.replica(0).availability().reason;
        texts.push(reason.expect("it waits").message);
        texts.extend(ensemble.notices(0).iter().map(ToString::to_string));
        ensemble.stop_server(0);
        ensemble.start_server(0);
    }
    let count = |words| texts.iter().filter(|text| text.contains(words)).count();
    assert!(count("start an empty one") >= 4, "{texts:?}");
    assert_eq!(count("cannot tell whether"), 1, "{texts:?}");
    assert_eq!(count("vivarium init"), 0, "{texts:?}");
}

fn start_following(ensemble: &mut Ensemble, index: usize, password: &str, snapshot: &[u8]) {
    ensemble.stop_server(index);
    *ensemble.disk(index) = MemoryDisk::default();
    ensemble.set_old_leader_listens(true);
    ensemble.set_migrate_from(index);
    ensemble.set_peer_auth(index, rules(Some(password), true));
    ensemble.start_server(index);
    ensemble.advance(TICK / 5);
    ensemble.send_from_old_leader(index, snapshot);
}

/// What the first server states after following the old leader for this long.
fn unreached_after(ensemble: &mut Ensemble, time: Duration) -> Option<Unreached> {
    let (until, mut ping) = (ensemble.now + time, Vec::new());
    Packet::new(Kind::Ping, Zxid::ZERO, None).write(&mut ping);
    while ensemble.now < until {
        ensemble.send_from_old_leader(0, &ping);
        ensemble.advance(TICK / 2);
    }
    let srvr = ensemble.four_letters(0, b"srvr");
    let (_version, rest) = srvr.split_once('\n').expect("it has lines");
    let stated = NewServer::parse(rest).expect("it serves");
    assert_matches!(stated.stage, Stage::Following { .. });
    stated.unreached
}

#[test]
fn a_following_voter_reports_its_peers_and_never_joins_them() {
    let storage = Storage {
        snapshot_txns: 100,
        window_bytes_max: 1_000,
    };
    let mut ensemble = Ensemble::start(3, storage, 1);
    let ensemble = &mut ensemble;
    let snapshot = apache_synchronisation(ensemble.replica(0));
    let restart = |ensemble: &mut Ensemble, index, rules| {
        ensemble.stop_server(index);
        ensemble.set_peer_auth(index, rules);
        ensemble.start_server(index);
    };
    let (right, mut wrong) = (rules(Some("secret"), true), rules(Some("secret"), true));
    wrong.users.values_mut().for_each(|it| it.0.push('!'));
    (1..3).for_each(|index| ensemble.stop_server(index));
    start_following(ensemble, 0, "secret", &snapshot);
    restart(ensemble, 1, right.clone());
    restart(ensemble, 2, wrong);
    let stated = unreached_after(ensemble, Duration::from_secs(2));
    assert_eq!(stated, Some(Unreached::Login(ServerId(3))));

    ensemble.stop_server(1);
    let stated = unreached_after(ensemble, TICK * 3);
    assert_eq!(stated, Some(Unreached::ElectionPort(ServerId(2))));

    // The other two have data and a leader, and the pause after the login ends at once.
    ensemble.start_server(1);
    restart(ensemble, 2, right);
    assert_eq!(unreached_after(ensemble, Duration::from_secs(2)), None);
    assert_eq!(unreached_after(ensemble, TICK * 10), None);

    ensemble.stop_server(1);
    ensemble.stop_server(0);
    start_following(ensemble, 2, "wrong", &[]);
    start_following(ensemble, 0, "wrong", &snapshot);
    unreached_after(ensemble, Duration::from_secs(130));
    // At 0, 8, 24, 56 and 116 s.
    assert_eq!(ensemble.accepted_links(2), 5);
}

#[test]
fn only_an_old_server_that_accepts_and_closes_is_reported_as_refusing() {
    for (mut migrating, reports) in [
        (Migrating::dial(Settings::from(config())), 1),
        (Migrating::start(), 0),
    ] {
        let server = &mut migrating.server;
        let link = server.dialled.expect("it has dialled");
        server.input(Input::PeerClosed { link });
        server.advance(Duration::from_secs(30));
        let texts = server.notices.iter().map(ToString::to_string);
        let texts = texts.filter(|it| it.contains("old:2888") && it.contains("serverRequireSasl"));
        assert_eq!(texts.count(), reports);
    }
}

#[test]
fn a_malformed_request_is_not_forwarded() {
    let mut migrating = Migrating::start();
    let conn = migrating.connect().conn;
    // The request ends after the ACL's length.
    let record = [text("/a"), text(""), int(1)];
    let bytes = &frame(1, OpCode::Create.code(), &record)[..];
    migrating.server.input(Input::ClientBytes { conn, bytes });
    migrating.run();
    let sent = migrating.server.sent.remove(&conn).expect("an answer");
    assert_eq!(replies(&sent)[0].err, ErrorCode::MarshallingError.code());
}

#[test]
fn the_old_leader_gets_the_latest_negotiated_timeout() {
    let mut migrating = Migrating::start();
    let client = migrating.connect();
    let mut bytes = Vec::new();
    ConnectRequest {
        last_zxid_seen: Zxid::ZERO,
        timeout_ms: 20_000,
        session: client.session,
        password: Some(&client.password),
        read_only: Some(false),
    }
    .encode(&mut bytes);
    let conn = migrating.server.connect_raw();
    let bytes = &bytes[..];
    migrating.server.input(Input::ClientBytes { conn, bytes });
    migrating.run();
    let session = client.session.0.to_be_bytes();
    let valid = [&session[..], &[1]].concat();
    migrating.send_from_leader(&[Packet::new(Kind::Revalidate, Zxid(u64::MAX), Some(&valid))]);
    migrating.run();
    migrating.server.advance(Duration::from_secs(2));
    migrating.server.to_peers.clear();
    let ping = Packet::new(Kind::Ping, migrating.last, None);
    migrating.send_from_leader(&[ping]);
    let sent = std::mem::take(&mut migrating.server.to_peers);
    let answer = Packet::read(&mut &sent[..]).expect("a learner sends packets");
    let expected = [&session[..], &20_000_i32.to_be_bytes()].concat();
    assert_eq!(answer.expect("it is whole").data, Some(&expected[..]));
}

/// A create transaction, as the old leader encodes it.
pub(crate) fn created(zxid: u64, time: i64, path: &str) -> Vec<u8> {
    let header = TxnHeader {
        session: SessionId(9),
        cxid: 1,
        zxid: Zxid(zxid),
        time: WallTime(time),
    };
    let txn = Txn::Create(CreateTxn {
        path: path.into(),
        data: None,
        acl: Acl::open().to_vec(),
        kind: NodeKind::Persistent,
        parent_cversion: 1,
        with_stat: false,
    });
    let mut payload = Vec::new();
    encode_txn(&header, &txn, &mut payload);
    payload
}

#[test]
fn writes_after_the_cutover_are_counted_while_bootstrapping() {
    let mut migrating = Migrating::start();
    let first = migrating.last.0 + 1;
    let (cutover, late) = (
        created(first, 0, CUTOVER_ZNODE),
        created(first + 1, 60_000, "/late"),
    );
    // Both come before the disk has the data.
    migrating.send_from_leader(&[
        Packet::new(Kind::Inform, Zxid(first), Some(&cutover)),
        Packet::new(Kind::Inform, Zxid(first + 1), Some(&late)),
    ]);
    migrating.server.run();
    let stage = migrating.server.replica.migration();
    assert_eq!(stage.as_deref(), Some("over, 1 writes left behind"));
}

#[test]
fn an_uncommitted_cutover_has_no_effect() {
    let mut migrating = Migrating::start();
    let link = migrating.server.dialled.expect("it dialled the leader");
    migrating.server.input(Input::PeerClosed { link });
    migrating.server.advance(Duration::from_millis(100));
    let link = migrating.server.dialled.expect("it dials the next leader");
    migrating.server.input(Input::PeerConnected { link });
    let (epoch, zxid) = (migrating.last, Zxid(migrating.last.0 + 1));
    let cutover = created(zxid.0, 0, CUTOVER_ZNODE);
    let version = 0x1_0000_i32.to_be_bytes();
    migrating.send_from_leader(&[
        Packet::new(Kind::LeaderInfo, epoch, Some(&version)),
        Packet::new(Kind::Diff, zxid, None),
        Packet::new(Kind::Proposal, zxid, Some(&cutover)),
        Packet::new(Kind::Commit, zxid, None),
        Packet::new(Kind::NewLeader, epoch, Some(b"")),
    ]);
    migrating.server.run();
    let stage = migrating.server.replica.migration();
    assert_eq!(stage.as_deref(), Some("apart"));
    // UPTODATE shows that a quorum has the cutover.
    migrating.send_from_leader(&[Packet::new(Kind::UpToDate, epoch, None)]);
    migrating.server.run();
    let stage = migrating.server.replica.migration();
    assert_eq!(stage.as_deref(), Some("over, 0 writes left behind"));
}

#[test]
fn after_a_migration_a_server_with_a_new_disk_asks_the_others_for_the_data() {
    let storage = Storage {
        snapshot_txns: 100,
        window_bytes_max: 1_000,
    };
    let mut ensemble = Ensemble::start(3, storage, 1);
    // The servers of a migration have data at their first election.
    for index in 0..3 {
        ensemble.stop_server(index);
    }
    for index in 0..3 {
        ensemble.start_server(index);
    }
    ensemble.wait_until_all_serve();
    let follower = (ensemble.leader() + 1) % 3;
    ensemble.stop_server(follower);
    *ensemble.disk(follower) = MemoryDisk::default();
    ensemble.set_migrate_from(follower);
    ensemble.start_server(follower);
    let waiting = ensemble.replica(follower).waiting();
    assert_eq!(waiting.map(|it| it.need), Some(replica::Need::Migration));
    ensemble.wait_until_all_serve();
}

#[test]
fn after_a_migration_an_observer_with_a_new_disk_finds_the_leader() {
    let storage = Storage {
        snapshot_txns: 100,
        window_bytes_max: 1_000,
    };
    let mut ensemble = Ensemble::start_with_observers(3, 1, storage, 1);
    let observer = 3;
    ensemble.stop_server(observer);
    *ensemble.disk(observer) = MemoryDisk::default();
    ensemble.set_migrate_from(observer);
    ensemble.start_server(observer);
    ensemble.wait_until_all_serve();
}

/// The disk of a server that promised an epoch, and stopped before it had any data.
fn disk_with_epoch_only() -> MemoryDisk {
    let mut disk = MemoryDisk::default();
    let config = WalConfig {
        segment_bytes: 1 << 20,
        ..WalConfig::with_repair(ServerId(1), Repair::Peers)
    };
    let (mut wal, _) = Wal::recover(config, &mut disk, 5, &mut Unread).expect("it is empty");
    let promise = Promise {
        accepted: Epoch(1_003),
        standing: Standing::Fresh,
    };
    wal.write_promise(Ticket(1), promise);
    wal.flush();
    let mut rounds = 0..10_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        let Ok(bytes) = disk.run(&task.op);
        if let Some(id) = task.id {
            wal.try_on_done(id, bytes).expect("tasks complete in order");
        }
    }
    disk
}

#[test]
fn a_crash_before_the_data_is_durable_restarts_the_migration() {
    for disk in [MemoryDisk::default(), disk_with_epoch_only()] {
        let mut settings = Settings::from(config());
        settings.migrate_from = vec![("old".to_owned(), 2888)];
        let server = Standalone::start_on(disk, settings);
        assert_eq!(server.replica.migration().as_deref(), Some("apart"));
    }
}
