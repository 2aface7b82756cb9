//! A *mistake* keeps files or a volume from a server for a while, and is then undone. It destroys
//! nothing by itself, so it may strike every server at once, outside the fault budget.

mod files;

pub(crate) use self::files::{Change, Harm};

use self::files::struck;
use super::Ensemble;
use crate::environment::{Environment, Phase};
use crate::host::Host;
use sim_environment::SimDisk;
use sim_model::image::{Files, Image, is_snapshot};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use wal::{Directory, File};
use zk_types::Standing;

/// The mistakes of a run.
#[derive(Clone, Default)]
pub(super) struct Mistakes {
    /// By server: the copy from which its files can be outdated.
    copies: Vec<Files>,
    /// By server: the true contents of the files that its latest mistake struck.
    withheld: Vec<Files>,
    /// The commit point before the first of the latest overlapping mistakes.
    committed_before: Option<u64>,
    /// By server: whether another fault has destroyed data since a mistake last found it intact.
    pub(super) has_real_loss: Vec<bool>,
}

impl Mistakes {
    pub(super) fn new(servers: usize) -> Self {
        Mistakes {
            copies: vec![Files::new(); servers],
            withheld: vec![Files::new(); servers],
            committed_before: None,
            has_real_loss: vec![false; servers],
        }
    }
}

/// A mistake that is in force on one server.
#[derive(Clone)]
pub(crate) struct Mistake {
    harm: Harm,
    /// What took the place of the files that it struck.
    instead: Vec<(File, Option<Vec<u8>>)>,
    storage_id: Option<u64>,
    /// Whether the server has had a vote since.
    has_voted: bool,
    undo: Undo,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Undo {
    NotYet,
    /// The volume covers the directory that the server's process has open.
    Covering,
    Due,
}

impl Ensemble {
    /// A server gives up its files when a leader offers it an epoch. That is only harmless while
    /// the budget covers this server, or no other voter has lost data for good.
    pub(crate) fn may_make_mistake(
        &mut self,
        server: usize,
        env: &Environment,
    ) -> Result<bool, Violation> {
        let mut replicas = self.hosts.iter().filter_map(|host| host.replica());
        let is_changing = self.reconfigs.open_requests().next().is_some()
            || replicas.any(|replica| replica.requested_members().next().is_some());
        if is_changing || env.settings.migration.is_some() && self.oracles.epochs() == 0 {
            return Ok(false);
        }
        let mut curable = self.mistaken();
        curable.retain(|other| !self.mistakes.has_real_loss[*other]);
        Ok(self.oracles.may_lose(server, &self.hosts)?
            || self.oracles.lacks_only(&curable, &self.hosts)?)
    }

    fn mistaken(&self) -> Vec<usize> {
        let is_mistaken = |server: &usize| self.hosts[*server].mistake.is_some();
        (0..self.hosts.len()).filter(is_mistaken).collect()
    }

    pub(crate) fn has_target(&self, server: usize, harm: Harm) -> bool {
        let host = &self.hosts[server];
        if let Harm::Unmounted { only: Some(_) } = harm {
            return host.has_other_voters();
        }
        if let Harm::Unmounted { only: None } = harm {
            // Empty directories alone are a consistent earlier copy: a new installation.
            return host.lists_other_voters()
                && self.oracles.has_other_member(server, self.hosts.len());
        }
        !struck(harm, &host.disk.files(), &self.mistakes.copies[server]).is_empty()
    }

    pub(crate) fn copy_files(&mut self, server: usize) {
        self.mistakes.copies[server] = self.hosts[server].disk.files();
    }

    /// Strikes a stopped server.
    pub(crate) fn make_mistake(&mut self, server: usize, harm: Harm) -> Result<(), Violation> {
        self.mistakes.has_real_loss[server] &= self.oracles.lacks_data(server, &self.hosts)?;
        if self.mistaken().is_empty() {
            self.mistakes.committed_before = Some(self.oracles.last_committed());
        }
        let mut files = self.hosts[server].disk.files();
        let storage_id = Image::of(&files).storage_id;
        let instead = struck(harm, &files, &self.mistakes.copies[server]);
        files.retain(|file, _| instead.iter().any(|(struck, _)| struck == file));
        match harm {
            Harm::Unmounted { only: None } => self.wipe(server),
            Harm::Unmounted { .. } => self.oracles.before_mistake(server, false),
            Harm::Files(..) => {
                let touches_promise = files.keys().any(|file| file.name == "promise");
                self.oracles.before_mistake(server, touches_promise);
            }
        }
        let host = &mut self.hosts[server];
        if let Harm::Files(_, Change::Unreadable) = harm {
            host.disk.fail_reads(&Vec::from_iter(files.keys().cloned()));
        } else {
            for (file, bytes) in &instead {
                host.disk.put_file(file, bytes.clone());
            }
        }
        host.mistake = Some(Mistake {
            harm,
            instead,
            storage_id,
            has_voted: false,
            undo: Undo::NotYet,
        });
        self.mistakes.withheld[server] = files;
        Ok(())
    }

    /// The operator stops the server for the undo. Files are put back under one that only waits,
    /// and a late volume arrives under any.
    pub(crate) fn begin_undo(&mut self, server: usize, is_late_mount: bool, env: &mut Environment) {
        let host = &mut self.hosts[server];
        let only_waits = is_not_whole(host) && host.queues() == (0, 0);
        let Some(mistake) = &mut host.mistake else {
            return;
        };
        if is_late_mount {
            mistake.undo = Undo::Covering;
            return;
        }
        mistake.undo = Undo::Due;
        if !(only_waits && matches!(mistake.harm, Harm::Files(..))) {
            self.restart(server, env);
        }
    }

    /// A process whose directory is covered writes nothing to the volume. It ends with its next
    /// disk operation, and a supervisor restarts it.
    pub(super) fn end_if_covered(&mut self, server: usize, env: &mut Environment) {
        let mistake = self.hosts[server].mistake.as_ref();
        if self.is_running(server) && mistake.is_some_and(|it| it.undo == Undo::Covering) {
            let text = "is restarted, because a volume covers its directory";
            env.note(&server_name(server), text.to_owned());
            self.restart(server, env);
        }
    }

    /// Follows the servers with a mistake, and completes each undo that can happen now.
    pub(crate) fn follow_mistakes(&mut self, env: &mut Environment) -> Result<(), Violation> {
        for server in self.mistaken() {
            // An idle server that is whole has no reason to look at its disk.
            if env.phase != Phase::Faults && !is_not_whole(&self.hosts[server]) {
                self.end_if_covered(server, env);
            }
            let host = &mut self.hosts[server];
            let standing = host.replica().map(|replica| replica.summary().standing);
            let is_due = |mistake: &mut Mistake| {
                mistake.has_voted |= standing == Some(Standing::Member);
                mistake.undo == Undo::Due || mistake.undo == Undo::Covering && standing.is_none()
            };
            if let Some(mistake) = host.mistake.take_if(is_due) {
                self.undo(server, &mistake, env)?;
                self.check_undo()?;
            }
        }
        Ok(())
    }

    /// The oracles forget damage once a server serves, but a mistake meets each of its starts.
    pub(super) fn recall_mistake(&mut self, server: usize) {
        let host = &self.hosts[server];
        let Some(mistake) = &host.mistake else {
            return;
        };
        if !self.oracles.is_corrupt(server) {
            self.oracles.on_damaged(server, false);
        }
        // A sole voter overwrites its promise in place, so the new one is unreadable too.
        if matches!(mistake.harm, Harm::Files(_, Change::Unreadable))
            && !host.started_with_other_voters
            && (mistake.instead.iter()).any(|(file, _)| file.name == "promise")
            && Image::of(&host.disk.files()).storage_id == mistake.storage_id
        {
            self.oracles.on_promise_unreadable(server);
        }
    }

    /// An undo that covers what the server has stored since is itself a loss of data. Where the
    /// budget forbids that, the operator keeps the server's new files.
    fn undo(
        &mut self,
        server: usize,
        mistake: &Mistake,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        self.oracles.check_disks(&self.hosts)?;
        let now = self.hosts[server].disk.files();
        let storage_id = Image::of(&now).storage_id;
        let is_replaced = storage_id.is_some() && storage_id != mistake.storage_id;
        let is_member = self.oracles.is_member(server);
        let may_cover = !self.oracles.has_forgotten(server)
            && (!is_member
                || self.oracles.may_lose(server, &self.hosts)?
                    && self.may_lose_data(server, env)?);
        let withheld = &self.mistakes.withheld[server];
        let mut changes: Vec<(File, Option<Vec<u8>>)> = Vec::new();
        let restore = |file: &File| (file.clone(), withheld.get(file).cloned());
        match mistake.harm {
            Harm::Files(_, Change::Unreadable) => self.hosts[server].disk.fail_reads(&[]),
            Harm::Files(..) if is_replaced && !may_cover => {}
            Harm::Files(..) => {
                // A server cannot detect an old version of a file that it has written since.
                let may_return = |(file, instead): &&(File, Option<Vec<u8>>)| {
                    let is_foreign = is_replaced && !file.name.starts_with("log.");
                    let is_untouched = now.get(file).is_none_or(|it| Some(it) == instead.as_ref());
                    let is_constant = file.name == "history" || file.name.ends_with("identity");
                    is_untouched || is_foreign || is_constant
                };
                let returning = mistake.instead.iter().filter(may_return);
                changes.extend(returning.map(|(file, _)| restore(file)));
            }
            Harm::Unmounted { only } => {
                let covers_nothing = match only {
                    Some(Directory::Data) => !now.keys().any(|file| {
                        is_snapshot(&file.name) && file.name != SimDisk::STRAY_SNAPSHOT
                    }),
                    Some(Directory::Log) => !self.oracles.has_forgotten(server),
                    None => !mistake.has_voted && !is_member,
                };
                if covers_nothing && (only.is_none() || !is_replaced) || may_cover && only.is_some()
                {
                    let is_covered = |file: &&File| only.is_none_or(|it| file.directory == it);
                    let files = now.keys().filter(is_covered).chain(withheld.keys());
                    changes.extend(files.map(restore));
                    env.count("volume returned");
                }
            }
        }
        let name = server_name(server);
        if changes.is_empty() && !matches!(mistake.harm, Harm::Files(_, Change::Unreadable)) {
            env.note("operator", format!("keeps the new files of {name}"));
            return Ok(());
        }
        if mistake.harm == (Harm::Unmounted { only: None }) {
            self.wipe(server);
        }
        for (file, bytes) in changes {
            self.hosts[server].disk.put_file(&file, bytes);
        }
        self.oracles.on_damaged(server, false);
        env.count("mistake undone");
        env.note("operator", format!("undoes the mistake on {name}"));
        Ok(())
    }

    fn check_undo(&mut self) -> Result<(), Violation> {
        self.check_nothing_destroyed()?;
        let is_quiet = self.mistakes.committed_before == Some(self.oracles.last_committed());
        if is_quiet && self.mistaken().is_empty() && self.owes_recovery_from_mistakes() {
            self.oracles.check_no_trace(&self.hosts)?;
        }
        Ok(())
    }

    pub(crate) fn check_nothing_destroyed(&self) -> Result<(), Violation> {
        if self.owes_recovery_from_mistakes() {
            let withheld = Vec::from_iter(&self.mistakes.withheld);
            return self.oracles.check_nothing_destroyed(&withheld, &self.hosts);
        }
        if self.mistakes.committed_before.is_some() {
            for rule in [Rule::NothingDestroyed, Rule::UndoneLeavesNoTrace] {
                rule.excused("because other faults destroyed more than the budget allows");
            }
        }
        Ok(())
    }

    /// Whether the run has had a mistake, and its other faults have stayed within the budget.
    pub(crate) fn owes_recovery_from_mistakes(&self) -> bool {
        self.mistakes.committed_before.is_some() && !self.is_over_budget && self.void.is_none()
    }
}

fn is_not_whole(host: &Host) -> bool {
    let reason = host.replica().and_then(|it| it.availability().reason);
    reason.is_some_and(|reason| reason.name == "not-whole")
}
