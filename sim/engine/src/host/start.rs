//! Starts a server's process, and checks that its recovery ends as the disk allows.

use super::{Context, Host, Step, Unmounted, config, copies, observation, text};
use crate::panics;
use replica::io::Input;
use sim_environment::{DiskError, Domain};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind};
use sim_script::names::server_name;
use sim_script::settings::Settings;
use sim_trace::trace::{Kind, Recorder};
use std::collections::BTreeMap;

impl Host {
    pub(super) fn server_settings(&self, settings: &Settings) -> replica::Settings {
        let mut server = replica::Settings::from(self.config.clone());
        server.members = self.members.clone();
        server.is_new = self.has_initialize_file;
        config::configure(&mut server, self.index, settings);
        server.memory_limit = self.raised_memory_limit.or(server.memory_limit);
        server
    }

    /// Starts a process, which recovers from the disk. A failed start is a violation unless a fault
    /// explains it.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        assert!(self.replica.is_none(), "a host runs one process");
        let now = cx.queue.now();
        self.process += 1;
        self.clock.boot = now;
        self.batches = 0;
        self.started_with_other_voters = self.lists_other_voters();
        self.loss_trials = copies::LossTrials::default();
        let key = (self.noise_key(), self.process);
        let benign = self.process << 8 | self.noise_key();
        self.config.seed = cx.noise.key(Domain::Server, key, benign);
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let mut server = self.server_settings(cx.settings);
        let is_trial =
            cx.settings.migration.is_some_and(|it| it.has_served) && cx.oracles.epochs() == 0;
        if is_trial || self.lacks_migrate_from {
            server.migrate_from.clear();
        }
        self.started_with_migrate_from = !server.migrate_from.is_empty();
        self.read_files(&mut server, cx);
        if let Some(Unmounted::Directory(missing)) = self.unmounted {
            return self.start_without(missing, server, cx);
        }
        if self
            .unmounted
            .take_if(|it| matches!(it, Unmounted::NewLog))
            .is_some()
        {
            self.add_log_disk(&server, cx)?;
        }
        cx.oracles
            .on_configured(self.index, observation::limits(&server), self.clock);
        let has_mixed_directories = self.has_mixed_directories();
        let failed_reads = self.disk.failed_reads();
        let misdirected_reads = self.misdirected_reads();
        let disk = &mut self.disk;
        self.last_verdict = now;
        self.accepted_peers = 0;
        self.accepted_clients = 0;
        let started = panics::catch(|| self.records.start(server, disk, local, wall));
        self.disk.crash_after(None);
        let has_read_failed = self.disk.failed_reads() > failed_reads;
        let name = server_name(self.index);
        let started = started.map_err(|panic| {
            let seen = format!("{name} panicked while it recovered: {panic}");
            Rule::NoServerPanic.violated(seen).server(self.index)
        })?;
        Rule::NoServerPanic.checked();
        if self.refusal.is_some() {
            Rule::OwnDisk.checked();
        } else if started.is_ok() {
            Rule::Restart.checked();
        }
        let mut replica = match started {
            Ok(_) if self.refusal.is_some() => {
                let seen = format!("{name} starts from a disk that is not its current one");
                return Err(Rule::OwnDisk.violated(seen).server(self.index));
            }
            Ok(replica) => replica,
            Err(_) if self.disk.failed() == Some(DiskError::Died) => {
                cx.notes
                    .add(now, name, "dies within its recovery".to_owned());
                let crash = self.crash_in_recovery.take().unwrap_or(Crash::lost());
                return Ok(Step::Crashes(crash));
            }
            Err(error)
                if self.disk.failed().is_some()
                    || (has_read_failed && self.disk.has_lost_directory())
                    || self.refusal.is_some()
                    || self.mistake.is_some()
                    || (cx.settings.beyond
                        && (self.disk.external_changes() > 0
                            || cx.oracles.is_corrupt(self.index))) =>
            {
                Rule::Restart
                    .excused("because the disk fails, is foreign, lacks files for a while, or is damaged beyond the budget");
                return Ok(self.refuse(error.to_string(), cx));
            }
            // The files include what is behind a sector that was unreadable or misread.
            Err(error)
                if crate::advice::says_to_list_members(&error.to_string())
                    && self.config_omits_other_voters()
                    && (self.disk.is_unreadable()
                        || self.misdirected_reads() > misdirected_reads
                        || !cx
                            .oracles
                            .names_another_voter(self.index, &self.disk.files())) =>
            {
                Rule::Restart.excused("because the damaged server knows no other voter");
                return Ok(self.refuse(error.to_string(), cx));
            }
            Err(error) => {
                let seen = format!("{name} cannot start: {error}");
                return Err(Rule::Restart.violated(seen).server(self.index));
            }
        };
        let (zab, is_whole) = (replica.summary(), replica.hooks().is_whole());
        if is_whole && has_mixed_directories {
            let what = "starts from two directories that name different logs";
            return Err(Rule::OwnDisk.violated_by(self.index, what));
        }
        cx.oracles
            .check_verdict(self.index, &zab, is_whole, has_read_failed)?;
        replica.hooks().record_applied();
        replica.hooks().record_lease_steps();
        self.loaded_from = text::recovered_files(&replica, &self.disk);
        self.charged_work = replica.work();
        self.replica = Some(replica);
        cx.net.up(self.index, self.process);
        cx.trace_hash
            .push(now, 20, self.noise_key(), &self.process.to_be_bytes());
        cx.notes.add_as(
            Kind::Start,
            now,
            name,
            format!("starts, number {}", self.process),
        );
        self.busy_until = now;
        self.crash_in_recovery = None;
        if let Some(plan) = self.crashes_after_start.pop_front() {
            self.crash_at_output = Some(plan);
        }
        cx.notes.record(Recorder::handles_all);
        let mut step = self.apply_outputs(cx)?;
        if step == Step::Alive {
            step = self.handle(Input::BatchEnd, cx)?;
        }
        self.schedule_next_step(step, cx)
    }

    fn misdirected_reads(&self) -> u64 {
        let mut counts = BTreeMap::new();
        self.disk.counters().add_to(&mut counts);
        counts.get("misdirected read").copied().unwrap_or(0)
    }

    pub(crate) fn refuse(&mut self, message: String, cx: &mut Context<'_>) -> Step {
        let text = format!("refuses to start: {message}");
        cx.notes.add(cx.queue.now(), server_name(self.index), text);
        self.complaint = Some(message);
        Step::Crashes(self.disk_crash(CrashKind::Refusal, cx.settings))
    }
}
