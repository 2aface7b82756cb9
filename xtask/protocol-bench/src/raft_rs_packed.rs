//! raft-rs with the rest of `zab-node`'s job: byte streams with framed messages, a log that holds the
//! hard state and completes later, a clock, snapshots, and commands that are safe to send again.
//! As in `zab-node`, each command is read back before it is accepted, and commands share entries.

use crate::commands::{Command, Put};
use crate::workload::{COMMAND, LOG_COMMANDS, NODES, Workload};
use bytes::{Buf, Bytes, BytesMut};
use protobuf::{CodedOutputStream, Message as _};
use raft::prelude::{Config, Entry, Message, MessageType, RawNode};
use raft::storage::MemStorage;
use std::array;
use std::collections::{BTreeMap, VecDeque};
use std::hint::black_box;
use std::time::Duration;

/// The middle of `zab-node`'s interval.
const SNAPSHOT_COMMANDS: usize = 75_000;
/// 100 ms, if a batch takes a microsecond.
const TICK_BATCHES: u64 = 100_000;
const PACKED_BYTES_MAX: usize = 8_000;
const SENDER: u64 = 0x9e37_79b9_7f4a_7c15;

/// The sender, the command's number, and how many earlier ones the sender waits for.
type Sequence = ([u8; 8], u64, u64);

enum Event {
    Bytes(usize, Vec<u8>),
    Persisted(u64),
}

type Inboxes = [VecDeque<Event>; NODES];

pub(crate) fn run(workload: Workload, new: fn() -> Put) -> Duration {
    let (mut nodes, mut inboxes) = (array::from_fn(Node::start), Inboxes::default());
    nodes[0].raw.campaign().expect("a voter may campaign");
    run_until_idle(&mut nodes, &mut inboxes);
    let (mut next, mut buffer, mut again) = (0, Vec::new(), Vec::new());
    workload.measure(|count| {
        let leader = &mut nodes[0];
        for index in 0..count {
            let sequence: Sequence = (SENDER.to_be_bytes(), next, index as u64);
            let start = buffer.len();
            let value = (sequence, black_box(new()));
            postcard::to_extend(&value, &mut buffer).unwrap();
            let copy: (Sequence, Put) = postcard::from_bytes(&buffer[start..]).unwrap();
            again.clear();
            postcard::to_extend(&copy, &mut again).unwrap();
            assert!(again == buffer[start..]);
            if buffer.len() >= PACKED_BYTES_MAX || index + 1 == count {
                let data = Bytes::copy_from_slice(&buffer);
                buffer.clear();
                leader.retried.push_back((next, data.clone()));
                let entry = Entry {
                    data,
                    ..Entry::default()
                };
                let proposal = Message {
                    msg_type: MessageType::MsgPropose,
                    from: 1,
                    entries: vec![entry].into(),
                    ..Message::default()
                };
                leader.raw.step(proposal).expect("the first node leads");
            }
            next += 1;
        }
        run_until_idle(&mut nodes, &mut inboxes);
        assert_eq!(nodes[0].replies.drain(..).map(black_box).count(), count);
        nodes.each_ref().map(|node| node.applied)
    })
}

fn run_until_idle(nodes: &mut [Node; NODES], inboxes: &mut Inboxes) {
    nodes[0].end_batch(inboxes);
    while inboxes.iter().any(|it| !it.is_empty()) {
        for (at, node) in nodes.iter_mut().enumerate() {
            if !inboxes[at].is_empty() {
                inboxes[at].drain(..).for_each(|event| node.step(event));
                node.end_batch(inboxes);
            }
        }
    }
}

struct Node {
    raw: RawNode<MemStorage>,
    streams: [BytesMut; NODES],
    log_buffer: Vec<u8>,
    /// Messages that wait for the disk, and the write that they wait for.
    held: VecDeque<(u64, Message)>,
    sendable: Vec<Message>,
    batches: u64,
    senders: BTreeMap<u64, u64>,
    /// The entries to send again after an election, each with the number of its last command.
    retried: VecDeque<(u64, Bytes)>,
    replies: Vec<u64>,
    applied: usize,
    compacted: usize,
    saved: usize,
}

impl Node {
    fn start(index: usize) -> Self {
        let config = Config {
            batch_append: true,
            max_size_per_msg: raft::NO_LIMIT,
            ..Config::new(index as u64 + 1)
        };
        let storage = MemStorage::new_with_conf_state((1..=NODES as u64, []));
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Node {
            raw: RawNode::new(&config, storage, &logger).expect("the configuration is valid"),
            streams: Default::default(),
            log_buffer: Vec::new(),
            held: VecDeque::new(),
            sendable: Vec::new(),
            batches: 0,
            senders: BTreeMap::new(),
            retried: VecDeque::new(),
            replies: Vec::new(),
            applied: 0,
            compacted: 0,
            saved: 0,
        }
    }

    fn step(&mut self, event: Event) {
        match event {
            Event::Persisted(number) => {
                self.raw.on_persist_ready(number);
                while let Some((_, message)) = self.held.pop_front_if(|(it, _)| *it <= number) {
                    self.sendable.push(message);
                }
            }
            Event::Bytes(from, bytes) => {
                let stream = &mut self.streams[from];
                stream.extend_from_slice(&bytes);
                while let Some(length) = stream.first_chunk().map(|it| u32::from_be_bytes(*it))
                    && stream.len() >= length as usize + 8
                {
                    let mut frame = stream.split_to(length as usize + 4).freeze();
                    assert_eq!(crc32fast::hash(&frame), stream.get_u32());
                    frame.advance(4);
                    let message = Message::parse_from_carllerche_bytes(&frame).unwrap();
                    self.raw.step(message).expect("a voter sent it");
                }
            }
        }
    }

    fn end_batch(&mut self, inboxes: &mut Inboxes) {
        let me = self.raw.raft.id as usize - 1;
        self.batches += 1;
        if self.batches.is_multiple_of(TICK_BATCHES) {
            self.raw.tick();
        }
        if self.raw.has_ready() {
            let mut ready = self.raw.ready();
            self.sendable.extend(ready.take_messages());
            self.apply(ready.committed_entries());
            if let Some(state) = ready.hs() {
                self.raw.store().wl().set_hardstate(state.clone());
            }
            let (number, messages) = (ready.number(), ready.take_persisted_messages());
            let must_sync = ready.must_sync();
            if must_sync {
                self.log_buffer.clear();
                let mut stream = CodedOutputStream::vec(&mut self.log_buffer);
                let state = self.raw.raft.hard_state();
                state.write_length_delimited_to(&mut stream).unwrap();
                for entry in ready.entries() {
                    entry.write_length_delimited_to(&mut stream).unwrap();
                }
                stream.flush().unwrap();
                drop(stream);
                black_box((&self.log_buffer, crc32fast::hash(&self.log_buffer)));
                self.raw.store().wl().append(ready.entries()).unwrap();
                self.held
                    .extend(messages.into_iter().map(|it| (number, it)));
                inboxes[me].push_back(Event::Persisted(number));
            } else {
                self.sendable.extend(messages);
            }
            self.raw.advance_append_async(ready);
            self.raw.advance_apply();
        }
        for message in self.sendable.drain(..) {
            let length = message.compute_size();
            let mut frame = vec![0; length as usize + 8];
            let (covered, crc) = frame.split_at_mut(length as usize + 4);
            covered[..4].copy_from_slice(&length.to_be_bytes());
            let mut stream = CodedOutputStream::bytes(&mut covered[4..]);
            message.write_to_with_cached_sizes(&mut stream).unwrap();
            drop(stream);
            crc.copy_from_slice(&crc32fast::hash(covered).to_be_bytes());
            inboxes[message.to as usize - 1].push_back(Event::Bytes(me, frame));
        }
        if self.applied - self.compacted >= LOG_COMMANDS {
            self.compacted = self.applied;
            let index = self.raw.raft.raft_log.applied;
            self.raw.store().wl().compact(index).expect("it is logged");
        }
        if self.applied - self.saved >= SNAPSHOT_COMMANDS {
            self.saved = self.applied;
            let snapshot = postcard::to_vec(&(self.applied, &self.senders)).unwrap();
            black_box((crc32fast::hash(&snapshot), snapshot));
        }
    }

    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            let mut rest = &entry.data[..];
            while !rest.is_empty() {
                let value: (Sequence, Put);
                (value, rest) = postcard::take_from_bytes(rest).expect("the command is valid");
                let ((sender, number, waiting), command) = value;
                let next = self.senders.entry(u64::from_be_bytes(sender)).or_default();
                if number != (*next).max(number - waiting) {
                    continue;
                }
                *next = number + 1;
                self.applied += usize::from(black_box(command).bytes() == COMMAND.len());
                if !self.retried.is_empty() {
                    self.retried.pop_front_if(|(last, _)| *last == number);
                    self.replies.push(number);
                }
            }
        }
    }
}
