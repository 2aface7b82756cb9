//! Generates prepared states in which the disk of s3 has another history: one for each origin of
//! that disk, each past that it has had there, each past of the ensemble meanwhile, and each thing
//! that s1 and s2 may be doing when s3 returns.

use super::super::super::disk::Disk;
use super::super::super::runs::fault_free;
use super::super::{Setup, World};
use super::scopes::{Budget, Extent, Scope};
use super::starts::{self, Preparation, S1, S2, S3, Start, elect, settle};
use std::format;
use std::rc::Rc;
use std::string::String;
use std::vec::Vec;
use zk_types::{Membership, ServerId};

pub(super) const GROUP: &str = "other-history";

/// In a past, `w` is a write, `e` a restart with an election, and `x` more of those than a
/// handshake lists.
const DISK_PASTS: [&str; 4] = ["", "w", "ww", "wwx"];
const ENSEMBLE_PASTS: [&str; 7] = ["", "w", "ww", "we", "ee", "ewww", "ewe"];

const ORIGINS: [(&str, Origin); 4] = [
    ("fork", Origin::Fork),
    ("oldfork", Origin::ForkWithoutNonces),
    ("standalone", Origin::Standalone),
    ("foreign", Origin::Foreign),
];

const OTHERS: [(&str, Others); 4] = [
    ("serving", Others::Serve),
    ("compacted", Others::ServeWithoutRecords),
    ("looking", Others::Look),
    ("alone", Others::RanStandalone),
];

/// In both, s3 connects before the leader has begun its epoch.
const QUICK: [&str; 2] = ["standalone:w::looking", "fork::ww:looking"];

#[derive(Clone, Copy, PartialEq)]
enum Origin {
    /// A copy of the ensemble that ran by itself.
    Fork,
    /// The same, with data that has no nonces.
    ForkWithoutNonces,
    Standalone,
    /// Another ensemble.
    Foreign,
}

/// What s1 and s2 do when s3 returns.
#[derive(Clone, Copy, PartialEq)]
enum Others {
    Serve,
    /// They have no records in memory, so s3 needs a snapshot.
    ServeWithoutRecords,
    Look,
    /// They look for a leader too, after standalone runs without writes.
    RanStandalone,
}

#[derive(Clone, Copy)]
pub(super) struct OtherHistory {
    origin: Origin,
    disk_past: &'static str,
    ensemble_past: &'static str,
    others: Others,
}

/// The limits of the product that some combinations reach. `docs/guarantees.md` states both.
pub(super) const COPY_WINS: &str = "a copy that has run by itself can win an election";
pub(super) const NO_NONCES: &str = "without nonces, a copy's epoch passes for the ensemble's";

pub(super) fn generated() -> Vec<Scope> {
    let mut scopes = Vec::new();
    for (origin_name, origin) in ORIGINS {
        for disk_past in DISK_PASTS {
            for ensemble_past in ENSEMBLE_PASTS {
                for (others_name, others) in OTHERS {
                    let name = [origin_name, disk_past, ensemble_past, others_name].join(":");
                    let history = OtherHistory {
                        origin,
                        disk_past,
                        ensemble_past,
                        others,
                    };
                    scopes.push(history.scope(&name));
                }
            }
        }
    }
    scopes
}

/// The parts of the scopes' names, for `names.txt`.
pub(super) fn names() -> String {
    let parts = [
        ORIGINS.map(|it| it.0).join(","),
        DISK_PASTS.join(","),
        ENSEMBLE_PASTS.join(","),
        OTHERS.map(|it| it.0).join(","),
    ];
    format!("product {GROUP}/{}\n", parts.join(":"))
}

impl OtherHistory {
    fn scope(self, name: &str) -> Scope {
        Scope {
            name: format!("{GROUP}/{name}"),
            start: Start {
                name: GROUP,
                description: "the disk of s3 has another history",
                preparation: Preparation::OtherHistory(self),
            },
            budget: Budget {
                candidacies: 1,
                joins: 3,
                writes: 1,
                delays: Some(1),
                ..Budget::default()
            },
            extent: Extent::Bounded {
                states_max: [2_000, 2_000],
            },
            is_quick: QUICK.contains(&name),
        }
    }

    /// The limit of the product that this combination may reach, so that a search leaves it out.
    pub(super) fn limit(self) -> Option<&'static str> {
        let (disk, ensemble) = (self.disk_past, self.ensemble_past);
        let has_election = self.others == Others::Look;
        // The handshake has no epoch left that both logs share.
        let is_far_ahead = disk.contains('x');
        match self.origin {
            Origin::Foreign => None,
            // Any record that it lacks is a conflict.
            Origin::Standalone => {
                (has_election && is_far_ahead && ensemble.is_empty()).then_some(COPY_WINS)
            }
            // Only a later record stores that the ensemble's last write is committed.
            Origin::Fork => {
                (has_election && (is_far_ahead || ensemble == "w")).then_some(COPY_WINS)
            }
            Origin::ForkWithoutNonces => {
                let shares_an_epoch = has_election || ensemble.contains('e') && !is_far_ahead;
                // An install keeps the files that it replaces, and a longer epoch is a conflict.
                let is_safe = match self.others {
                    Others::ServeWithoutRecords => ensemble.starts_with('e'),
                    Others::Serve => (disk, ensemble) == ("ww", "ee"),
                    Others::Look | Others::RanStandalone => false,
                };
                (shares_an_epoch && !is_safe).then_some(NO_NONCES)
            }
        }
    }

    pub(super) fn prepare(self) -> World {
        let keeps_records = self.others != Others::ServeWithoutRecords;
        let mut world = starts::established(Setup {
            window_bytes_max: if keeps_records { WINDOW_BYTES } else { 0 },
            snapshot_bytes: 10,
            ..fault_free(3)
        });
        live(&mut world, "ww", &[S1, S2, S3]);
        let other = self.other_world(&world);
        world.crash(S3);
        settle(&mut world);
        live(&mut world, self.ensemble_past, &[S1, S2]);
        world.take_disk(S3, &other);
        if self.origin == Origin::ForkWithoutNonces {
            world.node(S3).disk.image.history.nonces.truncate(1);
        }
        if matches!(self.others, Others::Look | Others::RanStandalone) {
            for id in [S1, S2] {
                world.crash(id);
                if self.others == Others::RanStandalone {
                    world.take_disk(id, &standalone_run(&world, id, ""));
                }
            }
            world.start(S1);
            world.start(S2);
        }
        world.start(S3);
        world
    }

    /// The world that the disk of s3 comes from.
    fn other_world(self, world: &World) -> World {
        let (mut other, shared_past) = match self.origin {
            Origin::Standalone => return standalone_run(world, S3, self.disk_past),
            Origin::Fork | Origin::ForkWithoutNonces => (copy_of(world), "e"),
            Origin::Foreign => {
                let mut other = copy_of(&starts::empty(3));
                elect(&mut other, S2, &[S2, S1, S3]);
                (other, "w")
            }
        };
        let past = format!("{shared_past}{}", self.disk_past);
        live(&mut other, &past, &[S2, S1, S3]);
        other
    }
}

const WINDOW_BYTES: usize = 1 << 20;

/// A copy that draws other ids and nonces from now on.
fn copy_of(world: &World) -> World {
    let mut copy = world.clone();
    copy.setup.window_bytes_max = WINDOW_BYTES;
    copy.salt = 1;
    copy
}

/// Takes `servers` through a past. The first of them leads.
fn live(world: &mut World, past: &str, servers: &[ServerId]) {
    let leader = servers[0];
    let elections = "e".repeat(zk_types::Sizes::SHIPPED.sent_epochs + 1);
    for step in past.replace('x', &elections).chars() {
        if step == 'w' {
            // The length tells the writes of two histories apart.
            world.propose(leader, usize::try_from(leader.0).unwrap());
            settle(world);
        } else {
            servers.iter().for_each(|id| world.crash(*id));
            servers.iter().for_each(|id| world.start(*id));
            elect(world, leader, servers);
        }
        assert!(world.leader() == Some(leader), "{}", world.describe());
    }
}

/// The run is recorded as 0.1.12 did, which noted whether a client wrote.
fn standalone_run(world: &World, id: ServerId, past: &str) -> World {
    let mut run = copy_of(world);
    run.server_ids().for_each(|id| run.crash_and_stay_down(id));
    run.listed = Rc::new(Membership::parse(&format!("server.{}=h:1:2", id.0)).unwrap());
    run.runs_standalone = true;
    live(&mut run, &format!("e{past}"), &[id]);
    let image = &mut run.node(id).disk.image;
    let recorded = image.history.standalone.as_mut().unwrap();
    let mut zxids = image.records.iter().map(|it| it.zxid);
    recorded.first_write = zxids.find(|it| *it > recorded.after && !it.is_marker());
    run
}

impl World {
    /// Gives a stopped server its disk from another world.
    fn take_disk(&mut self, id: ServerId, other: &World) {
        self.oracle.elsewhere.extend(&other.oracle.ledger);
        let node = self.node(id);
        node.disk = Disk::new(other.nodes[&id].disk.image.clone());
        node.wipes += 1;
    }
}
