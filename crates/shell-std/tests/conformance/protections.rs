//! What protects the data of a server that has the settings of the READMEs.

use super::plain_text::{MemberPorts, connect, create, inspect};
use super::shells::{Server, Shell};
use crate::support::{connect_request, mount_other_data};
use replica::{Config, Need};
use shell_core::{PeerListen, RecordTo, ServerSettings};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::Duration;
use wal_fs::{DataDirectories, DirectoryError, WhenMissing};
use zk_types::{Membership, ServerId};

pub(super) fn lock(data: &Path) -> Result<DataDirectories, DirectoryError> {
    DataDirectories::open(data, data, WhenMissing::Create)
}

/// Only the log segments are smaller, because filling them would take most of each test.
pub(super) fn as_in_the_readme(id: usize, directories: DataDirectories) -> ServerSettings {
    let mut settings = ServerSettings::new(Config::new(ServerId(id as u64)), directories);
    settings.client_address = ([127, 0, 0, 1], 0).into();
    settings.replica.config.segment_bytes = 1 << 20;
    settings
}

pub(super) fn member(
    id: usize,
    ports: &[MemberPorts],
    directories: DataDirectories,
) -> ServerSettings {
    let lines: Vec<String> = (1..).zip(ports).map(|(id, own)| own.line(id)).collect();
    let [quorum, election, client] = ports[id - 1].0.each_ref().map(|port| port.address());
    let mut settings = as_in_the_readme(id, directories);
    settings.replica.members = Membership::parse(&lines.join("\n")).unwrap();
    settings.peer_listen = Some(PeerListen { quorum, election });
    settings.client_address = client;
    settings
}

/// The ports of three servers, and their volumes by name.
struct Site(Shell, tempfile::TempDir, [MemberPorts; 3]);

impl Site {
    fn new(shell: Shell) -> Site {
        let ports = [(); 3].map(|()| MemberPorts::reserve());
        Site(shell, tempfile::tempdir().unwrap(), ports)
    }

    fn start(&self, volume: &str, id: usize) -> Server {
        let directories = lock(&self.1.path().join(format!("{volume}-{id}"))).unwrap();
        self.0.start(member(id, &self.2, directories)).unwrap()
    }

    /// Leaves a stopped ensemble, with a znode that has the volume's name.
    async fn bootstrap(&self, volume: &str) -> Option<zab_core::HistoryId> {
        let servers = [1, 2, 3].map(|id| self.start(volume, id));
        servers.iter().for_each(Server::wait_until_serving);
        create(&connect(&servers[0]).await, &format!("/{volume}"), b"").await;
        let id = inspect(&servers[0], |it| it.history_id()).await;
        servers.into_iter().for_each(Server::stop);
        id
    }
}

async fn assert_serve(servers: [Server; 2], path: &str) {
    servers.iter().for_each(Server::wait_until_serving);
    for server in &servers {
        assert!(connect(server).await.exists(path).await.unwrap().is_some());
    }
    servers.into_iter().for_each(Server::stop);
}

pub(super) async fn only_the_server_with_the_wrong_volume_stays_out(shell: Shell) {
    let site = Site::new(shell);
    assert_ne!(site.bootstrap("ours").await, site.bootstrap("theirs").await);
    let wrong = site.start("theirs", 3);
    let others = [1, 2].map(|id| site.start("ours", id));
    let need = |it: &replica::Replica| it.waiting().map(|waiting| waiting.need);
    let mut interval = tokio::time::interval(Duration::from_millis(20));
    while !matches!(inspect(&wrong, need).await, Some(Need::History { .. })) {
        interval.tick().await;
    }
    assert_serve(others, "/ours").await;
    wrong.stop();
}

pub(super) async fn a_member_whose_files_arrive_late_starts_again_from_them(shell: Shell) {
    let site = Site::new(shell);
    site.bootstrap("ours").await;
    let [file, late] = ["ours-1/vivarium-1/manifest", "late"].map(|it| site.1.path().join(it));
    fs::rename(&file, &late).unwrap();
    let server = site.start("ours", 1);
    fs::rename(late, file).unwrap();
    assert!(server.failure().asks_for_restart());
    assert_serve([1, 2].map(|id| site.start("ours", id)), "/ours").await;
}

pub(super) async fn a_volume_that_is_mounted_late_stays_untouched(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    let server = shell.serve(as_in_the_readme(1, lock(&data).unwrap()));
    let mut client = std::net::TcpStream::connect(server.address).unwrap();
    let file = mount_other_data(&data);
    let _ = client.write_all(&connect_request());
    assert!(server.failure().to_string().contains("other data"));
    assert_eq!(fs::read_dir(file.parent().unwrap()).unwrap().count(), 1);
    assert_eq!(fs::read(file).unwrap(), b"other");
}

pub(super) async fn clones_of_the_directories_admit_one_server_at_a_time(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let kept = lock(home.path()).unwrap();
    let settings = || as_in_the_readme(1, kept.clone());
    let first = shell.serve(settings());
    let refused = shell.start(settings()).unwrap_err().to_string();
    assert!(refused.starts_with("the data directory"), "{refused}");
    first.stop();
    shell.serve(settings()).stop();
}

pub(super) async fn a_member_remembers_its_addresses(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let [old, new] = [(); 2].map(|()| [MemberPorts::reserve()]);
    for ports in [&old, &new] {
        let settings = member(1, ports, lock(home.path()).unwrap());
        shell.start(settings).unwrap().stop();
    }
    let stored = fs::read(home.path().join("vivarium-addresses")).unwrap();
    let stored = String::from_utf8_lossy(&stored);
    for [ports] in [old, new] {
        assert!(
            stored.contains(&ports.0[0].address().to_string()),
            "{stored}"
        );
    }
}

/// The settings with which the replica starts, according to its recording.
fn recorded(mut settings: ServerSettings) -> Config {
    let home = tempfile::tempdir().unwrap();
    let (directory, bytes_max) = (home.path().to_path_buf(), u64::MAX);
    settings.record = Some(RecordTo {
        directory,
        bytes_max,
    });
    drop(settings.recover().unwrap());
    let runs = recording::runs(home.path()).unwrap();
    recording::beginning_of(&runs[0]).unwrap().0
}

#[test]
fn each_start_has_a_new_seed_and_salt_unless_they_are_kept() {
    let home = tempfile::tempdir().unwrap();
    let [one, other, kept] = [false, false, true].map(|keeps_seed| {
        let mut settings = as_in_the_readme(1, lock(home.path()).unwrap());
        (settings.replica.config.seed, settings.keeps_seed) = ([1; 32], keeps_seed);
        recorded(settings)
    });
    assert!(one.seed != other.seed && one.hash_salt != other.hash_salt);
    assert_eq!((kept.seed, kept.hash_salt), ([1; 32], 0));
    assert_ne!(kept.connections_max, 0, "descriptors are reserved");
}

#[test]
fn no_server_starts_beside_apache_data_that_it_lacks() {
    let home = tempfile::tempdir().unwrap();
    let mut settings = as_in_the_readme(1, lock(home.path()).unwrap());
    let mut refusal = || settings.recover().err().unwrap().to_string();
    fs::create_dir(home.path().join("version-2")).unwrap();
    fs::write(home.path().join("version-2/log.1"), "longer").unwrap();
    assert!(refusal().contains("was not imported"));
    fs::write(home.path().join("vivarium-1/imported-from"), "log.1 4\n").unwrap();
    assert!(refusal().contains("has changed since the import"));
}
