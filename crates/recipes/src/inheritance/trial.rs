//! Asks the server whether this client could use znodes with an ACL.
//!
//! The ACL alone cannot tell. The client does not know which entries match it, whether it is the
//! super user, or whether the server checks ACLs at all. So it sends multis that do what the recipe
//! would do. Each ends with an operation that always fails, so none changes anything.

use crate::directory::child;
use crate::machine::{Ask, NO_AUTH, NO_NODE, NODE_EXISTS, Outbox, is_transient};
use crate::names::marker;
use alloc::string::String;
use alloc::vec::Vec;
use client_core::{
    ClientError, ClientRequest, Create, CreateMode, CreateReply, MultiOp, PartError, RecipeError,
    Response,
};
use core::ops::ControlFlow;
use zk_types::{Acl, ErrorCode, Perms, mutant};

/// The znode on which the rights are tried.
#[derive(Clone, Debug)]
pub(super) enum Target {
    /// The recipe's directory.
    Existing(String),
    /// The highest of the znodes that the recipe would create.
    Missing(String),
}

/// Tries several ACLs in one round trip.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    target: Target,
    /// The best first.
    candidates: [Candidate; 3],
}

#[derive(Clone, Debug)]
struct Candidate {
    acl: Vec<Acl>,
    ask: Ask,
    /// Whether the client could use it, once the server has answered.
    works: Option<Result<bool, ClientError>>,
}

impl Trial {
    /// `needs` are the rights that the recipe needs on its directory.
    pub(super) fn new(target: Target, acl: Vec<Acl>, needs: Perms, outbox: &mut Outbox) -> Trial {
        // The server replaces this entry with the client's authenticated identities. Without ADMIN,
        // the next call would see a masked digest in this ACL, and could not copy it.
        let own = Acl {
            perms: Perms::ALL,
            scheme: "auth".into(),
            id: String::new(),
        };
        mutant!("inherited-acl-is-widened", own = Acl::world(own.perms));
        let candidates = [
            (acl.clone(), Perms::READ | Perms::WRITE),
            ([&acl[..], &[own]].concat(), Perms::READ | Perms::WRITE),
            // Without WRITE on its own znodes, a recipe lacks only extras such as revocation.
            (acl, Perms(0)),
        ];
        let candidates = candidates.map(|(acl, on_child)| Candidate {
            ask: outbox.send(rehearsal(&target, &acl, needs, on_child)),
            acl,
            works: None,
        });
        Trial { target, candidates }
    }

    pub(super) fn has_sent(&self, ask: Ask) -> bool {
        self.candidates.iter().any(|it| it.ask == ask)
    }

    /// Breaks if the ACL must be read again.
    pub(super) fn on_reply(
        &mut self,
        ask: Ask,
        result: Result<Response, ClientError>,
    ) -> ControlFlow<()> {
        let works = match result {
            Ok(Response::Multi(parts)) => match (first_error(&parts), &self.target) {
                // The nearest ancestor has changed since it was read.
                (Some((0, NO_NODE)), _) | (Some((0, NODE_EXISTS)), Target::Missing(_)) => {
                    return ControlFlow::Break(());
                }
                (Some((_, NO_AUTH | ClientError::Server(ErrorCode::InvalidAcl))), _) => Ok(false),
                // The recipe itself reports any other refusal, such as a quota's.
                _ => Ok(true),
            },
            Ok(response) => unreachable!("unexpected {response:?} for a multi"),
            Err(error) if is_transient(error) => return ControlFlow::Break(()),
            Err(error) => Err(error),
        };
        for candidate in self.candidates.iter_mut().filter(|it| it.ask == ask) {
            candidate.works = Some(works);
        }
        ControlFlow::Continue(())
    }

    /// The best ACL that works, once that is known.
    pub(super) fn outcome(&self) -> Option<Result<Vec<Acl>, ClientError>> {
        for candidate in &self.candidates {
            match candidate.works? {
                Ok(true) => return Some(Ok(candidate.acl.clone())),
                Ok(false) => {}
                Err(error) => return Some(Err(error)),
            }
        }
        Some(Err(ClientError::Recipe(RecipeError::MissingRights)))
    }
}

fn first_error<T>(parts: &[Result<T, PartError>]) -> Option<(usize, ClientError)> {
    parts.iter().enumerate().find_map(|(at, part)| match part {
        Err(PartError::Failed(code)) => Some((at, ClientError::Server(*code))),
        Ok(_) | Err(PartError::RolledBack) => None,
    })
}

/// A multi that uses `needs` on the target, and `on_child` on a new child of it.
fn rehearsal(target: &Target, acl: &[Acl], mut needs: Perms, on_child: Perms) -> ClientRequest {
    let create = |path: &str| {
        MultiOp::Create(Create {
            path: path.into(),
            data: None,
            acl: acl.into(),
            mode: CreateMode::Persistent,
            reply: CreateReply::Path,
        })
    };
    let mut ops = Vec::new();
    let directory = match target {
        Target::Existing(path) => path,
        Target::Missing(path) => {
            // A new directory must serve the whole recipe, or nobody may be able to remove it.
            needs = needs | Perms::READ | Perms::DELETE;
            ops.push(create(path));
            path
        }
    };
    let node = child(directory, &marker(""));
    ops.push(create(&node));
    for (path, rights) in [(directory, needs), (&node, on_child)] {
        let version = None;
        if rights.intersects(Perms::READ) {
            let path = path.clone();
            ops.push(MultiOp::Check { path, version });
        }
        if rights.intersects(Perms::WRITE) {
            let (path, data) = (path.clone(), None);
            ops.push(MultiOp::SetData {
                path,
                data,
                version,
            });
        }
    }
    if needs.intersects(Perms::DELETE) {
        let (path, version) = (node.clone(), None);
        ops.extend([MultiOp::Delete { path, version }, create(&node)]);
    }
    ops.push(create(&node));
    ClientRequest::Multi(ops)
}
