//! Derives the expected watch events from the model.

use crate::reference::{Model, RequestContext};
use zk_types::{Acl, Op, Zxid};

/// An event that a recursive watch on the root receives, if its client may read the znode.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) zxid: Zxid,
    pub(crate) event: String,
    pub(crate) acl: Vec<Acl>,
}

/// Notes the events of a write that succeeds in `state`.
pub(crate) fn record_events(
    events: &mut Vec<Event>,
    mut state: Model,
    context: RequestContext<'_>,
    op: &Op<'_>,
) {
    if let Op::Multi(ops) = op {
        let context = RequestContext {
            in_multi: true,
            ..context
        };
        for op in ops {
            record_events(events, state.clone(), context, op);
            state.request(context, op).unwrap();
        }
        return;
    }
    let before = state.nodes.clone();
    state.request(context, op).unwrap();
    let after = &state.nodes;
    let mut deleted: Vec<&String> = before
        .keys()
        .filter(|path| !after.contains_key(*path))
        .collect();
    if !matches!(op, Op::CloseSession) {
        deleted.reverse();
    }
    let mut push = |kind: &str, path: &str, acl: &[Acl]| {
        events.push(Event {
            zxid: context.zxid,
            event: format!("{kind} {path}"),
            acl: acl.to_vec(),
        });
    };
    for path in deleted {
        push("NodeDeleted", path, &before[path].acl);
    }
    for (path, node) in after {
        match before.get(path) {
            None => push("NodeCreated", path, &node.acl),
            Some(old) if old.version != node.version => push("NodeDataChanged", path, &node.acl),
            Some(_) => {}
        }
    }
}
