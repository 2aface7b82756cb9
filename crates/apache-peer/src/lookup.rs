//! Finds one znode's version in what a leader sends. Everything else is dropped as it arrives, so
//! a server that has a tree of its own needs no memory for a second one.

use crate::loading::Progress;
use crate::observer::Fault;
use apache_files::{Part, Parts};
use zk_types::Txn;

#[derive(Clone, Debug)]
pub(crate) struct Lookup {
    path: &'static str,
    parts: Parts,
    /// `None` while the znode does not exist.
    pub(crate) version: Option<i32>,
}

impl Lookup {
    pub(crate) fn new(path: &'static str) -> Lookup {
        Lookup {
            path,
            parts: Parts::default(),
            version: None,
        }
    }

    pub(crate) fn start_over(&mut self) {
        *self = Lookup::new(self.path);
    }

    /// Consumes the complete snapshot parts at the start of `bytes`.
    pub(crate) fn consume(&mut self, bytes: &mut &[u8]) -> Result<Progress, Fault> {
        while let Some(part) = self.parts.next(bytes)? {
            match part {
                Part::Node(node) if *node.path == *self.path => {
                    self.version = Some(node.stat.version);
                }
                Part::End => return Ok(Progress::Complete),
                Part::Session(..) | Part::AccessList(..) | Part::Node(_) | _ => {}
            }
        }
        Ok(Progress::Incomplete)
    }

    /// A transaction states its result, so it does no harm if the snapshot already reflects it.
    pub(crate) fn replay(&mut self, txn: &Txn) {
        // Apache logs a multi that has failed, too.
        let has_failed = |parts: &[Txn]| parts.iter().any(|part| matches!(part, Txn::Error(_)));
        match txn {
            Txn::Multi(parts) if !has_failed(parts) => {
                parts.iter().for_each(|part| self.replay(part));
            }
            Txn::Create(create) if *create.path == *self.path => self.version = Some(0),
            Txn::SetData { path, version, .. } if **path == *self.path => {
                self.version = Some(*version);
            }
            Txn::Delete { path } if **path == *self.path => self.version = None,
            Txn::Create(_)
            | Txn::SetData { .. }
            | Txn::Delete { .. }
            | Txn::SetAcl { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::DeleteContainer { .. }
            | Txn::Check { .. }
            | Txn::Multi(_)
            | Txn::Error(_)
            | Txn::Keeper(_) => {}
        }
    }
}
