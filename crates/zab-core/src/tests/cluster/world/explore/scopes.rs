//! The prepared states from which the search starts, and how much may happen after each.

use super::super::super::disk::Image;
use super::super::super::random::Random;
use super::super::super::runs::fault_free;
use super::super::not_whole::OldPromise;
use super::super::{Setup, World};
use crate::interface::Role;
use core::fmt;
use std::format;
use std::string::String;
use std::vec;
use std::vec::Vec;
use zk_types::{Epoch, Membership, ServerId, Standing, Zxid};

const S1: ServerId = ServerId(1);
const S2: ServerId = ServerId(2);
const S3: ServerId = ServerId(3);
const S4: ServerId = ServerId(4);
const S5: ServerId = ServerId(5);

/// The observer s4 replaces the voter s1.
const REPLACED: &str = "server.2=h2:1:2\nserver.3=h3:1:2\nserver.4=h4:1:2";

pub(super) struct Scope {
    pub(super) name: &'static str,
    /// The prepared state, in words.
    pub(super) start: &'static str,
    pub(super) prepare: fn() -> World,
    pub(super) budget: Budget,
    /// What a reconfiguration proposes.
    pub(super) new_members: &'static str,
    /// Must hold in some state, or the budget is too small for the scope to mean anything.
    pub(super) goal: fn(&World) -> bool,
    /// Whether it runs with the other tests.
    pub(super) is_quick: bool,
}

/// How often each thing may happen, in any order and on any server.
#[derive(Clone, Copy, Default)]
pub(super) struct Budget {
    /// A looking server elects itself, whatever its log.
    pub(super) candidacies: u8,
    /// A looking server elects one that has elected itself.
    pub(super) joins: u8,
    pub(super) writes: u8,
    pub(super) syncs: u8,
    pub(super) reconfigurations: u8,
    pub(super) timeouts: u8,
    pub(super) lost_links: u8,
    pub(super) crashes: u8,
    pub(super) damages: u8,
    pub(super) wipes: u8,
    /// A member restarts and is not whole. Until it writes, it may restart and be whole again.
    pub(super) incomplete_starts: u8,
    /// `None` for every order of events. Otherwise they run in a fixed order, except that this many
    /// times a disk or one direction between two servers stalls. Everything above then happens,
    /// and a stall ends, only when no event is left.
    pub(super) delays: Option<u8>,
}

impl Budget {
    pub(super) fn counts(&self) -> [(u8, &'static str); 11] {
        [
            (self.candidacies, "candidacies"),
            (self.joins, "joins"),
            (self.writes, "writes"),
            (self.syncs, "syncs"),
            (self.reconfigurations, "reconfigurations"),
            (self.timeouts, "timeouts"),
            (self.lost_links, "lost links"),
            (self.crashes, "crashes"),
            (self.damages, "damaged logs"),
            (self.wipes, "wipes"),
            (self.incomplete_starts, "incomplete starts"),
        ]
    }
}

impl fmt::Display for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.counts().into_iter().filter(|(count, _)| *count > 0);
        let counts: Vec<String> = counts
            .map(|(count, what)| format!("{what} {count}"))
            .collect();
        match self.delays {
            None => write!(f, "every order; {}", counts.join(", ")),
            Some(delays) => write!(f, "stalls {delays}; {}", counts.join(", ")),
        }
    }
}

/// The smallest first, so that a mutant is found soon.
pub(super) fn all() -> Vec<Scope> {
    let none = Budget::default();
    let scope = |name, start, prepare: fn() -> World, goal: fn(&World) -> bool, budget| Scope {
        name,
        start,
        prepare,
        budget,
        new_members: REPLACED,
        goal,
        is_quick: false,
    };
    let quick = |scope| Scope {
        is_quick: true,
        ..scope
    };
    let stalls = |count| Budget {
        delays: Some(count),
        ..none
    };
    let divergent = "three looking servers; s1 has a write and s3 a marker that no other has";
    let deserted_leader =
        "s1 leads three servers, and has not noticed that both followers have left";
    let three = || {
        established(Setup {
            delivers_ahead_of_disk: false,
            ..fault_free(3)
        })
    };
    vec![
        quick(scope(
            "divergent-tail",
            divergent,
            divergent_tail,
            has_committed_a_write,
            Budget {
                candidacies: 1,
                joins: 1,
                writes: 1,
                crashes: 1,
                damages: 1,
                ..none
            },
        )),
        quick(scope(
            "broadcast",
            "s1 leads three servers",
            three,
            has_committed_a_write,
            Budget {
                writes: 1,
                syncs: 1,
                lost_links: 1,
                ..none
            },
        )),
        quick(scope(
            "all-present",
            "four looking servers; s2 lacks a committed write, s3 was wiped and s4 damaged",
            half_wiped,
            has_readmitted,
            Budget {
                candidacies: 1,
                joins: 4,
                writes: 1,
                damages: 1,
                wipes: 1,
                ..stalls(1)
            },
        )),
        quick(scope(
            "replaced-leader",
            "s1 has not noticed that s4 has replaced it, and s3 lacks a committed write",
            replaced_leader,
            has_readmitted,
            Budget {
                joins: 2,
                wipes: 1,
                ..stalls(1)
            },
        )),
        scope(
            "late-losses",
            "s3 holds a promise that s4 has lost; then s1, s2 and s4 committed a write, and s1 and s2 were wiped",
            outdated_promise,
            |world| world.summary(S1).is_some_and(|it| it.accepted == Epoch(2)),
            Budget {
                joins: 3,
                ..stalls(1)
            },
        ),
        scope(
            "even-split",
            "four looking members",
            even,
            has_committed_a_write,
            Budget {
                candidacies: 2,
                joins: 3,
                writes: 1,
                ..stalls(1)
            },
        ),
        scope(
            "snapshot",
            "s1 leads, and s3 needs records that are no longer in memory",
            behind_the_window,
            has_caught_up,
            Budget {
                joins: 1,
                writes: 1,
                crashes: 1,
                ..none
            },
        ),
        scope(
            "late-follower",
            "s1 leads s2, and sends one record at a time; s3 lacks two",
            late_follower,
            World::has_converged,
            Budget {
                joins: 1,
                writes: 1,
                ..none
            },
        ),
        scope(
            "timeouts",
            "s1 leads three servers",
            three,
            has_committed_a_write,
            Budget {
                writes: 1,
                timeouts: 2,
                ..none
            },
        ),
        scope(
            "deposed-leader",
            deserted_leader,
            deserted,
            has_committed_a_write,
            Budget {
                candidacies: 1,
                joins: 1,
                writes: 1,
                syncs: 1,
                ..none
            },
        ),
        scope(
            "bootstrap",
            "three empty servers",
            || empty(3),
            has_committed_a_write,
            Budget {
                candidacies: 1,
                joins: 2,
                writes: 1,
                ..none
            },
        ),
        scope(
            "bootstrap-twice",
            "three empty servers",
            || empty(3),
            has_leader,
            Budget {
                candidacies: 2,
                joins: 4,
                wipes: 1,
                ..stalls(1)
            },
        ),
        scope(
            "rival-candidates",
            divergent,
            divergent_tail,
            has_leader,
            Budget {
                candidacies: 2,
                joins: 2,
                ..none
            },
        ),
        scope(
            "leader-changes",
            divergent,
            divergent_tail,
            has_committed_a_write,
            Budget {
                candidacies: 2,
                joins: 3,
                writes: 1,
                crashes: 1,
                ..stalls(1)
            },
        ),
        scope(
            "not-whole-3",
            "s1 leads s2; s3 lacks a committed write",
            || lagging(3, S3),
            has_readmitted,
            Budget {
                candidacies: 1,
                joins: 3,
                writes: 1,
                incomplete_starts: 1,
                ..stalls(1)
            },
        ),
        scope(
            "not-whole-4",
            "four looking servers; s2 lacks a committed write, s3 and s4 are not whole, and s4 cannot read its promise",
            half_not_whole,
            has_readmitted,
            Budget {
                candidacies: 2,
                joins: 3,
                writes: 1,
                ..stalls(1)
            },
        ),
        scope(
            "readmission-3",
            "s1 has not noticed that both followers have left; s2 has elected s3",
            rival,
            has_readmitted,
            Budget {
                joins: 2,
                writes: 1,
                wipes: 1,
                ..none
            },
        ),
        scope(
            "readmission-5",
            "s1 leads s2; s5 holds a promise that s3 has lost, and waits for that of s4",
            forgotten_promise,
            has_readmitted,
            Budget {
                joins: 3,
                writes: 1,
                lost_links: 1,
                ..stalls(1)
            },
        ),
        scope(
            "new-members",
            "four looking servers; only s3 and s4 know that s4 has replaced s1",
            half_reconfigured,
            has_new_leader,
            Budget {
                candidacies: 2,
                joins: 2,
                writes: 1,
                ..stalls(1)
            },
        ),
        scope(
            "reconfiguration",
            "s1 leads three voters and an observer, which is to replace it",
            with_observer,
            has_new_leader,
            Budget {
                reconfigurations: 1,
                candidacies: 1,
                joins: 2,
                crashes: 1,
                ..stalls(1)
            },
        ),
    ]
}

fn has_leader(world: &World) -> bool {
    world.leader().is_some()
}

fn has_committed_a_write(world: &World) -> bool {
    let last = world.oracle.ledger.last();
    last.is_some_and(|(zxid, _)| !zxid.is_marker() && world.leader().is_some())
}

fn has_caught_up(world: &World) -> bool {
    matches!(world.role(S3), Role::Following { .. }) && !world.snapshots_of(S3).is_empty()
}

fn has_readmitted(world: &World) -> bool {
    let mut nodes = world.nodes.values();
    nodes.any(|node| node.wipes > 0 && node.disk.image.promise.standing == Standing::Member)
}

fn has_new_leader(world: &World) -> bool {
    let leader = world.leader().and_then(|id| world.nodes[&id].zab.as_ref());
    leader.is_some_and(|zab| zab.cx.me != S1 && !zab.cx.votes(S1))
}

fn of_images(setup: Setup, images: &[Image]) -> World {
    World::with_random(setup, Random::NONE, images)
}

fn empty(size: usize) -> World {
    of_images(fault_free(size as u64), &vec![Image::empty(); size])
}

fn divergent_tail() -> World {
    let z = |epoch, counter| Zxid::new(Epoch(epoch), counter);
    let images = [
        Image::holding(&[z(1, 0), z(1, 1)], Epoch(1)),
        Image::holding(&[z(1, 0)], Epoch(2)),
        Image::holding(&[z(1, 0), z(2, 0)], Epoch(2)),
    ];
    of_images(fault_free(3), &images)
}

fn even() -> World {
    let member = Image::holding(&[Zxid::marker(Epoch(1))], Epoch(1));
    of_images(fault_free(4), &vec![member; 4])
}

/// s1 has bootstrapped the ensemble.
fn established(setup: Setup) -> World {
    let images = vec![Image::empty(); usize::try_from(setup.size).unwrap()];
    let mut world = of_images(setup, &images);
    let voters: Vec<ServerId> = world.listed.voters().map(|(id, _)| id).collect();
    elect(&mut world, S1, &voters);
    assert!(world.has_converged(), "{}", world.describe());
    world
}

fn with_observer() -> World {
    established(Setup {
        observers: 1,
        reconfigures: true,
        ..fault_free(4)
    })
}

fn behind_the_window() -> World {
    let mut world = established(Setup {
        window_bytes_max: 0,
        snapshot_bytes: 20,
        ..fault_free(3)
    });
    world.restart(S3, |_, _| {});
    settle(&mut world);
    world.propose(S1, 1);
    settle(&mut world);
    world
}

fn deserted() -> World {
    let mut world = established(fault_free(3));
    world.break_half_open(S1, S2);
    world.break_half_open(S1, S3);
    world
}

fn late_follower() -> World {
    let mut world = established(Setup {
        backlog_bytes_max: 1,
        ..fault_free(3)
    });
    world.restart(S3, |_, _| {});
    for _ in 0..2 {
        world.propose(S1, 1);
        settle(&mut world);
    }
    world
}

fn rival() -> World {
    let mut world = deserted();
    world.suggest(S3, S3);
    world.suggest(S2, S3);
    world
}

fn forgotten_promise() -> World {
    let mut world = established(fault_free(5));
    for follower in [S3, S4, S5] {
        world.break_half_open(S1, follower);
    }
    elect(&mut world, S5, &[S5, S4]);
    world.block(S4, S5);
    elect(&mut world, S5, &[S3]);
    world.break_half_open(S5, S3);
    wipe(&mut world, S3);
    world.unblock_all();
    world
}

fn outdated_promise() -> World {
    let mut world = established(fault_free(4));
    for follower in [S2, S3, S4] {
        world.break_half_open(S1, follower);
    }
    elect(&mut world, S3, &[S3, S2]);
    world.break_half_open(S3, S2);
    elect(&mut world, S3, &[S4]);
    wipe_unnoticed(&mut world, S4);
    elect(&mut world, S1, &[S2, S4]);
    world.propose(S1, 1);
    settle(&mut world);
    let is_back = world.standing(S4) == Standing::Member;
    assert!(
        is_back && has_committed_a_write(&world),
        "{}",
        world.describe()
    );
    wipe_unnoticed(&mut world, S1);
    wipe_unnoticed(&mut world, S2);
    world
}

/// s1 leads, and has committed a write without `absent`.
fn lagging(size: u64, absent: ServerId) -> World {
    let mut world = established(fault_free(size));
    world.restart(absent, |_, _| {});
    world.propose(S1, 1);
    settle(&mut world);
    world
}

fn half_not_whole() -> World {
    let mut world = lagging(4, S2);
    for (id, promise) in [(S3, OldPromise::Readable), (S4, OldPromise::Unreadable)] {
        world.restart(id, |world, id| world.hide_files(id, promise));
    }
    world.restart(S1, |_, _| {});
    world
}

fn half_wiped() -> World {
    let mut world = lagging(4, S2);
    wipe(&mut world, S3);
    world.restart(S4, |world, id| world.damage(id, 0));
    world.restart(S1, |_, _| {});
    world
}

fn half_reconfigured() -> World {
    let mut world = with_observer();
    assert!(world.propose_members(S1, Membership::parse(REPLACED).unwrap()));
    settle(&mut world);
    world.block(S1, S3);
    // A new leader's marker is the first record that proves the commit.
    elect(&mut world, S3, &[S3, S4]);
    world.propose(S3, 1);
    settle(&mut world);
    restart_all(&mut world);
    // The old members have no quorum of the new ones, so this term must leave no trace.
    elect(&mut world, S2, &[S2, S1]);
    restart_all(&mut world);
    world.unblock_all();
    world
}

fn restart_all(world: &mut World) {
    for id in [S1, S2, S3, S4] {
        world.restart(id, |_, _| {});
    }
    settle(world);
}

fn replaced_leader() -> World {
    let mut world = with_observer();
    for other in [S2, S3, S4] {
        world.block(S1, other);
        world.break_half_open(S1, other);
    }
    elect(&mut world, S2, &[S2, S3]);
    assert!(world.propose_members(S2, Membership::parse(REPLACED).unwrap()));
    settle(&mut world);
    world.restart(S3, |_, _| {});
    world.propose(S2, 1);
    settle(&mut world);
    world.unblock_all();
    world
}

/// Wipes a server, which then learns that its ensemble exists.
fn wipe(world: &mut World, id: ServerId) {
    world.restart(id, |world, id| {
        world.wipe(id);
        world.node(id).disk.image.promise.standing = Standing::Amnesiac;
    });
}

fn wipe_unnoticed(world: &mut World, id: ServerId) {
    wipe(world, id);
    let connections = &mut world.connections;
    connections.retain(|it| it.ends.iter().all(|(end, _)| *end != id));
}

fn elect(world: &mut World, leader: ServerId, voters: &[ServerId]) {
    for voter in voters {
        world.suggest(*voter, leader);
    }
    settle(world);
}

/// Runs all events, without letting time pass.
fn settle(world: &mut World) {
    world.skip_elections();
    while let Some(event) = world.events().first() {
        world.run(*event);
        world.skip_elections();
    }
}
