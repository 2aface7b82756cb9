//! The notices that explain why a server is not serving.

use crate::reconfig::write;
use crate::support::*;
use replica::{Need, Notice, advice};
use std::assert_matches;
use std::time::Duration;
use zk_types::{ServerId, SessionId};

const STORAGE: Storage = Storage {
    snapshot_txns: 100,
    window_bytes_max: 1_000,
};

/// Three stopped servers with empty disks.
fn new_ensemble() -> Ensemble {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    for index in 0..3 {
        ensemble.stop_server(index);
        *ensemble.disk(index) = MemoryDisk::default();
    }
    ensemble
}

/// The fields of a server's last notice, which must be `Waiting`.
fn last_waiting_notice(ensemble: &mut Ensemble, index: usize) -> (Duration, Vec<u64>, Need) {
    match ensemble.notices(index).pop() {
        Some(Notice::Waiting {
            waited,
            unreachable,
            need,
        }) => (waited, unreachable.iter().map(|id| id.0).collect(), need),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_new_ensemble_waits_for_each_of_its_servers() {
    let mut ensemble = new_ensemble();
    ensemble.start_server(0);
    ensemble.start_server(1);
    ensemble.advance(TICK * 60);
    for index in 0..2 {
        let (waited, unreachable, need) = last_waiting_notice(&mut ensemble, index);
        assert!(waited >= TICK * 30, "{waited:?}");
        assert_eq!((unreachable, need), (vec![3], Need::AllMembers));
    }
    ensemble.start_server(2);
    ensemble.wait_until_all_serve();
    ensemble.notices(0);
    ensemble.advance(TICK * 1_000);
    assert_eq!(ensemble.notices(0), [], "a serving server is quiet");
}

#[test]
fn a_server_without_a_majority_names_those_out_of_reach() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    ensemble.stop_server(0);
    ensemble.stop_server(1);
    ensemble.advance(TICK * 60);
    let (_, unreachable, need) = last_waiting_notice(&mut ensemble, 2);
    assert_eq!(unreachable, [1, 2]);
    assert_eq!(need, Need::Majority { missing: 1 });
}

#[test]
fn losing_a_majority_of_disks_suggests_refound() {
    let mut ensemble = new_ensemble();
    let mut intact = Ensemble::start(3, STORAGE, 1);
    intact.stop_server(0);
    *ensemble.disk(0) = std::mem::take(intact.disk(0));
    for index in 0..3 {
        ensemble.start_server(index);
    }
    ensemble.advance(TICK * 60);
    for index in 0..3 {
        let (_, unreachable, need) = last_waiting_notice(&mut ensemble, index);
        let intact = vec![ServerId(1)];
        assert_eq!((unreachable, need), (vec![], Need::Refounding { intact }));
    }
}

#[test]
fn a_server_whose_disk_hangs_waits_for_its_disk() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    let leader = ensemble.leader();
    let follower = (leader + 1) % 3;
    ensemble.set_hung(Some(follower));
    let client = ensemble.connect(leader, SessionId::NONE, &[0; 16]);
    assert!(client.is_some(), "the others are a majority");
    ensemble.advance(TICK * 40);
    let (_, _, need) = last_waiting_notice(&mut ensemble, follower);
    assert_matches!(need, Need::Disk { hangs } if hangs > TICK * 10);
    ensemble.set_hung(None);
    ensemble.wait_until_all_serve();
}

#[test]
fn refound_is_not_advised_while_a_server_with_newer_data_may_return() {
    let need = Need::Refounding {
        intact: vec![ServerId(1)],
    };
    assert!(advice(&need, &[]).contains("vivarium refound"));
    let message = advice(&need, &[ServerId(3)]);
    assert!(message.starts_with("cannot reach server 3;"), "{message}");
    assert!(!message.contains("refound"), "{message}");
}

#[test]
fn a_server_with_another_ensembles_disk_names_the_conflict() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    // A second start draws another history id.
    let mut other = new_ensemble();
    (0..3).for_each(|index| other.start_server(index));
    other.wait_until_all_serve();
    for (side, path) in [(&mut ensemble, "/own"), (&mut other, "/other")] {
        let mut client = connect(side, 0);
        write(side, 0, &mut client, path);
        side.stop_server(0);
    }
    *ensemble.disk(0) = std::mem::take(other.disk(0));
    ensemble.start_server(0);
    ensemble.advance(TICK * 60);
    let waiting = ensemble.replicas().next().unwrap().waiting().unwrap();
    let servers = vec![ServerId(2), ServerId(3)];
    assert_eq!(waiting.need, Need::History { servers });
    assert_eq!(waiting.unreachable, []);
}

/// The handshake compares only the nonces of epochs that are in both logs.
#[test]
pub(crate) fn a_conflict_that_only_the_synchronisation_shows_is_named_too() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    let mut client = connect(&mut ensemble, 0);
    write(&mut ensemble, 0, &mut client, "/a");
    ensemble.advance(TICK * 2);
    let backups = [0, 1, 2].map(|index| ensemble.copy_of_disk(index));
    // Restarts the first servers from `disks`, and returns all disks as soon as they serve.
    let mut run_from = |disks: &[MemoryDisk]| {
        for index in 0..3 {
            if ensemble.is_running(index) {
                ensemble.stop_server(index);
            }
        }
        for (index, disk) in disks.iter().enumerate() {
            *ensemble.disk(index) = disk.clone();
            ensemble.start_server(index);
        }
        ensemble.wait_until_all_serve();
        [0, 1, 2].map(|index| ensemble.copy_of_disk(index))
    };
    let [.., with_idle_epoch] = run_from(&backups);
    // The others are restored, begin that epoch again, and crash before they log its marker.
    let begun = run_from(&backups[..2]);
    let mut crashed = backups[..2].to_vec();
    for (disk, begun) in crashed.iter_mut().zip(begun) {
        let files = begun.files.into_iter();
        disk.files
            .extend(files.filter(|(file, _)| ["history", "promise"].contains(&&*file.name)));
    }
    run_from(&crashed);
    // A conflict in the handshakes would name the follower too.
    let leader = ensemble.leader();
    let servers = vec![ensemble.replica(leader).config().me];
    *ensemble.disk(2) = with_idle_epoch;
    ensemble.start_server(2);
    for _ in 0..20 {
        ensemble.advance(TICK * 5);
        let need = ensemble.replica(2).waiting().unwrap().need;
        assert_eq!(
            need,
            Need::History {
                servers: servers.clone()
            }
        );
    }

    // The remedy that this reason advises ends the wait.
    ensemble.stop_server(2);
    *ensemble.disk(2) = MemoryDisk::default();
    ensemble.start_server(2);
    ensemble.wait_until_all_serve();
}

#[test]
fn every_server_knows_how_many_more_voters_may_fail() {
    let mut ensemble = Ensemble::start(5, STORAGE, 1);
    let leader = ensemble.leader();
    for (stopped, spare) in [(1, 2), (2, 1), (3, 0)] {
        ensemble.advance(TICK * 30);
        for replica in ensemble.replicas() {
            let availability = replica.availability();
            assert_eq!(availability.spare_voters, Some(spare));
            assert_eq!(availability.reason, None);
        }
        ensemble.stop_server((leader + stopped) % 5);
    }
    ensemble.advance(TICK * 30);
    for replica in ensemble.replicas() {
        let availability = replica.availability();
        assert_eq!(availability.spare_voters, None);
        assert!(
            availability
                .reason
                .is_some_and(|it| it.name == "quorum" && !it.is_ready)
        );
    }
}

#[test]
fn a_wait_is_repeated_with_growing_pauses() {
    let mut ensemble = new_ensemble();
    ensemble.start_server(0);
    let mut reported = Vec::new();
    for tick in 0..3_000 {
        ensemble.advance(TICK);
        reported.extend(ensemble.notices(0).iter().map(|_| tick));
    }
    assert!((10..20).contains(&reported.len()), "{reported:?}");
    assert!(reported[0] < 10 && reported[1] < 20, "{reported:?}");
}
