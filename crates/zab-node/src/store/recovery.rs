//! Recovers the log, and collects what its files show for the decision in `start.rs`.

use super::start::{Files, Listed, Logged, Run, Start, decide};
use super::{Loader, history};
use wal::{Evidence, Opening, Refused, SnapshotSink};
use zab_core::ConfigRecord;
use zk_types::{Membership, Record, RecordBody, ServerId, SnapshotMeta, mutant};

/// A loader that also tells recovery what to do with the files.
pub(super) struct Deciding<'l> {
    pub(super) loader: &'l mut dyn Loader,
    pub(super) me: ServerId,
    pub(super) listed: Listed,
    pub(super) listed_version: u64,
    pub(super) start: Start,
    /// See [`super::Store::former_members`].
    pub(super) former_members: Option<Membership>,
}

impl SnapshotSink for Deciding<'_> {
    fn begin(&mut self, meta: &SnapshotMeta) {
        self.loader.begin(meta);
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.loader.body(bytes)
    }

    fn end(&mut self) -> Result<(), Refused> {
        self.loader.end()
    }

    fn discard(&mut self) {
        self.loader.discard();
    }

    fn opening(&mut self, evidence: &Evidence<'_>) -> Option<Opening> {
        self.start = decide(self.files(evidence), self.listed);
        Some(if self.start == Start::Refused {
            Opening::Refused
        } else if self.start == Start::WithoutFiles {
            self.former_members = self.former_members(evidence.records);
            Opening::Empty
        } else {
            Opening::Files
        })
    }
}

impl Deciding<'_> {
    fn files(&self, evidence: &Evidence<'_>) -> Files {
        let history = history::decode(evidence.history);
        Files {
            loss: evidence.loss,
            standing: evidence.standing,
            ran_standalone: evidence.ran_standalone,
            run: match history.has_standalone_run() {
                false => Run::None,
                true if history.has_standalone_writes() => Run::WithWrites,
                true => Run::WithoutWrites,
            },
            lacks_an_epoch: !history.has_standalone_run()
                && history.last_epoch() > evidence.last_epoch,
            logged: match self.newest_members(evidence.records.iter()) {
                None => Logged::Nobody,
                Some(members) if self.adds_voters(&members) => Logged::OtherVoters,
                Some(_) => Logged::NoOtherVoter,
            },
        }
    }

    /// A proposed list must not take the place of the configured one: the server would count only
    /// its quorums, although it may never be committed. A server that was the only voter is safe,
    /// because the others can have a leader without it only after that commit.
    fn former_members(&self, log: &[Record]) -> Option<Membership> {
        let committed = log.iter().map(|record| record.committed_upto).max();
        let needs_commit = self.listed == Listed::OtherVoters;
        mutant!("proposed-members-replace-the-listed", needs_commit = false);
        let records = log
            .iter()
            .filter(|it| !needs_commit || Some(it.zxid) <= committed);
        self.newest_members(records)
            .filter(|it| self.adds_voters(it))
    }

    fn newest_members<'r>(&self, log: impl Iterator<Item = &'r Record>) -> Option<Membership> {
        let members_in = |record: &Record| {
            let RecordBody::Config(body) = &record.body else {
                return None;
            };
            Some(ConfigRecord::decode(body)?.members)
        };
        let lists = log
            .filter_map(members_in)
            .chain(self.loader.members().cloned());
        lists.max_by_key(Membership::version)
    }

    /// What can be read may be outdated:
    ///
    /// 1. A becomes the only voter of {A, B}, and its config file says so.
    /// 2. Its newest records cannot be read, and the others still name B.
    /// 3. A starts empty, and waits for B, which has no copy.
    fn adds_voters(&self, logged: &Membership) -> bool {
        logged.version() > self.listed_version && Listed::of(logged, self.me) == Listed::OtherVoters
    }
}
