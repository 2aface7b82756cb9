//! Recovers the log, and collects what its files show for the decision in `start.rs`.

use super::start::{Files, Listed, Logged, Run, Start, Voted, decide};
use super::{Loader, history};
use wal::{Evidence, Opening, Refused, SnapshotSink};
use zab_core::{ConfigRecord, History, QuorumRule};
use zk_types::{Membership, Promise, Record, RecordBody, ServerId, SnapshotMeta, mutant};

/// A loader that also tells recovery what to do with the files.
pub(super) struct Deciding<'l> {
    pub(super) loader: &'l mut dyn Loader,
    pub(super) me: ServerId,
    pub(super) listed: Listed,
    pub(super) listed_version: u64,
    pub(super) start: Start,
    /// See [`super::Store::former_members`].
    pub(super) former_members: Option<Membership>,
    /// The committed and the newest members in the log, if the server lists none and needs them.
    pub(super) unlisted_rules: Option<(Option<QuorumRule>, QuorumRule)>,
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
        let files = self.files(evidence);
        self.start = decide(files, self.listed);
        if self.listed == Listed::Nobody && files.voted == Voted::WithOthers {
            let lists = self.logged_lists(evidence.records);
            let [committed, newest] = lists.map(|it| it.as_ref().map(QuorumRule::from));
            self.unlisted_rules = newest.map(|newest| (committed, newest));
        }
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
            standing: evidence.promise.map(|promise| promise.standing),
            voted: self.voted(&history, evidence),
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

    fn voted(&self, history: &History, evidence: &Evidence<'_>) -> Voted {
        let is_refounded = |it: Promise| it.is_refounded_since(history.ballot());
        let has_left = evidence.ran_standalone || history.has_standalone_run();
        if has_left || evidence.promise.is_some_and(is_refounded) {
            return Voted::Unknown;
        }
        let lists = self.logged_lists(evidence.records);
        let mut logged_voters = lists.iter().flatten().flat_map(Membership::voters);
        if logged_voters.any(|(id, _)| id != self.me) {
            Voted::WithOthers
        } else if lists[0].is_some() {
            Voted::Unknown
        } else if history.voters().any(|id| id != self.me) {
            Voted::WithOthers
        } else if history.voters().next().is_some() {
            Voted::Alone
        } else {
            Voted::Unknown
        }
    }

    /// The members in force, and the newest ones, which may only be proposed.
    fn logged_lists(&self, log: &[Record]) -> [Option<Membership>; 2] {
        [self.committed_members(log), self.newest_members(log.iter())]
    }

    fn committed_members(&self, log: &[Record]) -> Option<Membership> {
        let committed = log.iter().map(|record| record.committed_upto).max();
        self.newest_members(log.iter().filter(|it| Some(it.zxid) <= committed))
    }

    /// A proposed list must not take the place of the configured one: the server would count only
    /// its quorums, although it may never be committed. A server that was the only voter is safe,
    /// because the others can have a leader without it only after that commit.
    fn former_members(&self, log: &[Record]) -> Option<Membership> {
        let needs_commit = self.listed.has_other_voters();
        mutant!("proposed-members-replace-the-listed", needs_commit = false);
        let members = match needs_commit {
            true => self.committed_members(log),
            false => self.newest_members(log.iter()),
        };
        members.filter(|it| self.adds_voters(it))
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
        logged.version() > self.listed_version && Listed::of(logged, self.me).has_other_voters()
    }
}
