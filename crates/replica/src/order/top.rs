//! Serves the load report for `vivarium top` from a virtual znode, which is not in the tree. Only
//! the super user may read it.

use super::reads::keeper::VirtualNode;
use super::{Effect, Order};
use crate::api::ConnId;
use crate::request::AfterAnswer;
use alloc::vec::Vec;
use zk_proto::{Xid, reply};
use zk_types::{ErrorCode, Identity, Zxid};

impl Order {
    pub(crate) fn set_top(&mut self, data: Vec<u8>) {
        self.top = VirtualNode(data.into());
    }

    #[cold]
    pub(super) fn read_top(
        &mut self,
        conn: ConnId,
        xid: Xid,
        identities: &[Identity],
        applied: Zxid,
    ) -> AfterAnswer {
        let out = &mut self.pipelines.expect_mut(conn).out;
        let before = out.len();
        let is_super = identities.iter().any(|one| one.scheme == "super");
        zk_types::mutant!("anybody-reads-top", is_super = true);
        if is_super {
            reply::data(out, xid, applied, Some(&*self.top.0), &self.top.stat());
            self.effects.push_back(Effect::TopRead);
        } else {
            reply::error(out, xid, applied, ErrorCode::NoAuth);
        }
        self.pipelines.buffered += out.len() - before;
        AfterAnswer::KeepOpen
    }
}
