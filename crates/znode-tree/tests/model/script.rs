//! Generates scripts in which everybody contends for the same few znodes.
//!
//! A script names versions and sizes by their role, such as "the applied version". Random numbers
//! would seldom be right, or wrong in the way that a stale check accepts.

use super::limits::{Usage, data_bytes};
use super::reference::{Model, parent};
use super::{Step, USER};
use crate::support::*;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::{option, sample::select};
use std::collections::BTreeMap;
use zk_types::{CreateCall, CreateOp, KeeperOp, Op, Perms};

/// What stays fixed in a run. Each run has only some paths and kinds of znodes, so that they recur.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) paths: &'static [&'static str],
    pub(super) quotas: BTreeMap<&'static str, Usage>,
    flags: Vec<i32>,
    /// For each ACL besides the open one, the permissions that it gives to everybody.
    perms: Vec<i32>,
}

#[derive(Clone, Debug)]
pub(super) enum Action {
    /// A client, its request, and the bytes that are left below the memory limit.
    Request(usize, Request, Option<i64>),
    Apply(usize, Applying),
    /// Collects this many of a client's ephemerals, for a close that may never follow.
    Collect(usize, usize),
    /// Closes a client's session. Before that, collects a slice and runs an action, in turns.
    Expire(usize, Vec<(usize, Action)>),
    Reap,
    SetQuota(usize, Usage),
    /// Drops the pending transactions, as a leader does when it steps down.
    StepDown,
    /// Also replaces the tree with its snapshot.
    Restart,
    Other(Step),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Applying {
    Whole,
    /// A running snapshot advances between the steps.
    InSteps,
}

#[derive(Clone, Debug)]
pub(super) enum Request {
    Single(Draft),
    /// Operations that are left out if they would fail, and then some that may fail.
    Multi(Vec<Draft>, Vec<Draft>),
}

/// An operation whose details depend on the state in which it is sent.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    verb: Verb,
    path: usize,
    /// Whether the path is picked regardless of which znodes exist.
    is_blind: bool,
    version: Version,
    data: Data,
    flags: usize,
    acl: usize,
    /// The TTL, or the most znodes to delete.
    bound: u32,
}

#[derive(Clone, Copy, Debug)]
enum Verb {
    Create(CreateCall),
    SetData,
    Delete,
    TryDelete,
    DeleteRecursive,
    SetAcl,
    /// The result of a search that may be long out of date.
    DeleteContainer,
    Check,
    CheckNotExists,
    CheckStat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    Any,
    Latest,
    Applied,
    Next,
}

#[derive(Clone, Copy, Debug)]
enum Data {
    Null,
    Bytes(i64),
    /// This many bytes more than the quota allows.
    OverQuota(i64),
}

pub(super) fn script() -> impl Strategy<Value = (Setup, Vec<Action>)> {
    // The queue mostly grows in the first kind of script, and often drains in the last.
    let actions = prop_oneof![
        vec(action(3), 1..150),
        vec(action(7), 1..150),
        vec(action(14), 1..150),
    ];
    (setup(), actions)
}

impl Draft {
    pub(super) fn to_op(&self, setup: &Setup, latest: &Model, applied: &Model) -> Op<'static> {
        let flags = setup.flags[self.flags % setup.flags.len()];
        let (verb, name) = self.target(setup, latest, flags);
        let seen = if self.version == Version::Applied {
            applied
        } else {
            latest
        };
        let stat = seen.stat(if seen.nodes.contains_key(name) {
            name
        } else {
            "/"
        });
        let expect = |version| match self.version {
            Version::Any => -1,
            Version::Latest | Version::Applied => version,
            Version::Next => version + 1,
        };
        let length = match self.data {
            Data::Null => None,
            Data::Bytes(bytes) => Some(bytes),
            Data::OverQuota(bytes) => {
                let room = latest.quota_room(name).map_or(0, |[_, room]| room);
                Some(latest.nodes.get(name).map_or(0, data_bytes) + room + bytes)
            }
        };
        let byte = u8::try_from(self.path).unwrap();
        let data = length.map(|length| (0..length).map(|_| byte).collect());
        let acl = match setup.perms.get(self.acl) {
            None => open(),
            Some(0) => raw(&[acl(Perms::ALL.0, "auth", "")]),
            Some(&perms) => raw(&[
                acl(perms, "world", "anyone"),
                acl(Perms::ALL.0, "digest", USER),
            ]),
        };
        let (path, version) = (Some(name.to_string().into()), expect(stat.version));
        match verb {
            Verb::Create(call) => {
                let (call, ttl_ms) = match flags {
                    TTL | TTL_SEQUENTIAL => (CreateCall::Ttl, self.bound.into()),
                    CONTAINER if call == CreateCall::Create2 => (CreateCall::Container, -1),
                    _ => (call, -1),
                };
                Op::Create(CreateOp {
                    call,
                    path,
                    data,
                    acl,
                    flags,
                    ttl_ms,
                })
            }
            Verb::SetData => Op::SetData {
                path,
                data,
                version,
            },
            Verb::Delete => Op::Delete { path, version },
            Verb::TryDelete => Op::Keeper(KeeperOp::TryDelete { path, version }),
            Verb::DeleteRecursive => Op::Keeper(KeeperOp::DeleteRecursive {
                path,
                nodes_max: self.bound,
            }),
            Verb::SetAcl => Op::SetAcl {
                path,
                acl,
                version: expect(stat.aversion),
            },
            Verb::DeleteContainer => Op::DeleteContainer { path },
            Verb::Check => Op::Check { path, version },
            Verb::CheckNotExists => Op::Keeper(KeeperOp::CheckNotExists { path, version }),
            Verb::CheckStat => Op::Keeper(KeeperOp::CheckStat {
                path,
                version,
                stat,
            }),
        }
    }

    /// Mostly picks a path that suits the verb, or most requests would fail their first check.
    fn target<'a>(&self, setup: &Setup, latest: &'a Model, flags: i32) -> (Verb, &'a str) {
        let pick = |paths: &[&'a str]| paths[self.path % paths.len()];
        if self.is_blind {
            return (self.verb, pick(setup.paths));
        }
        let is_sequential = matches!(flags, SEQUENTIAL | EPHEMERAL_SEQUENTIAL | TTL_SEQUENTIAL);
        let exists = |path| latest.nodes.contains_key(path);
        let mut free = setup.paths.to_vec();
        free.retain(|path| exists(parent(path)) && (is_sequential || !exists(path)));
        let names = latest.nodes.keys().map(String::as_str);
        let existing: Vec<&str> = names.filter(|path| path.starts_with("/a")).collect();
        match matches!(self.verb, Verb::Create(_)) {
            true if free.is_empty() => (Verb::SetData, pick(&existing)),
            true => (self.verb, pick(&free)),
            false if existing.is_empty() => (Verb::Create(CreateCall::Create), pick(&free)),
            false => (self.verb, pick(&existing)),
        }
    }
}

fn setup() -> impl Strategy<Value = Setup> {
    const PATHS: &[&[&str]] = &[
        &["/a"],
        &["/a", "/a/b"],
        &["/a", "/a/b", "/a/b"],
        &["/a", "/a/b", "/a/b/c"],
        // These sort just before and after the children of `/a`.
        &["/a", "/a/b", "/a-", "/a0"],
    ];
    let flags = prop_oneof![
        2 => select(&[PERSISTENT, EPHEMERAL, EPHEMERAL, CONTAINER, TTL]),
        1 => select(&[SEQUENTIAL, EPHEMERAL_SEQUENTIAL, EPHEMERAL_SEQUENTIAL, TTL_SEQUENTIAL]),
    ];
    let parent = select(&[PERSISTENT, CONTAINER, TTL]);
    let flags = (parent, vec(flags, 1..5)).prop_map(|(parent, rest)| [vec![parent], rest].concat());
    let quotas = btree_map(select(&["/a", "/a/b"]), limits(), 0..3);
    let perms = vec(prop_oneof![7 => 1..=Perms::ALL.0, 1 => Just(0)], 0..4);
    (select(PATHS), quotas, flags, perms).prop_map(|(paths, quotas, flags, perms)| Setup {
        paths,
        quotas,
        flags,
        perms,
    })
}

fn limits() -> impl Strategy<Value = Usage> {
    [1..5_i64, 2..16]
}

fn action(apply_weight: u32) -> BoxedStrategy<Action> {
    let between = prop_oneof![3 => apply(), 1 => request()];
    let snapshot = prop_oneof![
        4 => Just(Step::BeginSnapshot),
        6 => (0..300_usize).prop_map(Step::Chunk),
        1 => Just(Step::AbandonSnapshot),
    ];
    let rare = prop_oneof![
        4 => (client(), 0..4_usize).prop_map(|(client, nodes)| Action::Collect(client, nodes)),
        3 => (0..2_usize, limits()).prop_map(|(quota, limits)| Action::SetQuota(quota, limits)),
        1 => select(vec![Action::StepDown, Action::Restart]),
    ];
    prop_oneof![
        40 => request(),
        apply_weight => apply(),
        3 => (client(), vec((0..3_usize, between), 0..4))
            .prop_map(|(client, slices)| Action::Expire(client, slices)),
        3 => Just(Action::Reap),
        6 => (1..4_i64).prop_map(|ms| Action::Other(Step::Wait(ms))),
        7 => snapshot.prop_map(Action::Other),
        3 => rare,
    ]
    .boxed()
}

/// Favours the client that ACLs restrict. That also gives one session several ephemerals.
fn client() -> impl Strategy<Value = usize> {
    select(&[1, 1, 1, 0, 2])
}

fn apply() -> impl Strategy<Value = Action> {
    let how = select(&[Applying::Whole, Applying::InSteps]);
    (1..4_usize, how).prop_map(|(count, how)| Action::Apply(count, how))
}

fn request() -> BoxedStrategy<Action> {
    let part = || draft(&[Verb::Check, Verb::CheckNotExists, Verb::CheckStat]);
    let request = prop_oneof![
        2 => draft(&[Verb::SetAcl, Verb::SetAcl, Verb::DeleteContainer]).prop_map(Request::Single),
        1 => (vec(part(), 0..7), vec(part(), 0..3))
            .prop_map(|(valid, rest)| Request::Multi(valid, rest)),
    ];
    // About nothing, about one znode, or a few znodes and ACLs.
    let room = option::weighted(0.15, prop_oneof![-2..3_i64, 194..202_i64, -400..1200_i64]);
    (client(), request, room)
        .prop_map(|(client, request, room)| Action::Request(client, request, room))
        .boxed()
}

fn draft(other_verbs: &'static [Verb]) -> BoxedStrategy<Draft> {
    use CreateCall::{Create, Create2, IfNotExists};
    let verb = prop_oneof![
        5 => select(&[Create, Create2, IfNotExists]).prop_map(Verb::Create),
        1 => Just(Verb::SetData),
        3 => select(&[Verb::Delete, Verb::TryDelete, Verb::DeleteRecursive]),
        3 => select(other_verbs),
    ];
    let version = prop_oneof![
        6 => select(&[Version::Any, Version::Latest, Version::Applied]),
        1 => Just(Version::Next),
    ];
    let data = prop_oneof![
        1 => Just(Data::Null),
        4 => (0..4_i64).prop_map(Data::Bytes),
        2 => (0..2_i64).prop_map(Data::OverQuota),
    ];
    let is_blind = prop::bool::weighted(0.2);
    (
        verb,
        0..60_usize,
        is_blind,
        version,
        data,
        0..60_usize,
        0..4_usize,
        1..6_u32,
    )
        .prop_map(
            |(verb, path, is_blind, version, data, flags, acl, bound)| Draft {
                verb,
                path,
                is_blind,
                version,
                data,
                flags,
                acl,
                bound,
            },
        )
        .boxed()
}
