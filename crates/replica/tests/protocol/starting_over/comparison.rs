//! Compares what the subject shows with what it would show after a restart.

use super::states::*;
use crate::support::*;
use quorum_proto::{Decoder, PeerFrame, PortKind};
use replica::Notice;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use zk_proto::{OpCode, Response, SetWatches};

const CONFIG: &str = "/zookeeper/config";

/// The lines of `srvr` and `mntr` that count nothing since the start.
const GAUGES: [&str; 14] = [
    "Connections:",
    "Outstanding:",
    "Zxid:",
    "Mode:",
    "Node count:",
    "zk_server_state\t",
    "zk_peer_state\t",
    "zk_znode_count\t",
    "zk_watch_count\t",
    "zk_ephemerals_count\t",
    "zk_approximate_data_size\t",
    "zk_global_sessions\t",
    "zk_num_alive_connections\t",
    "zk_quorum_size\t",
];

/// Answers, by their question.
#[derive(Default)]
struct Shown {
    stage: &'static str,
    answers: BTreeMap<String, String>,
}

impl Shown {
    fn note(&mut self, question: &str, answer: impl Debug) {
        let question = format!("{}: {question}", self.stage);
        let earlier = self.answers.insert(question, format!("{answer:?}"));
        assert_eq!(earlier, None, "each question is asked once");
    }
}

fn paths() -> BTreeSet<String> {
    let both = [OLD, NEW].into_iter().flat_map(znodes);
    let built_in = ["/", "/zookeeper/quota", CONFIG].map(String::from);
    both.map(|(path, ..)| path).chain(built_in).collect()
}

/// Reads every znode in every way, and leaves watches.
fn read_znodes(ensemble: &mut Ensemble, caller: Caller, shown: &mut Shown) {
    for path in paths() {
        for op in [EXISTS, GET_DATA, GET_CHILDREN2, GET_ACL, COUNT_CHILDREN] {
            let mut record = vec![text(&path)];
            record.extend((![GET_ACL, COUNT_CHILDREN].contains(&op)).then(watch));
            let mut reply = caller.call(ensemble, op, &record);
            if path == CONFIG && op != COUNT_CHILDREN {
                // A server dates the members of its config file by its own clock.
                let mtime = reply.body.len() - STAT_BYTES + MTIME;
                reply.body[mtime..mtime + 8].fill(0);
            }
            let op = OpCode::from_code(op).expect("a known operation");
            let response = (reply.err == 0).then(|| Response::decode(op, &reply.body));
            shown.note(&format!("{op:?} {path}"), (reply.err, response));
        }
    }
}

/// Gives the subject watches, and fills its caches, for it to forget.
pub(super) fn visit(ensemble: &mut Ensemble, caller: Caller) {
    read_znodes(ensemble, caller, &mut Shown::default());
    caller.call_ok(ensemble, ADD_WATCH, &[text("/"), int(MODE_RECURSIVE)]);
}

fn ask_words(ensemble: &mut Ensemble, shown: &mut Shown) {
    for word in ["conf", "dump", "hash", "isro", "wchs", "wchc", "wchp"] {
        let answer = ensemble.four_letters(SUBJECT, word.as_bytes());
        // A start allocates new log files, and picks a random hash key, which orders the watches.
        let lines = answer.lines().filter(|it| !it.starts_with("dataLogSize="));
        let mut lines: Vec<&str> = lines.collect();
        lines.sort_unstable();
        shown.note(word, lines);
    }
    let answers = [b"srvr", b"mntr"].map(|word| ensemble.four_letters(SUBJECT, word));
    for gauge in GAUGES {
        let mut lines = answers.iter().flat_map(|answer| answer.lines());
        let line = lines.find(|line| line.starts_with(gauge));
        shown.note(gauge, line.expect(gauge));
    }
}

fn ask_about_sessions(ensemble: &mut Ensemble, story: &Story, server: usize, shown: &mut Shown) {
    for (state, owner) in &story.owners {
        let ephemerals = Caller::resume(ensemble, server, owner).map(|owner| {
            let reply = owner.call(ensemble, GET_EPHEMERALS, &[text("/")]);
            ensemble.disconnect(server, owner.conn);
            reply
        });
        shown.note(&format!("the owner in the {state} state"), ephemerals);
    }
}

/// Restores watches that have missed everything.
fn replay_watches(ensemble: &mut Ensemble, caller: Caller, shown: &mut Shown) {
    let list = |paths: &[&str]| {
        let count = int(i32::try_from(paths.len()).expect("few paths"));
        [count, paths.iter().flat_map(text).collect()].concat()
    };
    let record = [
        long(0),
        list(&[SetWatches::GAP_PATH, "/data/old", "/data/new"]),
        list(&["/ephemeral-old", "/ephemeral-new"]),
        list(&["/data"]),
        list(&[]),
        list(&["/"]),
    ];
    let frames = caller.ask(ensemble, SET_WATCHES2, &record);
    assert!(frames.len() > 1, "events are replayed: {frames:?}");
    let readable = |frame: &Reply| (frame.zxid, frame.body.escape_ascii().to_string());
    shown.note("replay", frames.iter().map(readable).collect::<Vec<_>>());
}

/// Lets the subject reconnect, and notes how it introduces itself, and what the leader knows of it.
fn ask_peers(ensemble: &mut Ensemble, shown: &mut Shown) {
    ensemble.set_partitioned(Some(SUBJECT));
    ensemble.set_partitioned(None);
    ensemble.advance(TICK * 6);
    let mut decoder = Decoder::new(PortKind::Quorum, 1 << 20);
    decoder.push(ensemble.sent_to_leader(SUBJECT));
    for number in 0..3 {
        let mut frame = decoder.next_frame().expect("a frame").expect("it is whole");
        if let PeerFrame::Handshake(handshake) = &mut frame {
            // Each start draws a new one.
            handshake.process.incarnation = 0;
        }
        shown.note(&format!("frame {number}"), frame);
    }
    let replica = ensemble.replica(SUBJECT);
    let zab = replica.summary();
    shown.note("promise", (zab.standing, zab.accepted));
    shown.note("log", (zab.last, zab.last_chain, zab.committed));
    shown.note("history", replica.history_id());
    shown.note("members", (replica.members(), replica.known_members()));
    shown.note("digest", replica.observe().digest);
    shown.note("sessions", replica.sessions().iter().collect::<Vec<_>>());
    shown.note("memory", replica.tree().memory_bytes());
}

/// Only the leader's tree decides about writes. Returns the former leader, which is stopped.
fn elect_the_subject(ensemble: &mut Ensemble, story: &Story) -> usize {
    let leader = ensemble.leader();
    let behind = 3 - leader;
    ensemble.stop_server(behind);
    let caller = Caller::resume(ensemble, leader, &story.visitor).expect("it is open");
    caller.call_ok(ensemble, CREATE, &create_record("/ahead", PERSISTENT));
    ensemble.stop_server(leader);
    ensemble.start_server(behind);
    ensemble.advance(TICK * 10);
    assert_eq!(ensemble.leader(), SUBJECT);
    leader
}

fn write(ensemble: &mut Ensemble, caller: Caller, shown: &mut Shown) {
    for (path, mode, code) in [
        ("/data/old", PERSISTENT, 0),
        ("/data/new", PERSISTENT, NODE_EXISTS),
        ("/secret-old/child", PERSISTENT, 0),
        ("/secret-new/child", PERSISTENT, NO_AUTH),
        ("/quota-old/child", PERSISTENT, 0),
        ("/quota-new/child", PERSISTENT, QUOTA_EXCEEDED),
        ("/sequence/", SEQUENTIAL, 0),
    ] {
        let frames = caller.ask(ensemble, CREATE, &create_record(path, mode));
        assert_eq!(frames.last().expect("a reply").err, code, "{path}");
        shown.note(&format!("create {path}"), frames);
    }
    for state in [OLD, NEW] {
        let child = text(format!("/container-{state}/child"));
        caller.call_ok(ensemble, DELETE, &[child, int(-1)]);
    }
}

fn let_everything_expire(ensemble: &mut Ensemble, shown: &mut Shown) {
    ensemble.advance(LIFETIME + TICK * 10);
    let subject = ensemble.replica(SUBJECT);
    assert_eq!(subject.sessions().len(), 0);
    let mut left = paths();
    left.retain(|path| subject.tree().stat(path).is_some());
    for kind in ["/container", "/ttl"] {
        let is_left = [OLD, NEW].map(|state| left.contains(&format!("{kind}-{state}")));
        assert_eq!(is_left, [true, false], "{kind}");
    }
    shown.note("what does not expire", left);
    shown.note("leaks", subject.left_over());
}

fn examine(mut ensemble: Ensemble, story: &Story) -> Shown {
    let (ensemble, mut shown) = (&mut ensemble, Shown::default());
    ensemble.advance(TICK * 6);
    shown.stage = "at first";
    ask_words(ensemble, &mut shown);
    ask_about_sessions(ensemble, story, SUBJECT, &mut shown);
    let caller = Caller::resume(ensemble, SUBJECT, &story.visitor).expect("it is open");
    replay_watches(ensemble, caller, &mut shown);
    read_znodes(ensemble, caller, &mut shown);
    ensemble.disconnect(SUBJECT, caller.conn);
    ask_peers(ensemble, &mut shown);

    shown.stage = "as the leader";
    let stopped = elect_the_subject(ensemble, story);
    let caller = Caller::resume(ensemble, SUBJECT, &story.visitor).expect("it is open");
    visit(ensemble, caller);
    ask_words(ensemble, &mut shown);
    write(ensemble, caller, &mut shown);

    shown.stage = "through a server that copies it";
    take_snapshot(ensemble, SUBJECT);
    *ensemble.disk(stopped) = MemoryDisk::default();
    ensemble.start_server(stopped);
    ensemble.advance(TICK * 12);
    ask_about_sessions(ensemble, story, stopped, &mut shown);
    let caller = Caller::resume(ensemble, stopped, &story.visitor).expect("it is open");
    read_znodes(ensemble, caller, &mut shown);

    shown.stage = "in the end";
    let_everything_expire(ensemble, &mut shown);
    let is_alarm =
        |it: &Notice| matches!(it, Notice::DigestMismatch { .. } | Notice::Diverged { .. });
    assert!(!ensemble.notices(SUBJECT).iter().any(is_alarm));
    shown
}

pub(super) fn take_snapshot(ensemble: &mut Ensemble, server: usize) {
    let command = replica::Command::TakeSnapshot;
    ensemble.input(server, replica::io::Input::Command(command));
    ensemble.run();
}

/// Runs two copies of the ensemble through the same requests at the same times. In one of them, the
/// subject is first started again from its disk.
pub(super) fn assert_forgotten(story: &Story) {
    assert_ne!(story.ensemble.leader(), SUBJECT);
    let (running, mut restarted) = (story.ensemble.clone(), story.ensemble.clone());
    restarted.stop_server(SUBJECT);
    restarted.start_server(SUBJECT);
    let [running, restarted] = [running, restarted].map(|it| examine(it, story).answers);
    let differences: Vec<String> = (running.iter())
        .filter(|(question, answer)| restarted[*question] != **answer)
        .map(|(question, answer)| {
            let other = &restarted[question];
            format!("{question}\n    running: {answer}\n  restarted: {other}")
        })
        .collect();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
