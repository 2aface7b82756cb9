//! One mistake on a standalone server, or on one, two or all of three, which is then undone.

use crate::helpers::counter;
use sim::{Fault, Stage, StageOptions};

const FILES: [&str; 10] = [
    "snapshots",
    "newest-snapshot",
    "segments",
    "newest-segment",
    "middle-segment",
    "manifest",
    "promise",
    "history",
    "identity",
    "log-identity",
];

fn inject(stage: &mut Stage, line: &str) -> bool {
    stage.inject(line.parse::<Fault>().expect("a fault"))
}

/// `SERVER` in `mistake` stands for each server that it strikes.
fn make_and_undo(mistake: &str) {
    let mut undone = 0;
    for (servers, struck) in [(1, 1), (3, 1), (3, 2), (3, 3)] {
        let options = StageOptions {
            servers,
            snapshot_txns: 75,
            segment_bytes: Some(2_048),
            ..StageOptions::default()
        };
        let mut stage = Stage::new(1, options);
        for server in 1..=struck {
            inject(&mut stage, &format!("copy files s{server}"));
        }
        // A new epoch, so that the copied promises are outlived.
        let leader = stage.leader();
        stage.kill(leader);
        stage.start(leader);
        stage.settle();
        stage.work_ms(1_250);
        for server in 1..=struck {
            let mistake = mistake.replace("SERVER", &format!("s{server}"));
            inject(&mut stage, &format!("{mistake} 1s and crash back 20ms"));
        }
        stage.work_ms(1_500);
        let report = stage.finish();
        assert_eq!(counter(&report, "disk replaced"), 0, "{mistake}");
        undone += counter(&report, "mistake undone");
    }
    assert!(undone >= 3, "`{mistake}` was undone {undone} times");
}

#[test]
fn files_may_be_hidden() {
    for files in FILES {
        make_and_undo(&format!("hide SERVER {files} for"));
    }
}

#[test]
fn files_may_be_cut_short() {
    for files in FILES {
        make_and_undo(&format!("shorten SERVER {files} to permille 3 for"));
    }
}

#[test]
fn reads_may_fail_for_a_while() {
    for files in FILES {
        make_and_undo(&format!("fail reads SERVER {files} for"));
    }
}

#[test]
fn files_may_be_older_than_the_rest() {
    for files in ["manifest", "promise"] {
        make_and_undo(&format!("outdate SERVER {files} for"));
    }
}

#[test]
fn volumes_may_be_missing_or_late() {
    for volume in ["data", "log", "both"] {
        make_and_undo(&format!("unmount SERVER {volume} for"));
        make_and_undo(&format!("mount SERVER {volume} after"));
    }
}
