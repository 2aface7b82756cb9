//! Nodes with the default timeouts on a network without delays, for tests that choose each input.

use crate::single::{Rounds, found_once, settings};
use crate::versions::{Narrow, for_old_node};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::Duration;
use zab_node::{
    Context, Directory, Disk, DiskOp, File, FreeSpace, Input, Instant, LinkId, MemberAddress,
    MemoryDisk, Node, Notice, Output, PeerPort, RequestError, RequestId, ServerId, Settings,
    StateMachine, UnknownCommand, accepted_link,
};

/// The commands, in the order in which they were applied.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Numbers(pub(crate) Vec<u64>);

impl StateMachine for Numbers {
    type Command = u64;
    type Reply = ();

    fn apply(&mut self, number: u64) {
        self.0.push(number);
    }
}

pub(crate) type End = (u64, LinkId);

pub(crate) type Network = Mixed<Numbers, Narrow>;

#[derive(Default)]
pub(crate) struct Mixed<New: StateMachine, Old: StateMachine> {
    pub(crate) nodes: BTreeMap<u64, Node<New>>,
    /// The nodes that run an earlier version of the state machine.
    pub(crate) old_nodes: BTreeMap<u64, Node<Old>>,
    pub(crate) disks: BTreeMap<u64, MemoryDisk>,
    /// All that these nodes send or are sent is lost.
    pub(crate) cut_off: BTreeSet<u64>,
    /// All that these nodes are sent is lost.
    pub(crate) deaf: BTreeSet<u64>,
    /// A frame that is cut from all that a node sends.
    pub(crate) omitted: BTreeMap<u64, Vec<u8>>,
    /// These nodes' disks complete no task.
    pub(crate) hung: BTreeSet<u64>,
    /// These nodes' disks report that they have no free space, and hang at a snapshot.
    pub(crate) full: BTreeSet<u64>,
    /// Those of each [`Output::Changed`].
    pub(crate) contexts: Vec<Context>,
    pub(crate) stops: Vec<(u64, UnknownCommand)>,
    pub(crate) answers: BTreeMap<u64, Result<(), RequestError>>,
    /// The file of each [`Output::Backup`].
    pub(crate) backups: Vec<Vec<u8>>,
    pub(crate) notices: Vec<(u64, Notice)>,
    /// Each [`Output::Members`].
    pub(crate) lists: Vec<(u64, BTreeMap<ServerId, MemberAddress>)>,
    /// If set, this collects what each node sends, and to which end of a link.
    pub(crate) sent: Option<Vec<(u64, End, Vec<u8>)>>,
    pub(crate) now: Instant,
    wires: BTreeMap<End, End>,
    accepted: u64,
    starts: u16,
}

impl<New: StateMachine<Reply = ()>, Old: StateMachine<Reply = ()>> Mixed<New, Old> {
    /// Three nodes that serve. Also returns the leader and its followers.
    pub(crate) fn serving(change: fn(&mut Settings)) -> (Self, [u64; 3]) {
        let mut network = Self::default();
        (1..=3).for_each(|id| network.start(id, change));
        network.run_for(2_000);
        let leader = network.nodes[&1].leader().unwrap().0;
        (network, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
    }

    pub(crate) fn start(&mut self, id: u64, change: impl FnOnce(&mut Settings)) {
        let node = self.recover(id, change);
        self.nodes.insert(id, node);
    }

    pub(crate) fn start_old(&mut self, id: u64, change: fn(&mut Settings)) {
        let node = self.recover(id, change);
        self.old_nodes.insert(id, node);
    }

    fn recover<M: StateMachine>(&mut self, id: u64, change: impl FnOnce(&mut Settings)) -> Node<M> {
        self.starts += 1;
        let mut settings = settings(3);
        let [high, low] = self.starts.to_be_bytes();
        (settings.me, settings.seed) = (ServerId(id), [low; 32]);
        settings.seed[31] ^= high;
        change(&mut settings);
        let disk = self.disks.entry(id).or_default();
        found_once(&settings, disk);
        Node::start(settings, disk, self.now, self.now.since(Instant::ZERO)).unwrap()
    }

    /// The node's files whose names start with `prefix`.
    pub(crate) fn files(&mut self, id: u64, prefix: &str) -> Vec<File> {
        let files = self.disks.get_mut(&id).unwrap().list().unwrap();
        let files = files.into_iter().map(|(file, _)| file);
        files.filter(|it| it.name.starts_with(prefix)).collect()
    }

    pub(crate) fn change_disk(&mut self, id: u64, op: &DiskOp) {
        self.disks.get_mut(&id).unwrap().run(op).unwrap();
    }

    /// Restarts a node with files that are not whole.
    pub(crate) fn lose_file(&mut self, id: u64, name: &str) {
        self.kill(id);
        let (directory, name) = (Directory::Log, name.into());
        let file = File { directory, name };
        self.change_disk(id, &DiskOp::Remove { file });
        self.start(id, |_| ());
    }

    pub(crate) fn kill(&mut self, id: u64) {
        self.nodes.remove(&id);
        self.old_nodes.remove(&id);
        let ends: Vec<End> = self.wires.keys().copied().filter(|it| it.0 == id).collect();
        ends.into_iter().for_each(|end| self.close(end));
    }

    /// Passes an input, and leaves the batch open.
    pub(crate) fn give(&mut self, id: u64, input: Input<'_, New::Command>) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.step(self.now, input);
        } else if let Some(node) = self.old_nodes.get_mut(&id) {
            node.step(self.now, for_old_node(&input));
        }
    }

    /// Submits a command, and returns its answer.
    pub(crate) fn ask(&mut self, node: u64, command: New::Command) -> Result<(), RequestError> {
        let id = RequestId(u64::MAX);
        self.give(node, Input::SubmitOnce { id, command });
        self.run_for(0);
        self.answers.remove(&id.0).unwrap()
    }

    pub(crate) fn run_for(&mut self, millis: u64) {
        self.run_watching(millis, |_| {});
    }

    /// Calls `watch` after each output.
    pub(crate) fn run_watching(&mut self, millis: u64, mut watch: impl FnMut(&Self)) {
        let end = self.now + Duration::from_millis(millis);
        let mut rounds = Rounds::default();
        loop {
            rounds.count("time does not advance");
            (1..=4).for_each(|id| self.step(id, Input::Timeout));
            while let Some((id, output)) =
                poll(&mut self.nodes).or_else(|| poll(&mut self.old_nodes))
            {
                rounds.count("the nodes are not idle");
                self.carry_out(id, output);
                watch(self);
            }
            let deadlines = self.nodes.values().filter_map(Node::next_deadline);
            let old = self.old_nodes.values().filter_map(Node::next_deadline);
            match deadlines.chain(old).min().filter(|at| *at <= end) {
                Some(at) => self.now = self.now.max(at),
                None => return self.now = end,
            }
        }
    }

    fn step(&mut self, id: u64, input: Input<'_, New::Command>) {
        self.give(id, input);
        self.give(id, Input::BatchEnd);
    }

    fn passes(&self, from: u64, to: u64) -> bool {
        !self.cut_off.contains(&from) && !self.cut_off.contains(&to) && !self.deaf.contains(&to)
    }

    fn close(&mut self, end: End) {
        if let Some((to, link)) = self.wires.remove(&end) {
            self.wires.remove(&(to, link));
            if self.passes(end.0, to) {
                self.step(to, Input::Closed { link });
            }
        }
    }

    /// Node N listens on ports 1 and 2 of `nodeN`, and also on 3 and 4. Port 8 accepts a connection
    /// and ends it, and a dial of port 9 gets no response.
    fn dial(&mut self, (me, link): End, (host, port): (String, u16)) {
        let to = host["node".len()..].parse().unwrap();
        let is_running = self.nodes.contains_key(&to) || self.old_nodes.contains_key(&to);
        let is_running = is_running && self.passes(me, to);
        let port = match port {
            1 | 3 if is_running => PeerPort::Quorum,
            2 | 4 if is_running => PeerPort::Election,
            8 => {
                self.step(me, Input::Connected { link });
                return self.step(me, Input::Closed { link });
            }
            9 => return,
            _ => return self.step(me, Input::Closed { link }),
        };
        self.accepted += 1;
        let far = accepted_link(self.accepted);
        self.wires
            .extend([((me, link), (to, far)), ((to, far), (me, link))]);
        self.step(to, Input::Accepted { link: far, port });
        self.step(me, Input::Connected { link });
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "these tests need no others")]
    fn carry_out(&mut self, me: u64, output: Output<()>) {
        let mut answer = |id: RequestId, it| assert_eq!(self.answers.insert(id.0, it), None);
        if let (Output::Send { link, bytes }, Some(sent)) = (&output, &mut self.sent) {
            let end = self.wires.get(&(me, *link));
            sent.extend(end.map(|end| (me, *end, bytes.clone())));
        }
        match output {
            Output::Applied { id, .. } | Output::Readable { id } | Output::Reconfigured { id } => {
                answer(id, Ok(()));
            }
            Output::Failed { id, error } => answer(id, Err(error)),
            Output::Disk(task) if self.full.contains(&me) && writes_snapshot(&task.op) => {
                self.hung.insert(me);
            }
            Output::Disk(task) if !self.hung.contains(&me) => {
                let mut bytes = self.disks.get_mut(&me).unwrap().run(&task.op).unwrap();
                if self.full.contains(&me)
                    && let DiskOp::SyncDirectory { directory } = task.op
                {
                    bytes = FreeSpace::new(directory, 1, 0).to_bytes();
                }
                if let Some(id) = task.id {
                    self.step(me, Input::DiskDone { id, bytes });
                }
            }
            Output::Dial { link, address, .. } => self.dial((me, link), address),
            Output::Send { link, mut bytes } => match self.wires.get(&(me, link)) {
                Some(&(to, link)) if self.passes(me, to) => {
                    if let Some(frame) = self.omitted.get(&me)
                        && let Some(at) = bytes.windows(frame.len()).position(|it| it == frame)
                    {
                        bytes.drain(at..at + frame.len());
                    }
                    self.step(
                        to,
                        Input::Bytes {
                            link,
                            bytes: &bytes,
                        },
                    );
                }
                _ => {}
            },
            Output::Close { link } => self.close((me, link)),
            Output::Backup { backup, .. } => {
                let mut file = Vec::new();
                backup.write(|bytes| file.write_all(bytes)).unwrap();
                self.backups.push(file);
            }
            Output::Changed(change) => self.contexts.push(change.context),
            Output::Notice(notice) => self.notices.push((me, notice)),
            Output::Members(members) => self.lists.push((me, members)),
            Output::Stop(error) => self.stops.push((me, error)),
            _ => {}
        }
    }
}

impl<Old: StateMachine<Reply = ()>> Mixed<Numbers, Old> {
    /// The number is both the command and its request's id.
    pub(crate) fn submit_once(&mut self, node: u64, command: u64) {
        let id = RequestId(command);
        self.give(node, Input::SubmitOnce { id, command });
    }

    /// Gives each command a record of its own.
    pub(crate) fn write(&mut self, node: u64, commands: impl IntoIterator<Item = u64>) {
        for command in commands {
            self.submit_once(node, command);
            self.run_for(1);
        }
    }

    pub(crate) fn cancel(&mut self, node: u64, id: u64) {
        self.give(node, Input::Cancel { id: RequestId(id) });
    }

    pub(crate) fn state(&self, id: u64) -> &[u64] {
        &self.nodes[&id].state().0
    }
}

fn poll<M: StateMachine>(nodes: &mut BTreeMap<u64, Node<M>>) -> Option<(u64, Output<M::Reply>)> {
    nodes
        .iter_mut()
        .find_map(|(id, node)| Some((*id, node.poll()?)))
}

fn writes_snapshot(op: &DiskOp) -> bool {
    matches!(op, DiskOp::Write { file, .. } if file.directory == Directory::Data
        && !file.name.contains("identity"))
}
