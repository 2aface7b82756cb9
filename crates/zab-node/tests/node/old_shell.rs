//! A shell that knows only the outputs of 0.1.4, and carries out each task's operation.

use crate::map::{Command, Map};
use crate::single::{Rounds, settings};
use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;
use zab_node::{
    Directory, Disk, DiskOp, Input, Instant, LinkId, MemoryDisk, Node, Output, PeerPort, RequestId,
    ServerId, accepted_link,
};

type End = (u64, LinkId);

#[derive(Default)]
struct Shell {
    nodes: BTreeMap<u64, Node<Map>>,
    disks: BTreeMap<u64, MemoryDisk>,
    wires: BTreeMap<End, End>,
    accepted: u64,
    starts: u8,
    now: Instant,
    errors: Vec<String>,
}

impl Shell {
    fn start(&mut self, id: u64) {
        self.starts += 1;
        let mut settings = settings(3);
        (settings.me, settings.seed) = (ServerId(id), [self.starts; 32]);
        let disk = self.disks.entry(id).or_default();
        let node = Node::start(settings, disk, self.now, self.now.since(Instant::ZERO));
        self.nodes.insert(id, node.unwrap());
    }

    fn step(&mut self, id: u64, input: Input<'_, Command>) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.step(self.now, input);
            node.step(self.now, Input::BatchEnd);
        }
    }

    fn run_for(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        let mut rounds = Rounds::default();
        while self.now < end {
            rounds.count("time does not advance");
            let poll = |(id, node): (&u64, &mut Node<Map>)| Some((*id, node.poll()?));
            while let Some((id, output)) = self.nodes.iter_mut().find_map(poll) {
                rounds.count("the nodes are not idle");
                self.carry_out(id, output);
            }
            let deadlines = self.nodes.values().filter_map(Node::next_deadline);
            self.now = deadlines.fold(end, Instant::min).max(self.now);
            (1..=3).for_each(|id| self.step(id, Input::Timeout));
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "this shell knows no others")]
    fn carry_out(&mut self, me: u64, output: Output<Option<String>>) {
        match output {
            Output::Disk(task) => {
                let bytes = self.disks.get_mut(&me).unwrap().run(&task.op).unwrap();
                if let Some(id) = task.id {
                    self.step(me, Input::DiskDone { id, bytes });
                }
            }
            Output::Dial { link, to, address } if self.nodes.contains_key(&to.0) => {
                self.accepted += 1;
                let ends = [(me, link), (to.0, accepted_link(self.accepted))];
                self.wires.extend([(ends[0], ends[1]), (ends[1], ends[0])]);
                self.step(me, Input::Connected { link });
                let port = [PeerPort::Quorum, PeerPort::Election][usize::from(address.1 - 1)];
                let link = ends[1].1;
                self.step(to.0, Input::Accepted { link, port });
            }
            Output::Dial { link, .. } => self.step(me, Input::Closed { link }),
            Output::Send { link, ref bytes } => {
                if let Some(&(peer, link)) = self.wires.get(&(me, link)) {
                    self.step(peer, Input::Bytes { link, bytes });
                }
            }
            Output::Close { link } => {
                if let Some((peer, link)) = self.wires.remove(&(me, link)) {
                    self.step(peer, Input::Closed { link });
                }
            }
            Output::Stop(error) => {
                self.errors.push(error.to_string());
                self.nodes.remove(&me);
            }
            _ => {}
        }
    }
}

/// A cluster with one key, whose node 1 has just started without its log, and that node's files.
fn started_without_a_log() -> (Shell, MemoryDisk) {
    let mut shell = Shell::default();
    (1..=3).for_each(|id| shell.start(id));
    shell.run_for(3);
    let (key, value) = ("key".into(), "value".into());
    let (id, command) = (RequestId(1), Command::Put { key, value });
    shell.step(1, Input::Submit { id, command });
    shell.run_for(3);
    shell.wires.clear();
    let disk = shell.disks.get_mut(&1).unwrap();
    let whole = disk.clone();
    let files = disk.list().unwrap().into_iter().map(|(file, _)| file);
    for file in files.filter(|file| file.directory == Directory::Log) {
        disk.run(&DiskOp::Remove { file }).unwrap();
    }
    (1..=3).for_each(|id| shell.start(id));
    (shell, whole)
}

#[test]
fn an_old_shell_leaves_returned_files_alone_and_ends_with_the_reason() {
    let (mut shell, mut whole) = started_without_a_log();
    shell.disks.insert(1, whole.clone());
    shell.run_for(20);
    assert_matches!(&shell.errors[..], [error] if error.starts_with("this node's files have changed"));
    let disk = shell.disks.get_mut(&1).unwrap();
    assert_eq!(disk.list().unwrap(), whole.list().unwrap());
    for (file, _) in whole.list().unwrap() {
        let (offset, bytes_max) = (0, 1 << 20);
        let read = DiskOp::Read {
            file,
            offset,
            bytes_max,
        };
        assert!(
            disk.run(&read).unwrap() == whole.run(&read).unwrap(),
            "{read:?}"
        );
    }
}

#[test]
fn an_old_shell_rejoins_after_real_damage() {
    let (mut shell, _) = started_without_a_log();
    shell.run_for(20);
    assert_eq!(shell.nodes[&1].waiting(), None);
    assert_eq!(shell.nodes[&1].state().0["key"], "value");
}
