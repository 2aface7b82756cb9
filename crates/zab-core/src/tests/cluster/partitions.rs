//! Partial partitions: a server that can reach a quorum eventually leads, whatever the votes are.

use super::runs::{bootstrapped, env_or};
use super::world::World;
use core::time::Duration;
use std::vec::Vec;
use zk_types::ServerId;

const SERVERS: u64 = 5;
/// Long enough for several candidates to fail in turn, each after a dial timeout.
const TIMEOUT: Duration = Duration::from_secs(6);
const STEP: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cut {
    /// Nothing passes between the two servers.
    All,
    /// Votes arrive, but neither can follow the other.
    Links,
}

/// Disconnected pairs of servers, and optionally a stopped server.
struct Partition {
    pairs: Vec<(ServerId, ServerId)>,
    dead: Option<ServerId>,
}

impl Partition {
    /// A sample of the partitions in which a server still reaches a quorum.
    fn one_in(every: usize) -> impl Iterator<Item = Partition> {
        let after = |a| (a + 1..=SERVERS).map(move |b| (ServerId(a), ServerId(b)));
        let pairs: Vec<_> = (1..=SERVERS).flat_map(after).collect();
        let graphs = 0..1_u32 << pairs.len();
        let all = graphs.flat_map(move |graph| {
            let cut = |at: &usize| graph & 1 << at != 0;
            let pairs: Vec<_> = (0..pairs.len()).filter(cut).map(|at| pairs[at]).collect();
            (0..=SERVERS).map(move |dead| Partition {
                pairs: pairs.clone(),
                dead: (dead > 0).then_some(ServerId(dead)),
            })
        });
        all.filter(Partition::leaves_a_quorum).step_by(every)
    }

    fn leaves_a_quorum(&self) -> bool {
        let ids = || (1..=SERVERS).map(ServerId);
        let is_cut = |a: ServerId, b| self.pairs.contains(&(a.min(b), a.max(b)));
        let is_up = |id| Some(id) != self.dead;
        let reaches = |id| {
            let all = ids().filter(|other| is_up(*other) && !is_cut(id, *other));
            all.count()
        };
        ids().any(|id| is_up(id) && reaches(id) * 2 > ids().count())
    }

    fn apply(&self, world: &mut World, cut: Cut) {
        if let Some(dead) = self.dead {
            world.crash_and_stay_down(dead);
        }
        for &(a, b) in &self.pairs {
            match cut {
                Cut::All => world.block(a, b),
                Cut::Links => {
                    world.close_port(a, b);
                    world.close_port(b, a);
                }
            }
        }
    }
}

/// Whether a transaction is committed soon.
fn serves(world: &mut World) -> bool {
    let before = world.oracle.ledger.len();
    for id in (1..=world.setup.size).map(ServerId) {
        world.propose(id, 3);
    }
    world.run_until(STEP, |world| world.oracle.ledger.len() > before)
}

/// `ZAB_EVERY=1` tries all partitions.
fn some_server_leads_and_stays(cut: Cut) {
    let every = usize::try_from(env_or("ZAB_EVERY", 23)).unwrap();
    for partition in Partition::one_in(every) {
        let mut world = bootstrapped(SERVERS);
        partition.apply(&mut world, cut);
        // For a while a leader without a quorum still takes proposals.
        world.run_until(STEP * 20, |_| false);
        let start = world.now;
        let what = (&partition.pairs, partition.dead);
        while !serves(&mut world) {
            let waited = world.now.since(start);
            assert!(waited < TIMEOUT, "{what:?}\n{}", world.describe());
            world.run_until(STEP, |_| false);
        }
        for _ in 0..40 {
            assert!(serves(&mut world), "{what:?}\n{}", world.describe());
            world.run_until(STEP, |_| false);
        }
    }
}

#[test]
fn a_leader_emerges_in_a_partial_partition() {
    some_server_leads_and_stays(Cut::All);
}

#[test]
fn a_leader_emerges_when_only_quorum_links_are_partitioned() {
    some_server_leads_and_stays(Cut::Links);
}
