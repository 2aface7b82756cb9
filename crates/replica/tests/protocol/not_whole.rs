//! Members whose files are not whole.

use crate::reconfig::{reconfig, server_line, write};
use crate::stale_members::membership;
use crate::support::*;
use replica::io::{Input, Output};
use replica::{Config, Need, Notice, Replica};
use std::assert_matches;
use wal::{Directory, Disk, File, FreeSpace};
use zk_types::{Instant, ServerId, Standing};

fn in_log(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.into(),
    }
}

/// Three stopped servers whose log names them, and has `/kept`.
fn stopped() -> Ensemble {
    let mut ensemble = Ensemble::start_growing(3, 3, NO_SNAPSHOTS, 1);
    let mut client = connect(&mut ensemble, 0);
    let line = server_line(1, "participant");
    assert_eq!(
        reconfig(&mut ensemble, 0, &mut client, Some(&line), None).0,
        0
    );
    write(&mut ensemble, 0, &mut client, "/kept");
    (0..3).for_each(|index| ensemble.stop_server(index));
    ensemble
}

#[test]
fn servers_name_the_missing_file_and_start_from_their_files_when_it_returns() {
    let mut ensemble = stopped();
    let whole = [0, 1, 2].map(|index| ensemble.copy_of_disk(index));
    for index in 0..3 {
        ensemble.disk(index).files.remove(&in_log("manifest"));
        ensemble.start_server(index);
    }
    ensemble.advance(TICK * 20);
    for (index, whole) in whole.into_iter().enumerate() {
        let reason = ensemble
            .replica(index)
            .availability()
            .reason
            .expect("it waits");
        assert_eq!(reason.name, "not-whole");
        assert!(
            reason
                .message
                .starts_with("`manifest` in the log directory is missing")
        );
        let manifest = whole.files[&in_log("manifest")].clone();
        ensemble.put_file(index, in_log("manifest"), manifest);
        assert!(ensemble.copy_of_disk(index) == whole);
    }
    ensemble.advance(TICK * 60);
    for index in 0..3 {
        let replica = ensemble.replica(index);
        assert!(replica.waiting().is_none() && replica.tree().stat("/kept").is_some());
    }
}

/// Runs a server without peers, as a shell for 0.1.4 would, and returns its notices.
fn run_in_an_old_shell(server: &mut Replica, disk: &mut MemoryDisk) -> Vec<Notice> {
    let mut notices = Vec::new();
    for now in (0..200).map(|ticks| Instant::ZERO + TICK * ticks) {
        let mut inputs = vec![Input::BatchEnd, Input::Timeout];
        let mut rounds = 0..10_000;
        loop {
            assert!(
                rounds.next().is_some(),
                "the server never runs out of disk tasks"
            );
            while let Some(output) = server.poll() {
                if let Output::Disk(task) = output {
                    let bytes = disk.run(&task.op).expect("the disk works");
                    inputs.splice(..0, task.id.map(|id| Input::DiskDone { id, bytes }));
                } else if let Output::Notice(notice) = output {
                    notices.push(notice);
                }
            }
            let Some(input) = inputs.pop() else { break };
            server.step(now, wall(now), input);
        }
    }
    notices
}

#[test]
fn a_shell_that_sets_no_seed_is_refused_before_the_disk_is_touched() {
    let (mut disk, now) = (MemoryDisk::default(), Instant::ZERO);
    let refused = Replica::start(Config::new(ServerId(1)), &mut disk, now, wall(now)).err();
    assert_matches!(refused, Some(replica::StartError::ZeroSeed));
    assert!(disk == MemoryDisk::default());
}

#[test]
fn a_shell_that_ignores_a_restart_is_told() {
    let whole = stopped().copy_of_disk(0);
    let mut disk = whole.clone();
    disk.files.remove(&in_log("promise"));
    let mut settings = replica::Settings::from(Config::new(ServerId(1)));
    settings.config.seed = [7; 32];
    settings.members = membership(&[1, 2, 3], &[]);
    let server = Replica::start(settings, &mut disk, Instant::ZERO, wall(Instant::ZERO));
    let mut disk = whole.clone();
    let notices = run_in_an_old_shell(&mut server.expect("it starts"), &mut disk);
    assert!(disk == whole);
    assert!(notices.contains(&Notice::RestartNeeded));
    let asks = |it: &&Notice| matches!(it, Notice::Waiting { need, .. } if *need == Need::Restart);
    assert!(notices.iter().filter(asks).count() > 1, "{notices:?}");
}

#[test]
fn a_server_keeps_the_voters_of_its_log_whatever_its_config_file_lists() {
    for listed in [&[3][..], &[2, 3]] {
        let mut ensemble = stopped();
        ensemble.disk(2).files.remove(&in_log("promise"));
        ensemble.set_members(2, membership(listed, &[]));
        ensemble.start_server(2);
        assert_eq!(ensemble.replica(2).known_members().0.voters().count(), 3);
        (0..2).for_each(|index| ensemble.start_server(index));
        ensemble.advance(TICK * 20);
        assert_eq!(ensemble.replica(2).summary().standing, Standing::Member);
    }
}

#[test]
fn a_full_volume_costs_the_old_files_only_if_they_are_known_to_be_of_the_leaders_history() {
    for (corrupt, is_kept) in [("manifest", false), ("history", true)] {
        let mut ensemble = stopped();
        ensemble
            .disk(2)
            .files
            .insert(in_log(corrupt), vec![0; 8192]);
        (0..3).for_each(|index| ensemble.start_server(index));
        ensemble.advance(TICK * 20);
        let has_old_files = |ensemble: &Ensemble| {
            let mut files = ensemble.copy_of_disk(2).files.into_keys();
            files.any(|file| file.name.starts_with("replaced-"))
        };
        assert!(has_old_files(&ensemble));
        for directory in [Directory::Log, Directory::Data] {
            ensemble.input(2, Input::DiskFull(FreeSpace::new(directory, 1, 0)));
        }
        ensemble.advance(TICK);
        assert_eq!(has_old_files(&ensemble), is_kept, "{corrupt}");
    }
}
