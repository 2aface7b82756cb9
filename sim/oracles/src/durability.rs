//! Disks, held against what was committed: what a quorum does not hold may not be committed, and
//! whoever could be elected must hold everything that was.

mod commits;
mod leaning;
mod logs;
mod promises;
mod set_aside;
mod standing;
#[cfg(test)]
mod tests;

pub use self::commits::Commit;
use self::commits::Commits;
use self::logs::{LogRules, excuse_log_rules};
use crate::chains::Chains;
use crate::collections::SortedSet;
use crate::evidence::DurableDisk;
use crate::image::{DurablePromise, DurableStanding, Image, Mark, is_snapshot};
use crate::peers::Holding;
use crate::quorum_model::{QuorumModel, QuorumRule, Servers, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::names::{server_name, zxid_name};
use wal::{File, Finding};
use zab_core::Summary;
use zk_types::{Standing, Zxid};

pub(crate) const DAMAGED: &str = "because a fault has damaged this server's disk";

/// The durable contents of the disks, and the servers' earlier promises.
#[derive(Clone, Debug)]
pub struct Durability {
    images: Vec<Image>,
    /// Who decides.
    pub quorums: QuorumModel,
    /// Servers whose disks their operator marked as new.
    marked: Servers,
    /// By server: the id of the storage, and the highest promised epoch.
    promised: Vec<(Option<u64>, u32)>,
    /// Servers that lost their disk and do not count again yet: a leader may still count their earlier
    /// acknowledgements.
    lost: Vec<bool>,
    /// By server: the corrupt files that still exist.
    corrupt: Vec<SortedSet<File>>,
    /// By server: a record whose loss recovery must notice, because a later record states that it was durable. `None`
    /// if nothing corrupted, or too much.
    provable: Vec<Option<u64>>,
    /// By server: whether its disk was harmed or lied where no file shows it.
    harm: Vec<Harm>,
    /// Servers that lost their promise while they were down.
    forgot: Vec<bool>,
    /// Stopped servers with the disk of another server.
    exchanged: Vec<bool>,
    /// By server: the contents of the disk before the start.
    shown: Vec<Option<Shown>>,
    /// By server: the version of the disk, and the last record in memory, that were compared last.
    compared: Vec<(u64, Zxid)>,
    /// By server: the last record that its log has stated to be committed since the start. The record that stated it may
    /// be cut.
    stated: Vec<u64>,
    /// By server: the changes that the log may and may not make next.
    logs: Vec<LogRules>,
    /// What every zxid stands for.
    pub chains: Chains,
    commits: Commits,
    /// Servers that are not in recovery. Recovery may make the rest of a batch durable, long after its beginning.
    recovered: Servers,
    /// Servers that have diverged: until their logs are empty, and until they have a leader's history.
    emptying: Servers,
    refilling: Servers,
    /// Whether servers apply committed records before their own disks have them.
    pub applies_ahead: bool,
}

/// Harm that lasts until a server was brought up again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Harm {
    None,
    /// It did not start since.
    Hidden,
    /// It started since, and has not served yet.
    Started,
}

/// What recovery has to come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shown {
    last: Mark,
    promise: DurablePromise,
}

impl Durability {
    pub fn new(servers: usize, listed: QuorumRule) -> Self {
        Durability {
            images: vec![Image::default(); servers],
            quorums: QuorumModel::new(servers, listed),
            marked: 0,
            promised: vec![(None, 0); servers],
            lost: vec![false; servers],
            corrupt: vec![SortedSet::new(); servers],
            provable: vec![None; servers],
            harm: vec![Harm::None; servers],
            forgot: vec![false; servers],
            exchanged: vec![false; servers],
            shown: vec![None; servers],
            compared: vec![(0, Zxid::ZERO); servers],
            stated: vec![0; servers],
            logs: vec![LogRules::default(); servers],
            chains: Chains::default(),
            commits: Commits::default(),
            recovered: 0,
            emptying: 0,
            refilling: 0,
            applies_ahead: false,
        }
    }

    /// The operator marks the disk of a server as new.
    pub fn marked(&mut self, server: usize) {
        self.marked |= bit(server);
    }

    /// A server lost its disk: nothing that it promised counts.
    pub fn lost(&mut self, server: usize) {
        self.marked &= !bit(server);
        self.promised[server] = (None, 0);
        self.forgot[server] = false;
        self.lost[server] = true;
        self.logs[server] = LogRules::unknown();
        self.harm[server] = Harm::None;
        self.provable[server] = None;
    }

    /// A server that is down lost its promise. It promises nothing that counts until all others
    /// follow a leader; by then none of them is bound to a later epoch, so it need not be either.
    pub fn forgot(&mut self, server: usize) {
        self.promised[server].1 = 0;
        self.forgot[server] = true;
        self.lost[server] = true;
        self.logs[server] = LogRules::unknown();
    }

    /// Whether a server lost its promise while it was down.
    pub fn has_forgotten(&self, server: usize) -> bool {
        self.forgot[server]
    }

    /// A bit of a file of a server flipped: the durable contents of the disk are uncertain while the file exists.
    pub fn corrupted(&mut self, server: usize, file: &File) {
        self.demand(server, file.name.starts_with("log."));
        self.corrupt[server].insert(file.clone());
        self.logs[server] = LogRules::unknown();
    }

    /// A disk was harmed in a way that no file shows for long. What later records prove has to be
    /// missed if `is_provable`.
    pub fn harmed(&mut self, server: usize, is_provable: bool) {
        self.demand(server, is_provable);
        self.harm[server] = Harm::Hidden;
        self.logs[server] = LogRules::unknown();
    }

    /// Two stopped servers exchanged their disks, and the knowledge of the disks is exchanged too.
    pub fn exchanged(&mut self, one: usize, other: usize) {
        for server in [one, other] {
            self.exchanged[server] = !self.exchanged[server];
        }
        self.images.swap(one, other);
        self.promised.swap(one, other);
        self.lost.swap(one, other);
        self.corrupt.swap(one, other);
        self.provable.swap(one, other);
        self.harm.swap(one, other);
        self.forgot.swap(one, other);
        self.logs.swap(one, other);
        self.compared.swap(one, other);
    }

    fn demand(&mut self, server: usize, is_provable: bool) {
        let is_first = !self.is_corrupt(server);
        let proven = self.images[server].proven();
        self.provable[server] = (is_first && is_provable).then_some(proven);
    }

    /// A server serves: its recovery has repaired any harm that its disk had at the start.
    pub fn serves(&mut self, server: usize) {
        if self.harm[server] == Harm::Started {
            self.harm[server] = Harm::None;
        }
    }

    /// A server is about to start from its disk; `looks` is the disk as the server will see it, with
    /// what is written and not yet durable.
    pub fn before_start<D: DurableDisk>(
        &mut self,
        server: usize,
        disk: &D,
        looks: &D,
    ) -> Result<(), Violation> {
        self.began(server, 0);
        self.recovered &= !bit(server);
        self.emptying &= !bit(server);
        self.stated[server] = 0;
        self.look_at(server, disk)?;
        let mut image = Image::default();
        let _change = image.refresh(looks);
        let is_sound = !self.lost[server] && !self.is_corrupt(server);
        self.shown[server] = image.promise.filter(|_| is_sound).map(|promise| Shown {
            last: image.last_mark(),
            promise,
        });
        Ok(())
    }

    /// A server has recovered. Where no disk was harmed, recovery finds no damage and exactly what
    /// the disk showed; wherever it stands now, the disk knows for certain.
    pub fn recovered(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
        now: &Summary,
        findings: &[Finding],
    ) -> Result<(), Violation> {
        self.look_at(server, disk)?;
        self.began(server, now.delivered.0);
        self.recovered |= bit(server);
        let name = server_name(server);
        if std::mem::take(&mut self.forgot[server]) {
            self.check_amnesia_detected(server, now)?;
        }
        if self.harm[server] == Harm::Hidden {
            self.harm[server] = Harm::Started;
        }
        if self.is_corrupt(server) {
            Rule::CrashRecovery.excused(DAMAGED);
            return self.corruption_was_reported(server, now);
        }
        Rule::NoStaleRecords.checked();
        if let Some(zxid) = self.images[server].remains(disk) {
            let seen = format!(
                "{name} starts with {:?} as its last record and leaves {} behind it",
                now.last,
                zxid_name(zxid)
            );
            return Err(Rule::NoStaleRecords.violated(seen).server(server).at(zxid));
        }
        // A server alone asks its disk for a promise in the step in which it starts.
        if now.settled {
            self.agrees(server, now)?;
        }
        let Some(shown) = self.shown[server] else {
            return Ok(());
        };
        Rule::CrashRecovery.checked();
        Rule::LogDurability.checked();
        for finding in findings {
            match finding {
                Finding::TornTail { .. }
                | Finding::CopyRepaired { .. }
                | Finding::StrayRemoved { .. } => {}
                Finding::Damage { .. }
                | Finding::DamageBelowBase { .. }
                | Finding::Missing { .. }
                | Finding::SnapshotInvalid { .. }
                | Finding::PromiseLost
                | Finding::ManifestLost => {
                    let rule = Rule::CrashRecovery;
                    let seen = format!("{name} found: {finding}");
                    return Err(rule.violated(seen).server(server));
                }
            }
        }
        let promise_is_shown = shown.promise == promise_of(now) || !now.settled;
        if (now.last.0, now.last_chain.0) != shown.last || !promise_is_shown {
            let seen = format!(
                "{name} recovered {:?} and {}, and its disk showed {} and {}",
                now.last,
                promise_of(now),
                zxid_name(shown.last.0),
                shown.promise
            );
            return Err(Rule::LogDurability
                .violated(seen)
                .server(server)
                .at(now.last.0)
                .at(shown.last.0));
        }
        Ok(())
    }

    fn check_amnesia_detected(&self, server: usize, now: &Summary) -> Result<(), Violation> {
        if self.is_lone_voter(server) {
            Rule::AmnesiaDetected
                .excused("because no other server relies on the only voter's promise");
            return Ok(());
        }
        Rule::AmnesiaDetected.checked();
        if now.standing == Standing::Amnesiac {
            return Ok(());
        }
        let seen = format!(
            "{} lost its promise, and starts as {}",
            server_name(server),
            promise_of(now).standing
        );
        Err(Rule::AmnesiaDetected.violated(seen).server(server))
    }

    /// Rot in a record that a later one proves durable is no torn write.
    fn corruption_was_reported(&mut self, server: usize, now: &Summary) -> Result<(), Violation> {
        let Some(provable) = self.provable[server].filter(|provable| now.last.0 < *provable) else {
            return Ok(());
        };
        match now.standing {
            Standing::Damaged | Standing::Amnesiac => {
                Rule::CorruptionDetected.checked();
                Ok(())
            }
            Standing::Fresh | Standing::Member => {
                let seen = format!(
                    "{} recovered {:?} as {}, and {} had been durable",
                    server_name(server),
                    now.last,
                    promise_of(now).standing,
                    zxid_name(provable)
                );
                Err(Rule::CorruptionDetected
                    .violated(seen)
                    .server(server)
                    .at(provable))
            }
        }
    }

    /// A server took a step, and may have changed its disk. The server's picture of its disk must be right.
    pub fn stepped(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
        now: &Summary,
        applied: u64,
    ) -> Result<(), Violation> {
        self.look_at(server, disk)?;
        self.stated[server] = self.stated[server].max(self.images[server].committed());
        if self.is_corrupt(server) || self.emptying & bit(server) != 0 {
            for rule in [Rule::CommitPoint, Rule::DiskAgreement] {
                rule.excused("because this server's disk is damaged, or being emptied");
            }
            return Ok(());
        }
        self.applied_is_durable(server, now, applied)?;
        // With an empty log it keeps the members that it knew.
        if self.refilling & bit(server) == 0 {
            self.members_are_those_of_the_log(server, now)?;
        }
        let compared = (disk.durable_version(), now.last);
        if !now.settled || self.compared[server] == compared {
            return Ok(());
        }
        self.compared[server] = compared;
        self.agrees(server, now)
    }

    /// A server without pending disk operations knows the durable contents of its disk.
    fn agrees(&self, server: usize, now: &Summary) -> Result<(), Violation> {
        let image = &self.images[server];
        let last = image.last_mark();
        Rule::DiskAgreement.checked();
        let agree = (now.last.0, now.last_chain.0) == last
            && image.promise == Some(promise_of(now))
            && image.promise_is_whole;
        if agree {
            return Ok(());
        }
        let seen = format!(
            "{} relies on {:?} and {}, and its disk holds {} and {}{}",
            server_name(server),
            now.last,
            promise_of(now),
            zxid_name(last.0),
            image
                .promise
                .map_or("no promise".to_owned(), |promise| promise.to_string()),
            if image.promise_is_whole {
                ""
            } else {
                " in one copy"
            }
        );
        Err(Rule::DiskAgreement
            .violated(seen)
            .server(server)
            .at(now.last.0)
            .at(last.0))
    }

    #[cfg(test)]
    pub fn image_mut(&mut self, server: usize) -> &mut Image {
        &mut self.images[server]
    }

    /// Whether a disk was lost, rots or belongs to another server, so that the disk may show less than its server had
    /// acknowledged.
    pub fn is_excused(&self, server: usize) -> bool {
        self.lost[server] || self.is_corrupt(server) || self.exchanged[server]
    }

    /// What a server's disk held when it was last looked at.
    pub fn holding(&self, server: usize) -> Holding<'_> {
        Holding {
            image: &self.images[server],
            is_corrupt: self.is_corrupt(server),
        }
    }

    /// Whether a disk held rot when it was last looked at.
    pub fn is_corrupt(&self, server: usize) -> bool {
        !self.corrupt[server].is_empty() || self.harm[server] != Harm::None
    }

    /// Whether the disk states that its server was part of an ensemble.
    pub fn remembers(&self, server: usize) -> bool {
        self.images[server]
            .promise
            .is_some_and(|promise| promise.standing != DurableStanding::Fresh)
    }

    /// Whether the disk states the loss of acknowledged records.
    fn is_damaged(&self, server: usize) -> bool {
        self.images[server]
            .promise
            .is_some_and(|promise| promise.standing == DurableStanding::Damaged)
    }

    /// Whether the disk states that its server remembers its promises.
    pub fn is_member(&self, server: usize) -> bool {
        self.images[server]
            .promise
            .is_some_and(|promise| promise.standing == DurableStanding::Member)
    }

    /// A place in the log where rot is told from a torn write; see [`Image::place_of_proven_record`].
    pub fn corruptible_record(
        &self,
        server: usize,
        choose: impl FnMut(usize) -> usize,
    ) -> Option<(File, usize)> {
        self.images[server].place_of_proven_record(choose)
    }

    /// Whether rot at a place is told from a torn write.
    pub fn is_corruptible(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
        (name, offset): (&str, usize),
    ) -> Result<bool, Violation> {
        self.look_at(server, disk)?;
        let Some((file, bytes)) = disk.durable_files().find(|(file, _)| file.name == name) else {
            return Ok(false);
        };
        let is_in_snapshot = is_snapshot(name) && offset < bytes.len();
        Ok(is_in_snapshot || self.images[server].is_in_proven_record(file, offset))
    }

    /// Looks at one disk. Whatever changed keeps the rules of logs and promises, and whoever could
    /// be elected now holds everything that was committed.
    pub fn look_at(&mut self, server: usize, disk: &impl DurableDisk) -> Result<(), Violation> {
        if self.images[server].is_of(disk) {
            return Ok(());
        }
        let is_unknown = self.is_corrupt(server) || self.images[server].is_of_another_past(disk);
        self.corrupt[server].retain(|file| disk.durable_file(file).is_some());
        let before = self.images[server].promise;
        let Some(change) = self.images[server].refresh(disk) else {
            return Ok(());
        };
        self.import_cutover(server)?;
        self.records_are_honest(server)?;
        if is_unknown {
            excuse_log_rules();
            self.logs[server] = LogRules::unknown();
        } else {
            self.log_changed(server, &change)?;
        }
        self.promise_changed(server, before)?;
        self.survives()
    }

    /// A file loses its name, now or whenever its directory is written: its log does without it.
    pub fn goes(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
        file: &File,
    ) -> Result<(), Violation> {
        self.look_at(server, disk)?;
        if !file.name.starts_with("log.") {
            return Ok(());
        }
        if self.is_excused(server) {
            Rule::SegmentRemoval.excused(DAMAGED);
            return Ok(());
        }
        Rule::SegmentRemoval.checked();
        let Some(zxid) = self.images[server].needs(file) else {
            return Ok(());
        };
        let seen = format!(
            "{} takes away {}, and its disk needs it for {}",
            server_name(server),
            file.name,
            zxid_name(zxid)
        );
        Err(Rule::SegmentRemoval.violated(seen).server(server).at(zxid))
    }

    /// Whether a disk tells its server of another voter, by its newest usable snapshot or by the log up to the first gap.
    pub fn names_another_voter(
        &mut self,
        server: usize,
        disk: &impl DurableDisk,
    ) -> Result<bool, Violation> {
        self.look_at(server, disk)?;
        let image = &self.images[server];
        let records = image.first_records(disk);
        let base = image.newest_sound_snapshot(disk, &self.corrupt[server]);
        let members = self.quorums.newest_named(base, &records);
        Ok(members.voters & !bit(server) != 0)
    }

    /// A server waits for space: its disk must hold no obsolete files.
    pub fn is_full(&mut self, server: usize, disk: &impl DurableDisk) -> Result<(), Violation> {
        self.look_at(server, disk)?;
        Rule::SpaceReclaimed.checked();
        let Some(file) = self.images[server].spares(disk) else {
            return Ok(());
        };
        let seen = format!(
            "{} waits for space, and keeps {}",
            server_name(server),
            file.name
        );
        Err(Rule::SpaceReclaimed.violated(seen).server(server))
    }

    /// Records make only true claims, and cut records cannot come back.
    fn records_are_honest(&self, server: usize) -> Result<(), Violation> {
        let image = &self.images[server];
        Rule::NoOverclaim.checked();
        if let Some(zxid) = image.overclaims() {
            let seen = format!(
                "{} wrote {} and said in it that it was durable",
                server_name(server),
                zxid_name(zxid)
            );
            return Err(Rule::NoOverclaim.violated(seen).server(server).at(zxid));
        }
        if let Some(zxid) = image.undead() {
            let seen = format!(
                "{} left a segment behind in whose rest {} still stands",
                server_name(server),
                zxid_name(zxid)
            );
            return Err(Rule::NoStaleRecords.violated(seen).server(server).at(zxid));
        }
        Ok(())
    }
}

fn promise_of(now: &Summary) -> DurablePromise {
    let standing = match now.standing {
        Standing::Fresh => DurableStanding::Fresh,
        Standing::Member => DurableStanding::Member,
        Standing::Damaged => DurableStanding::Damaged,
        Standing::Amnesiac => DurableStanding::Amnesiac,
    };
    DurablePromise {
        accepted: now.accepted.0,
        standing,
    }
}
