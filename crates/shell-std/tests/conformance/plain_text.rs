//! Plaintext tests that `mod.rs` runs on each shell (the server's I/O layer for one runtime).

use super::shells::{Owner, Server, Shell};
use crate::support::settings::standalone;
use crate::support::{
    ReservedPort, connect_request, framed, get_large, reserve_port, with_quorum_port,
};
use replica::{FileUpdate, ReconfigRules};
use shell_core::{PeerListen, ServerEvent, ServerSettings};
use std::assert_matches;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode};
use wal_fs::{DataDirectories, DirectoryError, WhenMissing};
use zab_core::Role;
use zk_types::{Membership, ServerId};

/// The size of a connect response, with its length prefix.
const ACCEPT_BYTES: usize = 41;

pub(super) async fn a_half_closed_client_gets_its_four_letter_word(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(standalone(home.path()));
    for _ in 0..20 {
        assert_eq!(four_letter_word(&server, "ruok").await, "imok");
    }
    assert!(
        four_letter_word(&server, "srvr")
            .await
            .contains("Mode: standalone")
    );
    server.stop();
}

pub(super) async fn silent_connections_do_not_delay_other_clients(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(standalone(home.path()));
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(TcpStream::connect(server.address).await.unwrap());
    }
    let client = connect(&server).await;
    create(&client, "/a", b"x").await;
    assert_eq!(client.get_data("/a").await.unwrap().data, b"x");
    server.stop();
}

pub(super) async fn only_a_silent_client_that_got_a_late_event_is_reset(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(standalone(home.path()));
    let open = async |timeout_ms: i32, request: &[u8]| {
        let mut handshake = connect_request();
        handshake[16..20].copy_from_slice(&timeout_ms.to_be_bytes());
        let mut socket = TcpStream::connect(server.address).await.unwrap();
        socket
            .write_all(&[&handshake, request].concat())
            .await
            .unwrap();
        socket.read_exact(&mut [0; ACCEPT_BYTES]).await.unwrap();
        socket
    };
    let client = connect(&server).await;
    // `exists("/a")`, with a watch.
    let watch = framed(&[[1, 3, 2].map(i32::to_be_bytes).as_flattened(), b"/a\x01"].concat());
    let mut watcher = open(4_000, &watch).await;
    // When this session expires, over a third of the watcher's timeout has passed.
    let mut other = open(2_000, &[]).await;
    assert_eq!(other.read(&mut [0]).await.unwrap(), 0);
    create(&client, "/a", b"").await;
    let error = watcher.read_to_end(&mut Vec::new()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    server.stop();
}

pub(super) async fn a_client_that_does_not_read_is_throttled_and_later_gets_every_reply(
    shell: Shell,
) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(standalone(home.path()));
    let client = connect(&server).await;
    let large = vec![7; 500_000];
    create(&client, "/large", &large).await;

    let mut greedy = TcpStream::connect(server.address).await.unwrap();
    greedy.write_all(&connect_request()).await.unwrap();
    // Far more than the socket buffers hold.
    let send_all = async {
        for xid in 1..10_000_000 {
            greedy.write_all(&get_large(xid)).await.unwrap();
        }
    };
    let serve_others = async {
        for _ in 0..100 {
            assert_eq!(client.get_data("/large").await.unwrap().data, large);
        }
    };
    tokio::select! {
        () = send_all => panic!("the server never stopped reading"),
        () = serve_others => {}
    }
    greedy.read_exact(&mut [0; ACCEPT_BYTES]).await.unwrap();
    for xid in 1..=100_i32 {
        let mut reply = vec![0; usize::try_from(greedy.read_u32().await.unwrap()).unwrap()];
        greedy.read_exact(&mut reply).await.unwrap();
        assert_eq!(reply[..4], xid.to_be_bytes());
    }
    drop(greedy);
    assert_eq!(four_letter_word(&server, "ruok").await, "imok");
    server.stop();
}

pub(super) async fn writes_survive_a_restart(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    for round in 0..3 {
        let server = shell.serve(standalone(home.path()));
        let client = connect(&server).await;
        let names = client.get_children("/").await.unwrap().names;
        let ours = names.iter().filter(|name| name.starts_with("round-"));
        assert_eq!(ours.count(), round, "{names:?}");
        create(&client, &format!("/round-{round}"), b"").await;
        server.stop();
    }
}

pub(super) async fn a_stop_stores_that_the_last_write_is_committed(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(standalone(home.path()));
    let client = connect(&server).await;
    create(&client, "/last", b"").await;
    server.stop();
    let directories = DataDirectories::open(home.path(), home.path(), WhenMissing::Create);
    let mut disk = wal_fs::FileDisk::new(directories.unwrap());
    let config = wal::WalConfig::with_repair(ServerId(1), wal::Repair::Nobody);
    let (_, found) = wal::Wal::recover(config, &mut disk, 1, &mut wal::Unread).unwrap();
    assert_eq!(found.committed, found.records.last().unwrap().zxid);
}

pub(super) async fn a_directory_or_port_in_use_is_refused_until_its_server_has_stopped(
    shell: Shell,
) {
    let [home, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let port = reserve_port();
    let on_the_port = |home: &tempfile::TempDir| {
        let mut settings = standalone(home.path());
        settings.client_address = port.address();
        settings
    };
    let server = shell.serve(on_the_port(&home));
    let again = DataDirectories::open(home.path(), home.path(), WhenMissing::Create);
    assert_matches!(again, Err(DirectoryError::InUse(_)));
    let refused = shell.start(on_the_port(&other)).unwrap_err().to_string();
    assert!(refused.contains("in use by another process"), "{refused}");
    server.stop();
    shell.serve(on_the_port(&home)).stop();
}

pub(super) async fn a_client_at_the_per_ip_limit_can_replace_all_its_connections(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let mut settings = standalone(home.path());
    settings.replica.config.connections_per_ip_max = 20;
    let server = shell.serve(settings);
    for _ in 0..20 {
        let mut streams = Vec::new();
        for _ in 0..20 {
            streams.push(TcpStream::connect(server.address).await.unwrap());
        }
        for stream in &mut streams {
            stream.write_all(&connect_request()).await.unwrap();
        }
        for stream in &mut streams {
            stream.read_exact(&mut [0; ACCEPT_BYTES]).await.unwrap();
        }
    }
    server.stop();
}

pub(super) async fn a_server_serves_while_another_process_has_its_quorum_port(shell: Shell) {
    let (home, quorum) = (tempfile::tempdir().unwrap(), reserve_port());
    let taken = std::net::TcpListener::bind(quorum.address()).unwrap();
    let (report, reports) = mpsc::channel();
    let mut settings = with_quorum_port(home.path(), &quorum);
    settings.events =
        Box::new(move |event| _ = report.send(matches!(event, ServerEvent::PortInUse(_))));
    let server = shell.serve(settings);
    assert!(reports.iter().any(|is_in_use| is_in_use));
    drop(taken);
    wait_for_port(quorum.address(), true).await;
    server.stop();
}

pub(super) async fn the_last_message_to_a_peer_arrives_before_its_link_closes(shell: Shell) {
    let (home, quorum) = (tempfile::tempdir().unwrap(), reserve_port());
    let server = shell.serve(with_quorum_port(home.path(), &quorum));
    let mut peer = TcpStream::connect(quorum.address()).await.unwrap();
    peer.write_all(b"no token").await.unwrap();
    let mut reply = Vec::new();
    peer.read_to_end(&mut reply).await.unwrap();
    // The refusal: a magic number, the status -1, and an empty token.
    assert_eq!(reply.len(), 16, "{reply:?}");
    assert_eq!(reply[8..], [0xff_u8, 0xff, 0xff, 0xff, 0, 0, 0, 0]);
    server.stop();
}

pub(super) async fn a_reconfiguration_moves_the_ports_and_updates_the_member_file(shell: Shell) {
    let [old, new] = [(); 2].map(|()| MemberPorts::reserve());
    let home = tempfile::tempdir().unwrap();
    let mut settings = old.settings(home.path(), 1, &old.line(1));
    settings.replica.config.reconfig = ReconfigRules::Checked { voters_min: 1 };
    settings.replica.config.skip_acl = true;
    let (written, mut updates) = tokio::sync::mpsc::unbounded_channel();
    settings.file_writer = Some(Arc::new(move |update| {
        if let FileUpdate::Members { members, .. } = update {
            let _ = written.send(members.to_string());
        }
        Ok(())
    }));
    let server = shell.serve(settings);
    let client = connect(&server).await;
    let moved = new.line(1);
    client.reconfig(Some(&moved), None, None).await.unwrap();
    assert!(updates.recv().await.unwrap().starts_with(&moved));
    for (ports, is_open) in [(&new, true), (&old, false)] {
        for port in &ports.0 {
            wait_for_port(port.address(), is_open).await;
        }
    }
    let root = client.exists("/").await.unwrap();
    assert!(root.is_some(), "connections stay open");
    server.stop();
}

pub(super) async fn a_stop_writes_the_members_that_wait_behind_a_slow_write(shell: Shell) {
    let [old, first, last] = [(); 3].map(|()| MemberPorts::reserve());
    let home = tempfile::tempdir().unwrap();
    let mut settings = old.settings(home.path(), 1, &old.line(1));
    settings.replica.config.reconfig = ReconfigRules::Checked { voters_min: 1 };
    settings.replica.config.skip_acl = true;
    let (written, updates) = mpsc::channel();
    let disk = Arc::new(tokio::sync::Mutex::new(()));
    let stall = Arc::clone(&disk).lock_owned().await;
    let (unwritable, (logged, log)) = (last.line(1), mpsc::channel());
    settings.events = Box::new(move |event| _ = logged.send(event.to_string()));
    settings.file_writer = Some(Arc::new(move |update| {
        if let FileUpdate::Members { members, .. } = update {
            let _disk = disk.blocking_lock();
            let _ = written.send(members.to_string());
            if members.to_string().starts_with(&unwritable) {
                return Err(std::io::Error::other("the volume is gone"));
            }
        }
        Ok(())
    }));
    let mut server = shell.serve(settings);
    let client = connect(&server).await;
    for line in [first.line(1), last.line(1)] {
        client.reconfig(Some(&line), None, None).await.unwrap();
    }
    server.tell(Owner::Stops);
    assert_eq!(server.next_role(), Role::Looking);
    drop(stall);
    server.outcome.recv().unwrap().unwrap();
    let stored = updates.try_iter().last().unwrap();
    assert!(stored.starts_with(&last.line(1)), "{stored}");
    assert!(log.try_iter().any(|line| line.contains("volume is gone")));
}

pub(super) async fn an_ensemble_replicates_and_survives_the_loss_of_a_server(shell: Shell) {
    replicate(shell, |_| {}).await;
}

/// Writes to an ensemble of three, stops its leader, and reads from another server.
pub(super) async fn replicate(shell: Shell, adjust: fn(&mut ServerSettings)) {
    let home = tempfile::tempdir().unwrap();
    let ports = [(); 3].map(|()| MemberPorts::reserve());
    let lines: Vec<String> = (1..).zip(&ports).map(|(id, own)| own.line(id)).collect();
    let start = |(id, own): (u64, &MemberPorts)| {
        let mut settings = own.settings(&home.path().join(id.to_string()), id, &lines.join("\n"));
        adjust(&mut settings);
        shell.start(settings).unwrap()
    };
    let mut servers: Vec<Server> = (1..).zip(&ports).map(start).collect();
    servers.iter().for_each(Server::wait_until_serving);
    create(&connect(&servers[0]).await, "/a", &[7; 300_000]).await;
    let mut leader = 0;
    while !matches!(
        inspect(&servers[leader], |it| it.role()).await,
        Role::Leading { .. }
    ) {
        leader = (leader + 1) % servers.len();
    }
    servers.remove(leader).stop();
    servers.iter().for_each(Server::wait_until_serving);
    let read = connect(&servers[1]).await.get_data("/a").await.unwrap();
    assert_eq!(read.data, [7; 300_000]);
    servers.into_iter().for_each(Server::stop);
}

pub(super) async fn an_inspector_reads_metrics(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(standalone(home.path()));
    let _client = connect(&server).await;
    let (metrics, clients) = inspect(&server, |it| (it.metrics(), it.client_connections())).await;
    assert!(
        metrics
            .iter()
            .any(|metric| metric.name.ends_with("znode_count"))
    );
    assert_eq!(clients.len(), 1);
    server.stop();
}

/// The quorum, election and client ports of a member.
pub(super) struct MemberPorts(pub(super) [ReservedPort; 3]);

impl MemberPorts {
    pub(super) fn reserve() -> MemberPorts {
        MemberPorts([(); 3].map(|()| reserve_port()))
    }

    pub(super) fn line(&self, id: u64) -> String {
        let [quorum, election, client] = self.0.each_ref().map(ReservedPort::address);
        format!(
            "server.{id}={quorum}:{}:participant;{client}",
            election.port()
        )
    }

    fn settings(&self, home: &std::path::Path, id: u64, lines: &str) -> ServerSettings {
        let [quorum, election, client] = self.0.each_ref().map(ReservedPort::address);
        let mut settings = standalone(home);
        settings.replica.config.me = ServerId(id);
        settings.replica.members = Membership::parse(lines).unwrap();
        settings.client_address = client;
        settings.peer_listen = Some(PeerListen { quorum, election });
        settings
    }
}

/// Polls until the port is open or closed, as `is_open` demands. The server has no event for that.
pub(super) async fn wait_for_port(address: SocketAddr, is_open: bool) {
    let mut interval = tokio::time::interval(Duration::from_millis(10));
    while TcpStream::connect(address).await.is_ok() != is_open {
        interval.tick().await;
    }
}

pub(super) async fn inspect<T: Send + 'static>(
    server: &Server,
    query: fn(&replica::Replica) -> T,
) -> T {
    let (answer, answered) = oneshot::channel();
    let inspector = &server.inspector;
    inspector.inspect(move |replica| _ = answer.send(query(replica)));
    answered.await.unwrap()
}

pub(super) async fn connect(server: &Server) -> Client {
    let address = server.address.to_string();
    Client::open(&address, ConnectSettings::default())
        .await
        .unwrap()
}

pub(super) async fn create(client: &Client, path: &str, data: &[u8]) {
    let acl = Acl::open();
    client
        .create(path, data, CreateMode::Persistent, &acl)
        .await
        .unwrap();
}

pub(super) async fn four_letter_word(server: &Server, word: &str) -> String {
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(word.as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await.unwrap();
    reply
}
