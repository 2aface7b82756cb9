//! The guide's table of upgrades: each row, and the changes that it rules out.

use super::*;
use std::assert_matches;
use std::error::Error;
use zab_node::Snapshot;

/// Defines a version with these fields and commands. `$pattern` adds `$amount` to `$total`.
macro_rules! version {
    ($state:ident $fields:tt, $command:ident $variants:tt, $total:ident += $amount:expr, $pattern:pat) => {
        #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
        struct $state $fields

        #[derive(Clone, Debug, Serialize, Deserialize)]
        enum $command $variants

        impl StateMachine for $state {
            type Command = $command;
            type Reply = ();

            fn apply(&mut self, command: $command) {
                let amount = if let $pattern = command { $amount } else { None };
                self.$total = Some(self.$total.unwrap_or(0) + amount.unwrap_or(0));
            }
        }
    };
}

version!(
    Old { total: Option<u64> },
    OldCommand { Add { amount: Option<u64> }, Pair(u8, u8), Single(u8), Bare, Empty {} },
    total += amount, OldCommand::Add { amount }
);

/// Upgrades one node, makes it the leader, and submits the command there.
fn begin<M: Checkable + 'static>(command: M::Command) -> Cluster<M> {
    let mut cluster = Cluster::<M>::builder(3, 3).upgrading_from::<Old>().build();
    cluster.upgrade(2);
    for _ in 0..20 {
        cluster.run_for(ms(3_000));
        if let Some(old @ (0 | 1)) = cluster.leader() {
            cluster.shut_down(old);
            cluster.run_for(ms(3_000));
            cluster.inflict(Fault::Restart(old));
        }
    }
    assert_eq!(cluster.leader(), Some(2));
    let id = cluster.submit_once(2, command);
    // Long enough for the nodes to compare their states.
    cluster.run_for(ms(4_000));
    assert_matches!(cluster.outcome(id), Outcome::Applied(_));
    cluster
}

/// Upgrades the other nodes, and submits the command.
fn finish<M: Checkable>(cluster: &mut Cluster<M>, command: M::Command) -> &M {
    for node in 0..2 {
        cluster.upgrade(node);
        cluster.run_for(ms(3_000));
    }
    cluster.submit_once(2, command);
    cluster.settle()
}

fn assert_caught<M: Checkable + 'static>(command: M::Command, reason: &str) {
    let message = failure(|| _ = begin::<M>(command));
    assert!(
        message.contains("cannot exchange") && message.contains(reason),
        "{message}"
    );
}

#[test]
fn a_named_field_can_be_added_and_is_set_after_the_upgrade() {
    version!(
        New { total: Option<u64>, #[serde(default)] owner: String },
        Command { Add { amount: Option<u64>, #[serde(default)] bonus: u64 }, Empty { #[serde(default)] bonus: u64 } },
        total += amount.map(|it| it + bonus), Command::Add { amount, bonus }
    );
    let add = |bonus| Command::Add {
        amount: Some(1),
        bonus,
    };
    assert_eq!(finish(&mut begin::<New>(add(0)), add(5)).total, Some(7));
    begin::<New>(Command::Empty { bonus: 0 });
    assert_caught::<New>(add(5), "unknown field `bonus`");
}

#[test]
fn a_field_with_another_default_needs_skip_serializing_if() {
    fn three() -> u8 {
        3
    }
    fn is_three(tries: &u8) -> bool {
        *tries == 3
    }
    version!(
        New { total: Option<u64> },
        Command {
            Add { amount: Option<u64>, #[serde(default = "three", skip_serializing_if = "is_three")] tries: u8 },
            Empty { #[serde(default = "three")] tries: u8 },
        },
        total += amount, Command::Add { amount, .. }
    );
    let add = |tries| Command::Add {
        amount: Some(1),
        tries,
    };
    assert_eq!(finish(&mut begin::<New>(add(3)), add(5)).total, Some(2));
    assert_caught::<New>(Command::Empty { tries: 3 }, "unknown field `tries`");
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_skips_unknown_fields_is_killed() {
    zk_types::activate_mutant("unknown-field-skipped");
    let report = failure(a_field_with_another_default_needs_skip_serializing_if);
    zk_types::activate_mutant("");
    assert!(report.contains("a check fails"), "{report}");
    println!("unknown-field-skipped: killed");
}

#[test]
fn a_command_can_be_added_and_is_submitted_after_the_upgrade() {
    version!(
        New { total: Option<u64> },
        Command { Ten {}, Bare },
        total += Some(10), Command::Ten {}
    );
    assert_eq!(
        finish(&mut begin::<New>(Command::Bare), Command::Ten {}).total,
        Some(10)
    );
    assert_caught::<New>(Command::Ten {}, "unknown variant `Ten`");
}

#[test]
fn anything_can_be_renamed_if_it_keeps_its_stored_name() {
    version!(
        New { #[serde(rename = "total")] sum: Option<u64> },
        Command { #[serde(rename = "Add")] Raise { #[serde(rename = "amount")] by: Option<u64> }, Bare },
        sum += by, Command::Raise { by }
    );
    let mut cluster = begin::<New>(Command::Raise { by: Some(3) });
    assert_eq!(finish(&mut cluster, Command::Bare).sum, Some(3));
}

#[test]
fn a_state_of_another_type_is_migrated() {
    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct New(u64);
    impl StateMachine for New {
        type Command = OldCommand;
        type Reply = ();
        const VERSION: u32 = 1;

        fn apply(&mut self, command: OldCommand) {
            if let OldCommand::Add { amount } = command {
                self.0 += amount.unwrap_or(0);
            }
        }

        fn migrate(&mut self, _: u32, piece: &[u8]) -> Result<(), Box<dyn Error>> {
            let mut old = Old::default();
            old.restore(piece)?;
            self.0 = old.total.unwrap_or(0);
            Ok(())
        }
    }
    let add = || OldCommand::Add { amount: Some(2) };
    assert_eq!(finish(&mut begin::<New>(add()), add()).0, 4);
}

#[test]
fn aliases_and_unnamed_fields_are_caught() {
    version!(
        New { #[serde(alias = "total")] sum: Option<u64> },
        Command {
            Add { #[serde(alias = "amount")] by: Option<u64> },
            #[serde(alias = "Empty")] Nothing {},
            Pair(u8, u8, #[serde(default)] u8),
            Single(u8, #[serde(default)] u8),
            Bare { #[serde(default)] bonus: u8 },
        },
        sum += by, Command::Add { by }
    );
    assert_caught::<New>(Command::Add { by: Some(1) }, "exchange the command");
    assert_caught::<New>(Command::Nothing {}, "unknown variant `Nothing`");
    assert_caught::<New>(Command::Pair(1, 2, 0), "more parts");
    assert_caught::<New>(Command::Single(1, 0), "exchange the command");
    assert_caught::<New>(Command::Bare { bonus: 0 }, "should have a value");
    assert_caught::<New>(Command::Add { by: None }, "exchange snapshots");
}
