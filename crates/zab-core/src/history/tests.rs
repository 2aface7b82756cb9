use super::outline::EpochEnd;
use super::*;
use std::vec;
use zk_types::{Standing, Zxid};

fn label(id: u64, agreement: Agreement, epoch: u32) -> Option<Label> {
    Some(Label {
        id: HistoryId(id),
        agreement,
        since: Epoch(epoch),
        ballot: Epoch(epoch),
    })
}

/// A voter of history 7 that has committed its whole log. Each row is an epoch, its last counter
/// and its nonce (0 for none).
fn member(epochs: &[[u32; 3]]) -> Outline {
    let end = |&[epoch, counter, nonce]: &[u32; 3]| EpochEnd {
        last: Zxid::new(Epoch(epoch), counter),
        nonce: (nonce != 0).then_some(nonce),
    };
    let mut outline = Outline {
        label: label(7, Agreement::Unanimous, 1),
        standing: Standing::Member,
        is_voter: true,
        epochs: epochs.iter().map(end).collect(),
        ..Outline::default()
    };
    outline.committed = outline.last();
    outline
}

fn compare(one: &Outline, other: &Outline) -> Option<Conflict> {
    assert_eq!(one.conflict_with(other), other.conflict_with(one));
    one.conflict_with(other)
}

#[test]
fn only_committed_ids_conflict() {
    let (ours, mut theirs) = (member(&[[2, 5, 22]]), member(&[[1, 0, 11]]));
    theirs.label = label(8, Agreement::Proposed, 1);
    assert_eq!(compare(&ours, &theirs), None);
    theirs.label = label(8, Agreement::Committed, 1);
    assert_eq!(compare(&ours, &theirs), Some(Conflict::Foreign));
    assert_eq!(compare(&ours, &Outline::default()), None);
}

#[test]
fn a_committed_id_prevails_and_otherwise_the_latest_proposal() {
    let committed = label(1, Agreement::Committed, 1);
    let [earlier, later] = [2, 3].map(|n| label(n.into(), Agreement::Proposed, n));
    for (winner, loser) in [(committed, later), (later, earlier), (earlier, None)] {
        assert_eq!(Label::prevailing(winner, loser), winner);
        assert_eq!(Label::prevailing(loser, winner), winner);
    }
}

#[test]
fn forks_conflict_and_prefixes_do_not() {
    let ours = member(&[[1, 5, 11], [3, 9, 33]]);
    let fork = Some(Conflict::Fork);
    assert_eq!(compare(&ours, &member(&[[1, 4, 11]])), None);
    assert_eq!(compare(&ours, &member(&[[1, 5, 11], [3, 2, 0]])), None);
    assert_eq!(compare(&ours, &member(&[[1, 5, 11], [3, 9, 34]])), fork);
    assert_eq!(compare(&ours, &member(&[[1, 5, 11], [2, 0, 22]])), fork);
    let mut longer = member(&[[1, 6, 11]]);
    assert_eq!(compare(&ours, &longer), Some(Conflict::LostWrites));
    longer.committed = Zxid::new(Epoch(1), 5);
    assert_eq!(compare(&ours, &longer), None);
}

#[test]
fn epochs_that_a_handshake_omits_are_no_conflict() {
    let epochs: Vec<_> = (1..100).map(|epoch| [epoch, 3, epoch]).collect();
    assert_eq!(
        compare(&member(&epochs).abridged(), &member(&epochs[..2])),
        None
    );
}

#[test]
fn a_voter_needs_the_id_once_all_voters_had_it() {
    let (mut ours, mut old) = (member(&[[1, 5, 0], [2, 5, 0]]), member(&[[1, 5, 0]]));
    old.label = None;
    assert_eq!(compare(&ours, &old), Some(Conflict::MissingId));
    let observer = Outline {
        is_voter: false,
        ..old.clone()
    };
    assert_eq!(compare(&ours, &observer), None);
    for upgraded in [
        label(7, Agreement::Committed, 1),
        label(7, Agreement::Unanimous, 2),
    ] {
        ours.label = upgraded;
        assert_eq!(compare(&ours, &old), None);
    }
}

#[test]
fn a_standalone_run_never_displaces_a_members_records() {
    let run = |has_writes: bool| Outline {
        standalone: Some(StandaloneRun {
            member: Some(ServerId(1)),
            first_write: has_writes.then_some(Zxid::new(Epoch(2), 1)),
            after: Zxid::new(Epoch(1), 5),
        }),
        standing: Standing::Fresh,
        ..member(&[[1, 5, 11], [2, 3, 22]])
    };
    let mut ours = member(&[[1, 5, 11]]);
    assert_eq!(compare(&ours, &run(true)), None);
    ours.is_leading = true;
    assert_eq!(compare(&ours, &run(true)), Some(Conflict::AheadOfLeader));
    ours.epochs[0].last = Zxid::new(Epoch(1), 6);
    assert_eq!(compare(&ours, &run(true)), Some(Conflict::Fork));
    assert_eq!(compare(&ours, &run(false)), None);
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_keeps_an_unused_standalone_run_out_is_killed() {
    let test = a_standalone_run_never_displaces_a_members_records;
    crate::tests::assert_killed("unused-standalone-run-conflicts", test);
}

#[test]
fn a_standalone_run_that_has_outlasted_its_list_of_epochs_conflicts() {
    let epochs: Vec<_> = (5..)
        .take(zk_types::EpochSegments::LENGTH_MAX)
        .map(|epoch| [epoch, 3, epoch])
        .collect();
    let mut run = member(&epochs);
    run.standalone = Some(StandaloneRun {
        member: None,
        first_write: Some(Zxid::new(Epoch(2), 1)),
        after: Zxid::new(Epoch(1), 4),
    });
    assert_eq!(compare(&run, &member(&[[1, 5, 11]])), Some(Conflict::Fork));
    assert_eq!(compare(&run, &Outline::default()), None);
}

fn leader(epochs: &[[u32; 3]]) -> Outline {
    Outline {
        is_leading: true,
        ..member(epochs)
    }
}

#[test]
fn a_server_rejoins_only_a_leader_that_continues_its_own_last_epoch() {
    let ahead = member(&[[1, 5, 11], [2, 9, 22]]);
    let restored = leader(&[[1, 5, 11], [2, 4, 22], [3, 0, 33]]);
    assert_eq!(ahead.rejoins_after(&restored), Some(Zxid::new(Epoch(2), 4)));
    assert_eq!(restored.rejoins_after(&ahead), None);

    let follower = Outline {
        is_leading: false,
        ..restored.clone()
    };
    let foreign = Outline {
        label: label(8, Agreement::Unanimous, 1),
        ..restored.clone()
    };
    let complete = leader(&[[2, 9, 22], [3, 0, 33]]);
    let forked = leader(&[[2, 4, 23], [3, 0, 33]]);
    let skipped_the_epoch = leader(&[[1, 5, 11], [3, 0, 33]]);
    for other in [follower, foreign, complete, forked, skipped_the_epoch] {
        assert_eq!(ahead.rejoins_after(&other), None, "{other:?}");
    }

    let without_nonces = leader(&[[2, 4, 0], [3, 0, 33]]);
    assert_eq!(member(&[[2, 9, 0]]).rejoins_after(&without_nonces), None);

    let with_standalone_writes = Outline {
        standalone: Some(StandaloneRun {
            member: Some(ServerId(1)),
            first_write: Some(Zxid::new(Epoch(2), 1)),
            after: Zxid::new(Epoch(1), 5),
        }),
        ..ahead
    };
    assert_eq!(with_standalone_writes.rejoins_after(&restored), None);
}

#[test]
fn a_deposed_leader_or_an_outdated_statement_replaces_no_log() {
    let outdated = leader(&[[1, 5, 11], [2, 4, 22]]);
    for current in [
        member(&[[1, 5, 11], [2, 9, 22]]),
        member(&[[1, 5, 11], [2, 3, 22], [3, 9, 33]]),
        member(&[[1, 5, 11], [2, 6, 22], [3, 9, 33]]),
    ] {
        assert_eq!(current.rejoins_after(&outdated), None, "{current:?}");
    }
}

#[test]
fn a_reply_lists_the_last_epoch_of_a_server_that_can_rejoin() {
    let epochs: Vec<_> = (1..100).map(|epoch| [epoch, 3, epoch]).collect();
    let (ahead, restored) = (member(&[[1, 3, 1], [2, 9, 2]]), leader(&epochs));
    let reply = restored.abridged_for(&ahead.abridged());
    assert_eq!(compare(&ahead, &reply), Some(Conflict::LostWrites));
    assert_eq!(ahead.rejoins_after(&reply), Some(Zxid::new(Epoch(2), 3)));
}

#[cfg(mutants)]
#[test]
fn the_mutants_that_rejoin_too_readily_are_killed() {
    for name in [
        "rejoins-without-a-leader",
        "rejoins-without-a-nonce",
        "standalone-writes-rejoin",
    ] {
        let test = a_server_rejoins_only_a_leader_that_continues_its_own_last_epoch;
        crate::tests::assert_killed(name, test);
    }
    crate::tests::assert_killed(
        "outdated-leader-replaces-a-log",
        a_deposed_leader_or_an_outdated_statement_replaces_no_log,
    );
}

#[test]
fn the_nonces_of_a_leaders_history_must_ascend() {
    for (epochs, is_valid) in [([1, 2], true), ([2, 2], false), ([2, 1], false)] {
        let mut history = History::with_id(HistoryId(7));
        let nonce = |epoch| Nonce {
            epoch: Epoch(epoch),
            value: 0,
        };
        history.nonces = epochs.map(nonce).into();
        assert_eq!(history.is_well_formed(), is_valid, "{epochs:?}");
    }
}

/// As 0.1.12 stored it: id 7 since epoch 1, the nonce 11, and no standalone run.
pub(crate) const OF_0_1_12: [u8; 9] = [1, 7, 2, 1, 1, 1, 1, 11, 0];

#[test]
fn a_history_of_0_1_12_is_read_whole_and_names_no_voters() {
    let mut expected = History {
        label: label(7, Agreement::Unanimous, 1),
        nonces: vec![Nonce {
            epoch: Epoch(1),
            value: 11,
        }],
        ..History::default()
    };
    assert_eq!(postcard::from_bytes(&OF_0_1_12), Ok(expected.clone()));

    // The run of server 3 after the record (1,5), without and with the write (2,1).
    let (after, write) = (
        [0x85, 0x80, 0x80, 0x80, 0x10],
        [1, 0x81, 0x80, 0x80, 0x80, 0x20],
    );
    for (bytes, first_write) in [(&[0][..], None), (&write, Some(Zxid::new(Epoch(2), 1)))] {
        expected.standalone = Some(StandaloneRun {
            member: Some(ServerId(3)),
            first_write,
            after: Zxid::new(Epoch(1), 5),
        });
        let bytes = [&OF_0_1_12[..8], &[1, 1, 3], bytes, &after].concat();
        assert_eq!(postcard::from_bytes(&bytes), Ok(expected.clone()));
        assert_eq!(expected.is_replaceable(), first_write.is_none());
    }
}

#[test]
fn a_new_standalone_run_counts_as_having_writes_even_if_it_continues_one_without() {
    let without_writes = StandaloneRun {
        member: None,
        first_write: None,
        after: Zxid(1),
    };
    for standalone in [None, Some(without_writes)] {
        let mut history = History {
            standalone,
            ..History::default()
        };
        history.begin_standalone(None, Zxid(2));
        assert!(history.has_standalone_writes() && !history.is_replaceable());
    }
}

#[test]
fn the_largest_history_fits_into_4_000_bytes() {
    let nonce = |age| Nonce {
        epoch: Epoch(u32::MAX - u32::try_from(age).unwrap()),
        value: u32::MAX,
    };
    let mut history = History {
        label: label(u64::MAX, Agreement::Unanimous, u32::MAX),
        nonces: (0..zk_types::Sizes::SHIPPED.kept_epochs)
            .rev()
            .map(nonce)
            .collect(),
        ..History::default()
    };
    for server in (u64::MAX - 100..=u64::MAX).map(ServerId) {
        let witness = Zxid(u64::MAX);
        history.note_readmission(Readmission { server, witness });
    }
    // A single group wastes the fewest of the bytes that are allowed.
    let lists = |count| vec![Voters::majority((0..count).map(|_| ServerId(1)))];
    let count = (1..)
        .take_while(|count| voters_fit(&lists(*count)))
        .last()
        .unwrap();
    history.voters = lists(count + 1);
    assert!(!history.is_well_formed());
    history.voters = lists(count);
    assert!(history.is_well_formed());
    history.begin_standalone(Some(ServerId(u64::MAX)), Zxid(u64::MAX));
    let mut buffer = [0; 4_000];
    let bytes = postcard::to_slice(&history, &mut buffer).expect("it fits");
    assert_eq!(postcard::from_bytes(bytes), Ok(history));

    let large = (u64::MAX - 8..=u64::MAX).map(ServerId);
    assert!(voters_fit(&[Voters::majority(
        (0..=255).map(ServerId).chain(large)
    )]));
}
