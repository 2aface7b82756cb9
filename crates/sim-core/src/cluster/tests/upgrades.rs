//! Rolling upgrades to a second version of the state machine.

use super::*;
use std::error::Error;
use zab_node::{Context, Snapshot};

/// [`Old`] with a renamed field, a new one and a new command. `VERSION` 0 leaves out the migration.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Seats<const VERSION: u32> {
    taken: u64,
    #[serde(default)]
    closed_at: Option<Duration>,
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Old {
    sold: u64,
}

#[derive(Serialize, Deserialize)]
enum OldCommand {
    Buy,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Command {
    Close,
    Buy,
}

impl StateMachine for Old {
    type Command = OldCommand;
    type Reply = ();

    fn apply(&mut self, OldCommand::Buy: OldCommand) {
        self.sold += 1;
    }
}

impl<const VERSION: u32> StateMachine for Seats<VERSION> {
    type Command = Command;
    type Reply = ();
    const VERSION: u32 = VERSION;

    fn apply_with(&mut self, command: Command, context: Context) {
        match command {
            Command::Buy => self.taken += 1,
            Command::Close => self.closed_at = Some(context.time),
        }
    }

    fn migrate(&mut self, _: u32, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        let mut old = Old::default();
        old.restore(piece)?;
        self.taken = old.sold;
        Ok(())
    }
}

fn upgrade<const VERSION: u32>(seed: u64, early: Command) -> (u64, Option<Duration>) {
    let mut cluster = Cluster::<Seats<VERSION>>::builder(seed, 3)
        .settings(|settings| settings.snapshot_commands = 8)
        .upgrading_from::<Old>()
        .build();
    for node in 0..3 {
        (0..20).for_each(|_| _ = cluster.submit_once((node + 1) % 3, early));
        cluster.run_for(ms(1_000));
        cluster.upgrade(node);
        cluster.run_for(ms(1_000));
    }
    cluster.submit_once(0, Command::Close);
    let seats = cluster.settle();
    (seats.taken, seats.closed_at)
}

#[test]
fn a_rolling_upgrade_migrates_the_state() {
    for seed in 0..6 {
        let (taken, closed_at) = upgrade::<1>(seed, Command::Buy);
        assert_eq!(taken, 60);
        assert!(closed_at > Some(ms(sim_environment::START_WALL_MS.unsigned_abs())));
    }
}

#[test]
fn a_new_field_raises_no_alarm_during_an_upgrade() {
    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct New {
        sold: u64,
        #[serde(default)]
        owner: String,
    }
    impl StateMachine for New {
        type Command = Command;
        type Reply = ();

        fn apply(&mut self, _: Command) {
            self.sold += 1;
        }
    }
    let mut cluster = Cluster::<New>::builder(3, 3)
        .upgrading_from::<Old>()
        .build();
    for node in 0..3 {
        cluster.submit_once((node + 1) % 3, Command::Buy);
        cluster.upgrade(node);
        cluster.run_for(ms(4_000));
    }
    assert_eq!(cluster.settle().sold, 3);
}

#[test]
fn mistakes_in_an_upgrade_are_reported() {
    let message = failure(|| _ = upgrade::<0>(1, Command::Buy));
    assert!(message.contains("missing field `taken`"), "{message}");
    let message = failure(|| _ = upgrade::<1>(1, Command::Close));
    assert!(message.contains("upgrade every node first"), "{message}");
}
