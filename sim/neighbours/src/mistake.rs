//! An operator's mistake, from the moment it is made until it is corrected, and the reaction that
//! it requires.

mod edits;
mod late_volume;
mod making;
mod restoring;
mod stale_files;

use self::edits::Edits;
use crate::clients::Clients;
use crate::histories::HistoryId;
use crate::site::{Site, Volume};
use sim_environment::Micros;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_oracles::void::Void;
use sim_script::members::id;
use wal::Wal;

pub(crate) struct Mistake {
    stage: Stage,
    /// The servers that need not serve during this stage.
    pub(crate) involved: Vec<usize>,
    /// The earliest end of this stage.
    pub(crate) until: Micros,
    duration: Micros,
    /// Acknowledged writes that must stay on a server's disk.
    kept: Vec<(usize, String)>,
    /// Whether the returned member has writes that only an operator may give up.
    has_standalone_writes: bool,
    /// The volumes that were copied so far, or the one that is not mounted.
    copies: Vec<Volume>,
    edits: Edits,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Swapped {
        server: usize,
        with: usize,
    },
    Misaddressed {
        server: usize,
    },
    Unreachable,
    /// Clones run. Those that are involved have the addresses of the original ensemble.
    Cloned {
        original: usize,
    },
    /// A member runs standalone, and the others continue the history `parent`.
    Standalone {
        server: usize,
        parent: HistoryId,
    },
    /// Servers run with edited member lists.
    Edited,
    /// The operator undoes the edits, the latest first.
    Undoing,
    Undone,
    /// The undo was too large an edit, so all servers vote for a while.
    Promoted,
    /// A server runs on an empty mount point, until its volume is back.
    Unmounted {
        server: usize,
        /// The checks in a row at which it had a vote, and all its peers served.
        calm_checks: u8,
    },
    /// A member lists no other voter, and the others are stopped.
    Refounded {
        server: usize,
    },
    /// A member is back in its ensemble with other writes than `parent`, and its former data is
    /// gone.
    Returned {
        server: usize,
        parent: HistoryId,
    },
    /// A member runs standalone, and the others are stopped.
    Shrunk {
        server: usize,
        parent: HistoryId,
    },
    /// The others are back, without that member's writes.
    Regrown {
        server: usize,
        parent: HistoryId,
    },
    /// The spare machines run standalone.
    Separate,
    /// They are to form an ensemble, but `server` is not the only one with data.
    Merged {
        server: usize,
    },
    /// The volumes of an ensemble are copied. They will be started `gap` apart, `first` first.
    Copying {
        first: usize,
        gap: Micros,
    },
    /// The copies are mounted.
    Restored,
    /// The config files of an ensemble have a version that no log has.
    Versioned {
        server: usize,
    },
    /// In addition, the file of `server` lacks a voter.
    StaleList {
        server: usize,
    },
    Corrected,
}

/// Why a stage cannot end yet. It becomes the run's verdict if it lasts too long.
pub(crate) type Pending = Violation;

impl Mistake {
    /// Whether the uninvolved servers must keep their leader. After a correction, readmitting a
    /// server may take a new epoch.
    pub(crate) fn forbids_elections(&self) -> bool {
        !matches!(self.stage, Stage::Corrected | Stage::Unmounted { .. })
    }

    /// Does what the operator does in the course of a stage. `is_calm` means that no fault was
    /// recent.
    pub(crate) fn watch(&mut self, is_calm: bool, site: &mut Site) -> Result<(), Violation> {
        if let Stage::Standalone { server, .. }
        | Stage::Shrunk { server, .. }
        | Stage::Refounded { server } = self.stage
        {
            return refound_if_advised(server, site);
        }
        if let Stage::Edited | Stage::Undoing | Stage::Undone | Stage::Promoted = self.stage {
            self.check_reasons(site)?;
        }
        if self.stage == Stage::Undone {
            self.complete_undo(site);
        }
        self.return_volume(is_calm, site);
        Ok(())
    }

    pub(crate) fn has_wrong_file(&self, server: usize) -> bool {
        self.stage == Stage::Misaddressed { server }
    }

    /// Whether a crash or a partition would still leave the servers a way to tell which history is
    /// the right one. Nothing else fails:
    ///
    /// - while a fork's volume is mounted, until the ensemble has committed a write of its own. A
    ///   fork of an idle ensemble looks like its continuation.
    /// - while an ensemble shrinks to one server and grows again, because the other servers are a
    ///   majority with old data.
    /// - while volumes are copied, or until the restored ensemble first serves. An election would
    ///   give a copy an epoch that the others cannot verify.
    /// - while a config file lacks a voter, because its server could be elected with that list.
    pub(crate) fn tolerates_faults(&self, site: &mut Site) -> bool {
        if let Stage::Returned { server, .. } | Stage::Swapped { server, .. } = self.stage {
            return site.servers[server].is_serving()
                || site.have_peers_diverged(server, site.servers[server].history);
        }
        if self.stage == Stage::Restored {
            return self
                .involved
                .iter()
                .any(|it| site.servers[*it].is_serving());
        }
        !matches!(
            self.stage,
            Stage::Shrunk { .. }
                | Stage::Refounded { .. }
                | Stage::Regrown { .. }
                | Stage::Copying { .. }
                | Stage::Versioned { .. }
                | Stage::StaleList { .. }
        )
    }

    /// Checks a server that has begun to serve. `was_hidden` tells whether a server was recently
    /// down or cut off.
    pub(crate) fn on_serving(
        &mut self,
        serving: usize,
        site: &mut Site,
        was_hidden: impl Fn(usize) -> bool,
    ) -> Result<(), Violation> {
        if let Stage::Cloned { original } = self.stage {
            let originals = site.machines.group_of(original);
            let supporters = site.servers[serving].supporters(&mut site.machines);
            for &clone in &self.involved {
                let original = originals.start + site.machines.position(clone);
                // A leader serves before the followers that it has counted do.
                let was_counted = originals.contains(&serving) && supporters.contains(&clone);
                if clone != serving && !was_counted {
                    continue;
                }
                if !was_hidden(original) || site.servers[clone].has_own_address(&site.machines) {
                    return Err(
                        Rule::OneProcessPerId.violated_by(clone, "joins beside its original")
                    );
                }
                Rule::OneProcessPerId.excused("because the original was down or cut off");
                site.void = Some(Void::CloneVoted);
            }
        }
        if let Stage::Regrown { server, parent } = self.stage
            && self.involved.contains(&serving)
            && has_missed_records_of(server, serving, site)
        {
            // Both sides have records to lose, so the majority continues, and the member must keep
            // its writes and report it.
            for other in self.involved.extract_if(.., |other| *other != server) {
                site.servers[other].history = parent;
            }
            self.kept.retain(|(holder, _)| *holder == server);
            self.stage = Stage::Returned { server, parent };
        }
        if !self.involved.contains(&serving) {
            return Ok(());
        }
        if let Stage::Shrunk { .. } = self.stage {
            site.servers[serving].standalone_after = end_of_previous_epoch(serving, site);
        } else if let Stage::Returned { parent, .. } = self.stage {
            if self.has_standalone_writes && !has_more_than(serving, parent, site) {
                let seen = "gave up the writes of its standalone run without an operator";
                return Err(Rule::DataKept.violated_by(serving, seen));
            }
            // A fork may rejoin if it sets its own writes aside.
            site.servers[serving].history = parent;
        } else if let Stage::Merged { .. } = self.stage {
            return Err(
                Rule::NoMerge.violated_by(serving, "serves, although two servers brought data")
            );
        }
        Ok(())
    }

    pub(crate) fn pending(&self, site: &Site, clients: &Clients) -> Option<Pending> {
        let rule = if self.stage == Stage::Corrected {
            Rule::MistakeCorrected
        } else {
            Rule::MajorityServes
        };
        rule.checked();
        if let Some(server) = site.first_not_serving(&self.involved) {
            return Some(rule.violated_by(server, "does not serve"));
        }
        let involved = || self.involved.iter().copied();
        let is_silent = |server: &usize| {
            Rule::ConflictReported.checked();
            !site.servers[*server].has_reported_conflict
        };
        let is_out = |server: &usize| !site.servers[*server].is_serving();
        let silent = match self.stage {
            Stage::Swapped { .. } | Stage::Returned { .. } => {
                involved().filter(is_out).find(is_silent)
            }
            Stage::Regrown { .. } | Stage::Merged { .. } => involved()
                .find(is_out)
                .filter(|_| involved().all(|it| is_silent(&it))),
            // The next stage depends on whether the tree has a write, so none may be in flight.
            Stage::Standalone { .. }
            | Stage::Refounded { .. }
            | Stage::Shrunk { .. }
            | Stage::Separate => {
                let busy = involved().find(|it| is_out(it) || clients.is_calling(*it));
                return busy.map(|server| rule.violated_by(server, "does not answer by itself"));
            }
            Stage::Edited => return self.pending_while_edited(site),
            Stage::Undone | Stage::Promoted => return self.pending_after_undo(site),
            Stage::Unmounted { server, .. } => {
                let what = "does not rejoin with its empty mount point";
                return (!self.copies.is_empty()).then(|| rule.violated_by(server, what));
            }
            Stage::Restored => return restoring::pending(&self.involved, site),
            Stage::StaleList { server } => return stale_files::pending(server, site),
            Stage::Versioned { .. } => {
                return involved()
                    .find(is_out)
                    .map(|it| rule.violated_by(it, "does not serve"));
            }
            Stage::Misaddressed { .. }
            | Stage::Unreachable
            | Stage::Cloned { .. }
            | Stage::Copying { .. }
            | Stage::Undoing
            | Stage::Corrected => None,
        };
        silent.map(|server| {
            Rule::ConflictReported.violated_by(server, "neither serves nor logs a conflict")
        })
    }

    /// Ends this stage. Returns the next one, if any.
    pub(crate) fn advance(self, site: &mut Site) -> Result<Option<Mistake>, Violation> {
        for (server, path) in &self.kept {
            Rule::DataKept.checked();
            if !site.stores(*server, path) {
                return Err(Rule::DataKept
                    .violated_by(*server, &format!("has deleted the acknowledged {path}")));
            }
        }
        let next = match self.stage {
            Stage::Corrected => {
                self.correct(site);
                return Ok(None);
            }
            Stage::Standalone { server, parent } | Stage::Shrunk { server, parent, .. } => {
                Some(self.rejoin(server, parent, site))
            }
            Stage::Edited | Stage::Undoing => Some(self.undo_edit(site)),
            Stage::Promoted => Some(self.demote_observers(site)),
            Stage::Separate => self.join_spares(site),
            Stage::Copying { first, gap } => Some(self.copy_or_restore(first, gap, site)),
            Stage::Restored | Stage::Undone | Stage::Unmounted { .. } => None,
            Stage::Versioned { server } => {
                Some(stale_files::drop_a_voter(server, self.duration, site))
            }
            Stage::Swapped { .. }
            | Stage::Misaddressed { .. }
            | Stage::Unreachable
            | Stage::Cloned { .. }
            | Stage::Refounded { .. }
            | Stage::Returned { .. }
            | Stage::Regrown { .. }
            | Stage::StaleList { .. }
            | Stage::Merged { .. } => {
                site.machines
                    .note("fault", "the mistake is corrected".to_owned());
                self.correct(site);
                None
            }
        };
        Ok(next.or_else(|| Some(Mistake::new(Stage::Corrected, Vec::new(), 0, site))))
    }

    fn new(stage: Stage, involved: Vec<usize>, duration: Micros, site: &mut Site) -> Mistake {
        let last_stored = |server: &usize| {
            let committed = site.image(*server).committed();
            let writes = site.histories.acknowledged(site.servers[*server].history);
            let path = writes
                .iter()
                .rfind(|write| write.zxid <= committed)?
                .path
                .clone();
            site.stores(*server, &path).then_some((*server, path))
        };
        let kept = involved.iter().filter_map(last_stored).collect();
        Mistake {
            stage,
            involved,
            until: site.machines.now() + duration,
            duration,
            kept,
            has_standalone_writes: false,
            copies: Vec::new(),
            edits: Edits::default(),
        }
    }

    fn correct(&self, site: &mut Site) {
        match self.stage {
            Stage::Swapped { server, with } => making::swap_volumes(server, with, 0, site),
            Stage::Misaddressed { server } => {
                site.restart(server, 0);
                site.servers[server].correct_lines(&site.machines);
            }
            Stage::Refounded { server } => {
                let (list, history) = (
                    site.machines.member_list(server),
                    site.servers[server].history,
                );
                for member in site.machines.group_of(server) {
                    site.restart(member, 0);
                    site.servers[member].set_members(&list, &site.machines);
                    if member != server {
                        site.mount(member, Volume::empty(history));
                    }
                }
            }
            Stage::Unreachable => site.machines.unreachable.clear(),
            Stage::Cloned { .. } | Stage::Corrected => {
                site.machines.spares().for_each(|spare| site.stop(spare));
            }
            Stage::Returned { server, parent } => empty_unless_serving(server, parent, site),
            Stage::Regrown { server, .. } | Stage::Merged { server } => {
                for other in site
                    .machines
                    .group_of(server)
                    .filter(|other| *other != server)
                {
                    empty_unless_serving(other, site.servers[server].history, site);
                }
            }
            Stage::StaleList { server } => stale_files::correct(server, site),
            Stage::Standalone { .. }
            | Stage::Shrunk { .. }
            | Stage::Separate
            | Stage::Copying { .. }
            | Stage::Restored
            | Stage::Edited
            | Stage::Undoing
            | Stage::Undone
            | Stage::Promoted
            | Stage::Unmounted { .. }
            | Stage::Versioned { .. } => {
                unreachable!("another stage follows")
            }
        }
    }

    /// Restarts a standalone member with its member list.
    fn rejoin(&self, server: usize, parent: HistoryId, site: &mut Site) -> Mistake {
        let has_written = has_more_than(server, parent, site);
        let text = if has_written { "with" } else { "without" };
        site.machines.note(
            "fault",
            format!("the standalone member returns {text} writes"),
        );
        site.restart(server, 0);
        site.servers[server].is_standalone = false;
        if matches!(self.stage, Stage::Standalone { .. }) {
            let stage = Stage::Returned { server, parent };
            return Mistake {
                has_standalone_writes: has_written,
                ..Mistake::new(stage, vec![server], self.duration, site)
            };
        }
        let (group, stage) = (
            site.machines.group_of(server),
            Stage::Regrown { server, parent },
        );
        let next = Mistake::new(stage, group.clone().collect(), self.duration, site);
        for other in group.filter(|other| *other != server) {
            // The others form a majority, so they can only know of the newer data if its server is
            // up first.
            site.restart(other, site.machines.settings.tick);
            site.servers[other].history = site.servers[server].history;
        }
        next
    }

    /// Restarts the spare machines as an ensemble. Returns `None` if that is all it takes.
    fn join_spares(&self, site: &mut Site) -> Option<Mistake> {
        let empty = site.histories.add();
        let mut with_data = self.involved.clone();
        with_data.retain(|server| has_more_than(*server, empty, site));
        site.machines.note(
            "fault",
            format!(
                "the spare machines become an ensemble, {} with data",
                with_data.len()
            ),
        );
        let history = with_data
            .first()
            .map_or(empty, |first| site.servers[*first].history);
        let spares = site.machines.spares();
        for spare in spares.clone() {
            site.restart(spare, 0);
            site.servers[spare].is_standalone = false;
            if !with_data.contains(&spare) {
                site.servers[spare].history = history;
            }
        }
        (with_data.len() > 1).then(|| {
            Rule::NoMerge.checked();
            Mistake::new(
                Stage::Merged {
                    server: with_data[0],
                },
                spares.collect(),
                self.duration,
                site,
            )
        })
    }
}

fn refound_if_advised(server: usize, site: &mut Site) -> Result<(), Violation> {
    if !site.servers[server].advises_refound() {
        return Ok(());
    }
    Rule::WorkingAdvice.checked();
    site.restart(server, 0);
    let text = "runs refound, as the server advises".to_owned();
    site.machines.note("operator", text);
    let me = id(site.machines.position(server));
    Wal::refound(site.machines.env.disk(server), me).map_err(|error| {
        Rule::WorkingAdvice.violated_by(server, &format!("advises `refound`, which fails: {error}"))
    })
}

/// Whether `other` has records that `server` lacked when it began to run standalone.
fn has_missed_records_of(server: usize, other: usize, site: &mut Site) -> bool {
    let ends = site.servers[server]
        .standalone_after
        .zip(end_of_previous_epoch(other, site));
    ends.is_some_and(|(own, theirs)| own >> 32 == theirs >> 32 && own < theirs)
}

fn end_of_previous_epoch(server: usize, site: &mut Site) -> Option<u64> {
    let image = site.image(server);
    let ends = image.outline().into_iter().chain([image.base.0]);
    ends.filter(|end| end >> 32 < image.last() >> 32).max()
}

fn has_more_than(server: usize, history: HistoryId, site: &Site) -> bool {
    let replica = site.servers[server]
        .replica
        .as_ref()
        .expect("the server serves");
    site.histories.foreign_path(history, replica).is_some()
}

/// The documented way out of a conflict.
fn empty_unless_serving(server: usize, history: HistoryId, site: &mut Site) {
    if !site.servers[server].is_serving() {
        site.restart(server, 0);
        site.mount(server, Volume::empty(history));
    }
}
