//! A careless operator edits the member lists, or brings a replaced disk back.

use super::{
    CONVERGE_TIMEOUT, bootstrapped, converge, env_or, fault_free, replace_disks, setup, wait,
};
use crate::tests::cluster::random::Random;
use crate::tests::cluster::world::{Caller, Elections, Setup, World, list};
use core::time::Duration;
use std::format;
use std::string::String;
use std::vec;
use std::vec::Vec;
use zk_types::{Membership, ServerId, Standing};

const TWO_GROUPS: &str = "group.1=1:2:3\ngroup.2=4:5:6";

/// The number of servers, how many of them observe, and their groups.
const ENSEMBLES: [(u64, u64, &str); 13] = [
    (2, 0, ""),
    (3, 0, ""),
    (4, 0, ""),
    (5, 0, ""),
    (6, 0, ""),
    (7, 0, ""),
    (3, 2, ""),
    (4, 2, ""),
    (5, 2, ""),
    (4, 0, "group.1=1\ngroup.2=2\ngroup.3=3:4"),
    (5, 0, "group.1=1:2:3:4:5\nweight.1=3\nweight.2=0"),
    (6, 0, "group.1=1:2\ngroup.2=3:4\ngroup.3=5:6"),
    (6, 0, TWO_GROUPS),
];

struct Operator {
    random: Random,
    size: u64,
    /// The first list, and all that were written since. The last is being rolled out.
    lists: Vec<Membership>,
    /// Each list gives a vote to one of these servers. Two groups that each get a list of their own
    /// both go on, because either must be able to do so when the other is gone.
    anchor: Vec<u64>,
}

impl Operator {
    /// Changes the roles of a few servers or of all, and sometimes puts the voters into groups.
    fn write_a_list(&mut self) {
        let (random, last) = (&mut self.random, self.lists.last().unwrap());
        let (change_every, has_groups) = (random.pick(&[1, 3, 3, 5]), random.one_in(6));
        let (mut text, mut voters) = (String::new(), Vec::new());
        for id in 1..=self.size {
            let votes = last.voters().any(|(voter, _)| voter.0 == id);
            let mut role = last.get(ServerId(id)).map(|_| votes);
            if random.one_in(change_every) {
                role = random.pick(&[None, None, Some(false), Some(true), Some(true)]);
            }
            if let Some(votes) = role {
                let role = if votes { "participant" } else { "observer" };
                text += &format!("server.{id}=h{id}:1:2:{role}\n");
                voters.extend(votes.then(|| format!("{id}")));
            }
        }
        if has_groups && voters.len() >= 3 {
            let (first, second, rest) = (&voters[0], &voters[1], voters[2..].join(":"));
            text += &format!("group.1={first}\ngroup.2={second}\ngroup.3={rest}");
        }
        if !voters.is_empty() {
            self.lists.push(Membership::parse(&text).unwrap());
        }
    }

    fn restart_a_server(&mut self, world: &mut World) {
        let id = self.random.below(usize::try_from(self.size).unwrap());
        let id = ServerId(u64::try_from(id).unwrap() + 1);
        let new = match self.random.below(12) {
            // With members in its log, the server's caller has to keep it from leading.
            0 if !world.setup.reconfigures => Membership::default(),
            0 | 1 => list([id.0]),
            2 | 3 => self.lists[self.random.below(self.lists.len())].clone(),
            _ => self.lists.last().unwrap().clone(),
        };
        let voters = new.voters().map(|(voter, _)| voter);
        let mut voters = voters.chain(new.is_empty().then_some(id));
        let is_anchored = voters.any(|voter| self.anchor.contains(&voter.0));
        drop(voters);
        let is_valid = new.is_empty() || new.get(id).is_some();
        if is_valid && is_anchored && world.may_list(id, &new) {
            world.restart_with(id, new);
        }
    }
}

/// Returns how many lists have served.
fn run_with_edits(seed: u64) -> usize {
    let mut random = Random::new(seed ^ 0xed17);
    let (size, observers, groups) = random.pick(&ENSEMBLES);
    let drawn = setup(seed);
    let careless = Setup {
        size,
        observers,
        groups,
        has_masters: random.one_in(4),
        reconfigures: random.one_in(8),
        fault_every: random.pick(&[0, 12, 50, 100]),
        caller: drawn.caller.with_addresses(),
        ..drawn
    };
    std::eprintln!("seed {seed}: {careless:?}");
    let calm = Setup {
        elections: Elections::Honest,
        caller: Caller::SERVER,
        ..careless
    };
    let mut world = World::new(calm, seed);
    converge(&mut world, "bootstrap");
    world.setup = careless;
    let first = world.list_of(ServerId(1)).clone();
    let anchor = match groups {
        TWO_GROUPS => random.pick(&[[1, 2, 3], [4, 5, 6]]).into(),
        _ => (1..=size).collect(),
    };
    let lists = vec![first.clone()];
    let mut operator = Operator {
        random,
        size,
        lists,
        anchor,
    };
    for _ in 0..env_or("ZAB_EDITS", 24) {
        if operator.lists.len() == 1 || operator.random.one_in(5) {
            operator.write_a_list();
        }
        operator.restart_a_server(&mut world);
        for _ in 0..operator.random.pick(&[0, 10, 40, 100, 300]) {
            world.step();
        }
        if operator.random.one_in(3) {
            wait(&mut world, operator.random.pick(&[2, 30, 200]));
        }
    }
    // Voters that were added are needed to remove them again.
    let lists_all = world.has_added_voters();
    let last = if lists_all { list(1..=size) } else { first };
    for id in (1..=size).map(ServerId) {
        world.restart_with(id, last.clone());
    }
    world.heal();
    // Servers may lose their disks while they only observe, and be voters now.
    if lists_all && world.has_lost_most_disks() || world.setup.reconfigures && !world.can_converge()
    {
        assert!(world.setup.loss_every > 0, "new members stop the ensemble");
        wait(&mut world, 3_000);
        return 0;
    }
    converge(&mut world, "the edits are undone");
    world.propose(world.leader().unwrap(), 1);
    converge(&mut world, "a write");
    world.lists_that_served()
}

/// `ZAB_SEED` and `ZAB_SEEDS` choose other seeds, and `ZAB_EDITS` longer runs.
#[test]
fn edited_lists_lose_no_write_and_undoing_the_edits_brings_service_back() {
    let (first, seeds) = (env_or("ZAB_SEED", 0), env_or("ZAB_SEEDS", 100));
    let served = (first..first + seeds).map(run_with_edits);
    let changed = served.filter(|lists| *lists > 1).count();
    std::println!("the voters changed in {changed} runs");
    assert!(changed >= 20 || seeds < 100, "edits take effect");
}

#[cfg(mutants)]
#[test]
fn the_random_edits_kill_the_mutants_that_trust_a_list() {
    for mutant in ["edited-list-trusted", "either-half-succeeds"] {
        crate::tests::assert_killed(mutant, || {
            (0..1_000).for_each(|seed| _ = run_with_edits(seed));
        });
    }
}

/// Five servers stop. Two start with a list of the first `count`, and the third after a pause.
/// Returns how long they then take to serve.
fn time_to_serve(count: u64, seed: u64) -> Duration {
    let mut world = World::new(fault_free(5), seed);
    world.heal();
    converge(&mut world, "bootstrap");
    (1..=5).for_each(|id| world.crash_and_stay_down(ServerId(id)));
    let [one, other, last] = [0, 1, 2].map(|index| ServerId((seed + index) % 3 + 1));
    world.restart_with(one, list(1..=count));
    world.restart_with(other, list(1..=count));
    let pause = Duration::from_millis(seed * seed * 7);
    assert!(!world.run_until(pause, |world| world.leader().is_some()));
    world.restart_with(last, list(1..=count));
    let start = world.now;
    assert!(world.run_until(CONVERGE_TIMEOUT, |world| world.leader().is_some()));
    world.now.since(start)
}

#[test]
fn service_returns_as_promptly_after_an_edit_as_after_any_restart() {
    let slowest = |count| {
        (0..40)
            .map(|seed| time_to_serve(count, seed))
            .max()
            .unwrap()
    };
    let (edited, ordinary) = (slowest(3), slowest(5));
    assert!(edited <= ordinary, "{edited:?} against {ordinary:?}");
}

#[test]
fn only_the_data_centre_with_the_lowest_id_serves_alone_and_the_other_can_return() {
    for survivors in [1..=3, 4..=6] {
        let setup = Setup {
            groups: TWO_GROUPS,
            ..fault_free(6)
        };
        let mut world = World::new(setup, 1);
        world.heal();
        converge(&mut world, "bootstrap");
        let both = world.list_of(ServerId(1)).clone();
        (1..=6).for_each(|id| world.crash_and_stay_down(ServerId(id)));
        for id in survivors.clone() {
            world.restart_with(ServerId(id), list(survivors.clone()));
        }
        let serves = world.run_until(CONVERGE_TIMEOUT, |world| world.leader().is_some());
        assert_eq!(serves, survivors.contains(&1));
        if serves {
            world.propose(world.leader().unwrap(), 1);
            assert!(world.run_until(CONVERGE_TIMEOUT, World::has_committed_a_write));
        }
        (1..=6).for_each(|id| world.restart_with(ServerId(id), both.clone()));
        converge(&mut world, "both are back");
    }
}

/// Server 1 is readmitted with another disk, and commits a write with 3. Then 1 and 2 start alone.
fn with_a_replaced_disk(is_back: bool) -> World {
    let mut world = bootstrapped(3);
    let [replaced, lagging, absent] = [1, 2, 3].map(ServerId);
    let earlier = world.clone();
    replace_disks(&mut world, &[replaced]);
    converge(&mut world, "readmission");
    wait(&mut world, 10);
    world.crash_and_stay_down(lagging);
    wait(&mut world, 1_000);
    world.propose(world.leader().unwrap(), 1);
    wait(&mut world, 10);
    world.crash_and_stay_down(absent);
    world.crash_and_stay_down(replaced);
    if is_back {
        world.return_disk(replaced, &earlier);
    }
    world.start(replaced);
    world.start(lagging);
    world
}

#[test]
fn a_replaced_disk_does_not_vote_and_its_successor_does() {
    let serves =
        |world: &mut World| world.run_until(Duration::from_secs(10), |it| it.leader().is_some());
    assert!(serves(&mut with_a_replaced_disk(false)));

    let mut world = with_a_replaced_disk(true);
    assert!(!serves(&mut world));
    assert_eq!(world.standing(ServerId(1)), Standing::Amnesiac);
    assert_eq!(world.counts["DiskReplaced"], 1);
    // It gets its vote back as any amnesiac does, but only from a quorum of the others.
    world.start(ServerId(3));
    converge(&mut world, "all run");
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_lets_a_replaced_disk_vote_is_killed() {
    crate::tests::assert_killed(
        "replaced-disk-votes",
        a_replaced_disk_does_not_vote_and_its_successor_does,
    );
}
