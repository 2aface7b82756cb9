//! Tasks that call the nodes' handles, give up, retry and hold leases, and the check of what they
//! were told.

use super::Cluster;
use super::faults::{Setup, TIGHT_BYTES};
use super::service::{Action, Command, LEASE, Reply, Service};
use crate::verdict::{require, task_rng};
use futures::future::{join, join_all};
use sim_core::internal::Entry;
use sim_core::{Handles, ms};
use sim_environment::{Rng, SECOND};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};
use zab_driver::{Error, Handle, RequestError, StopReason, Zxid, runtime, sleep, timeout};

#[derive(Default)]
pub(super) struct Calls {
    has_tight_limits: bool,
    is_over: Cell<bool>,
    /// The sum of the advances of the clocks, which count as true time.
    pub(super) advanced: Cell<Duration>,
    /// By the call's number, from 1. `None` while it has no answer.
    results: RefCell<Vec<Option<Result<Reply, Error>>>>,
    /// The most commands that a reply or a linearizable read has shown.
    shown: Cell<u64>,
    /// How many commands each read has seen, and its zxid.
    reads: RefCell<Vec<(u64, Zxid)>>,
    /// The latest lease: its token, its owner, and until when the owner relies on it.
    lease: Cell<Option<(Zxid, u8, Instant)>>,
}

impl Calls {
    pub(super) fn new(setup: &Setup) -> Calls {
        Calls {
            has_tight_limits: setup.requests_max.is_some(),
            ..Calls::default()
        }
    }

    pub(super) fn start(self: &Rc<Self>, cluster: &mut Cluster, nodes: usize) {
        for node in 0..nodes.min(3) {
            let calls = Rc::clone(self);
            cluster.spawn_at(node, async move |node| calls.call_in_bursts(&node).await);
        }
        for owner in 0..2 {
            let calls = Rc::clone(self);
            cluster.spawn(async move |nodes| calls.hold_leases(&nodes, owner).await);
        }
    }

    /// The tasks make no further call.
    pub(super) fn end(&self) {
        self.is_over.set(true);
    }

    /// Exceeds the node's limits, and gives up many calls.
    async fn call_in_bursts(&self, node: &Handle<Service>) {
        let rng = &mut task_rng();
        while !self.is_over.get() {
            let commands = join_all((0..rng.below(10)).map(|_| {
                let bytes = rng.pick(&[0, 0, 0, 0, 400, 400, TIGHT_BYTES + 20]);
                timeout(patience(rng), self.submit(node, Action::note(bytes)))
            }));
            let reads = join_all((0..rng.below(4)).map(|_| {
                let (delay, limit, is_stale) = (ms(rng.below(4)), patience(rng), rng.percent(50));
                async move {
                    sleep(delay).await;
                    timeout(limit, self.read(node, is_stale)).await;
                }
            }));
            join(commands, reads).await;
            sleep(ms(rng.range(1, 500))).await;
        }
    }

    /// Retries at one node after another.
    async fn hold_leases(&self, nodes: &Handles<Service>, owner: u8) {
        let rng = &mut task_rng();
        while !self.is_over.get() {
            let (nodes, sent) = (nodes.all(), self.true_time());
            let acquire = self.submit(&nodes[rng.index(nodes.len())], Action::Acquire { owner });
            let reply = timeout(patience(rng), acquire).await.flatten();
            let latest = self.lease.get();
            if let Some(fence) = reply.and_then(|it| it.fence)
                && latest.is_none_or(|(earlier, ..)| earlier < fence)
            {
                let is_free = latest
                    .is_none_or(|(_, holder, end)| holder == owner || end <= self.true_time());
                require!(
                    Elapsed,
                    is_free,
                    "owner {owner} got the lease while {latest:?} lasted"
                );
                // This allows for the drift of the nodes' clocks.
                self.lease.set(Some((fence, owner, sent + LEASE - ms(2))));
            }
            sleep(ms(rng.log_uniform(20, 1_500))).await;
        }
    }

    fn true_time(&self) -> Instant {
        runtime::now() + self.advanced.get()
    }

    pub(super) async fn submit(&self, node: &Handle<Service>, action: Action) -> Option<Reply> {
        let is_too_large = self.has_tight_limits
            && matches!(&action, Action::Note(text) if text.len() > TIGHT_BYTES);
        self.results.borrow_mut().push(None);
        let index = self.results.borrow().len() - 1;
        let call = index as u64 + 1;
        let result = node.submit(Command::new(call, action)).await;
        let is_documented = match &result {
            Err(Error::Request(RequestError::TooLarge)) => is_too_large,
            Ok(_) | Err(Error::Request(RequestError::ReplyLost | RequestError::OutcomeUnknown)) => {
                !is_too_large
            }
            Err(error) => is_stop(error),
        };
        require!(
            CallOutcome,
            is_documented,
            "call {call} ended with {result:?}"
        );
        self.results.borrow_mut()[index] = Some(result.clone());
        result
            .ok()
            .inspect(|reply| self.shown.update(|it| it.max(reply.applied)))
    }

    /// Returns whether it has succeeded.
    pub(super) async fn read(&self, node: &Handle<Service>, is_stale: bool) -> bool {
        let shown = self.shown.get();
        let result = match is_stale {
            true => node.read_stale(|state| state.applied).await,
            false => {
                node.read_with_zxid(|state, zxid| (state.applied, zxid))
                    .await
            }
        };
        require!(
            CallOutcome,
            result.as_ref().err().is_none_or(is_stop),
            "a read ended with {result:?}"
        );
        let Ok((applied, zxid)) = result else {
            return false;
        };
        if !is_stale {
            require!(
                NodeDurability,
                applied >= shown,
                "a read saw {applied} commands after a caller had seen {shown}"
            );
            self.shown.update(|it| it.max(applied));
        }
        self.reads.borrow_mut().push((applied, zxid));
        true
    }

    pub(super) fn check(&self, committed: &[Entry<Service>]) {
        let results = self.results.take();
        let mut effects = vec![Vec::new(); results.len() + 1];
        for entry in committed {
            effects[usize::try_from(entry.command.call).expect("it is an index")].push(entry.reply);
        }
        for ((call, result), effects) in (1..).zip(&results).zip(&effects[1..]) {
            let is_true = match result {
                Some(Ok(reply)) => effects[..] == [*reply],
                Some(Err(Error::Request(RequestError::ReplyLost))) => effects.len() == 1,
                Some(Err(Error::Request(RequestError::OutcomeUnknown) | Error::Stopped(_)))
                | None => effects.len() <= 1,
                Some(Err(_)) => effects.is_empty(),
            };
            require!(
                CallOutcome,
                is_true,
                "call {call} ended with {result:?}, but had the effects {effects:?}"
            );
        }
        for (applied, zxid) in self.reads.take() {
            let expected = committed.partition_point(|entry| entry.context.zxid <= zxid) as u64;
            require!(
                CallOutcome,
                applied == expected,
                "a read saw {applied} commands at zxid {zxid}, not {expected}"
            );
        }
    }
}

fn is_stop(error: &Error) -> bool {
    matches!(
        error,
        Error::Stopped(StopReason::Killed | StopReason::ShutDown)
    )
}

/// From less than a round trip to more than an election.
fn patience(rng: &mut Rng) -> Duration {
    Duration::from_micros(rng.log_uniform(300, 8 * SECOND))
}
