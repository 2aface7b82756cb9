//! Replays the recordings of `serve --record`.

use crate::support::deadline::wait_until;
use crate::support::{Process, TestDir, free_ports, shell_ok};
use recording::{Ending, ReadError, ReplayError, Replayed, replay, runs};
use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};
use vivarium_client::{Acl, Auth, Client, ConnectSettings, CreateMode, Perms};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_run_of_an_ensemble_with_a_killed_server_replays_without_a_difference() {
    let ports = free_ports::<6>();
    let homes = [TestDir::new(), TestDir::new(), TestDir::new()];
    let configs: Vec<String> = (1..=3)
        .map(|id| member(&homes[id - 1], id, ports))
        .collect();
    let mut servers: Vec<Process> = homes
        .iter()
        .zip(&configs)
        .map(|(home, config)| serve(home, config))
        .collect();
    let all: Vec<String> = servers.iter().map(Process::address).collect();
    let client = Client::start(&all.join(","), ConnectSettings::default()).unwrap();
    traffic(&client, "/before").await;
    for victim in 0..3 {
        wait_for_bytes(&homes[victim], 1);
        servers[victim].kill();
        servers[victim] = serve(&homes[victim], &configs[victim]);
        // The first client may have moved to another server, so another client connects to the
        // victim.
        let again = Client::start(&servers[victim].address(), ConnectSettings::default()).unwrap();
        traffic(&again, &format!("/after-{victim}")).await;
        again.close().await;
    }
    drop(client);
    servers.iter_mut().for_each(Process::stop);
    for home in &homes {
        let [killed, stopped] = replayed(home).try_into().unwrap();
        assert_eq!(killed.ending, Ending::CutOff);
        assert!(killed.outputs > 100, "{killed:?}");
        assert!(stopped.outputs > 100, "{stopped:?}");
        assert!(stopped.disk_operations > 3, "{stopped:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_flipped_byte_in_a_recording_is_found_wherever_it_is() {
    let home = TestDir::new();
    let mut server = serve(&home, &home.standalone(""));
    let client = Client::open(&server.address(), ConnectSettings::default())
        .await
        .unwrap();
    traffic(&client, "/a").await;
    client.close().await;
    server.stop();
    let run = runs(&recordings(&home)).unwrap().pop().unwrap();
    assert!(replay(&run).unwrap().difference.is_none());
    let part = run.join("part-000001");
    let whole = fs::read(&part).unwrap();
    for nth in 0..40 {
        let mut bytes = whole.clone();
        let place = (whole.len() - 1) * nth / 39;
        bytes[place] ^= 1;
        fs::write(&part, bytes).unwrap();
        let refused = replay(&run).unwrap_err();
        assert_matches!(
            refused,
            ReplayError::Read(ReadError::Damaged { .. }),
            "byte {place}: {refused}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn authentication_replays_without_recorded_passwords() {
    let home = TestDir::new();
    let users = home.path().join("users");
    fs::write(&users, "bob:first-secret\n").unwrap();
    let mut server = serve(
        &home,
        &home.standalone(&format!("sasl.usersFile={}", users.display())),
    );
    let mut options = ConnectSettings::default();
    options.auths = vec![Auth::sasl("bob", "first-secret")];
    let client = Client::open(&server.address(), options).await.unwrap();
    client.add_auth("digest", b"eve:second-secret").await;
    let mine = [Acl {
        perms: Perms::ALL,
        scheme: "auth".to_owned(),
        id: String::new(),
    }];
    let mode = CreateMode::Persistent;
    client.create("/a", b"", mode, &mine).await.unwrap();
    client.set_data("/a", b"new", None).await.unwrap();
    client.close().await;
    server.stop();
    let [run] = replayed(&home).try_into().unwrap();
    assert!(run.outputs > 10, "{run:?}");
    for run in runs(&recordings(&home)).unwrap() {
        for part in fs::read_dir(run).unwrap() {
            let bytes = fs::read(part.unwrap().path()).unwrap();
            let has = |text: &[u8]| bytes.windows(text.len()).any(|place| place == text);
            assert!(has(b"eve:"));
            assert!(!has(b"first-secret") && !has(b"second-secret"));
        }
    }
}

#[test]
fn a_server_that_cannot_record_says_so_and_serves() {
    let home = TestDir::new();
    let config = home.standalone("");
    let file = home.path().join("a-file");
    fs::write(&file, b"").unwrap();
    let directory = file.join("below").display().to_string();
    let mut server = Process::start(&["serve", &config, "--record", &directory]);
    let port = server.wait_for_stdout("client port: ");
    let address = format!("127.0.0.1:{port}");
    shell_ok(&address, &["create", "/a", "x"]);
    server.stop();
    let stderr = server.standard_error();
    assert_eq!(
        stderr.matches("recording has stopped: ").count(),
        1,
        "{stderr}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_recording_that_is_full_ends_and_the_server_goes_on() {
    let home = TestDir::new();
    let directory = recordings(&home).display().to_string();
    let config = home.standalone("");
    let record = ["--record", &directory, "--record-mib-max", "1"];
    let mut server = Process::start(&[&["serve", config.as_str()][..], &record].concat());
    let address = format!("127.0.0.1:{}", server.wait_for_stdout("client port: "));
    let client = Client::open(&address, ConnectSettings::default())
        .await
        .unwrap();
    let open = [Acl::world(Perms::ALL)];
    client
        .create("/a", b"", CreateMode::Persistent, &open)
        .await
        .unwrap();
    let large = vec![7; 200_000];
    let stopped_message = "recording has stopped: ";
    while !server.standard_error().contains(stopped_message) {
        client.set_data("/a", &large, None).await.unwrap();
    }
    client.close().await;
    server.stop();
    let stderr = server.standard_error();
    assert_eq!(stderr.matches(stopped_message).count(), 1, "{stderr}");
    let [run] = replayed(&home).try_into().unwrap();
    assert_eq!(run.ending, Ending::Full);
}

fn serve(home: &TestDir, config: &str) -> Process {
    Process::serve_with(
        config,
        &["--record", &recordings(home).display().to_string()],
    )
}

fn recordings(home: &TestDir) -> PathBuf {
    home.path().join("recordings")
}

fn replayed(home: &TestDir) -> Vec<Replayed> {
    let runs = runs(&recordings(home)).unwrap();
    let replay_one = |run: &PathBuf| {
        let replayed = replay(run).unwrap();
        assert_eq!(replayed.difference, None, "{}", run.display());
        assert_eq!(replayed.panicked, None);
        replayed
    };
    runs.iter().map(replay_one).collect()
}

/// Waits until the recording of run number `run` is long enough to replay.
fn wait_for_bytes(home: &TestDir, run: u32) {
    let part = recordings(home).join(format!("run-{run:06}/part-000001"));
    wait_until(|| length(&part) >= 16 * 1024);
}

fn length(file: &Path) -> u64 {
    fs::metadata(file).map_or(0, |metadata| metadata.len())
}

fn member(home: &TestDir, id: usize, ports: [u16; 6]) -> String {
    home.write_myid(id);
    let servers: String = (0..3)
        .map(|n| {
            let (quorum, election) = (ports[2 * n], ports[2 * n + 1]);
            format!("server.{}=127.0.0.1:{quorum}:{election}\n", n + 1)
        })
        .collect();
    home.standalone(&format!(
        "initLimit=20\nsyncLimit=10\npreAllocSize=1024\n{servers}"
    ))
}

/// Sends a mix of creates, reads, watches and writes.
async fn traffic(client: &Client, root: &str) {
    let open = [Acl::world(Perms::ALL)];
    client
        .create(root, b"", CreateMode::Persistent, &open)
        .await
        .unwrap();
    for number in 0..30 {
        let mode = match number % 3 {
            0 => CreateMode::Persistent,
            1 => CreateMode::Ephemeral,
            _ => CreateMode::PersistentSequential,
        };
        let path = format!("{root}/{number}");
        let made = client.create(&path, &[7; 300], mode, &open).await.unwrap();
        let (_, _watch) = client.get_data_and_watch(&made.path).await.unwrap();
        client.set_data(&made.path, b"new", None).await.unwrap();
        client.get_children(root).await.unwrap();
    }
}
