//! A leader's snapshot is installed only if the state has loaded it.

use wal::{MemoryDisk, Refused, Repair, Settled, SnapshotSink, Ticket, Wal, WalConfig};
use zk_types::{Chain, Epoch, Record, RecordBody, ServerId, SnapshotId, SnapshotMeta, Zxid};

/// A state that is one line of ASCII text, so it can refuse a snapshot midway or at its end.
#[derive(Default)]
struct Line(Vec<u8>);

fn require(is_valid: bool) -> Result<(), Refused> {
    let reason = "not a line of text".into();
    is_valid.ok_or(Refused { reason })
}

impl SnapshotSink for Line {
    fn begin(&mut self, _: &SnapshotMeta) {
        self.discard();
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.0.extend_from_slice(bytes);
        require(bytes.is_ascii())
    }

    fn end(&mut self) -> Result<(), Refused> {
        require(self.0.ends_with(b"\n"))
    }

    fn discard(&mut self) {
        self.0.clear();
    }
}

struct Snapshot {
    id: SnapshotId,
    meta: SnapshotMeta,
    file: Vec<u8>,
}

struct Server {
    wal: Wal,
    disk: MemoryDisk,
    state: Line,
}

impl Server {
    fn start(mut disk: MemoryDisk) -> Server {
        let mut config = WalConfig::with_repair(ServerId(1), Repair::Nobody);
        config.segment_bytes = WalConfig::SEGMENT_BYTES_MIN;
        let mut state = Line::default();
        let (wal, _) = Wal::recover(config, &mut disk, 7, &mut state).unwrap();
        Server { wal, disk, state }
    }

    fn run(&mut self) -> Vec<Settled> {
        crate::offline::settle(&mut self.wal, &mut self.disk);
        std::iter::from_fn(|| self.wal.poll_settled()).collect()
    }

    /// Stages the byte at each offset, and returns whether the install succeeds.
    fn receive(&mut self, sent: &Snapshot, offsets: impl Iterator<Item = usize>) -> bool {
        for at in offsets {
            let (byte, state) = (&sent.file[at..=at], &mut self.state);
            self.wal.stage_into(sent.id, at as u64, byte, state);
            assert_eq!(self.run(), [Settled::Staged]);
        }
        self.wal.install(Ticket(1), sent.id, &sent.meta);
        match self.run()[..] {
            [Settled::Installed(_)] => true,
            [Settled::InstallFailed(_)] => false,
            ref other => panic!("the install settles as {other:?}"),
        }
    }
}

fn snapshot_of(body: &[u8]) -> Snapshot {
    let mut leader = Server::start(MemoryDisk::default());
    let (zxid, mut meta) = (Zxid::marker(Epoch(1)), SnapshotMeta::default());
    let record = Record::new(Chain::default(), zxid, Zxid::ZERO, RecordBody::Marker);
    meta.advance(&record);
    leader.wal.try_append(Ticket(1), record).unwrap();
    leader.run();
    leader.wal.try_begin_snapshot(meta.clone()).unwrap();
    leader.wal.try_snapshot_chunk(body).unwrap();
    leader.wal.try_finish_snapshot().unwrap();
    leader.run();
    let (id, _) = leader.wal.newest_snapshot().unwrap();
    leader.wal.read_snapshot(Ticket(2), id, 0, id.bytes as u32);
    match leader.run().pop() {
        Some(Settled::Read { bytes: file, .. }) => Snapshot { id, meta, file },
        other => panic!("the read settles as {other:?}"),
    }
}

#[test]
fn a_snapshot_that_the_state_refuses_is_not_installed() {
    for (body, loaded) in [("tea\n", "tea\n"), ("café\n", ""), ("tea", "")] {
        let sent = snapshot_of(body.as_bytes());
        let mut server = Server::start(MemoryDisk::default());
        assert_eq!(server.receive(&sent, 0..sent.file.len()), body == loaded);
        assert_eq!(server.state.0, loaded.as_bytes());
        assert_eq!(Server::start(server.disk).state.0, loaded.as_bytes());
    }
}

#[test]
fn a_gap_or_a_repetition_discards_the_state_and_the_transfer_can_start_again() {
    let sent = snapshot_of(b"tea\n");
    let end = sent.file.len();
    for cut in 2..end - 1 {
        for resumed in [cut - 1, cut + 1] {
            let mut server = Server::start(MemoryDisk::default());
            assert!(!server.receive(&sent, (0..cut).chain(resumed..end)));
            assert_eq!(server.state.0, b"");
            assert!(server.receive(&sent, (0..cut).chain(0..end)));
            assert_eq!(server.state.0, b"tea\n");
        }
    }
}
