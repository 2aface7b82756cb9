//! A program written for the first release. Struct literals have every field, and matches every
//! variant: a new field or variant breaks the build.
#![expect(deprecated, reason = "this program uses the deprecated API")]

use replica::{
    Config, ConnId, Event, Facts, FourLetterWords, Input, Output, ReaperRules, ReconfigRules,
    Replica, SessionRules,
};
use shell_std::{DataDirectories, FileDisk, Notice, Server, ServerOptions, WhenMissing};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::mpsc;
use std::time::Duration;
use zab_core::{Note, Role};
use zk_types::{Instant, ServerId, WallTime};

fn config() -> Config {
    Config {
        me: ServerId(1),
        members: Vec::new(),
        tick: Duration::from_millis(500),
        init_limit: 10,
        sync_limit: 5,
        session_timeout_min: Duration::from_secs(1),
        session_timeout_max: Duration::from_secs(30),
        connections_per_ip_max: 0,
        connections_max: 0,
        outstanding_max: 1_000,
        frame_bytes_max: 0xf_ffff,
        snapshot_txns: 100_000,
        snapshot_nodes_per_txn: 0,
        fetch_nodes_min: 0,
        snapshot_log_bytes: 64 << 20,
        snapshots_kept: 3,
        segment_bytes: 1 << 20,
        window_bytes_max: 16 << 20,
        backlog_bytes_max: 16 << 20,
        chunk_bytes: 256 << 10,
        counter_max: u32::MAX - 65_536,
        four_letter_words: FourLetterWords::All,
        extended_types: false,
        enforce_quota: false,
        skip_acl: false,
        sessions: SessionRules::default(),
        reaper: ReaperRules::default(),
        reconfig: ReconfigRules::default(),
        auth: Default::default(),
        limits: Default::default(),
        facts: Facts::default(),
        seed: [3; 32],
        hash_salt: 0,
    }
}

#[test]
fn a_server_runs_with_the_options_and_notice_sink_of_the_first_release() {
    let home = tempfile::tempdir().unwrap();
    let (sender, notices) = mpsc::channel();
    let mut options = ServerOptions {
        config: config(),
        client_address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        peer_listen: None,
        peers: [].into(),
        directories: DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap(),
        backlog: 128,
        record: None,
        notices: Box::new(move |notice| sender.send(label(notice)).unwrap_or_default()),
    };
    options.on_role(|_| {});
    let server = Server::spawn(options).unwrap();
    assert!(server.wait_until_serving(Duration::from_secs(60)));
    server.stop().unwrap();
    assert!(notices.iter().any(|label| label == "leads"));
}

#[test]
fn the_first_releases_recovery_draws_a_seed_and_claims_its_directories() {
    let identities = [(); 2].map(|()| {
        let home = tempfile::tempdir().unwrap();
        let mut options = ServerOptions {
            config: config(),
            client_address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            peer_listen: None,
            peers: [].into(),
            directories: crate::support::settings::standalone(home.path()).directories,
            backlog: 128,
            record: None,
            notices: Box::new(drop),
        };
        let _first = shell_std::recover(&mut options).unwrap();
        assert!(shell_std::recover(&mut options).is_err());
        std::fs::read(options.directories.log().join("identity")).unwrap()
    });
    assert_ne!(identities[0], identities[1]);
}

fn label(notice: Notice) -> &'static str {
    match notice {
        Notice::Event(event) => match event {
            Event::Role(role) => match role {
                Role::Leading { .. } => "leads",
                Role::Looking
                | Role::LeadingPrepare { .. }
                | Role::FollowingPrepare { .. }
                | Role::Following { .. } => "does not lead",
            },
            Event::Note(note) => match note {
                Note::Elected { .. }
                | Note::Synchronising { .. }
                | Note::IllegalMessage { .. }
                | Note::Contradiction { .. }
                | Note::QuorumLost
                | Note::Standing(_)
                | Note::LockedOut { .. }
                | Note::CounterExhausted
                | Note::DiskStalled => "a note",
            },
            Event::SnapshotTaken { .. }
            | Event::SlowSync { .. }
            | Event::QuotaPassed(_)
            | Event::ClientUnproven { .. }
            | Event::PeerSentNonsense { .. } => "an event",
        },
        Notice::Finding(_)
        | Notice::AcceptFailed(_)
        | Notice::DialFailed { .. }
        | Notice::PeerTooSlow(_)
        | Notice::NotRecorded(_)
        | Notice::DiskFull(_) => "a notice",
    }
}

/// A custom shell, which drives a replica through its inputs and outputs alone.
#[test]
fn a_shell_of_the_first_release_drives_a_replica() {
    let home = tempfile::tempdir().unwrap();
    let directories = DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
    let mut disk = FileDisk::new(directories);
    let now = Instant::from_millis(1);
    let mut server = Replica::start(config(), &mut disk, now, WallTime(1)).unwrap();
    let inputs = [
        Input::ClientConnected {
            conn: ConnId(1),
            ip: Ipv4Addr::LOCALHOST.into(),
            port: 1,
        },
        Input::ClientBytes {
            conn: ConnId(1),
            bytes: b"ruok",
        },
        Input::BatchEnd,
    ];
    let mut answer = Vec::new();
    let mut drain = |server: &mut Replica| {
        while let Some(output) = server.poll_output() {
            match output {
                Output::ClientSend { bytes, .. } => answer.extend(bytes),
                Output::ClientClose { .. }
                | Output::ClientCut { .. }
                | Output::ClientReading { .. }
                | Output::PeerDial { .. }
                | Output::PeerSend { .. }
                | Output::PeerClose { .. }
                | Output::Disk(_)
                | Output::Event(_) => {}
            }
        }
    };
    drain(&mut server);
    for input in inputs {
        server.handle(now, WallTime(1), input);
        drain(&mut server);
    }
    assert_eq!(answer, b"imok");
}

/// Every released path, most of which are now re-exports.
#[expect(unused_imports, reason = "the imports are the test")]
mod released_paths {
    use shell_std::{
        Accepts, Addresses, Around, BindError, BoundPort, ClientEncryption, Clock, Connection,
        DataDirectories, DirectoryError, DiskError, Encryption, FileDisk, Inspector, KerberosDesk,
        LaneReport, Lanes, Listener, Notice, NoticeSink, PORT_AGAIN, Pause, PeerAddress,
        PeerEncryption, PeerKerberosDesk, PeerListen, Port, Ports, RecordTo, Recovered, Report,
        ReportSink, Server, ServerFailure, ServerLoop, ServerOptions, ServerSettings, SocketId,
        SpawnError, Unsent, WhenMissing, bind, count_descriptors, recover, serves, tls,
    };

    mod tokio {
        use shell_tokio::{
            BindError, Clock, DataDirectories, DirectoryError, DiskError, FileDisk, Notice,
            NoticeSink, PeerAddress, PeerListen, RecordTo, Report, ReportSink, Server,
            ServerFailure, ServerOptions, ServerSettings, SpawnError, WhenMissing, serves,
        };
    }

    const fn keeps_auto_traits<T: Send + Sync + Unpin + std::panic::RefUnwindSafe>() {}
    const _: () = keeps_auto_traits::<(Inspector, Pause, FileDisk, Ports)>();
}

#[test]
fn the_tokio_shell_of_the_first_release_outlives_the_callers_runtime() {
    let home = tempfile::tempdir().unwrap();
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap()
    };
    let settings: shell_tokio::ServerSettings = crate::support::settings::standalone(home.path());
    let spawned = runtime().block_on(shell_tokio::Server::spawn(settings));
    let mut server = spawned.unwrap();
    runtime().block_on(server.wait_until_serving()).unwrap();
    let mut client = TcpStream::connect(server.client_address()).unwrap();
    client.write_all(b"ruok").unwrap();
    assert_eq!(io::read_to_string(client).unwrap(), "imok");
    runtime().block_on(server.stop()).unwrap();
}
