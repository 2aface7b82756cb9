//! openraft on a current-thread runtime. Messages are passed as values, and all commands in flight
//! are one request.

use crate::workload::{COMMAND, LOG_COMMANDS, NODES, Workload};
use futures_util::{Stream, StreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse, WriteOption,
};
use openraft::storage::{
    EntryResponder, IOFlushed, LogState, RaftLogReader, RaftLogStorage, RaftSnapshotBuilder,
    RaftStateMachine, Snapshot,
};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{Config, EntryPayload, Raft, SnapshotPolicy, StoredMembership};
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::ops::{Bound, RangeBounds};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::runtime;
use tokio::sync::watch;
use tokio::task::LocalSet;

openraft::declare_raft_types!(Types: D = Command, R = (), Node = ());

type Node = Raft<Types, Machine>;
/// How many commands each node has applied.
type Applied = watch::Sender<[usize; NODES]>;

pub(crate) fn run(workload: Workload) -> Duration {
    let runtime = runtime::Builder::new_current_thread().enable_time().build();
    let (runtime, tasks) = (runtime.expect("the runtime starts"), LocalSet::new());
    let (sender, mut applied) = watch::channel([0; NODES]);
    let leader = tasks.block_on(&runtime, elect(workload, sender));
    workload.measure(|count| {
        tasks.block_on(&runtime, async {
            let commands = (0..count).map(|_| Command(COMMAND.into()));
            let replies = leader
                .client_write_many(commands, WriteOption::default())
                .await;
            let mut replies = replies.expect("the node runs");
            while let Some(reply) = replies.next().await {
                reply.expect("the node runs").expect("the node leads");
            }
            let level = applied.wait_for(|counts| *counts == [counts[0]; NODES]);
            *level.await.expect("the nodes run")
        })
    })
}

async fn elect(workload: Workload, applied: Applied) -> Node {
    let config = Arc::new(Config {
        enable_tick: false,
        // Requests and leases must not time out on a busy machine.
        heartbeat_interval: 600_000,
        election_timeout_min: 1_800_000,
        election_timeout_max: 3_600_000,
        max_payload_entries: workload.in_flight as u64,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(LOG_COMMANDS as u64),
        ..Config::default()
    });
    let network = Network::default();
    for index in 0..NODES {
        let machine = Machine {
            index,
            applied: applied.clone(),
            meta: SnapshotMetaOf::<Types>::default(),
        };
        let (config, log) = (Arc::clone(&config), Log::default());
        let node = Raft::new(index as u64, config, network.clone(), log, machine).await;
        network.0.borrow_mut().push(node.expect("the node starts"));
    }
    let leader = network.0.borrow()[0].clone();
    let members = BTreeSet::from_iter(0..NODES as u64);
    leader.initialize(members).await.expect("the node is new");
    let wait = leader.wait(Some(Duration::from_secs(10)));
    let elected = wait.applied_index_at_least(Some(1), "election").await;
    elected.expect("the first node leads");
    leader
}

#[derive(Clone, Debug)]
struct Command(Arc<[u8]>);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

#[derive(Clone, Default)]
struct Network(Rc<RefCell<Vec<Node>>>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, _: &()) -> Peer {
        Peer(self.0.borrow()[target as usize].clone())
    }
}

struct Peer(Node);

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        Ok(self.0.append_entries(request).await.expect("the node runs"))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.0.vote(request).await.expect("the node runs"))
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        unreachable!("no follower lags")
    }
}

#[derive(Clone, Default)]
struct Log(Rc<RefCell<Stored>>);

#[derive(Default)]
struct Stored {
    vote: Option<VoteOf<Types>>,
    entries: VecDeque<EntryOf<Types>>,
    first_index: u64,
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let log = self.0.borrow();
        let offset = |bound: Bound<&u64>| bound.map(|index| (index - log.first_index) as usize);
        let range = (offset(range.start_bound()), offset(range.end_bound()));
        Ok(log.entries.range(range).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.0.borrow().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    /// Only called at the start, when the log is empty.
    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        Ok(LogState::default())
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.0.borrow_mut().vote = Some(*vote);
        Ok(())
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>>>(
        &mut self,
        entries: I,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        self.0.borrow_mut().entries.extend(entries);
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, _: Option<LogIdOf<Types>>) -> io::Result<()> {
        unreachable!("the leader never changes")
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let log = &mut *self.0.borrow_mut();
        log.entries
            .drain(..=(last.index - log.first_index) as usize);
        log.first_index = last.index + 1;
        Ok(())
    }
}

#[derive(Clone)]
struct Machine {
    index: usize,
    applied: Applied,
    meta: SnapshotMetaOf<Types>,
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = ();
    type SnapshotBuilder = Machine;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        Ok((self.meta.last_log_id, self.meta.last_membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        let mut count = 0;
        while let Some((entry, responder)) = entries.next().await.transpose()? {
            self.meta.last_log_id = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(_) => count += 1,
                EntryPayload::Membership(members) => {
                    self.meta.last_membership = StoredMembership::new(Some(entry.log_id), members);
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        self.applied
            .send_modify(|counts| counts[self.index] += count);
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, (): ()) -> io::Result<()> {
        unreachable!("no follower lags")
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        Ok(None)
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        let meta = self.meta.clone();
        Ok(Snapshot { meta, snapshot: () })
    }
}
