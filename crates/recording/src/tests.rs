//! Records a short run, edits the recording, and checks what a replay reports.

#[path = "../../replica/tests/support/disk.rs"]
#[allow(dead_code, reason = "some methods are only for the replica's tests")]
mod disk;

use crate::entry::{Entry, Moment};
use crate::files::{HEAD_BYTES, Head, part_name};
use crate::{Ending, Recorded, Recorder, ReplayError, Replayed, replay};
use disk::MemoryDisk;
use replica::io::{Input, Output};
use replica::{Config, ConnId, Facts, FourLetterWords, Settings};
use std::assert_matches;
use std::collections::VecDeque;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use wal::{Disk, DiskTask};
use zk_types::{Instant, ServerId, WallTime};

#[test]
fn a_recording_replays_without_a_difference() {
    let replayed = replay_of(&recorded_run()).unwrap();
    assert_eq!(replayed.difference, None);
    assert_eq!(replayed.ending, Ending::ServerEnded);
    assert!(
        replayed.inputs > 20 && replayed.outputs > 10,
        "{replayed:?}"
    );
    assert_eq!(replayed.version, "a version");
}

#[test]
fn a_recording_of_form_1_replays() {
    let mut entries = recorded_run();
    edit(&mut entries, |entry| {
        if let Entry::Start {
            moment, settings, ..
        } = entry
        {
            *entry = begin(1, *moment, serde_json::from_str(settings).unwrap());
        }
    });
    let replayed = replay_of(&entries).unwrap();
    assert_eq!(replayed.difference, None);
    assert!(replayed.inputs > 20, "{replayed:?}");
}

#[test]
fn recordings_of_forms_2_and_3_replay() {
    for earlier in [2, 3] {
        let mut entries = recorded_run();
        edit(&mut entries, |entry| {
            if let Entry::Start { form, .. } = entry {
                *form = earlier;
            }
        });
        let replayed = replay_of(&entries).unwrap();
        assert_eq!(replayed.difference, None);
        assert!(replayed.inputs > 20, "{replayed:?}");
    }
}

/// Release 0.1.12 recorded a client that opens a session, and resumes it with a second connection.
#[test]
fn a_recording_of_form_5_opens() {
    let run = concat!(env!("CARGO_MANIFEST_DIR"), "/samples/0.1.12").as_ref();
    let mut connections = 0;
    crate::for_each_event(run, |event| {
        let connects = matches!(
            event,
            crate::Event::Input(_, _, Input::ClientConnected { .. })
        );
        connections += u32::from(connects);
    })
    .unwrap();
    assert_eq!(connections, 2);
    assert!(replay(run).unwrap().version.contains("0.1.12"));
}

#[test]
fn the_first_output_that_differs_is_named_with_its_input() {
    let mut entries = recorded_run();
    let mut changed = None;
    let mut input = 0;
    let mut output = 0;
    edit(&mut entries, |entry| {
        if let Entry::Input { .. } = entry {
            input += 1;
            output = 0;
        } else if let Entry::Output(seen) = entry {
            output += 1;
            if input > 10 && changed.is_none() {
                seen.hash ^= 1;
                changed = Some((input, output));
            }
        }
    });
    let difference = replay_of(&entries).unwrap().difference.unwrap();
    assert_eq!((difference.input, difference.output), changed.unwrap());
    assert!(!difference.told.is_empty());
}

#[test]
fn changed_behaviour_is_reported_as_a_difference() {
    let mut entries = recorded_run();
    let mut conf_asked = Vec::new();
    let mut input = 0;
    edit(&mut entries, |entry| {
        if let Entry::Start {
            form,
            moment,
            settings,
            ..
        } = entry
        {
            // With another limit the server answers `conf` differently, and everything else alike.
            let mut settings: Settings = serde_json::from_str(settings).unwrap();
            settings.config.connections_per_ip_max = 1_000;
            *entry = begin(*form, *moment, settings);
        } else if let Entry::Input { recorded, .. } = entry {
            input += 1;
            let asks = matches!(
                recorded,
                crate::entry::RecordedInput::ClientBytes(_, b"conf")
            );
            if asks {
                conf_asked.push(input);
            }
        }
    });
    let difference = replay_of(&entries).unwrap().difference.unwrap();
    assert!(conf_asked.contains(&difference.input), "{difference:?}");
    assert_ne!(difference.recorded, difference.replayed);
}

#[test]
fn an_extra_or_missing_output_is_a_difference() {
    for drops in [true, false] {
        let entries = recorded_run();
        let mut kept = Vec::new();
        let mut outputs = 0;
        for_each(&entries, |entry, bytes| {
            let is_output = matches!(entry, Entry::Output(_));
            outputs += u32::from(is_output);
            let times = match (is_output && outputs == 5, drops) {
                (true, true) => 0,
                (true, false) => 2,
                (false, _) => 1,
            };
            (0..times).for_each(|_| kept.extend_from_slice(bytes));
        });
        assert!(replay_of(&kept).unwrap().difference.is_some());
    }
}

#[test]
fn a_recovery_that_asks_the_disk_for_something_else_is_a_difference() {
    let mut entries = recorded_run();
    edit(&mut entries, |entry| {
        if let Entry::Ran { op, .. } = entry {
            *op ^= 1;
        }
    });
    let difference = replay_of(&entries).unwrap().difference.unwrap();
    assert_eq!(difference.input, 0);
}

#[test]
fn a_torn_final_frame_is_tolerated() {
    let home = tempfile::tempdir().unwrap();
    let run = home.path().join("run-000001");
    fs::create_dir(&run).unwrap();
    let entries = recorded_run();
    let mut bytes = frame(0, &entries);
    let whole = bytes.len();
    bytes.extend(frame(1, &entries));
    for length in [whole, whole + 1, whole + HEAD_BYTES, bytes.len() - 1] {
        fs::write(run.join(part_name(1)), &bytes[..length]).unwrap();
        let replayed = replay(&run).unwrap();
        assert_eq!(replayed.difference, None, "{length}");
    }
    fs::write(run.join(part_name(1)), &bytes[..whole - 1]).unwrap();
    assert_matches!(replay(&run), Err(ReplayError::NoBeginning));
}

#[test]
fn a_server_that_ran_with_a_seed_of_zeros_starts_in_a_replay() {
    let mut settings = Settings::from(config());
    settings.config.seed = [0; 32];
    let (json, mut entries) = (serde_json::to_string(&settings).unwrap(), recorded_run());
    edit(&mut entries, |entry| {
        if let Entry::Start { moment, .. } = *entry {
            *entry = begin(1, moment, serde_json::from_str(&json).unwrap());
        }
    });
    let replayed = replay_of(&entries).unwrap();
    assert!(replayed.disk_operations > 0, "{replayed:?}");
}

#[test]
fn a_missing_part_is_named() {
    let mut entries = Vec::new();
    for_each(&recorded_run(), |entry, bytes| {
        if !matches!(entry, Entry::End(_)) {
            entries.extend_from_slice(bytes);
        }
    });
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join(part_name(1)), frame(0, &entries)).unwrap();
    assert_eq!(replay(home.path()).unwrap().ending, Ending::CutOff);
    fs::write(home.path().join(part_name(3)), frame(2, &entries)).unwrap();
    let error = replay(home.path()).unwrap_err().to_string();
    assert!(error.contains(&part_name(2)), "{error}");
}

/// The start entry of format 1.
fn begin(form: u32, moment: Moment, settings: Settings) -> Entry<'static> {
    Entry::Begin {
        form,
        moment,
        config: Box::new(settings.config),
    }
}

/// Records a server that answers four-letter words, and returns the encoded entries.
fn recorded_run() -> Vec<u8> {
    recorded_run_with(config().into())
}

fn recorded_run_with(settings: Settings) -> Vec<u8> {
    let (recorder, pending) = Recorder::new();
    let mut disk = MemoryDisk::default();
    let (now, wall) = times(0);
    let mut replica = Recorded::start(settings, &mut disk, now, wall, Some(recorder)).unwrap();
    let mut done = VecDeque::new();
    run_disk_tasks(&mut replica, &mut disk, &mut done);
    for step in 1..40 {
        let (now, wall) = times(step);
        let conn = ConnId(step);
        let words: &[u8] = if step % 2 == 0 { b"ruok" } else { b"conf" };
        let inputs = [
            Input::ClientConnected {
                conn,
                ip: IpAddr::V4(Ipv4Addr::LOCALHOST),
                port: 1,
            },
            Input::ClientBytes { conn, bytes: words },
            Input::Timeout,
            Input::BatchEnd,
        ];
        for input in inputs {
            replica.step(now, wall, input);
            run_disk_tasks(&mut replica, &mut disk, &mut done);
        }
        let mut rounds = 0..100_000;
        while let Some((id, bytes)) = done.pop_front() {
            assert!(
                rounds.next().is_some(),
                "the server never runs out of disk tasks"
            );
            replica.step(now, wall, Input::DiskDone { id, bytes });
            run_disk_tasks(&mut replica, &mut disk, &mut done);
        }
    }
    // Dropping the recorder blocks until its last entries are read, so read them on another thread.
    let taken = std::thread::spawn(move || pending.take_all());
    drop(replica);
    taken.join().unwrap()
}

fn run_disk_tasks(
    replica: &mut Recorded,
    disk: &mut MemoryDisk,
    done: &mut VecDeque<(wal::TaskId, Vec<u8>)>,
) {
    let mut rounds = 0..100_000;
    while let Some(output) = replica.poll() {
        assert!(rounds.next().is_some(), "the outputs never end");
        if let Output::Disk(DiskTask { op, id, .. }) = output {
            let Ok(bytes) = disk.run(&op);
            done.extend(id.map(|id| (id, bytes)));
        }
    }
}

fn times(step: u64) -> (Instant, WallTime) {
    let wall = i64::try_from(step).unwrap() * 40;
    (Instant::from_micros(step * 50_000), WallTime(wall))
}

/// Writes entries as a run and replays it.
fn replay_of(entries: &[u8]) -> Result<Replayed, ReplayError> {
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join(part_name(1)), frame(0, entries)).unwrap();
    replay(home.path())
}

fn frame(number: u64, entries: &[u8]) -> Vec<u8> {
    let head = Head {
        number,
        bytes: entries.len() as u64,
        checksum: crc32fast::hash(entries),
    };
    [&head.encode()[..], entries].concat()
}

fn for_each<'a>(mut entries: &'a [u8], mut visit: impl FnMut(Entry<'a>, &'a [u8])) {
    while !entries.is_empty() {
        let (entry, rest) = postcard::take_from_bytes(entries).unwrap();
        visit(entry, &entries[..entries.len() - rest.len()]);
        entries = rest;
    }
}

fn edit(entries: &mut Vec<u8>, mut change: impl FnMut(&mut Entry<'_>)) {
    let mut edited = Vec::new();
    for_each(entries, |mut entry, _| {
        change(&mut entry);
        edited.extend(postcard::to_vec(&entry).unwrap());
    });
    *entries = edited;
}

fn config() -> Config {
    Config {
        tick: Duration::from_millis(500),
        segment_bytes: 1 << 20,
        four_letter_words: FourLetterWords::All,
        facts: Facts {
            version: "a version".to_owned(),
            ..Facts::default()
        },
        seed: [3; 32],
        ..Config::new(ServerId(1))
    }
}
