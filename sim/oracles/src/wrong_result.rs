//! Completes the violation for a wrong result, so that it leads to its cause.

use crate::timeline::Timeline;
use crate::violation::Violation;
use sim_model::acl::Caller;
use sim_model::describe::outcome;
use sim_model::model::split;
use sim_model::wire::Request;
use std::collections::BTreeSet;

/// An operation, and the error code that it should have got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expected {
    operation: String,
    error: i32,
}

impl Expected {
    pub(crate) fn describe(&self) -> String {
        format!("{} expects {}", self.operation, outcome(self.error))
    }
}

pub(crate) struct WrongResult<'a> {
    pub(crate) request: &'a Request,
    pub(crate) caller: &'a Caller,
    /// The error code that the request should have got, or 0.
    pub(crate) expected: i32,
    /// The zxid of the state that decided the result.
    pub(crate) state: u64,
}

impl WrongResult<'_> {
    pub(crate) fn explain(&self, timeline: &Timeline, mut violation: Violation) -> Violation {
        let words = self.request.words();
        let operation = words.split(' ').next().unwrap_or_default();
        violation.expected = Some(Box::new(Expected {
            operation: operation.to_owned(),
            error: self.expected,
        }));
        if violation.seen.contains("NoAuth") {
            violation.seen += &self.access(timeline, &words);
        }
        violation
    }

    /// The ACLs of the znodes that a request names and of their parents, and the caller's identities.
    fn access(&self, timeline: &Timeline, request: &str) -> String {
        let words = request.split([' ', ',', ']']);
        let paths = words.filter(|word| word.starts_with('/'));
        let with_parent = |path| [Some(path), split(path).map(|(parent, _)| parent)];
        let paths = BTreeSet::from_iter(paths.flat_map(with_parent).flatten());
        let acl = |path| {
            let node = timeline.node_at(path, self.state)?;
            Some(format!("; {path} had the ACL {}", node.acl))
        };
        let acls = String::from_iter(paths.into_iter().filter_map(acl));
        let ids = self.caller.ids.iter();
        let ids = Vec::from_iter(ids.map(|it| format!("{}:{}", it.scheme, it.id)));
        format!("{acls}; the client had the identities [{}]", ids.join(", "))
    }
}
