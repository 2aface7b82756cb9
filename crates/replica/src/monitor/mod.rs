//! Measures this server's rates and load, and surveys its tree. It needs a timer only during `top`
//! or a survey, because heartbeats wake an idle server anyway.

mod subtrees;

use crate::addresses::PortRole;
use crate::report::OrderCounts;
use crate::settings::Settings;
use alloc::collections::BTreeMap;
use core::time::Duration;
use server_metrics::status::{MemberStatus, MemoryShortage, Meter, ServerLoad, Top};
use subtrees::Subtrees;
use zk_types::{Instant, ServerId};
use znode_tree::Tree;

/// The interval over which rates are measured. It is just under a second, so that a heartbeat on
/// the second ends it.
const INTERVAL: Duration = Duration::from_millis(950);

/// How long servers keep sampling after the last read of `top`.
const TOP_TIMEOUT: Duration = Duration::from_secs(10);

/// A server's measurements of its own load.
#[derive(Clone)]
pub(crate) struct Monitor {
    client_port: Option<u16>,
    meter: Meter,
    interval_ends: Instant,
    /// While `top` runs against this server: when that times out, and the subtree survey.
    top_run: Option<(Instant, Subtrees)>,
    /// The subtree survey, while the memory is full.
    shortage_survey: Option<Subtrees>,
    /// The load of the last interval, while `top` is running on any server.
    load: Option<ServerLoad>,
}

impl Monitor {
    pub(crate) fn new(settings: &Settings, now: Instant) -> Monitor {
        let port_of = |role| {
            let found = settings.listen.iter().find(|port| port.role == role);
            found.map(|port| port.address.port())
        };
        let configured = u16::try_from(settings.config.facts.client_port).ok();
        Monitor {
            client_port: port_of(PortRole::Client)
                .or(port_of(PortRole::SecureClient))
                .or(configured.filter(|port| *port != 0)),
            meter: Meter::new(now),
            interval_ends: now + INTERVAL,
            top_run: None,
            shortage_survey: None,
            load: None,
        }
    }

    /// The client port and the rates.
    pub(crate) fn status(&self, counts: &OrderCounts) -> MemberStatus {
        MemberStatus {
            client_port: self.client_port,
            ..self.meter.status(counts)
        }
    }

    /// This server's load if any server wants it, and whether `top` runs against this one.
    pub(crate) fn load(&self) -> (Option<&ServerLoad>, bool) {
        (self.load.as_ref(), self.top_run.is_some())
    }

    /// Merges this server's load with those of the `others`. It is complete once the tree is
    /// surveyed, and every server that is `reporting` has sent its load.
    pub(crate) fn top<'l>(
        &'l self,
        members: &[ServerId],
        others: impl Iterator<Item = &'l ServerLoad>,
        mut reporting: impl Iterator<Item = ServerId>,
    ) -> Top {
        let loads = others.chain(&self.load).map(|load| (load.server, load));
        let loads: BTreeMap<_, _> = loads.collect();
        let mut top = Top::merge(members, &loads);
        let top_run = self.top_run.as_ref();
        if let Some((subtrees, is_estimate)) = top_run.and_then(|(_, survey)| survey.result()) {
            (top.subtrees, top.subtrees_estimated) = (subtrees.clone(), *is_estimate);
            top.complete = reporting.all(|id| loads.contains_key(&id));
        }
        top
    }

    /// Names the largest subtrees, once they are surveyed.
    pub(crate) fn explain(&self, shortage: &mut MemoryShortage, tree: &Tree) {
        if let Some((subtrees, _)) = self.shortage_survey.as_ref().and_then(Subtrees::result) {
            shortage.name_largest(subtrees, tree);
        }
    }

    /// Starts or prolongs a run of `top`, and returns whether it is new.
    pub(crate) fn on_top_read(&mut self, now: Instant) -> bool {
        let is_new = self.top_run.is_none();
        let (until, _) = self.top_run.get_or_insert((now, Subtrees::new(now)));
        *until = now + TOP_TIMEOUT;
        is_new
    }

    pub(crate) fn next_deadline(&self, is_sampling: bool) -> Option<Instant> {
        let shortage = self.shortage_survey.as_ref();
        let shortage = shortage.and_then(Subtrees::next_deadline);
        if !is_sampling {
            return shortage;
        }
        let top = self.top_run.as_ref().and_then(|(_, it)| it.next_deadline());
        Instant::earliest(&[shortage, top, Some(self.interval_ends)])
    }

    /// Continues the surveys, and returns whether that of `top` has a new result.
    #[inline]
    pub(crate) fn survey(&mut self, now: Instant, tree: &Tree, has_shortage: bool) -> bool {
        if has_shortage {
            let survey = self
                .shortage_survey
                .get_or_insert_with(|| Subtrees::new(now));
            survey.advance(now, tree);
        } else if self.shortage_survey.is_some() {
            self.shortage_survey = None;
        }
        let top_run = self.top_run.as_mut();
        top_run.is_some_and(|(_, survey)| survey.advance(now, tree))
    }

    pub(crate) fn is_interval_over(&self, now: Instant) -> bool {
        self.interval_ends <= now
    }

    pub(crate) fn end_interval(
        &mut self,
        now: Instant,
        counts: &OrderCounts,
        load: Option<ServerLoad>,
    ) {
        self.interval_ends = now + INTERVAL;
        self.meter.read(now, counts);
        self.load = load;
    }

    /// Ends a run of `top` that nobody reads, and returns whether requests should be sampled.
    /// Sampling begins with a new interval.
    pub(crate) fn plan_sampling(
        &mut self,
        now: Instant,
        is_sampling: bool,
        others_run_top: bool,
    ) -> bool {
        self.top_run.take_if(|(until, _)| *until <= now);
        let wants_load = self.top_run.is_some() || others_run_top;
        if !wants_load {
            self.load = None;
        } else if !is_sampling {
            self.interval_ends = now + INTERVAL;
        }
        wants_load
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use znode_tree::TreeConfig;

    #[test]
    fn load_is_sampled_only_while_top_is_read() {
        let (me, at) = (ServerId(1), Instant::from_millis);
        let mut monitor = Monitor::new(&Settings::new(me), at(0));
        let is_complete = |it: &Monitor| it.top(&[me], [].iter(), [me].into_iter()).complete;
        assert!(!monitor.plan_sampling(at(0), false, false));
        assert_eq!(monitor.next_deadline(false), None);

        assert!(monitor.on_top_read(at(500)));
        assert!(monitor.plan_sampling(at(500), false, false));
        assert!(monitor.survey(at(500), &Tree::new(TreeConfig::new([1, 2])), false));
        assert_eq!(monitor.next_deadline(true), Some(at(1_450)));
        assert!(!monitor.is_interval_over(at(1_449)) && !is_complete(&monitor));
        let load = ServerLoad::new(me, Vec::new(), &[], 1, &|_| {});
        monitor.end_interval(at(1_450), &OrderCounts::default(), Some(load));
        assert!(is_complete(&monitor));

        assert!(!monitor.on_top_read(at(2_000)));
        assert!(monitor.plan_sampling(at(11_999), true, false));
        assert!(!monitor.plan_sampling(at(12_000), true, false));
        assert_eq!(monitor.load(), (None, false));
    }
}
