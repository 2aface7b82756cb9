//! Compares the memory that a server counts with what it has allocated. The allocator counts for
//! the whole process, so this binary has a single test.

mod support;

use peak_alloc::PeakAlloc;
use replica::io::Input;
use replica::{Settings, StoredState};
use std::ops::RangeInclusive;
use support::*;
use zk_proto::Request;
use zk_types::{Op, Perms, RawAcl};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

struct Bounds {
    /// Allocated bytes per counted byte.
    factor: RangeInclusive<f64>,
    /// The share that may stay allocated afterwards, in free lists and the capacity of queues.
    retained_max: f64,
}

const USUAL: Bounds = Bounds {
    factor: 0.4..=1.2,
    retained_max: 0.5,
};

/// A leader's tables take more than is counted for a session, and its queues keep the capacity that
/// they needed when all sessions expired at once.
const SESSIONS: Bounds = Bounds {
    factor: 0.4..=3.0,
    retained_max: 4.0,
};

const COUNT: usize = 10_000;

/// The counted and the allocated bytes. The latter exclude the disk, and include unread replies.
fn measure(server: &mut Standalone) -> (f64, f64) {
    server.run();
    (server.notices, server.closed) = Default::default();
    server.sent.values_mut().for_each(Vec::shrink_to_fit);
    let disk: usize = server.disk.files.values().map(Vec::capacity).sum();
    let counted = server.replica.show_memory().data + server.replica.client_memory().used as u64;
    (counted as f64, (ALLOCATOR.current_usage() - disk) as f64)
}

/// Measures a new server before `fill`, after it, and after `empty` and the end of the session.
fn compare(
    name: &str,
    bounds: &Bounds,
    fill: impl Fn(&mut Standalone, &mut Client, &str),
    empty: impl Fn(&mut Standalone, &mut Client, &str),
) {
    // The log and the watch history have their own shares of the memory limit.
    let mut settings = Settings::from(config());
    settings.config.window_bytes_max = 1 << 10;
    settings.config.snapshot_txns = 1_000;
    settings.watch_history_bytes = 0;
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let paths: Vec<String> = (0..COUNT).map(|number| format!("/node-{number}")).collect();
    let before = measure(&mut server);
    let mut client = server.connect();
    for path in &paths {
        fill(&mut server, &mut client, path);
    }
    let full = measure(&mut server);
    for path in &paths {
        empty(&mut server, &mut client, path);
    }
    server.input(Input::ClientClosed { conn: client.conn });
    drop(client);
    server.sent.clear();
    server.advance(config().session_timeout_max);
    let after = measure(&mut server);

    let (counted, allocated) = (full.0 - before.0, full.1 - before.1);
    let (factor, retained) = (allocated / counted, (after.1 - before.1) / allocated);
    assert!(bounds.factor.contains(&factor), "{name}: factor {factor}");
    assert_eq!(after.0, before.0, "{name}: the count returns");
    assert!(retained <= bounds.retained_max, "{name}: {retained} stay");
}

fn create_with_own_acl(path: &str) -> Request<'_> {
    let mut request = create(path, b"", 0);
    if let Request::Write(Op::Create(create)) = &mut request {
        create.acl = Some(vec![RawAcl {
            perms: Perms::ALL,
            scheme: Some("digest".into()),
            id: Some(format!("{path}:hash").into()),
        }]);
    }
    request
}

/// A start that loaded the tree twice could exceed the memory limit.
fn check_that_looking_for_a_member_list_builds_no_tree() {
    let mut settings = Settings::from(config());
    settings.config.snapshot_txns = 100;
    let me = settings.config.me;
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let mut client = server.connect();
    for number in 0..COUNT {
        server.assert_ok(&mut client, &create(&format!("/{number}"), &[7; 2_000], 0));
    }
    let (counted, _) = measure(&mut server);
    let before = ALLOCATOR.current_usage();
    ALLOCATOR.reset_peak_usage();
    let allows = StoredState::allows_sole_voter_file(&mut server.disk, me);
    assert_eq!(allows, Ok(false));
    let peak = (ALLOCATOR.peak_usage() - before) as f64;
    assert!(peak < counted / 2.0, "{peak} bytes for a tree of {counted}");
}

#[test]
fn counted_memory_is_close_to_allocated_memory_and_both_return() {
    for (name, data, suffix) in [
        ("empty znodes", 0, 0),
        ("small values", 100, 0),
        ("large values", 2_000, 0),
        ("long names", 0, 200),
    ] {
        let (data, suffix) = (vec![7; data], "x".repeat(suffix));
        compare(
            name,
            &USUAL,
            |server, client, path| {
                server.assert_ok(client, &create(&format!("{path}{suffix}"), &data, 0));
            },
            |server, client, path| server.assert_ok(client, &delete(&format!("{path}{suffix}"))),
        );
    }
    compare(
        "ACLs",
        &USUAL,
        |server, client, path| server.assert_ok(client, &create_with_own_acl(path)),
        |server, client, path| server.assert_ok(client, &delete(path)),
    );
    compare(
        "ephemerals",
        &USUAL,
        |server, client, path| server.assert_ok(client, &create(path, b"", 1)),
        |_, _, _| (),
    );
    compare(
        "sessions",
        &SESSIONS,
        |server, _, _| {
            let conn = server.connect().conn;
            server.input(Input::ClientClosed { conn });
        },
        |_, _, _| (),
    );
    compare(
        "watches",
        &USUAL,
        |server, client, path| server.assert_code(client, &exists(path, true), NO_NODE),
        |_, _, _| (),
    );
    compare(
        "unread replies",
        &USUAL,
        |server, client, path| {
            if path == "/node-0" {
                server.assert_ok(client, &create(path, &[7; 300], 1));
            }
            server.deliver(client.conn, &client.encode(&get("/node-0", false)));
        },
        |_, _, _| (),
    );
    check_that_looking_for_a_member_list_builds_no_tree();
}
