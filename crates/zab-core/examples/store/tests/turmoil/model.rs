//! The specification against which porcupine checks what the clients saw.

use porcupine_rs::{Model, Operation};
use session::{ErrorCode, SessionId};
use std::collections::BTreeSet;
use store::{Reply, Request};

pub const PATHS: [&str; 3] = ["/a", "/b", "/c"];

/// One znode on a single server that never fails.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Znode {
    /// Its data, and its owner if it is ephemeral.
    value: Option<(Vec<u8>, Option<SessionId>)>,
    closed: BTreeSet<SessionId>,
}

impl Model for Znode {
    type State = Znode;
    /// Without a reply, the request may take effect at any later time, or never.
    type Op = (SessionId, Request, Option<Reply>);
    type Metadata = ();

    fn init() -> Znode {
        Znode::default()
    }

    fn step(before: &Znode, (session, request, seen): &Self::Op) -> (bool, Znode) {
        let mut after = before.clone();
        let mut reply = Reply::Done;
        match (request, &mut after.value) {
            (Request::OpenSession | Request::Ping, _) => unreachable!("it concerns no znode"),
            (Request::CloseSession, value) => {
                value.take_if(|(_, owner)| *owner == Some(*session));
                after.closed.insert(*session);
            }
            (Request::Get { .. }, Some((data, _))) => reply = Reply::Data(data.clone()),
            (Request::Get { .. }, None) => reply = Reply::Refused(ErrorCode::NoNode),
            _ if before.closed.contains(session) => {
                reply = Reply::Refused(ErrorCode::SessionExpired)
            }
            (Request::Create { .. }, Some(_)) => reply = Reply::Refused(ErrorCode::NodeExists),
            (
                Request::Create {
                    data, ephemeral, ..
                },
                value,
            ) => {
                *value = Some((data.clone(), ephemeral.then_some(*session)));
            }
            (_, None) => reply = Reply::Refused(ErrorCode::NoNode),
            (Request::Set { data, .. }, Some((old, _))) => old.clone_from(data),
            (Request::Delete { .. }, value) => *value = None,
        }
        (seen.as_ref().is_none_or(|seen| *seen == reply), after)
    }

    /// Checks each path apart, with the ends of the sessions that may have owned its znode.
    fn partition_operations(all: &[Operation<Znode>]) -> Vec<Vec<Operation<Znode>>> {
        let of_path = |wanted: &str| {
            let may_own = |it: &&Operation<Znode>| {
                matches!(&it.op, (_, Request::Create { path, ephemeral: true, .. }, None | Some(Reply::Done))
                    if path == wanted)
            };
            let owners: BTreeSet<_> = all.iter().filter(may_own).map(|it| it.op.0).collect();
            let matters = |it: &&Operation<Znode>| match &it.op {
                (_, Request::OpenSession | Request::Ping, _) => false,
                (session, Request::CloseSession, _)
                | (session, _, Some(Reply::Refused(ErrorCode::SessionExpired)))
                    if !owners.contains(session) =>
                {
                    false
                }
                (_, Request::CloseSession, _) => true,
                (
                    _,
                    Request::Create { path, .. }
                    | Request::Set { path, .. }
                    | Request::Delete { path }
                    | Request::Get { path },
                    _,
                ) => path == wanted,
            };
            all.iter().filter(matters).cloned().collect()
        };
        PATHS.map(of_path).into()
    }
}
