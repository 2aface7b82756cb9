use super::*;
use alloc::string::ToString;
use core::assert_matches;
use zk_types::{Acl, CreateTxn, NodeKind, SessionId, Txn, TxnHeader, WallTime};
use znode_tree::TreeConfig;

/// A restore with two attempts for each batch, whose backup differs from [`empty`] in the root's
/// counters.
fn started() -> Restore {
    let mut backup = empty();
    backup.age_root(5);
    let limits = Limits {
        attempts: 2,
        ..Limits::default()
    };
    let mut restore = Restore::new(
        Instant::ZERO,
        Restoration::new(backup, "/").unwrap(),
        limits,
        Circumstances::default(),
    );
    assert_eq!(restore.poll_output(), Some(Output::Submit(Vec::new())));
    restore
}

fn empty() -> Tree {
    Tree::new(TreeConfig::new([1, 2]))
}

/// The first output after `input` that does not ask for the tree. Deadlines pass at once.
fn feed(restore: &mut Restore, input: Input<'_>) -> Output {
    restore.handle(Instant::ZERO, input);
    let mut rounds = 0..100_000;
    loop {
        assert!(rounds.next().is_some(), "the restore has no output");
        match restore.poll_output() {
            Some(Output::ReadTree { .. }) => restore.handle(Instant::ZERO, Input::Tree(&empty())),
            Some(output) => return output,
            None => restore.handle(restore.next_deadline().unwrap(), Input::Timeout),
        }
    }
}

fn message(output: Output) -> String {
    let Output::Finished(Err(failure)) = output else {
        panic!("the restore has not failed");
    };
    failure.to_string()
}

#[test]
fn a_batch_is_repeated_until_its_outcome_is_known_and_counts_once() {
    let mut restore = started();
    let batch = feed(&mut restore, Input::Applied);
    assert_eq!(feed(&mut restore, Input::Timeout), batch);
    let progress = Progress {
        transactions: 1,
        changes: 1,
    };
    let Output::Finished(Ok((reported, counts))) = feed(&mut restore, Input::Applied) else {
        panic!("the restore has not completed");
    };
    assert_eq!((reported, counts.changed), (progress, 1));
}

#[test]
fn a_server_without_a_leader_changes_nothing() {
    let mut restore = started();
    feed(&mut restore, Input::Unknown);
    let message = message(feed(&mut restore, Input::Unknown));
    assert!(message.ends_with("nothing was changed"), "{message}");
}

#[test]
fn a_rejection_does_not_hide_an_earlier_attempt_with_an_unknown_outcome() {
    let mut restore = started();
    feed(&mut restore, Input::Applied);
    feed(&mut restore, Input::Unknown);
    let message = message(feed(&mut restore, Input::Rejected(ErrorCode::NoNode)));
    assert!(message.contains("may be partly restored"), "{message}");
}

#[test]
fn a_full_memory_is_named_as_the_cause() {
    let mut restore = started();
    feed(&mut restore, Input::Applied);
    let message = message(feed(
        &mut restore,
        Input::Rejected(ErrorCode::QuotaExceeded),
    ));
    assert!(message.contains("vivarium.memoryLimit"), "{message}");
}

#[test]
fn a_dry_run_counts_and_submits_nothing() {
    let mut backup = empty();
    backup.age_root(5);
    let restoration = Restoration::new(backup, "/").unwrap();
    let mut restore = Restore::dry_run(Instant::ZERO, restoration, Limits::default());
    let Output::Finished(Ok((progress, counts))) = feed(&mut restore, Input::Timeout) else {
        panic!("the dry run has not completed");
    };
    assert_eq!((progress, counts.changed), (Progress::default(), 1));
}

#[test]
fn a_restore_fails_if_the_leader_refuses_to_skip_epochs() {
    let mut backup = empty();
    backup.advance(Zxid(7));
    let restoration = Restoration::new(backup, "/").unwrap();
    let mut restore = Restore::new(
        Instant::ZERO,
        restoration,
        Limits::default(),
        Circumstances::default(),
    );
    assert_eq!(restore.poll_output(), Some(Output::Submit(Vec::new())));
    let skip = Output::Submit(Vec::from([RestoreStep::ContinueAfter(Zxid(7))]));
    assert_eq!(feed(&mut restore, Input::Applied), skip);
    let rejected = Input::Rejected(ErrorCode::MarshallingError);
    assert_matches!(feed(&mut restore, rejected), Output::Finished(Err(_)));
}

#[test]
fn a_restore_that_leaves_no_room_for_its_marker_is_refused() {
    let mut backup = empty();
    let header = TxnHeader::new(SessionId(1), Zxid(1), WallTime(1));
    let create = Txn::Create(CreateTxn {
        path: "/a".into(),
        data: None,
        acl: Acl::open().to_vec(),
        kind: NodeKind::Persistent,
        parent_cversion: 1,
        with_stat: false,
    });
    backup.apply(&header, &create, &mut |_| {});
    let needed = backup.memory_bytes();
    for (room, fits) in [(400, false), (2_000, true)] {
        let mut restoration = Restoration::new(backup.clone(), "/").unwrap();
        restoration.limit_memory(needed + room);
        let mut restore = Restore::dry_run(Instant::ZERO, restoration, Limits::default());
        let output = feed(&mut restore, Input::Tree(&empty()));
        assert_eq!(
            matches!(output, Output::Finished(Ok(_))),
            fits,
            "{output:?}"
        );
    }
}

/// Znodes of a kilobyte each, which were created at time 1.
fn znodes(count: u64) -> Tree {
    let mut tree = empty();
    for number in 1..=count {
        let header = TxnHeader::new(SessionId(1), Zxid(number), WallTime(1));
        let create = Txn::Create(CreateTxn {
            path: format!("/{number}").into(),
            data: Some([0; 1_000].into()),
            acl: Acl::open().to_vec(),
            kind: NodeKind::Persistent,
            parent_cversion: -1,
            with_stat: false,
        });
        tree.apply(&header, &create, &mut |_| {});
    }
    tree
}

fn small_batches() -> Limits {
    Limits {
        batch_bytes: 4_000,
        later_batch_bytes: 2_000,
        znodes_per_read: 1,
        ..Limits::default()
    }
}

#[test]
fn only_the_first_batch_is_large() {
    let (backup, limits) = (znodes(8), small_batches());
    let mut restore = Restore::new(
        Instant::ZERO,
        Restoration::new(backup, "/").unwrap(),
        limits,
        Circumstances::default(),
    );
    let mut values = Vec::new();
    while let Output::Submit(steps) = feed(&mut restore, Input::Applied) {
        values.push(steps.iter().filter(|step| step.bytes() > 1_000).count());
    }
    values.retain(|count| *count > 0);
    assert_eq!(values, [4, 2, 2]);
}

/// The first batch after the empty one, or the reason why there is none.
fn first_batch(
    restoration: Restoration,
    live: &Tree,
    circumstances: Circumstances,
) -> Result<Vec<RestoreStep>, String> {
    let mut restore = Restore::new(Instant::ZERO, restoration, small_batches(), circumstances);
    restore.handle(Instant::ZERO, Input::Applied);
    for _ in 0..1_000 {
        match restore.poll_output().unwrap() {
            Output::ReadTree { .. } => restore.handle(Instant::ZERO, Input::Tree(live)),
            Output::Submit(steps) => return Ok(steps),
            output @ Output::Finished(_) => return Err(message(output)),
        }
    }
    panic!("the comparison never ends")
}

#[test]
fn sessions_prevent_only_a_restore_that_they_would_see_half_done() {
    let beside_clients = |restoration, live: &Tree| {
        let sessions = (0xa0..0xac).map(SessionId).collect();
        first_batch(
            restoration,
            live,
            Circumstances {
                sessions,
                ..Circumstances::default()
            },
        )
    };
    let large = || Restoration::new(znodes(8), "/").unwrap();
    let refusal = beside_clients(large(), &empty()).unwrap_err();
    for words in [
        "0xa0, 0xa1",
        "and 2 more",
        "--ignore-sessions",
        "nothing was changed",
    ] {
        assert!(refusal.contains(words), "{refusal}");
    }
    assert!(beside_clients(large().to("/1").unwrap(), &znodes(1)).is_err());

    let mut unfinished = empty();
    let header = TxnHeader::new(SessionId::NONE, Zxid(1), WallTime(1));
    let marking = unfinished
        .prepare_restoration(&header, &large().marking())
        .unwrap();
    unfinished.apply(&header, &marking, &mut |_| {});
    for (restoration, live) in [
        (large(), znodes(7)),
        (large().to("/copy").unwrap(), empty()),
        (large(), unfinished),
    ] {
        beside_clients(restoration, &live).unwrap();
    }
}

#[test]
fn a_later_restore_onto_empty_servers_skips_more_epochs() {
    let skipped = |live: &Tree, minutes: i64| {
        let wall = WallTime(1 + minutes * 60_000);
        let circumstances = Circumstances {
            wall,
            ..Circumstances::default()
        };
        let steps = first_batch(
            Restoration::new(znodes(2), "/").unwrap(),
            live,
            circumstances,
        )?;
        let [RestoreStep::ContinueAfter(zxid)] = steps[..] else {
            panic!("{steps:?}")
        };
        Ok::<_, String>(zxid.epoch().0)
    };
    assert_eq!(
        [-1, 0, 10].map(|it| skipped(&empty(), it)),
        [Ok(0), Ok(0), Ok(30)]
    );
    assert!(
        skipped(&empty(), -60)
            .unwrap_err()
            .contains("dated 60 minutes ahead")
    );
    // An ensemble that has its data, and one that this backup was restored to before.
    let mut restored = empty();
    restored.advance(Zxid::new(Epoch(10_001), 0));
    assert_eq!(
        [znodes(1), restored].map(|it| skipped(&it, 10)),
        [Ok(0), Ok(0)]
    );
}

#[cfg(mutants)]
#[test]
fn mutants_are_killed() {
    extern crate std;
    for (mutant, test) in [
        (
            "restore-ignores-sessions",
            sessions_prevent_only_a_restore_that_they_would_see_half_done as fn(),
        ),
        (
            "recovery-ignores-the-age",
            a_later_restore_onto_empty_servers_skips_more_epochs,
        ),
    ] {
        zk_types::activate_mutant(mutant);
        let outcome = std::panic::catch_unwind(test);
        zk_types::activate_mutant("");
        assert!(outcome.is_err(), "{mutant} survives");
        std::println!("{mutant}: killed");
    }
}
