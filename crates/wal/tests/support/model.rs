//! The reference model. After a crash, the log must reflect a prefix of the requests that includes
//! all *settled* (acknowledged) ones. The same holds for *promises*, which are writes of the
//! accepted epoch.

use wal::{Finding, Recovered, Refused, Repair, SnapshotSink, Wal};
use zk_types::{
    Bytes, Chain, Epoch, EpochSegments, Promise, Record, RecordBody, SnapshotMeta, Standing, Zxid,
};

/// A history, and the snapshot it was installed from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    pub(crate) base: SnapshotMeta,
    pub(crate) records: Vec<Record>,
}

impl State {
    pub(crate) fn empty() -> Self {
        let base = SnapshotMeta {
            zxid: Zxid::ZERO,
            chain: Chain::default(),
            segments: EpochSegments::new(),
        };
        State {
            base,
            records: Vec::new(),
        }
    }

    pub(crate) fn tail(&self) -> (Zxid, Chain) {
        let last = self
            .records
            .last()
            .map(|record| (record.zxid, record.chain));
        last.unwrap_or((self.base.zxid, self.base.chain))
    }

    /// The metadata of a snapshot at `zxid`, if the history contains that record.
    pub(crate) fn meta_at(&self, zxid: Zxid) -> Option<SnapshotMeta> {
        let mut meta = self.base.clone();
        for record in &self.records {
            if meta.zxid < zxid {
                meta.segments.push(record.zxid);
                (meta.zxid, meta.chain) = (record.zxid, record.chain);
            }
        }
        (meta.zxid == zxid).then_some(meta)
    }

    pub(crate) fn next(&self, epoch: Epoch, body: RecordBody) -> Record {
        let (zxid, chain) = self.tail();
        let next = if epoch > zxid.epoch() {
            Zxid::marker(epoch)
        } else {
            zxid.successor().unwrap()
        };
        Record::new(chain, next, zxid, body)
    }

    pub(crate) fn truncate(&mut self, to: Zxid) {
        self.records.retain(|record| record.zxid <= to);
        assert_eq!(self.tail().0, to);
    }

    /// Whether recovery found exactly this.
    pub(crate) fn matches(&self, recovered: &Recovered) -> bool {
        let base = recovered.base.as_ref().map(|(_, meta)| meta.clone());
        let base = base.unwrap_or_else(|| State::empty().base);
        let after: Vec<&Record> = self
            .records
            .iter()
            .filter(|record| record.zxid > base.zxid)
            .collect();
        // A snapshot may have been written without its epochs.
        let is_base = |meta: SnapshotMeta| {
            meta == base || meta.chain == base.chain && base.segments.lasts().is_empty()
        };
        self.meta_at(base.zxid).is_some_and(is_base)
            && after == recovered.records.iter().collect::<Vec<_>>()
    }
}

/// The requests of a log, and the settled ones among them.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    /// The state after each operation, in order.
    pub(crate) states: Vec<State>,
    /// The index in `states` of the last settled request.
    pub(crate) settled: usize,
    pub(crate) promises: Vec<Promise>,
    pub(crate) promise_settled: usize,
    /// The values of `write_history`.
    pub(crate) histories: Vec<Vec<u8>>,
    history_settled: usize,
    /// The newest snapshot that was settled.
    pub(crate) snapshot: Option<Zxid>,
    /// The index in `states` of the latest install.
    pub(crate) last_install: usize,
    /// Whether files that are not whole have yet to be replaced.
    pub(crate) is_not_whole: bool,
    repair: Repair,
}

impl Model {
    pub(crate) fn new(state: State, promise: Promise, wal: &Wal, repair: Repair) -> Self {
        Model {
            states: vec![state],
            settled: 0,
            promises: vec![promise],
            promise_settled: 0,
            histories: vec![wal.recovered_history().to_vec()],
            history_settled: 0,
            snapshot: None,
            last_install: 0,
            is_not_whole: wal.defect().is_some(),
            repair,
        }
    }

    /// The indexes of the last state, promise and history.
    pub(crate) fn latest(&self) -> (usize, usize, usize) {
        let (states, promises) = (self.states.len(), self.promises.len());
        (states - 1, promises - 1, self.histories.len() - 1)
    }

    pub(crate) fn settle(&mut self, indexes: (usize, usize, usize)) {
        (self.settled, self.promise_settled, self.history_settled) = indexes;
    }

    pub(crate) fn assert_history(&self, recovered: &Wal) {
        let mut possible = self.histories[self.history_settled..].iter();
        let is_possible = possible.any(|it| it == recovered.recovered_history());
        assert!(is_possible || self.is_not_whole, "the history is wrong");
    }

    /// The log may have raised a promise to one of its epochs.
    fn accepts_promise(&self, found: Promise) -> bool {
        let is_logged = |state: &State| state.tail().0.epoch() == found.accepted;
        let is_logged = self.states.iter().any(is_logged);
        // Without peers, recovery does that, but leaves the file as it is.
        let may_fall = self.repair == Repair::Nobody && self.promise_settled == 0;
        let mut possible = self.promises[self.promise_settled..].iter();
        possible.any(|it| {
            it.standing == found.standing
                && (it.accepted == found.accepted || it.accepted < found.accepted && is_logged)
        }) || may_fall && found.accepted < self.promises[0].accepted
    }

    pub(crate) fn last(&self) -> &State {
        self.states.last().unwrap()
    }

    /// Checks that recovery found one of the possible states.
    pub(crate) fn accepts(&self, recovered: &Recovered, sink: &Sink) -> Result<State, String> {
        if self.is_not_whole && recovered.is_empty() {
            return Ok(State::empty());
        }
        let possible = &self.states[self.settled..];
        let Some(state) = possible.iter().find(|state| state.matches(recovered)) else {
            let tails: Vec<_> = possible.iter().map(State::tail).collect();
            let found = super::harness::summary(recovered);
            let findings = &recovered.findings;
            return Err(format!(
                "found {found} {findings:?}, but possible are {tails:?}"
            ));
        };
        if !self.accepts_promise(recovered.promise) {
            return Err(format!("{:?}, but {:?}", recovered.promise, self.promises));
        }
        let base = recovered.base.as_ref().map(|(_, meta)| meta);
        let zxid = base.map(|meta| meta.zxid);
        let may_be_installed = self.last_install > self.settled
            && possible[1..].iter().any(|it| Some(it.base.zxid) == zxid);
        if zxid < self.snapshot && !may_be_installed {
            return Err(format!(
                "the base is {base:?}, but {:?} was taken",
                self.snapshot
            ));
        }
        if sink.contents() != base.map(body_of) {
            return Err("the contents of the snapshot are wrong".into());
        }
        for finding in &recovered.findings {
            match finding {
                Finding::TornTail { .. }
                | Finding::CopyRepaired { .. }
                | Finding::StrayRemoved { .. } => {}
                Finding::PromiseLost if self.repair == Repair::Nobody => {}
                Finding::Damage { .. }
                | Finding::DamageBelowBase { .. }
                | Finding::Gap { .. }
                | Finding::Missing { .. }
                | Finding::SnapshotInvalid { .. }
                | Finding::PromiseLost
                | Finding::ManifestLost => return Err(format!("unexpected finding: {finding}")),
            }
        }
        Ok(state.clone())
    }
}

/// The body that the tests give to a snapshot.
pub(crate) fn body_of(meta: &SnapshotMeta) -> Vec<u8> {
    let length = 40 + usize::try_from(meta.zxid.counter() % 7).unwrap() * 90;
    (0..length)
        .map(|at| (meta.chain.0 >> (at % 8 * 8)) as u8 ^ at as u8)
        .collect()
}

#[derive(Debug, Default)]
pub(crate) struct Sink {
    meta: Option<SnapshotMeta>,
    body: Vec<u8>,
    ended: bool,
}

impl Sink {
    pub(crate) fn contents(&self) -> Option<Vec<u8>> {
        self.ended.then(|| self.body.clone())
    }
}

impl SnapshotSink for Sink {
    fn begin(&mut self, meta: &SnapshotMeta) {
        *self = Sink {
            meta: Some(meta.clone()),
            ..Sink::default()
        };
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.body.extend_from_slice(bytes);
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        self.ended = true;
        Ok(())
    }

    fn discard(&mut self) {
        *self = Sink::default();
    }
}

pub(crate) fn member(epoch: u32) -> Promise {
    Promise {
        accepted: Epoch(epoch),
        standing: Standing::Member,
    }
}

pub(crate) fn txn(length: usize, fill: u8) -> RecordBody {
    RecordBody::Txn(Bytes::from(vec![fill; length]))
}
