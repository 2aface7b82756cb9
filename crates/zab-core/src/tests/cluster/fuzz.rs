//! Fuzzes one server with arbitrary, often almost legal, peer messages. It must neither panic nor
//! violate its invariants.

use super::disk::Disk;
use super::disk::{Image, InstallEnd, Kind};
use super::random::Random;
use super::{snapshot_bytes, snapshot_id};
use crate::history::History;
use crate::interface::{LinkId, Role, SyncTag};
use crate::io::{Input, Output};
use crate::message::{Message, Notification, PeerState, Vote};
use crate::quorum::QuorumRule;
use crate::settings::{Ensemble, Settings};
use crate::zab::Zab;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::vec::Vec;
use xxhash_rust::xxh3::xxh3_64;
use zk_types::{
    Bytes, Chain, Epoch, EpochSegments, Instant, Record, RecordBody, ServerId, SnapshotId,
    SnapshotMeta, Standing, Zxid,
};

/// Accepted links have this bit set; dialled links do not.
const ACCEPTED: u64 = 1 << 63;

struct Fuzzer {
    zab: Zab,
    disk: Disk,
    random: Random,
    now: Instant,
    links: BTreeMap<LinkId, ServerId>,
    connected: BTreeSet<LinkId>,
    /// The number of well-behaved messages sent on each link.
    progress: BTreeMap<LinkId, usize>,
    accepted: u64,
    role: Role,
    coverage: BTreeMap<&'static str, usize>,
}

impl Fuzzer {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let voters = QuorumRule::majority((1..=3).map(ServerId));
        let config = Settings {
            tick: Duration::from_millis(100),
            init_limit: 10,
            sync_limit: 5,
            finalize_wait: Duration::from_millis(20),
            notification_interval: (Duration::from_millis(20), Duration::from_millis(200)),
            window_bytes_max: random.pick(&[0, 300, 1 << 20]),
            chunk_bytes: 16,
            learner_backlog_bytes_max: random.pick(&[100, 1 << 20]),
            counter_max: random.pick(&[2, 1000]),
            ..Settings::recommended(ServerId(1), Ensemble::Voters(voters), History::default())
        };
        let mut image = Image::empty();
        image.promise.standing = random.pick(&[
            Standing::Fresh,
            Standing::Member,
            Standing::Damaged,
            Standing::Amnesiac,
        ]);
        let now = Instant::from_millis(1);
        let zab = Zab::start(config, image.recovered(), random.fork(), now);
        let role = Role::Looking;
        let disk = Disk::new(image);
        let mut fuzzer = Fuzzer {
            zab,
            disk,
            random,
            now,
            links: BTreeMap::new(),
            connected: BTreeSet::new(),
            progress: BTreeMap::new(),
            accepted: 0,
            role,
            coverage: BTreeMap::new(),
        };
        fuzzer.drain();
        fuzzer
    }

    fn handle(&mut self, input: Input) {
        self.zab.step(self.now, input);
        self.drain();
    }

    fn drain(&mut self) {
        let mut turn = crate::tests::bound("the outputs never end");
        while let Some(output) = self.zab.poll() {
            turn();
            if matches!(output, Output::Truncate { .. }) {
                *self.coverage.entry("truncate").or_default() += 1;
            }
            let Some(output) = self.disk.queue(output) else {
                continue;
            };
            match output {
                Output::Dial { link, peer } => {
                    self.links.insert(link, peer);
                }
                Output::Close { link, .. } => {
                    self.links.remove(&link);
                }
                Output::StageSnapshot { id, offset, bytes } => {
                    self.disk.stage(id, offset, &bytes);
                }
                Output::Install { ticket, id, meta } => {
                    *self.coverage.entry("install").or_default() += 1;
                    self.disk.install = Some((ticket, id, meta));
                }
                Output::ReadSnapshot {
                    ticket,
                    id,
                    offset,
                    bytes_max,
                } => {
                    self.disk.reads.push_back((ticket, id, offset, bytes_max));
                }
                Output::Role(role) => {
                    self.role = role;
                    let name = match role {
                        Role::Looking => "looking",
                        Role::LeadingPrepare { .. } => "leading prepare",
                        Role::Leading { .. } => "leading",
                        Role::FollowingPrepare { .. } => "following prepare",
                        Role::Following { .. } => "following",
                    };
                    *self.coverage.entry(name).or_default() += 1;
                }
                Output::Notify { .. }
                | Output::Send { .. }
                | Output::TakeSnapshot
                | Output::KeepReplacedFiles
                | Output::SetAside { .. }
                | Output::WriteHistory { .. }
                | Output::WritePromise { .. }
                | Output::AppendBatch { .. }
                | Output::Truncate { .. }
                | Output::DeliverBatch(_)
                | Output::SyncDone { .. }
                | Output::App { .. }
                | Output::Members { .. }
                | Output::Note(_) => {}
            }
        }
    }

    fn step(&mut self) {
        self.now += Duration::from_micros(u64::try_from(self.random.below(3_000)).unwrap());
        match self.random.below(16) {
            0 => self.connect(),
            1 if self.random.one_in(4) => {
                if let Some(link) = self.random_link() {
                    self.links.remove(&link);
                    self.handle(Input::Disconnected { link });
                }
            }
            2 => {
                let (from, notification) = (self.random_peer(), self.random_notification());
                self.handle(Input::Notification { from, notification });
            }
            3..=5 => self.complete_disk_op(),
            6 => self.handle(Input::Timeout),
            7 => {
                if self.zab.next_zxid().is_some() {
                    self.handle(Input::Propose {
                        payload: Bytes::from([1, 2, 3]),
                    });
                }
                self.handle(Input::Sync { tag: SyncTag(1) });
            }
            _ => {
                if let Some(link) = self.random_link() {
                    let honest = !self.random.one_in(12);
                    let message = if honest {
                        self.legal_message(link)
                    } else {
                        self.random_message()
                    };
                    self.handle(Input::Message { link, message });
                }
            }
        }
    }

    fn connect(&mut self) {
        let dialled = self.links.iter().find(|(link, _)| link.0 < ACCEPTED);
        if let Some((link, peer)) = dialled.map(|(link, peer)| (*link, *peer))
            && self.random.one_in(2)
        {
            self.connected.insert(link);
            return self.handle(Input::Connected { link, peer });
        }
        self.accepted += 1;
        let (link, peer) = (LinkId(ACCEPTED | self.accepted), self.random_peer());
        self.links.insert(link, peer);
        self.connected.insert(link);
        self.handle(Input::Connected { link, peer });
    }

    fn complete_disk_op(&mut self) {
        if self.disk.pending_writes() > 0 {
            let has_promise = self.disk.next(Kind::Promise).is_some();
            let kind = if has_promise {
                Kind::Promise
            } else {
                Kind::Log
            };
            for ticket in self.disk.complete(kind, 1) {
                self.handle(Input::Persisted { ticket });
            }
        } else if self.disk.pending_chunks > 0 {
            self.disk.pending_chunks -= 1;
            self.handle(Input::Staged);
        } else if let Some((ticket, end, _)) = self.disk.complete_install() {
            self.handle(match end {
                InstallEnd::Done => Input::Installed {
                    ticket,
                    members: None,
                },
                InstallEnd::Failed => Input::InstallFailed { ticket },
            });
        } else if let Some((ticket, ..)) = self.disk.reads.pop_front() {
            self.handle(Input::SnapshotRead {
                ticket,
                bytes: Bytes::from([7; 9]),
            });
        }
    }

    fn random_link(&mut self) -> Option<LinkId> {
        let links: Vec<LinkId> = self
            .links
            .keys()
            .filter(|link| self.connected.contains(link))
            .copied()
            .collect();
        (!links.is_empty()).then(|| self.random.pick(&links))
    }

    fn random_peer(&mut self) -> ServerId {
        ServerId(self.random.pick(&[2, 2, 3, 3, 1, 4, 999]))
    }

    fn random_epoch(&mut self) -> Epoch {
        let near = self.zab.summary().accepted.0;
        Epoch(
            self.random
                .pick(&[near, near, near + 1, near + 1, near.saturating_sub(1), 0]),
        )
    }

    fn random_zxid(&mut self) -> Zxid {
        let summary = self.zab.summary();
        let any = Zxid::new(
            self.random_epoch(),
            u32::try_from(self.random.below(3)).unwrap(),
        );
        let near = [
            summary.last,
            summary.last,
            summary.committed,
            summary.durable,
            any,
        ];
        self.random.pick(&near)
    }

    fn random_standing(&mut self) -> Standing {
        let mine = self.zab.summary().standing;
        self.random.pick(&[
            mine,
            mine,
            mine,
            Standing::Fresh,
            Standing::Member,
            Standing::Amnesiac,
        ])
    }

    fn random_notification(&mut self) -> Notification {
        let summary = self.zab.summary();
        let leader = self.random_peer();
        let any = Vote {
            epoch: self.random_epoch(),
            zxid: self.random_zxid(),
            leader,
        };
        let vote = self
            .random
            .pick(&[summary.vote, Some(any), Some(any), None]);
        let round = self.random.pick(&[
            summary.round,
            summary.round,
            summary.round.saturating_add(1),
            0,
            u64::MAX,
        ]);
        let round = if round == u64::MAX && !self.random.one_in(500) {
            summary.round
        } else {
            round
        };
        let state = self.random.pick(&[
            PeerState::Looking,
            PeerState::Looking,
            PeerState::Following,
            PeerState::Leading,
        ]);
        Notification {
            vote,
            round,
            state,
            standing: self.random_standing(),
        }
    }

    fn random_segments(&mut self) -> EpochSegments {
        let mut lasts = self.zab.cx.store.log.segments().lasts().to_vec();
        let zxid = self.random_zxid();
        match self.random.below(5) {
            0 => lasts.push(zxid),
            1 => {
                lasts.pop();
            }
            2 => lasts.clear(),
            _ => {}
        }
        let encoded = postcard::to_vec(&lasts).unwrap();
        postcard::from_bytes(&encoded).unwrap()
    }

    fn snapshot(&mut self) -> (SnapshotId, SnapshotMeta, Vec<u8>) {
        let epoch = self.random_epoch();
        let zxid = Zxid::new(epoch, 5);
        let segments = EpochSegments::from_lasts(std::vec![zxid]).unwrap();
        let meta = SnapshotMeta {
            zxid,
            chain: Chain(9),
            segments,
        };
        let bytes = snapshot_bytes(meta.chain, 20);
        (snapshot_id(zxid, &bytes), meta, bytes)
    }

    /// A record that continues the log, most of the time.
    fn random_record(&mut self) -> Record {
        let (last, chain) = (
            self.zab.cx.store.log.last(),
            self.zab.cx.store.log.last_chain(),
        );
        let epoch = self.random_epoch();
        let next = self
            .random
            .pick(&[last.successor().unwrap(), Zxid::marker(epoch)]);
        let zxid = if self.random.one_in(8) {
            self.random_zxid()
        } else {
            next
        };
        let body = if zxid.is_marker() {
            RecordBody::Marker
        } else {
            RecordBody::Txn(Bytes::from([]))
        };
        let upto = self
            .random
            .pick(&[Zxid::ZERO, Zxid::ZERO, Zxid::ZERO, zxid]);
        Record::new(chain, zxid, upto, body)
    }

    /// Approximates a well-behaved peer's next message on this link.
    fn legal_message(&mut self, link: LinkId) -> Message {
        let summary = self.zab.summary();
        let step = self.progress.entry(link).or_default();
        *step += 1;
        let (step, epoch) = (*step, summary.accepted);
        let number = u64::try_from(step).unwrap();
        for _ in 0..20 {
            self.complete_disk_op();
        }
        if link.0 < ACCEPTED {
            return self.legal_leader_message(step, link);
        }
        match step {
            1 => Message::FollowerInfo {
                accepted: epoch,
                standing: summary.standing,
            },
            2 => Message::AckEpoch {
                segments: self.zab.cx.store.log.segments().clone(),
                base: Zxid::ZERO,
                committed: Zxid::ZERO,
                counted: true,
                staged: None,
            },
            3 => Message::Ack { zxid: summary.last },
            _ => match self.random.below(3) {
                0 => Message::Pong { round: number },
                1 => Message::Sync { serial: number },
                _ => Message::Ack { zxid: summary.last },
            },
        }
    }

    fn legal_leader_message(&mut self, step: usize, link: LinkId) -> Message {
        let summary = self.zab.summary();
        let epoch = summary.accepted;
        let (id, meta, bytes) = self.snapshot();
        let by_snapshot = link.0.is_multiple_of(2) && id.zxid > summary.last;
        match step {
            1 => {
                return Message::LeaderInfo {
                    epoch: Epoch(epoch.0 + 1),
                };
            }
            2 if by_snapshot => return Message::Snap { id, meta },
            3 if by_snapshot => {
                let checksum = xxh3_64(&bytes);
                return Message::SnapChunk {
                    id,
                    offset: 0,
                    bytes: bytes.into(),
                    checksum,
                };
            }
            _ => {}
        }
        match if by_snapshot { step - 2 } else { step } {
            2 if summary.last > summary.committed => Message::Trunc {
                to: summary.committed,
            },
            0..=2 => Message::Diff,
            3 => self.proposal(Zxid::marker(epoch)),
            4 => Message::NewLeader {
                epoch,
                target: summary.last,
            },
            5 => Message::UpToDate {
                committed: summary.last,
            },
            _ => match self.random.below(6) {
                0 => Message::Commit {
                    zxid: summary.durable,
                },
                1 => Message::Ping {
                    round: 1,
                    committed: summary.last,
                },
                2 if summary.standing == Standing::Amnesiac => Message::Readmitted,
                _ => self.proposal(summary.last.successor().unwrap()),
            },
        }
    }

    fn proposal(&mut self, zxid: Zxid) -> Message {
        let chain = self.zab.cx.store.log.last_chain();
        let body = if zxid.is_marker() {
            RecordBody::Marker
        } else {
            RecordBody::Txn([].into())
        };
        Message::Proposal {
            record: Record::new(chain, zxid, Zxid::ZERO, body),
        }
    }

    fn random_message(&mut self) -> Message {
        let (zxid, epoch) = (self.random_zxid(), self.random_epoch());
        let number = u64::try_from(self.random.below(4)).unwrap();
        let summary = self.zab.summary();
        match self.random.below(24) {
            0 | 1 => Message::FollowerInfo {
                accepted: epoch,
                standing: self.random_standing(),
            },
            2 | 3 => Message::LeaderInfo { epoch },
            4 | 5 => Message::AckEpoch {
                segments: self.random_segments(),
                base: Zxid::ZERO,
                committed: self.random.pick(&[Zxid::ZERO, zxid]),
                counted: self.random.one_in(2),
                staged: None,
            },
            6 | 7 => Message::Diff,
            8 => Message::Trunc { to: zxid },
            9 => {
                let (id, meta, _) = self.snapshot();
                Message::Snap { id, meta }
            }
            10 => {
                let (id, ..) = self.snapshot();
                Message::SnapWant { id, offset: number }
            }
            11 => {
                let (id, _, bytes) = self.snapshot();
                let offset = self.random.pick(&[0, 0, 10, 20]);
                let to = (offset + self.random.pick(&[10, 20])).min(20);
                let bytes = Bytes::from(&bytes[offset..to]);
                let checksum = xxh3_64(&bytes);
                Message::SnapChunk {
                    id,
                    offset: u64::try_from(offset).unwrap(),
                    bytes,
                    checksum,
                }
            }
            12 => Message::SnapDone {
                segments: self.random_segments(),
                base: Zxid::ZERO,
                committed: Zxid::ZERO,
            },
            13 | 14 => Message::Proposal {
                record: self.random_record(),
            },
            15 => Message::Ack { zxid },
            16 => Message::Commit { zxid },
            17 | 18 => Message::NewLeader {
                epoch,
                target: zxid,
            },
            19 | 20 => Message::UpToDate { committed: zxid },
            21 => Message::Ping {
                round: number,
                committed: self.random.pick(&[Zxid::ZERO, zxid]),
            },
            22 => match self.random.below(4) {
                0 => Message::Pong { round: number },
                1 => Message::Sync { serial: number },
                2 => Message::SnapAllowance {
                    requests: self.random.pick(&[0, 3, u8::MAX]),
                },
                _ => Message::App {
                    bytes: Bytes::from([1]),
                },
            },
            _ => {
                let acked = summary
                    .learners
                    .first()
                    .map_or(zxid, |learner| learner.sent);
                Message::Ack { zxid: acked }
            }
        }
    }
}

#[test]
fn no_peer_message_causes_a_panic() {
    let seeds = super::runs::env_or("ZAB_SEEDS", 150);
    let mut coverage: BTreeMap<&'static str, usize> = BTreeMap::new();
    for seed in 0..seeds {
        let mut fuzzer = Fuzzer::new(seed);
        for _ in 0..1500 {
            fuzzer.step();
        }
        for (name, count) in fuzzer.coverage {
            *coverage.entry(name).or_default() += count;
        }
    }
    std::println!("{coverage:?}");
    for name in ["leading", "following", "truncate", "install"] {
        assert!(
            coverage.contains_key(name),
            "no run reached {name}: {coverage:?}"
        );
    }
}
