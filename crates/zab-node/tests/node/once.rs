//! `Once` without a node.

use serde::{Deserialize, Serialize};
use std::error::Error;
use std::marker::PhantomData;
use std::time::Duration;
use zab_node::once::{CLIENTS_MAX, Client, Command, Reply};
use zab_node::{Context, Once, Snapshot, StateDigest, StateMachine, Zxid};

/// Replies with its length, and saves each byte as a piece. Version 0 stored half of each.
#[derive(Debug, Default, PartialEq)]
struct Bytes(Vec<u8>);

impl StateMachine for Bytes {
    type Command = u8;
    type Reply = usize;
    const VERSION: u32 = 1;

    fn apply(&mut self, byte: u8) -> usize {
        self.0.push(byte);
        self.0.len()
    }

    fn next_deadline(&self) -> Option<(Duration, u8)> {
        Some((Duration::from_secs((*self.0.last()?).into()), 9))
    }

    fn migrate(&mut self, _: u32, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        self.restore(&[piece[0] * 2])
    }
}

impl Snapshot for Bytes {
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        Box::new(self.0.clone().into_iter().map(|byte| vec![byte]))
    }

    fn restore(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        self.0.extend(piece);
        Ok(())
    }

    fn state_digest(&self) -> Option<StateDigest> {
        StateDigest::of(&self.0)
    }
}

fn apply<M: StateMachine>(state: &mut M, command: M::Command) -> M::Reply {
    state.apply_with(command, Context::new(Zxid(5), Duration::ZERO))
}

fn register(state: &mut Once<Bytes>) -> Client {
    apply(state, Command::Register).registered().unwrap()
}

fn restored(state: &Once<Bytes>) -> Once<Bytes> {
    let mut copy = Once::<Bytes>::default();
    state.save().for_each(|it| copy.restore(&it).unwrap());
    copy
}

#[test]
fn a_retry_gets_the_first_reply_and_a_late_one_is_not_applied() {
    let mut state = Once::<Bytes>::default();
    let (mut client, mut other) = (register(&mut state), register(&mut state));
    let first = client.call(1);
    assert_eq!(apply(&mut state, first.clone()), Reply::Applied(1));
    assert_eq!(apply(&mut state, other.call(2)), Reply::Applied(2));
    state = restored(&state);
    assert_eq!(apply(&mut state, first.clone()), Reply::Applied(1));
    let overtaken = client.call(3);
    assert_eq!(apply(&mut state, client.call(4)), Reply::Applied(3));
    for late in [first, overtaken] {
        assert_eq!(apply(&mut state, late), Reply::Forgotten);
    }
    assert_eq!(state.0, [1, 2, 4]);
}

#[test]
fn a_full_table_forgets_the_idlest_client_also_after_a_restore() {
    let mut state = Once::<Bytes>::default();
    let mut clients = Vec::from_iter((0..CLIENTS_MAX).map(|_| register(&mut state)));
    let call = clients[0].call(1);
    apply(&mut state, call.clone());
    for mut state in [restored(&state), state] {
        assert!(register(&mut state).id > clients[CLIENTS_MAX - 1].id);
        assert_eq!(apply(&mut state, clients[1].call(2)), Reply::Forgotten);
        assert_eq!(apply(&mut state, clients[2].call(3)), Reply::Applied(2));
        assert_eq!(apply(&mut state, call.clone()), Reply::Applied(1));
    }
}

#[test]
fn deadlines_versions_pieces_and_digests_are_passed_on() {
    let digest = |state: &Once<Bytes>| postcard::to_vec(&state.state_digest().unwrap()).unwrap();
    let mut state = Once::<Bytes>::default();
    assert_eq!((state.next_deadline(), Once::<Bytes>::VERSION), (None, 1));
    let mut digests = vec![digest(&state)];
    for command in [Command::Register, Command::Direct(1), Command::Direct(1)] {
        apply(&mut state, command);
        assert!(!digests.contains(&digest(&state)));
        digests.push(digest(&state));
    }
    let deadline = (Duration::from_secs(1), Command::Direct(9));
    assert_eq!(state.next_deadline(), Some(deadline));
    assert!(state.save().skip(1).eq([[1], [1]]));
    assert_eq!(
        (digest(&restored(&state)), &restored(&state)),
        (digest(&state), &state)
    );
    let mut migrated = Once::<Bytes>::default();
    state
        .save()
        .for_each(|it| migrated.migrate(0, &it).unwrap());
    assert_eq!(migrated.0, [2, 2]);
    assert_eq!(migrated.save().next(), state.save().next());
}

/// Counts its commands, and replies with the count plus `EXTRA`.
#[derive(Serialize, Deserialize)]
struct Counter<R, const EXTRA: u8 = 0>(u8, #[serde(skip)] PhantomData<R>);

impl<R, const EXTRA: u8> Default for Counter<R, EXTRA> {
    fn default() -> Self {
        Counter(0, PhantomData)
    }
}

impl<R: From<u8>, const EXTRA: u8> StateMachine for Counter<R, EXTRA> {
    type Command = ();
    type Reply = R;

    fn apply(&mut self, (): ()) -> R {
        self.0 += 1;
        R::from(self.0 + EXTRA)
    }
}

#[derive(Clone, Serialize, Deserialize)]
enum OldReply {
    Counted {
        count: u8,
        digits: Vec<u8>,
        wide: Option<u128>,
    },
}

impl From<u8> for OldReply {
    fn from(count: u8) -> OldReply {
        let (digits, wide) = (vec![count; 40], Some(u128::MAX));
        OldReply::Counted {
            count,
            digits,
            wide,
        }
    }
}

fn after_a_call<const EXTRA: u8>() -> (Once<Counter<OldReply, EXTRA>>, Client) {
    let mut state = Once::default();
    let mut client = apply(&mut state, Command::Register).registered().unwrap();
    apply(&mut state, client.call(()));
    (state, client)
}

#[test]
fn a_deploy_that_changes_only_replies_changes_no_digest() {
    let digests = [
        after_a_call::<0>().0.state_digest(),
        after_a_call::<7>().0.state_digest(),
    ];
    let [old, new] = digests.map(|it| postcard::to_vec(&it.unwrap()).unwrap());
    assert_eq!(old, new);
}

#[test]
fn a_migration_forgets_replies_of_another_type_and_applies_nothing_twice() {
    let (old, mut client) = after_a_call::<0>();
    let mut new = Once::<Counter<char>>::default();
    old.save().for_each(|it| new.migrate(0, &it).unwrap());
    let retry = Command::Call(client.clone(), ());
    assert_eq!(apply(&mut new, retry), Reply::Forgotten);
    assert_eq!(apply(&mut new, client.call(())), Reply::Applied('\u{2}'));
}

#[test]
fn a_reply_that_a_snapshot_would_change_is_forgotten() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Ambiguous {
        Ratio(f64),
        Count(u8),
    }

    impl From<u8> for Ambiguous {
        fn from(count: u8) -> Ambiguous {
            Ambiguous::Count(count)
        }
    }

    let mut state = Once::<Counter<Ambiguous>>::default();
    let mut client = apply(&mut state, Command::Register).registered().unwrap();
    let call = client.call(());
    apply(&mut state, call.clone());
    let mut copy = Once::<Counter<Ambiguous>>::default();
    state.save().for_each(|it| copy.restore(&it).unwrap());
    assert_eq!(apply(&mut copy, call), Reply::Forgotten);
}
