//! Lock node names that are compatible with kazoo and Curator.
//!
//! Both use sequential children of one directory, with different markers before the sequence
//! number. Our contenders create one node of each style in a single multi, so that both libraries
//! see them.

use alloc::string::String;
use alloc::vec::Vec;
use zk_types::mutant;

/// The kind of lock. It determines a contender's node names, and which other nodes block it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Claim {
    /// The lock: kazoo's `Lock` and `Election`, Curator's `InterProcessMutex` and `LeaderSelector`.
    Lock,
    /// The leadership of Curator's `LeaderLatch`.
    Latch,
    /// The write lock of kazoo's `WriteLock` and Curator's `InterProcessReadWriteLock`.
    Write,
    /// The read lock of kazoo's `ReadLock` and Curator's `InterProcessReadWriteLock`.
    Read,
}

impl Claim {
    /// The markers that precede the sequence number in the contender's own nodes.
    pub(crate) fn markers(self) -> &'static [&'static str] {
        match self {
            Claim::Lock => &["-lock-", "__lock__"],
            Claim::Latch => &["-latch-"],
            Claim::Write => &["-__WRIT__", "__lock__"],
            Claim::Read => &["-__READ__", "__rlock__"],
        }
    }

    /// The markers of nodes that block the contender if their sequence number is lower. Every kind
    /// counts, or two programs that chose different kinds for one path would both win.
    fn blocking_markers(self) -> &'static [&'static str] {
        const ALL: [&str; 6] = [
            "-lock-",
            "__lock__",
            "-latch-",
            "-__WRIT__",
            "-__READ__",
            "__rlock__",
        ];
        let exclusive = &ALL[..4];
        match self {
            Claim::Lock | Claim::Latch | Claim::Write => {
                mutant!("writer-ignores-readers", return exclusive);
                &ALL
            }
            Claim::Read => exclusive,
        }
    }

    /// The node's sequence number, if it conflicts with this claim.
    fn number(self, name: &str) -> Option<i32> {
        let mut markers = self.blocking_markers().iter();
        markers.find_map(|marker| number_after(name, marker))
    }
}

/// The data that Curator writes to a holder's node to ask it to release the lock.
pub const REVOKE: &[u8] = b"__REVOKE__";

/// The prefix of a contender's node names. Curator sorts names that lack its marker as text, and
/// the underscore puts them after all digits.
pub(crate) fn prefix(token: &str) -> String {
    ["_c_", token].concat()
}

/// The name of the ephemeral node that shows whether a multi was applied.
pub(crate) fn marker(token: &str) -> String {
    [MARKER_PREFIX, token].concat()
}

pub(crate) fn is_marker(name: &str) -> bool {
    name.starts_with(MARKER_PREFIX)
}

const MARKER_PREFIX: &str = "_t_";

fn number_after(name: &str, marker: &str) -> Option<i32> {
    let digits = &name[name.rfind(marker)? + marker.len()..];
    digits.parse().ok().filter(|_| digits.len() >= DIGITS)
}

/// The sequence number and marker of a node with the same claim.
fn own_number(claim: Claim, name: &str) -> Option<(i32, &'static str)> {
    let mut markers = claim.markers().iter();
    markers.find_map(|marker| Some((number_after(name, marker)?, *marker)))
}

/// The contenders among a directory's children, in queue order. A contender with two nodes is
/// listed once.
pub fn contenders(claim: Claim, children: &[String]) -> Vec<&str> {
    let numbered = children.iter().filter_map(|name| {
        let (number, marker) = own_number(claim, name)?;
        let owner = name.split(marker).next().unwrap_or_default();
        Some((number, owner, &**name))
    });
    let mut numbered: Vec<(i32, &str, &str)> = numbered.collect();
    numbered.sort_unstable();
    numbered.dedup_by_key(|(_, owner, _)| *owner);
    numbered.into_iter().map(|(_, _, name)| name).collect()
}

/// The contender's own nodes with their numbers, the lowest first.
pub(crate) fn own_nodes<'a>(
    claim: Claim,
    prefix: &str,
    children: &'a [String],
) -> Vec<(i32, &'a str)> {
    // Another contender's token may begin with this one's.
    let is_suffix = |rest: &str| claim.markers().iter().any(|it| rest.starts_with(it));
    let own = (children.iter()).filter(|name| name.strip_prefix(prefix).is_some_and(is_suffix));
    let own = own.filter_map(|name| Some((own_number(claim, name)?.0, &**name)));
    let mut own: Vec<(i32, &str)> = own.collect();
    own.sort_unstable();
    own
}

/// The closest conflicting node before `number`. Sequence numbers may wrap around.
pub(crate) fn predecessor<'a>(
    claim: Claim,
    own: &[(i32, &str)],
    number: i32,
    children: &'a [String],
) -> Option<&'a str> {
    let others = children
        .iter()
        .filter(|name| own.iter().all(|(_, own)| *own != name.as_str()));
    let before = others.filter_map(|name| {
        let distance = number.wrapping_sub(claim.number(name)?);
        (distance > 0).then_some((distance, &**name))
    });
    before.min().map(|(_, name)| name)
}

/// The width of a sequence number.
const DIGITS: usize = 10;

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| String::from(*name)).collect()
    }

    #[test]
    fn contenders_of_kazoo_and_curator_are_seen_in_one_order() {
        let children = names(&[
            "4f1c__lock__0000000007",
            "_c_ab-lock-0000000005",
            "_c_me-lock-0000000008",
            "_c_me__lock__0000000009",
            "config",
        ]);
        let own = own_nodes(Claim::Lock, "_c_me", &children);
        assert_eq!(own[0].0, 8);
        let before = |number| predecessor(Claim::Lock, &own, number, &children);
        assert_eq!(before(8), Some("4f1c__lock__0000000007"));
        assert_eq!(before(7), Some("_c_ab-lock-0000000005"));
        assert_eq!(before(5), None);
        let order = contenders(Claim::Lock, &children);
        let expected = vec![
            "_c_ab-lock-0000000005",
            "4f1c__lock__0000000007",
            "_c_me-lock-0000000008",
        ];
        assert_eq!(order, expected);
    }

    #[test]
    fn every_kind_blocks_every_other_except_that_readers_share() {
        let claims = [Claim::Lock, Claim::Latch, Claim::Write, Claim::Read];
        for holder in claims {
            for marker in holder.markers() {
                let children = [["a", marker, "0000000001"].concat()];
                for claim in claims {
                    let shares = (holder, claim) == (Claim::Read, Claim::Read);
                    let blocker = predecessor(claim, &[], 3, &children);
                    assert_eq!(blocker.is_none(), shares, "{claim:?} behind {marker}");
                }
            }
        }
    }

    #[test]
    fn the_order_survives_sequence_number_wraparound() {
        let children = names(&["a__lock__2147483647", "b__lock__-2147483648"]);
        let first = predecessor(Claim::Lock, &[], i32::MIN, &children);
        assert_eq!(first, Some("a__lock__2147483647"));
    }
}
