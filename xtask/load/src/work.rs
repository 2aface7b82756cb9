//! The request mix of a load, the paths that it uses, and the encoding of its requests.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::cell::Cell;
use std::str::FromStr;
use xtask::codec::{Frame, opcode};

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Get,
    Set,
    Create,
    Delete,
    /// Ten sets in one transaction.
    Multi,
    /// `getChildren` on a znode with 100 children.
    List,
}

/// The percentage of each kind of request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mix(Vec<(Kind, u32)>);

impl FromStr for Mix {
    type Err = String;

    /// Parses text such as `get=90,set=10`.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut shares = Vec::new();
        for part in text.split(',') {
            let (name, share) = part
                .split_once('=')
                .ok_or_else(|| format!("{part:?} is no KIND=PERCENT"))?;
            let kind = match name {
                "get" => Kind::Get,
                "set" => Kind::Set,
                "create" => Kind::Create,
                "delete" => Kind::Delete,
                "multi" => Kind::Multi,
                "list" => Kind::List,
                other => return Err(format!("there is no kind {other:?}")),
            };
            let share = share
                .parse()
                .map_err(|_| format!("{share:?} is no percentage"))?;
            shares.push((kind, share));
        }
        let total: u32 = shares.iter().map(|(_, share)| share).sum();
        if total == 100 {
            Ok(Mix(shares))
        } else {
            Err(format!("the shares come to {total}, not to 100"))
        }
    }
}

impl Mix {
    /// Maps a random number in `0..100` to a request kind.
    pub(crate) fn pick(&self, mut random: u32) -> Kind {
        for (kind, share) in &self.0 {
            if random < *share {
                return *kind;
            }
            random -= share;
        }
        unreachable!("the shares sum to 100")
    }

    /// Whether a kind occurs.
    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.0
            .iter()
            .any(|(other, share)| *other == kind && *share > 0)
    }
}

/// Children of the node that is listed.
pub(crate) const CHILDREN: u32 = 100;
const SETS_PER_MULTI: u32 = 10;
pub(crate) const ROOT: &str = "/load";

/// A znode's data, without a pattern.
pub(crate) fn value(bytes: usize) -> Vec<u8> {
    let mut value = vec![0; bytes];
    ChaCha8Rng::seed_from_u64(0).fill_bytes(&mut value);
    value
}

/// The path of a znode with `value` bytes of data. The path includes that size, so that the
/// stateless floor server can recover it and loads with other sizes use other znodes.
pub(crate) fn node_path(number: u32, value: usize) -> String {
    format!("{ROOT}/v{value}n{number:09}")
}

/// Extracts the data size from a path built by [`node_path`].
pub(crate) fn data_size_of(path: &[u8]) -> Option<usize> {
    let path = std::str::from_utf8(path).ok()?;
    let (value, _) = path
        .strip_prefix(ROOT)?
        .strip_prefix("/v")?
        .split_once('n')?;
    value.parse().ok()
}

pub(crate) fn list_path() -> String {
    format!("{ROOT}/list")
}

pub(crate) fn child_path(number: u32) -> String {
    format!("{ROOT}/list/c{number:09}")
}

/// A path for a connection to create. The process id keeps it distinct from those of earlier runs.
pub(crate) fn unique_path(connection: usize, number: u64) -> String {
    let process = std::process::id();
    format!("{ROOT}/own{process:07}-{connection:05}-{number:010}")
}

/// The initial state of the random number generator.
pub(crate) const SEED: u64 = 0x9e37_79b9_7f4a_7c15;

/// A random number below `bound` (xorshift).
pub(crate) fn random_below(rng: &Cell<u64>, bound: u32) -> u32 {
    let mut random = rng.get();
    random ^= random << 13;
    random ^= random >> 7;
    random ^= random << 17;
    rng.set(random);
    u32::try_from(random % u64::from(bound)).expect("it is below the bound")
}

/// Appends a request frame to `buffer`.
pub(crate) fn write(buffer: &mut Vec<u8>, xid: i32, kind: Kind, path: &str, value: &[u8]) {
    match kind {
        Kind::Get => Frame::request(buffer, xid, opcode::GET_DATA)
            .bytes(path.as_bytes())
            .bool(false)
            .end(),
        Kind::List => Frame::request(buffer, xid, opcode::GET_CHILDREN)
            .bytes(path.as_bytes())
            .bool(false)
            .end(),
        Kind::Set => Frame::request(buffer, xid, opcode::SET_DATA)
            .bytes(path.as_bytes())
            .bytes(value)
            .int(-1)
            .end(),
        Kind::Create => Frame::request(buffer, xid, opcode::CREATE)
            .create(path, value, 0)
            .end(),
        Kind::Delete => Frame::request(buffer, xid, opcode::DELETE)
            .bytes(path.as_bytes())
            .int(-1)
            .end(),
        Kind::Multi => {
            let mut frame = Frame::request(buffer, xid, opcode::MULTI);
            for _ in 0..SETS_PER_MULTI {
                frame = frame
                    .multi_op(opcode::SET_DATA)
                    .bytes(path.as_bytes())
                    .bytes(value)
                    .int(-1);
            }
            frame.multi_done().end();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_encodes_its_data_size() {
        assert_eq!(data_size_of(node_path(7, 1_024).as_bytes()), Some(1_024));
        assert_eq!(data_size_of(b"/load/list"), None);
    }

    #[test]
    fn a_mix_must_have_known_kinds_that_sum_to_100() {
        let mix: Mix = "get=90,set=10".parse().expect("a mix");
        assert_eq!(mix.pick(0), Kind::Get);
        assert_eq!(mix.pick(99), Kind::Set);
        assert!("get=90".parse::<Mix>().is_err());
        assert!("fly=100".parse::<Mix>().is_err());
    }
}
