//! Requests that reach a documented limit, and then exceed it.

use super::{PERSISTENT, create, exists};
use crate::workload::raw::Message;
use sim_environment::Rng;
use sim_model::acl::perms;
use sim_model::evidence::KEEPER_FLAGS;
use sim_model::wire::opcode;
use sim_script::policy::{ACL_ENTRIES_MAX, DATA_REPLY_BYTES, IDENTITIES_MAX};
use sim_script::settings::Settings;
use sim_script::settings::security::LARGE_REQUEST_BYTES;

/// A few clients can fill the memory of a server with this limit.
pub(crate) const SMALL_POOL_BYTES: usize = 2 << 20;

const HUGE_BYTES: usize = 1_000_000;

/// In a run with little memory, this many of the longest frames exceed the pool's room for watches
/// or input.
const FILLING_FRAMES: usize = 18;
/// This many also exceed its reserve for restored watches, with one to spare.
const RESTORED_FRAMES: usize = 27;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LimitTest {
    NoHandshake,
    ManySessions,
    LargeWrites,
    ManyIdentities,
    LongAcl,
    LongData,
    /// A write as large as the default `jute.maxbuffer`, which grows further on its way between
    /// servers.
    HugeWrite,
    LongFrame,
    /// An oversized frame from a client of ClickHouse Keeper, whose connection must stay open.
    LongKeeperFrame,
    HugeWatches,
    HugeRestoredWatches,
    IncompleteFrames,
}

impl LimitTest {
    /// Prefers the limits that are low in this run.
    pub(super) fn draw(rng: &mut Rng, settings: &Settings) -> LimitTest {
        use LimitTest::*;
        let throttles = settings.throttles;
        let mut tests = vec![NoHandshake, NoHandshake, LargeWrites];
        tests.extend(rng.percent(20).then_some(ManyIdentities));
        if settings.connects_max > 0
            || throttles.connections_max > 0
            || (1..10).contains(&throttles.per_ip_max)
        {
            tests.extend([ManySessions; 2]);
        }
        let has_short_frames = settings.frame_bytes_max < HUGE_BYTES;
        if settings
            .client_memory_limit(0)
            .is_some_and(|limit| limit / 4 < FILLING_FRAMES * huge_bytes(settings))
            && (has_short_frames || settings.net.socket_bytes >= 16 << 10)
        {
            let test = rng.pick(&[HugeWatches, HugeRestoredWatches, IncompleteFrames]);
            tests.extend(rng.percent(50).then_some(test));
        }
        if has_short_frames {
            tests.extend([LongData, LongFrame, LongKeeperFrame]);
        } else if can_replicate_huge_writes(settings) && rng.percent(15) {
            tests.push(HugeWrite);
        } else if rng.percent(5) {
            tests.push(LongAcl);
        }
        rng.pick(&tests)
    }

    pub(super) fn fills_memory(self) -> bool {
        matches!(
            self,
            LimitTest::HugeWrite
                | LimitTest::HugeRestoredWatches
                | LimitTest::HugeWatches
                | LimitTest::IncompleteFrames
        )
    }

    pub(super) fn connections(self) -> usize {
        if self == LimitTest::ManySessions {
            12
        } else if self == LimitTest::IncompleteFrames {
            FILLING_FRAMES
        } else {
            1
        }
    }

    /// The requests after the handshake. No other client uses `path`.
    pub(super) fn requests(self, path: &str, settings: &Settings) -> Vec<Message> {
        let write = |bytes| {
            [
                create(path, &vec![b'x'; bytes], PERSISTENT),
                Message::new(opcode::DELETE).text(path).int(-1),
            ]
        };
        let data_max = settings.frame_bytes_max.saturating_sub(DATA_REPLY_BYTES);
        match self {
            LimitTest::NoHandshake | LimitTest::ManySessions => Vec::new(),
            LimitTest::LargeWrites => [LARGE_REQUEST_BYTES * 2; 5].map(write).concat(),
            LimitTest::ManyIdentities => (0..IDENTITIES_MAX)
                .map(|user| {
                    Message::new(opcode::AUTH)
                        .int(0)
                        .text("digest")
                        .text(&format!("{user}:x"))
                })
                .collect(),
            LimitTest::LongAcl => {
                let acl: Vec<_> = (0..=ACL_ENTRIES_MAX)
                    .map(|user| (perms::ALL, "digest", format!("{user}:x")))
                    .collect();
                vec![
                    Message::new(opcode::CREATE)
                        .text(path)
                        .text("")
                        .acl(&acl)
                        .int(PERSISTENT),
                ]
            }
            LimitTest::LongData => [data_max, data_max + 1].map(write).concat(),
            LimitTest::HugeWrite => {
                let overhead = create("", &[], PERSISTENT).into_frame(0).len() - size_of::<i32>();
                let path = format!("{path:x<length$}", length = DATA_REPLY_BYTES - overhead);
                vec![
                    create(&path, &vec![b'x'; data_max], PERSISTENT),
                    Message::new(opcode::DELETE).text(&path).int(-1),
                ]
            }
            LimitTest::HugeRestoredWatches => (0..RESTORED_FRAMES)
                .map(|nth| {
                    let path = format!("/{}", "x".repeat(huge_bytes(settings) - nth));
                    Message::new(opcode::SET_WATCHES)
                        .long(0)
                        .count(0)
                        .count(1)
                        .text(&path)
                        .count(0)
                })
                .collect(),
            LimitTest::LongFrame => vec![read_of_length(settings.frame_bytes_max, false)],
            LimitTest::LongKeeperFrame => vec![
                Message::new(opcode::GET_DATA)
                    .text(KEEPER_FLAGS)
                    .flag(false),
            ],
            LimitTest::HugeWatches => (0..FILLING_FRAMES)
                .map(|nth| read_of_length(huge_bytes(settings) - nth, true))
                .collect(),
            LimitTest::IncompleteFrames => vec![Message::new(opcode::PING)],
        }
    }

    /// The invalid input that follows once all requests are answered.
    pub(super) fn last_bytes(self, settings: &Settings) -> Option<Vec<u8>> {
        if self == LimitTest::IncompleteFrames {
            let mut frame = read_of_length(huge_bytes(settings), false).into_frame(2);
            frame.pop();
            return Some(frame);
        }
        matches!(self, LimitTest::LongFrame | LimitTest::LongKeeperFrame)
            .then(|| read_of_length(settings.frame_bytes_max + 1, false).into_frame(2))
    }
}

/// Reads whose replies fill a socket, and then a tenth of a small memory. They repeat one
/// znode, because the data may have little room.
pub(super) fn large_reads(settings: &Settings) -> Vec<Message> {
    const PATH: &str = "/raw-unread";
    const DATA_BYTES: usize = 400;
    let reply_bytes = settings
        .client_memory_limit(0)
        .unwrap_or(SMALL_POOL_BYTES)
        .min(SMALL_POOL_BYTES)
        / 20;
    let read = || {
        let part = |_| Message::new(opcode::GET_DATA).text(PATH).flag(false);
        let parts = (0..reply_bytes / (DATA_BYTES + DATA_REPLY_BYTES)).map(part);
        Message::of_parts(opcode::MULTI_READ, parts)
    };
    let reads = std::iter::repeat_with(read).take(2 + settings.net.socket_bytes / reply_bytes);
    let created = create(PATH, &[b'x'; DATA_BYTES], PERSISTENT);
    std::iter::once(created).chain(reads).collect()
}

fn huge_bytes(settings: &Settings) -> usize {
    HUGE_BYTES.min(settings.frame_bytes_max - 100)
}

/// Whether a megabyte fits on the disks, and crosses a link well within a tick.
fn can_replicate_huge_writes(settings: &Settings) -> bool {
    settings.has_defaults
        && settings.disk.volume.bytes.is_none()
        && settings.net.socket_bytes >= 64 << 10
        && settings.net.latency_max <= settings.tick / 200
}

/// An `exists` request whose frame has exactly this length.
fn read_of_length(bytes: usize, watch: bool) -> Message {
    // The xid, the opcode, the path's length, its slash and the flag.
    const OVERHEAD: usize = 14;
    exists(&format!("/{}", "x".repeat(bytes - OVERHEAD)), watch)
}
