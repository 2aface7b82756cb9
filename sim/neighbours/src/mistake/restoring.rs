//! Restores all volumes of an ensemble from copies that were made one after another.

use super::{Mistake, Pending, Stage};
use crate::site::Site;
use sim_environment::Micros;
use sim_oracles::rule::Rule;

impl Mistake {
    /// Copies the next volume, or restores all of them if none is left.
    pub(super) fn copy_or_restore(mut self, first: usize, gap: Micros, site: &mut Site) -> Mistake {
        let group = site.machines.group_of(first);
        if let Some(server) = group.clone().nth(self.copies.len()) {
            self.copies.push(site.copy_volume(server));
            self.until = site.machines.now() + self.duration;
            return self;
        }
        site.machines
            .note("fault", "the copies are restored".to_owned());
        let mut downtime = 0;
        for server in (first..group.end).chain(group.start..first) {
            site.restart(server, downtime);
            downtime += gap;
        }
        for (server, copy) in group.clone().zip(self.copies) {
            site.mount(server, copy);
        }
        // Each disk must keep what its copy had committed, but only what all had must be served.
        let restored = Mistake::new(Stage::Restored, group.clone().collect(), downtime, site);
        let oldest = group.clone().map(|it| site.image(it).committed()).min();
        let history = site
            .histories
            .fork(site.servers[first].history, oldest.unwrap_or(0));
        for server in group {
            site.servers[server].history = history;
        }
        restored
    }
}

/// All servers must serve without an operator, and agree on the writes from before the restore.
pub(super) fn pending(group: &[usize], site: &Site) -> Option<Pending> {
    Rule::RestoredRejoin.checked();
    let tree = |server: usize| {
        let server = &site.servers[server];
        let replica = server.replica.as_ref().filter(|_| server.is_serving())?;
        Some(site.histories.inherited_paths(server.history, replica))
    };
    if let Some(server) = group.iter().find(|it| tree(**it).is_none()) {
        return Some(Rule::RestoredRejoin.violated_by(*server, "does not serve"));
    }
    let other = group.iter().find(|it| tree(**it) != tree(group[0]))?;
    Some(Rule::RestoredRejoin.violated_by(*other, "serves other writes than its peers"))
}
