//! Every kind of request and znode, on one or two paths and their children. So nearly every request
//! depends on a write that is still pending, whether a client's or the leader's own.

use super::Draw;
use super::failing::single_request;
use super::patterns::delete;
use client_core::{ClientRequest, CreateMode, MultiOp};
use zk_types::{Acl, Perms};

impl Draw<'_> {
    pub(super) fn contention(&mut self) -> Vec<ClientRequest> {
        if self.rng.percent(15) {
            return self.dependent_writes();
        }
        let count = self.rng.range(1, 3);
        (0..count).map(|_| self.contended_request()).collect()
    }

    /// A znode's first writes, of which each expects the version that the one before leaves.
    fn dependent_writes(&mut self) -> Vec<ClientRequest> {
        let (path, mode) = (self.contended_path(), self.contended_mode());
        let create = ClientRequest::Create(self.node(path.clone(), mode));
        let set = |version| ClientRequest::SetData {
            path: path.clone(),
            data: self.data(),
            version: Some(version),
        };
        [[delete(&path, None), create], [0, 1].map(set)].concat()
    }

    fn contended_request(&mut self) -> ClientRequest {
        match self.rng.below(40) {
            0..26 => single_request(self.contended_part()),
            26..33 => {
                let parts = self.rng.range(2, 3);
                ClientRequest::Multi((0..parts).map(|_| self.contended_part()).collect())
            }
            33..37 => ClientRequest::SetAcl {
                path: self.contended_path(),
                acl: self.contended_acl(40),
                version: self.early_version(),
            },
            37 => {
                let path = self.top_level_path();
                self.quota_of(&path)
            }
            _ => self.watch(),
        }
    }

    fn contended_part(&mut self) -> MultiOp {
        let path = self.contended_path();
        let version = match self.rng.below(4) {
            0 => self.known.version(&path),
            _ => self.early_version(),
        };
        match self.rng.below(12) {
            0 => MultiOp::Check { path, version },
            1..4 => MultiOp::Delete { path, version },
            4..7 => MultiOp::SetData {
                path,
                data: self.data(),
                version,
            },
            _ => {
                let mode = self.contended_mode();
                let mut create = self.node(path, mode);
                create.acl = self.contended_acl(10);
                MultiOp::Create(create)
            }
        }
    }

    fn contended_path(&mut self) -> String {
        self.top_level_path() + self.rng.pick(&["", "", "", "/c0", "/c0"])
    }

    /// Sequential znodes are rare: no request deletes them, so they keep their parent alive.
    fn contended_mode(&mut self) -> CreateMode {
        let ttl_ms = self.rng.log_uniform(1, 1_000).cast_signed();
        match self.rng.below(60) {
            0 => CreateMode::PersistentSequential,
            1 => CreateMode::TtlSequential(ttl_ms),
            2..6 => CreateMode::EphemeralSequential,
            6..24 => CreateMode::Ephemeral,
            24..38 => CreateMode::Container,
            38..52 => CreateMode::Ttl(ttl_ms),
            _ => CreateMode::Persistent,
        }
    }

    /// These znodes are short-lived, so a guess is often right, even about a pending write.
    fn early_version(&mut self) -> Option<i32> {
        self.rng
            .pick(&[None, None, None, Some(0), Some(0), Some(1)])
    }

    /// Everybody keeps the right to change the ACL.
    fn contended_acl(&mut self, restricted_percent: u32) -> Vec<Acl> {
        let mut perms = Perms::ADMIN;
        let is_open = !self.rng.percent(restricted_percent);
        for right in [Perms::READ, Perms::WRITE, Perms::CREATE, Perms::DELETE] {
            if is_open || self.rng.percent(60) {
                perms = perms | right;
            }
        }
        vec![Acl::world(perms)]
    }
}
