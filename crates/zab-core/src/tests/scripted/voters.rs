//! What a server does with the voters and the readmissions that its history remembers.

use super::history::join;
use super::*;
use crate::history::tests::OF_0_1_12;
use crate::history::{Outline, Readmission};
use crate::voters::Voters;

/// Server 1, with a list of the first `voters` servers.
fn started(history: &History, voters: u64, promise: Promise) -> Machine {
    let settings = Settings {
        history: Some(history.clone()),
        ..config(1, voters)
    };
    Machine::new(settings, recovered(&[z(1, 0), z(1, 1)], promise))
}

fn leads(machine: &Machine) -> bool {
    machine.zab.next_zxid().is_some()
}

fn of_0_1_12() -> History {
    postcard::from_bytes(&OF_0_1_12).unwrap()
}

fn of_three_voters() -> History {
    History {
        voters: [Voters::majority([1, 2, 3].map(ServerId))].into(),
        ..of_0_1_12()
    }
}

#[test]
fn data_of_0_1_12_believes_its_list_once() {
    let member = promise(1, Standing::Member);
    assert!(leads(&started(&of_0_1_12(), 1, member)));

    let mut machine = started(&of_0_1_12(), 3, member);
    machine.suggest(1);
    join(&mut machine, 2, Some(Outline::default()));
    assert!(leads(&machine));
    let shortened = started(machine.zab.history(), 1, promise(2, Standing::Member));
    assert!(!leads(&shortened));
    assert_eq!(shortened.zab.missing_voters(&[]), [2, 3].map(ServerId));
}

#[test]
fn refound_forgets_the_voters_and_the_replaced_disks() {
    let mut history = of_three_voters();
    let (server, witness) = (ServerId(2), z(1, 1));
    history.note_readmission(Readmission { server, witness });
    let skipped = 1 + Promise::EPOCHS_SKIPPED;
    for other in [
        promise(skipped - 1, Standing::Fresh),
        promise(skipped, Standing::Member),
    ] {
        let machine = started(&history, 1, other);
        assert!(!leads(&machine));
        assert_eq!(*machine.zab.history(), history);
    }
    let refounded = started(&history, 1, promise(skipped, Standing::Fresh));
    assert!(leads(&refounded));
    assert!(refounded.zab.history().voters().eq([ServerId(1)]));
    assert_eq!(refounded.zab.history().readmissions, []);
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_keeps_the_voters_after_refound_is_killed() {
    crate::tests::assert_killed(
        "refound-keeps-the-voters",
        refound_forgets_the_voters_and_the_replaced_disks,
    );
}

#[test]
fn a_shortened_list_gives_an_amnesiac_no_vote() {
    let machine = started(&of_three_voters(), 1, promise(1, Standing::Amnesiac));
    assert_eq!(machine.zab.summary().standing, Standing::Amnesiac);
}
