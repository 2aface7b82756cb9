//! Locks, elections and semaphores.

use super::consistency::jobs::{SESSION_TIMEOUT, random};
use super::{Seen, add_clients, impatient, justified, outcomes};
use crate::verdict::require;
use futures::FutureExt;
use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};
use vivarium_client::recipes::{Election, Lease, Lock, LockGuard, ReadWriteLock, Semaphore};
use vivarium_client::runtime::{now, timeout};
use vivarium_client::{
    Client, ClientError, Error, MultiError, MultiOp, RecipeError, SessionLease, Zxid,
};
use vivarium_sim::{Fault, Step, Workload};

const PATH: &str = "/other/guarded";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Lock,
    ContainerLock,
    ReadWrite,
    Election,
    Latch,
    Semaphore,
    CuratorsSemaphore,
}

impl Kind {
    pub(super) const ALL: [Kind; 7] = [
        Kind::Lock,
        Kind::ContainerLock,
        Kind::ReadWrite,
        Kind::Election,
        Kind::Latch,
        Kind::Semaphore,
        Kind::CuratorsSemaphore,
    ];
}

pub(super) enum Guard {
    Exclusive(LockGuard),
    Shared(LockGuard),
    /// With the size of its semaphore.
    Lease(Lease, usize),
    /// The claim to an item of a queue lasts as long as its session.
    Item(SessionLease, String),
}

#[derive(Default)]
pub(super) struct Guards {
    all: RefCell<Vec<Weak<Guard>>>,
    /// The highest fencing tokens of exclusive guards, and of all.
    fences: Cell<[Option<Zxid>; 2]>,
    semaphore_size: Cell<Option<usize>>,
    revocations: Cell<u64>,
    /// Since when no guard may be lost.
    calm_since: Cell<Option<Instant>>,
}

impl Guard {
    fn is_held(&self) -> bool {
        match self {
            Guard::Exclusive(guard) | Guard::Shared(guard) => guard.is_held(),
            Guard::Lease(lease, _) => lease.is_held(),
            Guard::Item(lease, _) => lease.is_held(),
        }
    }

    async fn lost(&self, yields: bool) {
        match self {
            Guard::Exclusive(guard) if yields => guard.revoked().await,
            Guard::Exclusive(guard) | Guard::Shared(guard) => guard.lost().await,
            Guard::Lease(lease, _) => lease.lost().await,
            Guard::Item(lease, _) => lease.lost().await,
        }
    }
}

impl Guards {
    /// Checks a new guard against the others, holds it for a while, and gives it back.
    pub(super) async fn hold(&self, guard: Guard, meanwhile: impl Future<Output = ()>) -> Guard {
        let (guard, began, yields) = (Rc::new(guard), now(), random(2) == 0);
        require!(LastingGuard, guard.is_held(), "a new guard is not held");
        self.admit(&guard);
        meanwhile.await;
        {
            let mut lost = pin!(guard.lost(yields).fuse());
            for _ in 0..[0, 1, 1, 10, 100][random(5)] {
                let is_told = timeout(POLL_INTERVAL, &mut lost).await.is_some()
                    || (&mut lost).now_or_never().is_some();
                let (is_held, is_revoked) = (guard.is_held(), yields && self.revocations.get() > 0);
                require!(
                    LossAnnounced,
                    is_told != is_held || is_told && is_revoked,
                    "is_held() is {is_held}, and so is the end of lost()"
                );
                let is_calm = self.calm_since.get().is_some_and(|since| since <= began);
                require!(
                    LastingGuard,
                    is_held || !is_calm,
                    "a guard is lost after {:?}",
                    now() - began
                );
                if is_told {
                    break;
                }
            }
        }
        Rc::into_inner(guard).expect("the other references are weak")
    }

    fn admit(&self, new: &Rc<Guard>) {
        let mut all = self.all.borrow_mut();
        all.retain(|it| it.strong_count() > 0);
        let held = Vec::from_iter(
            all.iter()
                .filter_map(Weak::upgrade)
                .filter(|it| it.is_held()),
        );
        all.push(Rc::downgrade(new));
        match &**new {
            Guard::Exclusive(guard) | Guard::Shared(guard) => {
                let is_shared = |it: &Rc<Guard>| matches!(**it, Guard::Shared(_));
                let may_hold = held.iter().all(|it| is_shared(it) && is_shared(new));
                require!(
                    MutualExclusion,
                    may_hold,
                    "{guard:?} is one of {} holders",
                    held.len() + 1
                );
                let ([exclusive, any], fence) = (self.fences.get(), Some(guard.fence()));
                let (rival, exclusive) = if is_shared(new) {
                    (exclusive, exclusive)
                } else {
                    (any, fence)
                };
                require!(
                    Fencing,
                    fence > rival,
                    "{guard:?} follows the token {rival:?}"
                );
                self.fences.set([exclusive, any.max(fence)]);
            }
            Guard::Lease(_, size) => {
                let first = self.semaphore_size.replace(Some(*size)).unwrap_or(*size);
                require!(
                    SemaphoreLimit,
                    first == *size && held.len() < first,
                    "a client that expects {size} leases has got number {} of {first}",
                    held.len() + 1
                );
            }
            Guard::Item(_, item) => {
                let is_taken = held
                    .iter()
                    .any(|it| matches!(&**it, Guard::Item(_, other) if other == item));
                require!(SingleConsumer, !is_taken, "{item} has two consumers");
            }
        }
    }
}

pub(super) fn run(workload: &mut Workload<Seen>, kind: Kind, steps: &[Step]) {
    add_clients(workload, 3, async move |client, seen| {
        contend(client, seen, kind).await
    });
    // A calm period, and the beginning of an outage.
    let (simulation, guards) = (&mut workload.simulation, &workload.seen.guards);
    guards
        .calm_since
        .set(Some(simulation.block_on(async { now() })));
    simulation.run_for(Duration::from_millis(500 * steps.len() as u64 % 5_000));
    let leader = simulation.leader().expect("the ensemble serves");
    simulation.inflict([Fault::Crash, Fault::Pause, Fault::Isolate][steps.len() % 3](leader));
    simulation.run_for(SESSION_TIMEOUT / 4 - POLL_INTERVAL);
    guards.calm_since.set(None);
    simulation.settle();
    workload.run(steps);
    outcomes::check(workload, async |_, _| Ok(()));
}

async fn contend(client: &Client, seen: &Seen, kind: Kind) -> Result<(), Error> {
    if kind == Kind::Lock && random(8) == 0 {
        seen.guards.revocations.update(|it| it + 1);
        Lock::new(client, PATH).revoke().await?;
    }
    let guard = loop {
        match impatient(acquire(client, kind)).await {
            Some(Err(error))
                if matches!(
                    error.cause,
                    ClientError::Recipe(RecipeError::Timeout | RecipeError::SemaphoreSize { .. })
                ) =>
            {
                vivarium_client::runtime::sleep(POLL_INTERVAL * 4).await;
            }
            Some(result) => break justified(client, result)?,
            None => {}
        }
    };
    let check = match &guard {
        Guard::Exclusive(guard) | Guard::Shared(guard) => Some((guard.check(), guard.fence())),
        Guard::Lease(..) | Guard::Item(..) => None,
    };
    let write = async {
        if let Some((check, fence)) = check.filter(|_| random(3) == 0) {
            write_as_holder(client, seen, kind, check, fence).await;
        }
    };
    match seen.guards.hold(guard, write).await {
        _ if random(3) == 0 => {}
        Guard::Exclusive(guard) | Guard::Shared(guard) => _ = impatient(guard.release()).await,
        Guard::Lease(lease, _) => _ = impatient(lease.release()).await,
        Guard::Item(..) => unreachable!("only a queue has items"),
    }
    Ok(())
}

/// As long as the session lasts, the holder's znode exists, has its token, and is the first.
async fn write_as_holder(client: &Client, seen: &Seen, kind: Kind, check: MultiOp, fence: Zxid) {
    if let MultiOp::Check { path, .. } = &check
        && let Ok(stat) = client.exists(path).await
    {
        require!(
            Fencing,
            stat.is_none_or(|it| it.czxid == fence),
            "{path} is {stat:?}, but the token is {fence}"
        );
    }
    if kind == Kind::Election
        && let Ok(Some(leader)) = Election::new(client, PATH).leader().await
        && client.sync("/").await.is_ok()
    {
        require!(
            MutualExclusion,
            leader == name(client),
            "the leader is told that {leader} leads"
        );
    }
    let multi = async |mark| client.multi(vec![check, mark]).await;
    let result = seen.outcomes.record_multi(multi).await;
    require!(
        JustifiedFailure,
        !matches!(
            result,
            Some(Err(MultiError::Part {
                code: vivarium_client::ErrorCode::NoNode,
                ..
            }))
        ),
        "a holder's write ends with {result:?}"
    );
}

fn name(client: &Client) -> String {
    client.session().id.to_string()
}

async fn acquire(client: &Client, kind: Kind) -> Result<Guard, Error> {
    let limit = [None, None, Some(Duration::ZERO), Some(POLL_INTERVAL * 4)][random(4)];
    let lock = async |lock: Lock| match limit {
        Some(limit) => lock.acquire_within(limit).await,
        None => lock.acquire().await,
    };
    let lease = async |semaphore: Semaphore, size| {
        let lease = match limit {
            Some(limit) => semaphore.acquire_within(limit).await,
            None => semaphore.acquire().await,
        };
        Ok(Guard::Lease(lease?, size))
    };
    let size = 1 + random(2);
    Ok(Guard::Exclusive(match kind {
        Kind::Lock => lock(Lock::new(client, PATH)).await?,
        Kind::ContainerLock => lock(Lock::new(client, PATH).in_container()).await?,
        Kind::ReadWrite if size == 1 => ReadWriteLock::new(client, PATH).write().await?,
        Kind::ReadWrite => {
            return Ok(Guard::Shared(
                ReadWriteLock::new(client, PATH).read().await?,
            ));
        }
        Kind::Election => {
            client.repeating_reads().exists("/").await?;
            Election::new(client, PATH)
                .named(&name(client))
                .campaign()
                .await?
        }
        Kind::Latch => Election::latch(client, PATH).campaign().await?,
        // The first size is stored, and the other is refused.
        Kind::Semaphore => return lease(Semaphore::new(client, PATH, size), size).await,
        Kind::CuratorsSemaphore => return lease(Semaphore::of_curator(client, PATH, 2), 2).await,
    }))
}
