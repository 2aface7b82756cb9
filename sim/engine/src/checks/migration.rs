//! The oracles of a migration. The old ensemble's history enters the ledger when the first new disk holds it as a
//! snapshot: from then on the cutover is final, and the other oracles judge one history from its very beginning.

use super::{Oracles, sessions_hash};
use replica::Replica;
use sim_core::internal::{Micros, SimDisk};
use sim_oracles::ledger::State;
use sim_oracles::model::CONFIG;
use sim_oracles::violation::Violation;
use sim_script::names::{server_name, zxid_name};
use zk_types::{Bytes, Chain, ErrorCode, Record, RecordBody, Txn, TxnHeader, Zxid};

/// A transaction that the old ensemble committed.
#[derive(Clone)]
pub(super) struct OldCommit {
    record: Record,
    time: Micros,
    /// `None` at a cutover, where the new servers drop the cutover znode.
    state: Option<State>,
}

impl Oracles {
    /// The old ensemble has committed a transaction, and now has this digest and these sessions.
    pub(crate) fn old_commit(
        &mut self,
        (header, txn): (&TxnHeader, &Txn),
        (tree, sessions): (u64, impl Iterator<Item = (i64, i32)>),
        time: Micros,
    ) {
        // A request that was not its session's to make takes a zxid in Apache, but has no effect to be judged.
        let body = if let Txn::Error(ErrorCode::SessionMoved | ErrorCode::SessionExpired) = txn {
            RecordBody::Marker
        } else {
            // The payload of a record starts with 16 bytes that name its origin.
            let mut payload = vec![0; 16];
            zk_proto::encode_txn(header, txn, &mut payload);
            RecordBody::Txn(Bytes::from(&payload[..]))
        };
        let record = Record {
            zxid: header.zxid,
            committed_upto: Zxid::ZERO,
            body,
            chain: Chain::default(),
        };
        let sessions = sessions_hash(sessions);
        let state = Some(State { tree, sessions });
        self.old_history.push(OldCommit {
            record,
            time,
            state,
        });
    }

    /// The old ensemble has committed a cutover at this zxid, or with `None` has aborted the last one.
    pub(crate) fn old_cutover(&mut self, zxid: Option<Zxid>) -> Result<(), Violation> {
        if let Some((final_zxid, _)) = self.durability.imported() {
            let seen = format!(
                "the cutover znode is written again, and a new server's disk has the cutover at {}",
                zxid_name(final_zxid)
            );
            let rule = "M3 final: a cutover is aborted only if no new server has its data";
            return Err(Violation::safety(rule, seen).at(final_zxid));
        }
        if let Some(cutover) = self.old_history.last_mut().filter(|_| zxid.is_some()) {
            cutover.state = None;
        }
        self.durability.expect_cutover(zxid.map(|zxid| zxid.0));
        Ok(())
    }

    /// How many cutovers the old ensemble has committed; all but the last were aborted.
    pub(crate) fn cutovers(&self) -> usize {
        let history = self.old_history.iter();
        history.filter(|old| old.state.is_none()).count()
    }

    /// Whether a cutover is final.
    pub(crate) fn has_cut_over(&self) -> bool {
        self.durability.imported().is_some()
    }

    /// `vivarium migrate finish` reports success.
    pub(crate) fn migration_finished(&self) -> Result<(), Violation> {
        if self.has_cut_over() && self.epochs() > 0 {
            return Ok(());
        }
        let seen =
            "migrate finish succeeds, and no new server has led with the old data".to_owned();
        let rule = "M4 finished: migrate finish succeeds only when the new ensemble has a leader and the old data";
        Err(Violation::safety(rule, seen))
    }

    /// Puts the old history into the ledger, once the cutover is final.
    pub(super) fn import_old_history(&mut self) {
        let Some((zxid, chain)) = self.durability.imported() else {
            return;
        };
        if self.ledger.entries().is_empty() {
            let kept = self
                .old_history
                .iter()
                .take_while(|old| old.record.zxid.0 <= zxid);
            let kept = kept.map(|old| (old.record.clone(), old.time, old.state));
            self.ledger.import(kept, Chain(chain));
        }
    }

    /// Checks a server whose state comes from the old ensemble, and returns whether this is one.
    pub(super) fn follows_old_history(
        &mut self,
        server: usize,
        replica: &Replica,
        disk: &SimDisk,
    ) -> Result<bool, Violation> {
        if !self.migrates {
            return Ok(false);
        }
        self.durability.look_at(server, disk)?;
        self.import_old_history();
        let observed = replica.observe();
        if observed.zab.committed != Zxid::ZERO || replica.migration().is_none() {
            return shows_no_old_members(server, replica).map(|()| false);
        }
        let state = State {
            tree: observed.digest,
            sessions: sessions_hash(observed.sessions.iter().map(|(id, ms)| (id.0, ms))),
        };
        let zxid = observed.applied;
        let found = self
            .old_history
            .binary_search_by_key(&zxid, |old| old.record.zxid);
        let wrong = match found.map(|index| self.old_history[index].state) {
            Ok(Some(old)) if old != state => "with other data than the old ensemble had",
            Err(_) if zxid != Zxid::ZERO => "which the old ensemble has not committed",
            Ok(_) | Err(_) => return Ok(true),
        };
        let seen = format!(
            "{} is at {}, {wrong}",
            server_name(server),
            zxid_name(zxid.0)
        );
        let rule =
            "M1 old history: a migrating server has only states that the old ensemble committed";
        Err(Violation::safety(rule, seen).server(server).at(zxid.0))
    }
}

/// Clients that follow `/zookeeper/config` would return to the old servers.
fn shows_no_old_members(server: usize, replica: &Replica) -> Result<(), Violation> {
    let config = replica.tree().get_data(CONFIG, &[]).ok();
    let config = config.and_then(|(data, _)| data);
    if !config.is_some_and(|data| String::from_utf8_lossy(data).contains("=apache")) {
        return Ok(());
    }
    let seen = format!("{} lists the old servers in {CONFIG}", server_name(server));
    let rule = "M5 members: after the cutover no server lists the old ensemble's members";
    Err(Violation::safety(rule, seen).server(server))
}
