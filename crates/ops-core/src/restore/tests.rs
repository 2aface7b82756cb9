use super::*;
use alloc::string::ToString;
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
    let mut restore = Restore::new(Instant::ZERO, restoration, Limits::default());
    assert_eq!(restore.poll_output(), Some(Output::Submit(Vec::new())));
    let skip = Output::Submit(Vec::from([RestoreStep::ContinueAfter(Zxid(7))]));
    assert_eq!(feed(&mut restore, Input::Applied), skip);
    let rejected = Input::Rejected(ErrorCode::MarshallingError);
    assert!(matches!(
        feed(&mut restore, rejected),
        Output::Finished(Err(_))
    ));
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

#[test]
fn only_the_first_batch_is_large() {
    let mut backup = empty();
    for count in 1..=8 {
        let header = TxnHeader::new(SessionId(1), Zxid(count), WallTime(1));
        let create = Txn::Create(CreateTxn {
            path: format!("/{count}").into(),
            data: Some([0; 1_000].into()),
            acl: Acl::open().to_vec(),
            kind: NodeKind::Persistent,
            parent_cversion: -1,
            with_stat: false,
        });
        backup.apply(&header, &create, &mut |_| {});
    }
    let limits = Limits {
        batch_bytes: 4_000,
        later_batch_bytes: 2_000,
        znodes_per_read: 1,
        ..Limits::default()
    };
    let mut restore = Restore::new(
        Instant::ZERO,
        Restoration::new(backup, "/").unwrap(),
        limits,
    );
    let mut values = Vec::new();
    while let Output::Submit(steps) = feed(&mut restore, Input::Applied) {
        values.push(steps.iter().filter(|step| step.bytes() > 1_000).count());
    }
    values.retain(|count| *count > 0);
    assert_eq!(values, [4, 2, 2]);
}
