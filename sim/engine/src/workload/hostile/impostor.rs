//! An impostor that poses as a server of the ensemble, and then breaks the protocol.
//!
//! The impostor makes only claims that a server can refute, or can believe without harm. An
//! impostor that acknowledged records without storing them would be a Byzantine member, and the
//! protocol does not tolerate Byzantine members. Nor does the impostor claim to be a member before
//! the bootstrap, because bootstrapping servers wait for members.

use crate::host::Host;
use quorum_proto::{Handshake, Hello, PeerFrame, PortKind, Process};
use sim_environment::{Port, Rng};
use zab_core::DiskMark;
use zk_types::ServerId;

/// Higher than any epoch that a run reaches.
const EPOCH_TOO_HIGH: u64 = 0x7fff_ffff;
const FOLLOWER_INFO: u64 = 0;
/// Messages that are illegal after a handshake or FOLLOWERINFO: each is an index from
/// `docs/formats/peer-wire.md`, followed by its fields.
const MISPLACED: [&[u64]; 15] = [
    &[1, 1],
    // An ACKEPOCH whose snapshot is newer than the sender's last record.
    &[2, 1, 0x1_0000_0005, 0x2_0000_0000, 0x2_0000_0000, 0, 0],
    &[3],
    &[4, 0x1_0000_0001],
    &[6, 0x1_0000_0001, 5, 5, 0],
    &[8, 0, 0, 0],
    &[8, 1, 0x1_0000_0005, 0x2_0000_0000, 0x2_0000_0000],
    &[10, 0x1_0000_0001],
    &[11, 0x1_0000_0001],
    &[12, 1, 0],
    &[13, 0],
    &[14],
    &[15, 1, 0],
    &[16, 1],
    &[17, 1],
];

/// Encodes a forged handshake for server `to`, followed by messages that it does not expect.
pub(super) fn misplaced_messages(
    rng: &mut Rng,
    port: Port,
    to: usize,
    hosts: &[Host],
    is_bootstrapped: bool,
) -> Vec<u8> {
    // The voter state: 0 for a fresh server, 1 for a member.
    let standing = u64::from(is_bootstrapped);
    let mut bytes = handshake(rng, port, to, hosts);
    match rng.below(5) {
        0 => push_message(&mut bytes, rng.pick(&MISPLACED)),
        1 => {
            push_message(&mut bytes, &[FOLLOWER_INFO, rng.below(4), standing]);
            push_message(&mut bytes, rng.pick(&MISPLACED));
        }
        2 => push_message(&mut bytes, &[FOLLOWER_INFO, EPOCH_TOO_HIGH, standing]),
        // The accepted epoch may be later than the leader's.
        3 => push_message(&mut bytes, &[FOLLOWER_INFO, rng.range(1, 60), standing]),
        _ => {
            push_message(&mut bytes, &[FOLLOWER_INFO, 0, standing]);
            push_message(&mut bytes, &[FOLLOWER_INFO, 0, standing]);
        }
    }
    bytes
}

/// The first frame of a connection, which claims to come from a server other than `to`. It copies
/// the process of that server if that runs, because a callback would expose any other.
pub(super) fn handshake(rng: &mut Rng, port: Port, to: usize, hosts: &[Host]) -> Vec<u8> {
    let servers = hosts.len().max(2);
    let from = (to + 1 + rng.index(servers - 1)) % servers;
    let id = |index: usize| ServerId(u64::try_from(index + 1).expect("few servers"));
    let port = if port == Port::Election {
        PortKind::Election
    } else {
        PortKind::Quorum
    };
    let hello = Hello {
        sender: id(from),
        storage: 0,
        recipient: id(to),
        port,
    };
    let stated =
        |from: usize, to| Some(hosts.get(from)?.replica()?.links().handshake(id(to), port));
    let mut handshake = stated(from, to).unwrap_or_else(|| {
        // It agrees with the receiver about the members. A full list of checksums neither confirms
        // nor disputes an address.
        let mut handshake = stated(to, from).unwrap_or_else(|| Handshake::new(hello));
        handshake.process = Process::default();
        handshake.process.configured = vec![[0; 4]; 32];
        handshake
    });
    (handshake.hello, handshake.mark) = (hello, DiskMark::None);
    handshake.history.clear();
    let mut bytes = Vec::new();
    PeerFrame::Handshake(handshake).encode(&mut bytes);
    bytes
}

/// Appends a message frame that holds `numbers` as varints.
fn push_message(bytes: &mut Vec<u8>, numbers: &[u64]) {
    let mut payload = vec![2];
    for number in numbers {
        let mut left = *number;
        loop {
            let group = u8::try_from(left & 0x7f).expect("seven bits");
            left >>= 7;
            payload.push(if left == 0 { group } else { group | 0x80 });
            if left == 0 {
                break;
            }
        }
    }
    push_frame(bytes, &payload);
}

fn push_frame(bytes: &mut Vec<u8>, payload: &[u8]) {
    let from = bytes.len();
    let length = u32::try_from(payload.len()).expect("a short frame");
    bytes.extend_from_slice(&length.to_be_bytes());
    bytes.extend_from_slice(payload);
    let checksum = crc32fast::hash(&bytes[from..]);
    bytes.extend_from_slice(&checksum.to_be_bytes());
}
