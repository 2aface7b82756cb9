//! The scopes in which an operator edits member lists, or a replaced disk comes back.

use super::super::super::runs::fault_free;
use super::super::{World, list};
use super::scopes::{Budget, Extent, Scope, has_readmitted};
use super::starts::{self, S1, S2, S3, S4, S5, elect, established, settle, start};
use std::vec;
use std::vec::Vec;
use zk_types::{ServerId, Standing};

pub(super) fn scopes() -> Vec<Scope> {
    let scope = |name: &str, start, goal: fn(&World) -> bool, budget| Scope {
        name: name.into(),
        start,
        budget,
        extent: Extent::Whole { goal },
        is_quick: false,
    };
    let budget = |edits, candidacies, joins, writes| Budget {
        edits,
        candidacies,
        joins,
        writes,
        delays: Some(1),
        ..Budget::default()
    };
    let two_lists_served = |world: &World| world.lists_that_served() > 1;
    let three_lists_served = |world: &World| world.lists_that_served() > 2;
    let three = start("three-looking", "three looking members", || looking(3));
    vec![
        scope(
            "edited-lists",
            starts::named("three-servers"),
            three_lists_served,
            budget(2, 1, 1, 1),
        ),
        scope(
            "edited-halves",
            start("four-looking", "four looking members", || looking(4)),
            two_lists_served,
            Budget {
                delays: Some(0),
                ..budget(2, 2, 2, 0)
            },
        ),
        scope(
            "interrupted-edit",
            three,
            three_lists_served,
            budget(2, 2, 2, 0),
        ),
        scope(
            "growing-back",
            start(
                "shrunk",
                "s1 and s2 have gone on with a list without s3; all are looking",
                shrunk,
            ),
            three_lists_served,
            budget(2, 1, 2, 1),
        ),
        scope(
            "readmission-after-an-edit",
            start(
                "half-shrunk",
                "s4 has not noticed that s1 and s2 went on with a list without it; then s1 was wiped",
                half_shrunk,
            ),
            has_readmitted,
            Budget {
                crashes: 1,
                ..budget(0, 1, 3, 1)
            },
        ),
        scope(
            "replaced-disk",
            start(
                "replaced-disk",
                "three looking servers; s1 has its earlier disk back, and only s3 has their last write",
                replaced_disk,
            ),
            World::has_converged,
            Budget {
                crashes: 1,
                ..budget(0, 1, 3, 1)
            },
        ),
    ]
}

fn looking(size: u64) -> World {
    let mut world = established(fault_free(size));
    starts::stop_all(&mut world);
    starts::start_all(&mut world);
    settle(&mut world);
    world
}

pub(super) fn shrinking() -> World {
    let mut world = looking(5);
    elect(&mut world, S5, &[S5, S1, S2, S3, S4]);
    for id in [S1, S2] {
        world.restart_with(id, list(1..=3));
    }
    settle(&mut world);
    world
}

fn shrunk() -> World {
    let mut world = looking(3);
    shorten_lists(&mut world, 2);
    starts::stop_all(&mut world);
    starts::start_all(&mut world);
    settle(&mut world);
    world
}

fn half_shrunk() -> World {
    let mut world = looking(4);
    elect(&mut world, S4, &[S4, S1, S2, S3]);
    let is_kept = |ends: [ServerId; 2]| ends.contains(&S3);
    (world.connections).retain(|it| is_kept(it.ends.map(|(id, _)| id)));
    shorten_lists(&mut world, 3);
    world.restart_with(S1, list(1..=4));
    starts::wipe(&mut world, S1);
    settle(&mut world);
    world
}

/// s1 and s2 get a list that ends at `last`, and commit writes.
fn shorten_lists(world: &mut World, last: u64) {
    for id in [S1, S2] {
        world.restart_with(id, list(1..=last));
    }
    elect(world, S2, &[S2, S1]);
    starts::write_twice(world, S2);
}

fn replaced_disk() -> World {
    let mut world = looking(3);
    elect(&mut world, S3, &[S3, S1, S2]);
    let earlier = world.clone();
    starts::wipe(&mut world, S1);
    elect(&mut world, S3, &[S1]);
    assert_eq!(world.standing(S1), Standing::Member);
    world.restart(S2, |_, _| {});
    starts::write_twice(&mut world, S3);
    starts::stop_all(&mut world);
    world.return_disk(S1, &earlier);
    starts::start_all(&mut world);
    settle(&mut world);
    world
}
