//! Decides during recovery whether another server may have a copy of the log. If so, a server whose
//! files are not whole starts empty, and waits for a leader. Otherwise it refuses to start.

use super::Loader;
use core::cell::Cell;
use wal::{Disk, Recovered, RecoveryError, Refused, Repair, SnapshotSink, Wal, WalConfig};
use zab_core::ConfigRecord;
use zk_types::{Membership, Record, RecordBody, ServerId, SnapshotMeta};

/// Where there may be copies of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Copies {
    /// Nowhere: the server is standalone.
    Nowhere,
    /// On the voters that the log names: the configuration file names no other voter.
    WhereTheLogSays,
    /// On other voters.
    Elsewhere,
}

impl Copies {
    /// For the server `me`, whose configuration file lists these members.
    pub fn of(listed: &Membership, me: ServerId) -> Copies {
        if listed.is_empty() {
            Copies::Nowhere
        } else if has_another_voter(listed, me) {
            Copies::Elsewhere
        } else {
            Copies::WhereTheLogSays
        }
    }
}

/// The result of [`recover`].
pub(super) struct Found {
    pub(super) wal: Wal,
    pub(super) recovered: Recovered,
    /// See [`super::Store::former_members`].
    pub(super) former_members: Option<Membership>,
}

/// Recovers the log. Ignores `config.repair`. `listed_version` is that of the configured members.
pub(super) fn recover<D: Disk>(
    config: &WalConfig,
    (copies, listed_version): (Copies, u64),
    disk: &mut D,
    new_storage_id: u64,
    loader: &mut dyn Loader,
) -> Result<Found, RecoveryError<D::Error>> {
    let (repair, listed_version) = match copies {
        Copies::Nowhere | Copies::WhereTheLogSays => (Repair::Nobody, listed_version),
        Copies::Elsewhere => (Repair::Peers, 0),
    };
    let config = WalConfig {
        repair,
        ..config.clone()
    };
    loader.discard();
    let mut sink = VoterCheckingSink {
        loader,
        member: (copies != Copies::Nowhere).then_some(config.me),
        listed_version,
        lists_other_voters: copies == Copies::Elsewhere,
        found: Cell::new(None),
    };
    let (wal, recovered) = Wal::recover(config, disk, new_storage_id, &mut sink)?;
    // No quorum ever had a standalone run's writes, so only an operator may give them up.
    let history = super::history::decode(wal.recovered_history());
    if wal.defect().is_some() && history.has_standalone_writes() {
        let findings = recovered.findings;
        return Err(RecoveryError::Damaged { findings });
    }
    Ok(Found {
        former_members: sink.found.take().filter(|_| wal.defect().is_some()),
        wal,
        recovered,
    })
}

/// A loader that also looks for other voters in the log.
struct VoterCheckingSink<'l> {
    loader: &'l mut dyn Loader,
    /// This server, unless it is standalone.
    member: Option<ServerId>,
    /// The version of a configuration file that names no other voter.
    listed_version: u64,
    lists_other_voters: bool,
    /// The newest members that were read, if they include another voter.
    found: Cell<Option<Membership>>,
}

impl SnapshotSink for VoterCheckingSink<'_> {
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

    fn shares_history(&self) -> bool {
        self.member.is_some()
    }

    fn has_other_voters(&self, log: &[Record]) -> bool {
        let mut newest = self.loader.members().cloned().unwrap_or_default();
        // A proposed list must not take the place of the configured one: the server would count
        // its quorums alone, although it may never be committed. A server that was the only voter
        // is safe, because the others can have a leader without it only after that commit.
        let committed = log.iter().map(|record| record.committed_upto).max();
        let needs_commit = self.lists_other_voters;
        zk_types::mutant!("proposed-members-replace-the-listed", needs_commit = false);
        for record in log
            .iter()
            .filter(|it| !needs_commit || Some(it.zxid) <= committed)
        {
            keep_newer_members(&mut newest, record);
        }
        // What can be read may be outdated:
        // 1. A becomes the only voter of {A, B}, and its config file says so.
        // 2. Its newest records cannot be read, and the others still name B.
        // 3. A starts empty to wait for B, finds itself alone in its file, and leads.
        let has_others = newest.version() > self.listed_version
            && self.member.is_some_and(|me| has_another_voter(&newest, me));
        self.found.set(has_others.then_some(newest));
        has_others
    }
}

/// Keeps the members that a record names, if they are newer.
fn keep_newer_members(newest: &mut Membership, record: &Record) {
    if let RecordBody::Config(body) = &record.body
        && let Some(ConfigRecord { members, .. }) = ConfigRecord::decode(body)
        && members.version() > newest.version()
    {
        *newest = members;
    }
}

fn has_another_voter(members: &Membership, me: ServerId) -> bool {
    members.voters().any(|(id, _)| id != me)
}
