//! Upgrades three servers from each release to this build, while clients write.
//!
//! From 0.2.0 on, the upgrade is rolling: each version leads the other at some point, and
//! readmits a server of the other whose disk was replaced.
//! From an older release, all servers stop.

use super::super::Against;
use super::super::report::Report;
use super::super::writers::{ALIVE, Writers, Written, longest_gap, parent_path};
use crate::ensemble::{Ensemble, binary};
use crate::process::{self, cargo, output, program, target};
use crate::zk::{Session, Zk};
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

const ROLLING_RELEASES: &[&str] = &["87a0b231", "e96643db"];
const OLDER_RELEASES: [&str; 13] = [
    "04d516c", "7a031db", "9446534", "a51200a", "7f4588a", "e091ef6", "c1974b0", "d49519f",
    "34c287c", "f300317", "369d217", "f7dfbba", "2780dfb",
];

const SERVERS: usize = 3;
const CLIENTS: usize = 30;
/// How many writes all servers apply between two restarts.
const WRITES_BETWEEN: u64 = 500;
/// How many elections the wanted server may lose before the test gives up.
const ELECTIONS_MAX: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);

const CONFIG_LINES: &str = "maxClientCnxns=0\n";

pub(in super::super) fn run(against: Against, report: &mut Report) -> Result<()> {
    if against == Against::Apache {
        report.skipped("Apache's servers do not form an ensemble with ours");
        return Ok(());
    }
    if let Some(path) = std::env::var_os("RELEASED") {
        let released = std::path::absolute(path)?;
        return upgrade_from(released, "RELEASED", Rollout::one_at_a_time, report);
    }
    for commit in OLDER_RELEASES
        .into_iter()
        .chain(ROLLING_RELEASES.iter().copied())
    {
        match build_release(commit)? {
            Some(released) if ROLLING_RELEASES.contains(&commit) => {
                upgrade_from(released, commit, Rollout::one_at_a_time, report)?;
            }
            Some(released) => upgrade_from(released, commit, Rollout::all_at_once, report)?,
            None => report.skipped(&format!(
                "git does not have the commit {commit}: name its program in RELEASED"
            )),
        }
    }
    Ok(())
}

fn upgrade_from(released: PathBuf, release: &str, plan: Plan, report: &mut Report) -> Result<()> {
    println!("        from {release}");
    let name = format!("upgrade-{release}");
    let parent = target().join("ensembles");
    let mut rollout = Rollout {
        ensemble: Ensemble::prepare_binary(released, &parent, &name, SERVERS, CONFIG_LINES)?,
        new_program: binary()?,
        upgraded: BTreeSet::new(),
        steps: Vec::new(),
    };
    rollout.ensemble.add_client_addresses()?;
    rollout.ensemble.start_all()?;
    let writers = Writers::start(rollout.ensemble.client(0), CLIENTS)?;
    let upgraded = plan(&mut rollout);
    let written = writers.stop();
    upgraded?;

    let mut longest = Duration::ZERO;
    for (what, from, to) in &rollout.steps {
        let gap = longest_gap(&written.times, *from, *to);
        println!("        {what:<58} longest time without a write {gap:>4.0?}");
        longest = longest.max(gap);
    }
    println!("        longest time without an acknowledged write: {longest:.0?}");
    verify(&rollout.ensemble, &written, release, report)?;
    let id = rollout.await_history_id()?;
    report.check(
        id.is_some(),
        &format!("{release}: all servers have the same history id"),
    );
    if report.is_success() {
        rollout.ensemble.discard();
    }
    Ok(())
}

/// Builds a released commit, unoptimised, once. `None` where git lacks the commit.
fn build_release(commit: &str) -> Result<Option<PathBuf>> {
    let releases = target().join("released");
    let sources = releases.join(commit);
    let built = releases.join(format!("vivarium-{commit}"));
    if built.exists() {
        return Ok(Some(built));
    }
    if output(program("git").args(["cat-file", "-e", commit])).is_err() {
        return Ok(None);
    }
    eprintln!("building vivarium of {commit}");
    fs::create_dir_all(&sources)?;
    let archive = sources.with_extension("tar");
    let mut git = program("git");
    process::run(git.args(["archive", commit, "-o"]).arg(&archive))?;
    // The releases share a target directory. With the present time on its files, Cargo rebuilds
    // each one's own crates.
    process::run(
        program("tar")
            .arg("-xmf")
            .arg(&archive)
            .current_dir(&sources),
    )?;
    fs::remove_file(archive)?;
    let mut build = cargo();
    build.args(["build", "--quiet", "--locked"]);
    build.args(["--package", "vivarium", "--target-dir", "../target"]);
    process::run(build.current_dir(&sources))?;
    fs::copy(releases.join("target/debug/vivarium"), &built)?;
    Ok(Some(built))
}

/// Checks that every server has every client's session and acknowledged writes.
fn verify(
    ensemble: &Ensemble,
    written: &Written,
    release: &str,
    report: &mut Report,
) -> Result<()> {
    let (mut expired, mut lost) = (BTreeSet::new(), BTreeSet::new());
    for server in ensemble.clients() {
        // The server has applied all earlier writes when it answers with the new session.
        let mut reader = Zk::connect(server, TIMEOUT, Session::default())?;
        for writer in &written.clients {
            let names = BTreeSet::from_iter(reader.children(&parent_path(writer.number))?);
            if writer.sessions > 1 || !names.contains(ALIVE) {
                expired.insert(writer.number);
            }
            let acknowledged = writer.acknowledged.iter();
            let missing = acknowledged.filter(|name| !names.contains(*name));
            lost.extend(missing.map(|name| (writer.number, name)));
        }
    }
    for (what, count, all) in [
        ("sessions", expired.len(), CLIENTS),
        ("acknowledged writes", lost.len(), written.times.len()),
    ] {
        let text = format!("{release}: {what} lost: {count} of {all}");
        report.check(count == 0, &text);
    }
    Ok(())
}

type Plan = fn(&mut Rollout) -> Result<()>;

/// An ensemble during an upgrade, and the steps so far.
struct Rollout {
    ensemble: Ensemble,
    new_program: PathBuf,
    upgraded: BTreeSet<usize>,
    steps: Vec<(String, Instant, Instant)>,
}

impl Rollout {
    fn all_at_once(&mut self) -> Result<()> {
        self.await_writes()?;
        let from = Instant::now();
        (0..SERVERS).try_for_each(|server| self.stop(server))?;
        self.upgraded.extend(0..SERVERS);
        (0..SERVERS).try_for_each(|server| self.start(server))?;
        self.end_step("upgrade all", from)
    }

    /// With equal logs the higher server id wins an election, so the plan never needs the first
    /// server to lead.
    fn one_at_a_time(&mut self) -> Result<()> {
        let [first, second, third] = [0, 1, 2];
        self.await_writes()?;
        self.elect(second)?;
        self.upgrade(third)?;
        // A new leader of two old followers.
        self.elect(third)?;
        self.replace_disk(first)?;
        self.upgrade(first)?;
        // An old leader of two new followers.
        self.elect(second)?;
        self.replace_disk(first)?;
        self.upgrade(second)?;
        // The sessions of the old release resume at every new server.
        (0..SERVERS).try_for_each(|server| self.restart("restart", server, |_| Ok(())))
    }

    fn upgrade(&mut self, server: usize) -> Result<()> {
        self.upgraded.insert(server);
        self.restart("upgrade", server, |_| Ok(()))
    }

    fn replace_disk(&mut self, server: usize) -> Result<()> {
        self.restart("wipe", server, |ensemble| ensemble.wipe(server))
    }

    /// Restarts each leader until the wanted server leads.
    fn elect(&mut self, wanted: usize) -> Result<()> {
        for _ in 0..ELECTIONS_MAX {
            match self.leader()? {
                leader if leader == wanted => return Ok(()),
                leader => self.restart("restart", leader, |_| Ok(()))?,
            }
        }
        bail!("server {} lost {ELECTIONS_MAX} elections", wanted + 1)
    }

    fn restart(
        &mut self,
        verb: &str,
        server: usize,
        meanwhile: impl FnOnce(&Ensemble) -> Result<()>,
    ) -> Result<()> {
        let role = if self.leader()? == server {
            "leader"
        } else {
            "follower"
        };
        let what = format!("{verb} {role} {}", server + 1);
        let from = Instant::now();
        self.stop(server)?;
        meanwhile(&self.ensemble)?;
        self.start(server)?;
        self.end_step(&what, from)
    }

    fn stop(&mut self, server: usize) -> Result<()> {
        let status = self.ensemble.terminate(server)?;
        ensure!(
            status.success(),
            "server {} ended with {status}",
            server + 1
        );
        Ok(())
    }

    fn start(&mut self, server: usize) -> Result<()> {
        if self.upgraded.contains(&server) {
            self.ensemble.spawn_binary(self.new_program.clone(), server)
        } else {
            self.ensemble.spawn(server)
        }
    }

    fn end_step(&mut self, what: &str, from: Instant) -> Result<()> {
        self.await_writes().with_context(|| what.to_owned())?;
        let what = format!("{what}, then {}", self.describe_roles()?);
        self.steps.push((what, from, Instant::now()));
        Ok(())
    }

    /// Waits until all servers serve, and each has applied further writes.
    fn await_writes(&mut self) -> Result<()> {
        self.ensemble.wait_until_all_serve(TIMEOUT)?;
        let nodes = |server| self.ensemble.status(server).map(|status| status.nodes);
        let most = (0..SERVERS).filter_map(nodes).max();
        let wanted = most.context("nobody serves")? + WRITES_BETWEEN;
        let started = Instant::now();
        while (0..SERVERS).any(|server| nodes(server) < Some(wanted)) {
            ensure!(
                started.elapsed() < TIMEOUT,
                "not all servers apply {WRITES_BETWEEN} writes in {TIMEOUT:?}"
            );
            thread::sleep(POLL);
        }
        self.ensemble.check_running()
    }

    /// The id that `status` shows for every server. Their reports take a moment to spread.
    fn await_history_id(&self) -> Result<Option<String>> {
        let started = Instant::now();
        while started.elapsed() < TIMEOUT {
            let mut command = Command::new(&self.new_program);
            command.args(["status", "--json", "-s", &self.ensemble.connect_string()]);
            let status: Value = serde_json::from_slice(&command.output()?.stdout)?;
            let id = |server: usize| status[server]["history_id"].as_str();
            if id(0).is_some() && (1..SERVERS).all(|server| id(server) == id(0)) {
                return Ok(id(0).map(str::to_owned));
            }
            thread::sleep(POLL);
        }
        Ok(None)
    }

    fn leader(&self) -> Result<usize> {
        self.ensemble.leader().context("nobody leads")
    }

    /// Such as `old 2 leads old 1 and new 3`.
    fn describe_roles(&self) -> Result<String> {
        let name = |server: usize| {
            let age = if self.upgraded.contains(&server) {
                "new"
            } else {
                "old"
            };
            format!("{age} {}", server + 1)
        };
        let leader = self.leader()?;
        let followers = (0..SERVERS).filter(|server| *server != leader);
        let followers: Vec<String> = followers.map(name).collect();
        Ok(format!(
            "{} leads {}",
            name(leader),
            followers.join(" and ")
        ))
    }
}
