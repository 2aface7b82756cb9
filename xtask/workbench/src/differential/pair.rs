//! A Vivarium and an Apache ensemble with the same settings, and the runner that compares them.

use super::admin::Admin;
use super::compare::{Verdict, compare};
use super::play::play;
use super::profiles::Profile;
use super::script::Script;
use super::transcript::Line;
use crate::apache;
use crate::ensemble::Ensemble;
use crate::zk::four_letter_word;
use anyhow::{Context, Result};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

const SRVR_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Pair {
    ours: Ensemble,
    apache: Ensemble,
    /// The client addresses of Vivarium and of Apache, each with the leader first.
    addresses: [Vec<SocketAddr>; 2],
}

/// Plays scripts, one at a time.
pub(super) struct Comparer<'a> {
    addresses: &'a [Vec<SocketAddr>; 2],
    admins: Option<[Admin; 2]>,
}

/// The result of running one script on both ensembles.
pub(super) struct Outcome {
    pub(super) apache: Vec<Line>,
    /// Requests of the script that were sent to Apache's side.
    pub(super) sent: usize,
    pub(super) verdict: Verdict,
}

impl Pair {
    pub(super) fn start(profile: &Profile, servers: usize) -> Result<Pair> {
        let name = format!("differential-{}-{servers}", profile.name);
        let lines = profile.lines();
        // No container may be reaped in the middle of a script.
        let reaper_interval = ("znode.container.checkIntervalMs", "3600000");
        let our_lines = format!("{lines}{}={}\n", reaper_interval.0, reaper_interval.1);
        let mut ours = Ensemble::prepare_in(&apache::scratch(), &name, servers, &our_lines)?;
        ours.start_all()?;
        let settings = apache::Settings {
            lines: &lines,
            properties: &[reaper_interval],
            version: None,
        };
        let apache = apache::start(&name, servers, settings)?;
        let addresses = [
            leader_first(ours.clients())?,
            leader_first(apache.clients())?,
        ];
        Ok(Pair {
            ours,
            apache,
            addresses,
        })
    }

    pub(super) fn comparer(&self) -> Comparer<'_> {
        Comparer {
            addresses: &self.addresses,
            admins: None,
        }
    }

    /// The first Apache server's `dataDir`.
    pub(super) fn apache_data(&self) -> PathBuf {
        self.apache.home(0).join("data")
    }

    /// Copies Apache's logs out of their temporary directory.
    pub(super) fn keep_logs(&self) -> Result<PathBuf> {
        self.apache.keep_logs()
    }

    /// Fails if a server has exited unexpectedly.
    pub(super) fn check_running(&mut self) -> Result<()> {
        self.ours.check_running()?;
        self.apache.check_running()
    }

    pub(super) fn end(self) {
        self.ours.discard();
    }
}

impl Comparer<'_> {
    /// Runs a script on both ensembles, under `/name` unless it needs the whole tree.
    pub(super) fn run(&mut self, script: &Script, name: &str) -> Result<Outcome> {
        let prefix = if script.exclusive {
            String::new()
        } else {
            format!("/{name}")
        };
        if self.admins.is_none() {
            let [ours, apache] = self.addresses;
            self.admins = Some([Admin::new(ours[0])?, Admin::new(apache[0])?]);
        }
        let admins = self.admins.as_mut().expect("they were just made");
        let mut transcripts = Vec::new();
        let mut sent = 0;
        for (side, admin) in admins.iter_mut().enumerate() {
            let played = play(script, &self.addresses[side], &prefix, admin);
            match played.with_context(|| format!("on {}", ["our side", "Apache's side"][side])) {
                Ok(recording) => {
                    sent = recording.sent;
                    transcripts.push(recording.lines());
                }
                Err(error) => {
                    self.admins = None;
                    return Err(error);
                }
            }
        }
        let verdict = compare(script, &transcripts[0], &transcripts[1]);
        Ok(Outcome {
            apache: transcripts.remove(1),
            sent,
            verdict,
        })
    }
}

/// Runs a script on Vivarium only, and returns the transcript.
#[cfg(test)]
pub(super) fn play_on_ours(binary: PathBuf, script: &Script) -> Result<Vec<Line>> {
    let profile = Profile::named(&script.profile).context("there is no such profile")?;
    let (name, lines) = (format!("kept-{}", profile.name), profile.lines());
    let mut ours =
        Ensemble::prepare_binary(binary, &apache::scratch(), &name, script.servers, &lines)?;
    ours.start_all()?;
    let addresses = leader_first(ours.clients())?;
    let mut admin = Admin::new(addresses[0])?;
    let recording = play(script, &addresses, "/kept", &mut admin)?;
    ours.discard();
    Ok(recording.lines())
}

fn leader_first(mut addresses: Vec<SocketAddr>) -> Result<Vec<SocketAddr>> {
    let mut leader = 0;
    for (index, address) in addresses.iter().enumerate() {
        let answer = four_letter_word(*address, "srvr", SRVR_TIMEOUT)?;
        if answer.contains("Mode: leader") {
            leader = index;
        }
    }
    addresses.swap(0, leader);
    Ok(addresses)
}
