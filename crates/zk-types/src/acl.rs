//! Permissions, identities and ACLs.

use alloc::string::String;
use core::ops::BitOr;
use serde::{Deserialize, Serialize};

/// A set of permission bits, kept verbatim: unknown bits are inert but stored.
///
/// Source: `client-protocol.md` §8.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Perms(pub i32);

impl Perms {
    /// Read data and children.
    pub const READ: Perms = Perms(1);
    /// Set data.
    pub const WRITE: Perms = Perms(2);
    /// Create children.
    pub const CREATE: Perms = Perms(4);
    /// Delete children.
    pub const DELETE: Perms = Perms(8);
    /// Set the ACL.
    pub const ADMIN: Perms = Perms(16);
    /// All five.
    pub const ALL: Perms = Perms(31);

    /// Whether the two sets share a bit.
    pub fn intersects(self, other: Perms) -> bool {
        self.0 & other.0 != 0
    }

    /// The permissions as zkCli prints them, such as `cdrwa`.
    pub fn letters(self) -> String {
        let granted = LETTERS.iter().filter(|(_, perm)| self.intersects(*perm));
        granted.map(|(letter, _)| *letter).collect()
    }

    /// Parses zkCli's letters, in any order. Returns `None` for an unknown letter.
    pub fn from_letters(letters: &str) -> Option<Perms> {
        letters.chars().try_fold(Perms(0), |perms, wanted| {
            Some(perms | LETTERS.iter().find(|(letter, _)| *letter == wanted)?.1)
        })
    }
}

const LETTERS: [(char, Perms); 5] = [
    ('c', Perms::CREATE),
    ('d', Perms::DELETE),
    ('r', Perms::READ),
    ('w', Perms::WRITE),
    ('a', Perms::ADMIN),
];

impl BitOr for Perms {
    type Output = Perms;

    fn bitor(self, other: Perms) -> Perms {
        Perms(self.0 | other.0)
    }
}

/// One ACL entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Acl {
    /// The granted permissions.
    pub perms: Perms,
    /// How `id` is to be read: `world`, `digest`, `ip`, …
    pub scheme: String,
    /// The identity that gets them.
    pub id: String,
}

impl Acl {
    /// `world:anyone` with the given permissions.
    pub fn world(perms: Perms) -> Self {
        Acl {
            perms,
            scheme: String::from("world"),
            id: String::from("anyone"),
        }
    }

    /// The ACL that grants all permissions to anyone.
    pub fn open() -> [Acl; 1] {
        [Acl::world(Perms::ALL)]
    }
}

/// An identity of a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Identity {
    /// The authentication scheme; `super` bypasses every check.
    pub scheme: String,
    /// The identity within its scheme.
    pub id: String,
}
