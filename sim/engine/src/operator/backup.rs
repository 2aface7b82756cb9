//! `vivarium backup` and `vivarium restore`. A restore runs inside a server's process, and dies
//! with it.

use super::backup_oracle;
use super::{Operator, note, true_wall};
use crate::environment::Effect;
use crate::handle::Handle;
use crate::host::Host;
use crate::operator::backup_oracle::RestorePlan;
use client_core::ClientRequest;
use ops_core::restore::{Circumstances, Input, Limits, Output, Restore};
use replica::StoredState;
use replica::io::RestoreError;
use sim_environment::Micros;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use sim_script::names::server_name;
use sim_script::script::Ask;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use zk_types::{Epoch, Instant, Zxid};
use znode_tree::{Backup, Loader, Restoration, Tree, TreeConfig};

/// The backups taken so far, and the commands that run.
#[derive(Clone, Debug, Default)]
pub(super) struct Backups {
    taken: Vec<Rc<Tree>>,
    /// The server that is asked for a snapshot, and the zxid that the snapshot must include.
    pending: Option<(usize, Zxid)>,
    restores: Vec<Run>,
    /// The last restore that did not complete.
    to_repeat: Option<RestorePlan>,
    /// The server at which a second restore starts now, while a batch of the first is in flight.
    second_at: Option<usize>,
}

#[derive(Clone, Debug)]
struct Run {
    plan: RestorePlan,
    /// The number of the server process in which the restore runs.
    process: u64,
    machine: Restore,
    /// The server's tree when the restore began, and the size of its data.
    before: Rc<(Tree, u64)>,
    /// When the restore's pending read of the tree completes.
    reads_at: Option<Micros>,
}

impl Backups {
    pub(super) fn add(&mut self, backup: Tree) {
        self.taken.push(Rc::new(backup));
    }

    pub(super) fn unfinished(&self) -> Option<&'static str> {
        (!self.restores.is_empty() || self.to_repeat.is_some()).then_some("a restore")
    }

    pub(super) fn deadline(&self, now: Micros) -> Option<Micros> {
        let deadline = |run: &Run| run.machine.next_deadline().map(Instant::as_micros);
        let deadlines = self
            .restores
            .iter()
            .filter_map(|run| run.reads_at.or(deadline(run)));
        // The deadline of a paused server's restore passes, and its resumption is an event of its
        // own.
        deadlines.filter(|due| *due > now).min()
    }
}

impl Operator {
    pub(super) fn start_backup(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let Some(server) = self.draw_active_server(cx) else {
            return Ok(());
        };
        let applied = cx.ensemble.hosts[server]
            .replica()
            .map(|replica| replica.applied());
        self.backups.pending = applied.map(|applied| (server, applied));
        cx.ensemble
            .step(server, cx.env, |host, cx| host.take_snapshot(cx))
    }

    /// The accident that backups are for: a client deletes a top-level znode and everything below
    /// it.
    pub(super) fn delete_subtree(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let leader = cx.ensemble.leader();
        let Some(replica) = leader.and_then(|server| cx.ensemble.hosts[server].replica()) else {
            return Ok(());
        };
        let subtree = format!("/k{}", self.rng.index(cx.env.settings.work.paths));
        for path in backup_oracle::paths_below(replica.tree(), &subtree)
            .into_iter()
            .rev()
        {
            cx.env.effects.push_back(Effect::Submit {
                client: 0,
                ask: Ask::Request(ClientRequest::Delete {
                    path,
                    version: None,
                }),
            });
        }
        Ok(())
    }

    /// Repeats the unfinished restore, or restores any backup, wholly or in part.
    pub(super) fn start_restore(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        if self.backups.taken.is_empty() {
            return self.start_backup(cx);
        }
        match self.draw_active_server(cx) {
            Some(server) => self.start_restore_at(server, cx),
            None => Ok(()),
        }
    }

    fn start_restore_at(&mut self, server: usize, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let mut plan = match self.backups.to_repeat.take() {
            Some(unfinished) => unfinished,
            None => self.draw_restore(server, cx),
        };
        // The admin port runs one restore at a time, so the operator interrupts the first. Its last
        // batch may still be in flight.
        let restores = &mut self.backups.restores;
        if let Some(first) = restores.iter().position(|run| run.plan.server == server) {
            let first = restores.remove(first);
            self.abandon_restore(first.plan, "a second restore replaces it", cx);
        }
        (plan.server, plan.ledger_start) = (server, cx.ensemble.oracles.ledger.entries().len());
        let Ok(mut restoration) =
            Restoration::new(spooled(&plan.backup, &plan.subtree), &plan.subtree)
        else {
            return backup_oracle::check_not_restorable(&plan.backup, &plan.subtree);
        };
        if plan.target != plan.subtree {
            restoration = restoration.to(&plan.target).expect("the path is valid");
        }
        let (rng, tick) = (&mut self.rng, cx.env.settings.tick);
        let mut limits = Limits::default();
        limits.batch_bytes = usize::try_from(rng.log_uniform(256, 16_384)).expect("small");
        limits.znodes_per_read = usize::try_from(rng.log_uniform(2, 64)).expect("small");
        limits.timeout = Duration::from_micros(4 * tick + 1_000_000);
        limits.retry_interval = Duration::from_micros(tick);
        limits.attempts = u32::try_from(rng.range(1, 6)).expect("small");
        let now = Instant::from_micros(cx.env.queue.now());
        if rng.percent(25) {
            let replica = cx.ensemble.hosts[server].replica();
            let live = replica.expect("it is active").tree();
            plan.check_dry_run(Restore::dry_run(now, restoration.clone(), limits), live)?;
            cx.env.count("operator: dry run");
        }
        let replica = cx.ensemble.hosts[server].replica().expect("it is active");
        let memory = replica.show_memory();
        plan.knew_the_room =
            memory.data_limit.is_some() && replica.applied() == cx.ensemble.oracles.ledger.last();
        if let Some(limit) = memory.data_limit {
            let sessions = memory.data - replica.tree().memory_bytes();
            restoration.limit_memory(limit.saturating_sub(sessions));
        }
        // The operator passes `--ignore-sessions` most of the time, because clients are always there.
        let checks_sessions = cx.env.injects_faults() && self.rng.percent(25);
        let sessions = replica.sessions().iter().filter(|_| checks_sessions);
        let circumstances = Circumstances {
            wall: true_wall(cx.env.queue.now()),
            sessions: sessions.map(|(id, _)| id).collect(),
        };
        let (subtree, target, name) = (&plan.subtree, &plan.target, server_name(server));
        note(format!("restores {subtree} to {target} at {name}"), cx.env);
        self.backups.restores.push(Run {
            plan,
            process: cx.ensemble.hosts[server].process,
            machine: Restore::new(now, restoration, limits, circumstances),
            before: Rc::new((replica.tree().clone(), memory.data)),
            reads_at: None,
        });
        Ok(())
    }

    pub(super) fn interrupt_restore(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        if let Some(run) = self.backups.restores.pop() {
            self.abandon_restore(run.plan, "it was interrupted", cx);
        }
        Ok(())
    }

    fn abandon_restore(&mut self, plan: RestorePlan, reason: &str, cx: &mut Handle<'_>) {
        cx.env.count("operator: restore incomplete");
        note(
            format!("sees the restore of {} end: {reason}", plan.subtree),
            cx.env,
        );
        self.backups.to_repeat = Some(plan);
    }

    fn draw_active_server(&mut self, cx: &mut Handle<'_>) -> Option<usize> {
        let server = self.rng.index(cx.ensemble.hosts.len());
        cx.ensemble.hosts[server].is_active().then_some(server)
    }

    /// A backup and the path to restore. Paths whose parent is gone are the hard case.
    fn draw_restore(&mut self, server: usize, cx: &mut Handle<'_>) -> RestorePlan {
        let (rng, taken) = (&mut self.rng, &self.backups.taken);
        let mut backup = Rc::clone(&taken[rng.index(taken.len())]);
        let replica = cx.ensemble.hosts[server].replica();
        let live = replica.expect("it is active").tree();
        let mut paths = backup_oracle::paths_below(&backup, "/");
        // The model knows only quotas that have both of their znodes.
        paths.retain(|path| !path.contains("/zookeeper_"));
        let is_orphan = |path: &String| {
            let parent = sim_model::model::split(path);
            parent.is_some_and(|(parent, _)| live.stat(parent).is_none())
        };
        if paths.iter().any(is_orphan) && rng.percent(60) {
            paths.retain(is_orphan);
        } else if rng.percent(60) {
            paths.truncate(1);
        }
        let subtree = paths.swap_remove(rng.index(paths.len()));
        // Copies make the data grow towards a small limit.
        let has_small_limit = cx.ensemble.oracles.ledger.data_limits.is_some();
        let kind = rng.below(if has_small_limit { 4 } else { 10 });
        let target = match kind {
            0 => "/copy".to_owned(),
            1 => "/copies/one".to_owned(),
            _ => subtree.clone(),
        };
        let mut last_seen = backup.last_zxid();
        if kind == 2 {
            // The same znodes, from a lost ensemble that was ahead of this one and ran on after its
            // backup.
            let mut later = |zxid: Zxid| {
                let epochs = u32::try_from(rng.log_uniform(1, 5_000)).expect("small");
                Zxid::new(Epoch(zxid.epoch().0 + epochs), u32::MAX)
            };
            Rc::make_mut(&mut backup).advance(later(last_seen.max(live.last_zxid())));
            last_seen = later(backup.last_zxid());
            cx.env.count("operator: backup of a lost ensemble");
        }
        RestorePlan {
            server,
            backup,
            last_seen,
            subtree,
            target,
            ledger_start: 0,
            knew_the_room: false,
        }
    }

    pub(super) fn drive_backups(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        self.collect_backup(cx)?;
        let backups = &self.backups;
        if !cx.env.injects_faults() && backups.restores.is_empty() && backups.to_repeat.is_some() {
            self.start_restore(cx)?;
        }
        let mut bound = Bound::default();
        loop {
            bound.step();
            for run in std::mem::take(&mut self.backups.restores) {
                self.drive_restore(run, cx)?;
            }
            let second_at = self.backups.second_at.take();
            let Some(server) = second_at.filter(|it| cx.ensemble.hosts[*it].is_active()) else {
                return Ok(());
            };
            cx.env.count("operator: second restore");
            self.start_restore_at(server, cx)?;
        }
    }

    /// Reads the requested snapshot from the server's disk, once it is there.
    fn collect_backup(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let Some((server, wanted)) = self.backups.pending else {
            return Ok(());
        };
        let host = &cx.ensemble.hosts[server];
        let newest = host.replica().and_then(|replica| replica.newest_snapshot());
        let Some(id) = newest.filter(|id| id.zxid >= wanted) else {
            return Ok(());
        };
        self.backups.pending = None;
        let bytes = host.disk.durable_file(&wal::snapshot_file(id));
        // The command refuses a snapshot that a disk fault has damaged.
        let read = bytes.map(|bytes| StoredState::read_snapshot(bytes, TreeConfig::new([1, 2])));
        if let Some(Ok(state)) = read {
            self.backups.add(state.tree);
            cx.env.count("operator: backup taken");
            note(format!("has a backup of {}", id.zxid), cx.env);
        }
        Ok(())
    }

    fn drive_restore(&mut self, mut run: Run, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let (server, now) = (run.plan.server, cx.env.queue.now());
        let instant = Instant::from_micros(now);
        let mut bound = Bound::default();
        loop {
            bound.step();
            let host = &mut cx.ensemble.hosts[server];
            if host.process != run.process || host.replica().is_none() {
                self.abandon_restore(run.plan, "the server died", cx);
                return Ok(());
            }
            // A paused server pauses its restore too.
            if !host.is_active() && run.reads_at.is_none() {
                self.backups.restores.push(run);
                return Ok(());
            }
            match run.machine.poll_output() {
                Some(Output::ReadTree { .. }) => {
                    let tree = host.replica().expect("it runs").tree();
                    if run.plan.check_marked(tree, &cx.ensemble.oracles.ledger)? {
                        cx.env.count("operator: restore marked");
                    }
                    run.reads_at = Some(now + self.rng.log_uniform(50, 20_000));
                }
                Some(Output::Submit(steps)) => {
                    cx.ensemble
                        .step(server, cx.env, |host, cx| host.submit_restore(steps, cx))?;
                    if cx.env.injects_faults() && self.rng.percent(4) {
                        let any = self.rng.index(cx.ensemble.hosts.len());
                        self.backups.second_at = Some(self.rng.pick(&[server, any]));
                    }
                }
                Some(Output::Finished(Ok(_))) => {
                    cx.env.count("operator: restore completed");
                    if run.plan.target != run.plan.subtree {
                        cx.env.count("operator: copy restored");
                    }
                    note(format!("has restored {}", run.plan.subtree), cx.env);
                    let tree = cx.ensemble.hosts[server].replica().expect("it runs").tree();
                    run.plan.check_versions(&run.before.0, tree)?;
                    return run.plan.check_completed(tree, &cx.ensemble.oracles.ledger);
                }
                Some(Output::Finished(Err(failure))) => {
                    cx.env.count("operator: restore failed");
                    run.plan
                        .check_failed(&failure, &cx.ensemble.oracles.ledger)?;
                    run.plan.check_room(
                        &failure,
                        &cx.ensemble.oracles.ledger,
                        &cx.ensemble.hosts,
                    )?;
                    let (tree, bytes) = &*run.before;
                    let is_rejected = run.plan.check_refusal(
                        &failure,
                        tree,
                        *bytes,
                        &cx.ensemble.oracles.ledger,
                        now,
                    )?;
                    self.abandon_restore(run.plan, &failure.to_string(), cx);
                    // Repeating does not help: that znode stays as long as its session, and nobody
                    // makes room.
                    self.backups.to_repeat.take_if(|_| is_rejected);
                    return Ok(());
                }
                Some(_) => unreachable!("the simulator is built with its version of ops-core"),
                None => match next_input(&mut run, host, now) {
                    Some(input) => run.machine.handle(instant, input),
                    None => {
                        self.backups.restores.push(run);
                        return Ok(());
                    }
                },
            }
        }
    }
}

/// A backup as the admin port holds it.
fn spooled(backup: &Tree, subtree: &str) -> Backup {
    let mut loader = Loader::for_backup(TreeConfig::new([1, 2])).only(subtree);
    let mut tree = backup.clone();
    tree.begin_snapshot();
    let mut bound = Bound::default();
    while let Some(chunk) = tree.snapshot_chunk(4_096) {
        bound.step();
        loader.push(&chunk).expect("the snapshot is intact");
    }
    let spool = Arc::new(loader.take_spooled());
    loader.finish_backup(spool).expect("the snapshot is whole")
}

fn next_input<'h>(run: &mut Run, host: &'h mut Host, now: Micros) -> Option<Input<'h>> {
    if run.reads_at.take_if(|at| *at <= now).is_some() {
        let replica = host.replica().filter(|_| host.is_active());
        let tree = replica.map(|replica| Input::Tree(replica.tree()));
        return Some(tree.unwrap_or(Input::Unavailable("the server does not respond")));
    }
    match host.take_restored() {
        Some(Ok(_)) => Some(Input::Applied),
        Some(Err(RestoreError::Rejected(code))) => Some(Input::Rejected(code)),
        Some(Err(_)) => Some(Input::Unknown),
        None => {
            let deadline = run.machine.next_deadline()?;
            (deadline.as_micros() <= now).then_some(Input::Timeout)
        }
    }
}
