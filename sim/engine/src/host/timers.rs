//! Tells when a leader's timers are due, and which znodes they will delete.

use super::Host;
use sim_environment::Micros;
use zk_types::SessionId;
use znode_tree::ReapLimits;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer {
    pub(crate) due: Micros,
    /// The session that expires; `None` for the scan for containers and TTL znodes.
    pub(crate) session: Option<SessionId>,
}

impl Host {
    pub(crate) fn timers(&self) -> Vec<Timer> {
        let Some(replica) = self.replica() else {
            return Vec::new();
        };
        let deadlines = replica.deadlines().into_iter();
        let expiries =
            deadlines.flat_map(|(at, all)| all.into_iter().map(move |it| (at, Some(it))));
        let timers = expiries.chain(replica.next_scan().map(|at| (at, None)));
        Vec::from_iter(timers.map(|(at, session)| Timer {
            due: self.clock.when(at),
            session,
        }))
    }

    /// The znodes that a timer would delete, judging by the applied tree.
    pub(crate) fn znodes_of(&self, timer: Timer) -> Vec<Box<str>> {
        let Some(tree) = self.replica().map(|it| it.tree()) else {
            return Vec::new();
        };
        let Some(session) = timer.session else {
            let limits = ReapLimits {
                never_used_ms: Some(0),
                count_max: 8,
            };
            return tree.expired_containers(self.clock.wall(timer.due), limits);
        };
        let mut paths = Vec::new();
        tree.ephemerals_of(session, "", &mut |path| paths.push(Box::from(path)));
        paths.sort();
        paths
    }
}
