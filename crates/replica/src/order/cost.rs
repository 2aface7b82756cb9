//! Shares the requests' budget of each turn between connections; see `crate::work`.
//!
//! Requests run as they arrive until the budget is spent. After that each connection has only a
//! small *allowance*, which covers pings and a few cheap requests. The others wait in a fair queue,
//! where cheaper work goes first.

use super::Order;
use super::reads::set_watches::{replay_start, restore_cost};
use crate::api::ConnId;
use crate::view::View;
use crate::work::{self, Meter};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use zk_proto::{KeeperRead, ReadOp, Request, RequestError};
use zk_types::{Identity, RawPath, mutant};

/// The hard limit for one connection whose reads cannot be postponed, because a write follows them.
/// Only reads that have become expensive since they were queued can reach it.
pub(super) const NODES_BEFORE_WRITES_MAX: usize = 1 << 24;

/// An estimate looks at this many names or operations. More than that exceed the default allowance
/// anyway.
const MEASURED_MAX: usize = 256;

#[derive(Clone)]
pub(super) struct TurnCost {
    turn: u64,
    meter: Meter,
    pub(super) postponed: BTreeSet<ConnId>,
    /// The connections that were postponed in earlier turns, by virtual finish time.
    pub(super) queue: BTreeSet<(u64, ConnId)>,
    /// Those that were postponed in this turn.
    pub(super) arrivals: Vec<(u64, ConnId)>,
    /// The work that each waiting connection would have had with equal shares.
    virtual_time: u64,
    /// The queue's greatest length since it was empty.
    shares: usize,
}

/// The work of one connection.
#[derive(Clone, Copy, Default)]
pub(super) struct ConnectionCost {
    turn: u64,
    spent: usize,
    /// The estimate for the reads that were queued since its pipeline was empty.
    queued: usize,
}

impl TurnCost {
    pub(super) fn new(budget: usize) -> Self {
        TurnCost {
            turn: 1,
            meter: Meter::new(budget),
            postponed: BTreeSet::new(),
            queue: BTreeSet::new(),
            arrivals: Vec::new(),
            virtual_time: 0,
            shares: 0,
        }
    }

    pub(super) fn budget(&self) -> usize {
        self.meter.budget()
    }

    fn allowance(&self) -> usize {
        (self.budget() / 256).max(4 * work::REQUEST)
    }

    fn spent_by(&self, cost: ConnectionCost) -> usize {
        if cost.turn == self.turn {
            cost.spent
        } else {
            0
        }
    }

    #[inline]
    pub(super) fn charge(&mut self, cost: &mut ConnectionCost, units: usize) {
        cost.spent = self.spent_by(*cost) + units;
        cost.turn = self.turn;
        self.meter.charge(units);
    }

    pub(super) fn exceeds_limit(&self, cost: ConnectionCost) -> bool {
        self.spent_by(cost) > NODES_BEFORE_WRITES_MAX
    }

    /// Whether a connection's next request may be taken now, behind `pending` operations.
    #[inline]
    pub(super) fn admit(
        &mut self,
        conn: ConnId,
        cost: &mut ConnectionCost,
        pending: usize,
    ) -> bool {
        if pending == 0 {
            cost.queued = 0;
        }
        // Writes are applied in the order of the log, so every other writer waits for all that are
        // admitted.
        if pending > self.budget() / work::WRITE {
            return false;
        }
        // A write behind expensive reads would force them to run before it is applied, whatever the
        // budget.
        if cost.queued > self.budget() / 16 || self.is_postponed(conn) {
            return false;
        }
        if self.meter.is_spent() && self.spent_by(*cost) >= self.allowance() {
            self.postpone(conn, cost.spent);
            return false;
        }
        true
    }

    /// Queues a connection for a later turn, in which it is expected to need `units`.
    pub(super) fn postpone(&mut self, conn: ConnId, units: usize) {
        if self.postponed.insert(conn) {
            self.arrivals
                .push((self.virtual_time.saturating_add(units as u64), conn));
        }
    }

    #[inline]
    pub(super) fn is_postponed(&self, conn: ConnId) -> bool {
        !self.postponed.is_empty() && self.postponed.contains(&conn)
    }
}

impl Order {
    pub(crate) fn meter(&self) -> &Meter {
        &self.cost.meter
    }

    pub(crate) fn awaits_turn(&self) -> bool {
        !self.cost.postponed.is_empty()
    }

    pub(crate) fn begin_turn(&mut self) {
        let cost = &mut self.cost;
        if cost.queue.is_empty() {
            cost.shares = 1;
        }
        cost.queue.extend(cost.arrivals.drain(..));
        cost.shares = cost.shares.max(cost.queue.len());
        cost.virtual_time += cost.meter.spent().div_ceil(cost.shares) as u64;
        cost.turn += 1;
        cost.meter.begin_turn();
    }

    /// Continues the next waiting connection. Returns `false` if this turn can serve no more.
    pub(crate) fn serve_next(&mut self, view: &mut View<'_>) -> bool {
        if self.cost.meter.is_spent() || view.is_applying {
            return false;
        }
        let Some((_, conn)) = self.cost.queue.pop_first() else {
            return false;
        };
        self.cost.postponed.remove(&conn);
        self.send_ready_replies(conn, view);
        true
    }

    /// Answers the reads that waited for a long transaction, and that must not see their
    /// connection's next write.
    pub(crate) fn answer_reads_before_writes(&mut self, view: &mut View<'_>) {
        for conn in self.cost.postponed.clone() {
            self.send_ready_replies(conn, view);
        }
    }

    /// Postpones a read if it cannot run in this turn, and returns whether it has.
    #[inline]
    pub(super) fn postpone_read(
        &mut self,
        conn: ConnId,
        request: &Result<Request<'_>, RequestError>,
        identities: &[Identity],
        view: &mut View<'_>,
    ) -> bool {
        match request {
            Ok(request)
                if self.cost.meter.is_spent()
                    || view.is_applying
                    || matches!(request, Request::SetWatches(_)) =>
            {
                self.postpone_if_expensive(conn, request, identities, view)
            }
            Ok(_) | Err(_) => false,
        }
    }

    #[cold]
    fn postpone_if_expensive(
        &mut self,
        conn: ConnId,
        request: &Request<'_>,
        identities: &[Identity],
        view: &mut View<'_>,
    ) -> bool {
        if let Request::Ping = request {
            return false;
        }
        let (cost, pipeline) = (&mut self.cost, self.pipelines.expect_mut(conn));
        let units = cost.spent_by(pipeline.cost).saturating_add(estimate(
            request,
            identities,
            view,
            cost.budget(),
        ));
        let mut should_wait = cost.meter.is_spent() && units > cost.allowance();
        if !cost.meter.is_spent()
            && let Request::SetWatches(watches) = request
            && let Some(since) = replay_start(watches)
        {
            // The index serves all connections, so this one is not charged.
            should_wait = !view.history.index_after(since, &mut cost.meter);
        }
        let is_applying = view.is_applying;
        mutant!("read-sees-half-a-transaction", is_applying = false);
        let must_wait = is_applying || should_wait && pipeline.can_postpone_reads();
        if must_wait {
            cost.postpone(conn, units);
        }
        must_wait
    }

    /// Accounts for a read that waits behind earlier requests.
    pub(super) fn on_read_queued(
        &mut self,
        conn: ConnId,
        request: &Request<'_>,
        identities: &[Identity],
        view: &View<'_>,
    ) {
        // These are too frequent for a second lookup, and the limit on unread replies bounds them.
        if !matches!(request, Request::GetData { .. } | Request::Exists { .. }) {
            let cost = &mut self.pipelines.expect_mut(conn).cost;
            cost.queued =
                cost.queued
                    .saturating_add(estimate(request, identities, view, self.cost.budget()));
        }
    }
}

/// The expected work of a read, beyond that of any request. It is `unknown` if finding out would
/// itself be expensive.
fn estimate(
    request: &Request<'_>,
    identities: &[Identity],
    view: &View<'_>,
    unknown: usize,
) -> usize {
    let stat = |path: &RawPath<'_>| view.tree.stat(path.as_deref()?);
    let count = |number: i32| usize::try_from(number).unwrap_or(0);
    let children = |path: &RawPath<'_>| {
        let listed = view
            .tree
            .children(path.as_deref().unwrap_or(""), identities);
        listed.map_or(0, |(names, _)| {
            names.len() + work::of_bytes(names.take(MEASURED_MAX).map(str::len).sum())
        })
    };
    let data =
        |path: &RawPath<'_>| stat(path).map_or(0, |stat| work::of_bytes(count(stat.data_length)));
    let keeper = |read: &KeeperRead<'_>| match read {
        KeeperRead::List { path, .. } => children(path),
        KeeperRead::ListWithStatsAndData { path, .. } => children(path) * work::REQUEST,
        KeeperRead::ListRecursive { .. } => unknown,
        KeeperRead::CheckNotExists { .. } | KeeperRead::CheckStat { .. } => 0,
    };
    let part = |op: &ReadOp<'_>| match op {
        ReadOp::GetData { path, .. } => data(path),
        ReadOp::GetChildren { path, .. } | ReadOp::GetChildren2 { path, .. } => children(path),
        ReadOp::Exists { .. } => 0,
        ReadOp::Keeper(read) => keeper(read),
    };
    match request {
        Request::GetData { path, .. } => data(path),
        Request::GetChildren { path, .. } | Request::GetChildren2 { path, .. } => children(path),
        Request::GetChildrenPage(page) => children(&page.path),
        Request::Keeper(read) => keeper(read),
        Request::MultiRead(ops) if ops.len() <= MEASURED_MAX => {
            ops.iter().map(part).fold(ops.len(), usize::saturating_add)
        }
        Request::MultiRead(_) | Request::GetAllChildrenNumber { .. } => unknown,
        Request::GetEphemerals { .. } => view.tree.ephemeral_count().min(unknown),
        Request::SetWatches(watches) => {
            let missed = replay_start(watches).map_or(0, |since| view.history.count_after(since));
            restore_cost(watches) + missed
        }
        Request::Ping
        | Request::Exists { .. }
        | Request::GetAcl { .. }
        | Request::AddWatch { .. }
        | Request::CheckWatches { .. }
        | Request::RemoveWatches { .. }
        | Request::WhoAmI
        | Request::Write(_)
        | Request::Reconfig(_)
        | Request::Sync { .. }
        | Request::Auth(_)
        | Request::Sasl { .. } => 0,
    }
}
