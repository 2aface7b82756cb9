//! What clients notice when one of three servers fails, with default timeouts.

mod slow_disk;
mod writer;

use self::slow_disk::SlowDisk;
use self::writer::Writer;
use super::quiet::milliseconds;
use crate::bench::Bench;
use crate::bench::figures::{Figure, Figures, Spread};
use crate::bench::subject::{Kind, Subject, as_float};
use crate::bench::workloads::Turn;
use crate::ensemble::{Ensemble, Mode};
use crate::real::wiring::Wiring;
use anyhow::{Context, Result, ensure};
use std::thread;
use std::time::{Duration, Instant};

/// The benchmarks, by name.
pub(in crate::bench) const ROWS: [(&str, Turn); 9] = [
    ("leader killed at tick 2000", |bench, kind| {
        measure(bench, kind, Role::Leader, Fault::Killed)
    }),
    ("leader stopped at tick 2000", |bench, kind| {
        measure(bench, kind, Role::Leader, Fault::Terminated)
    }),
    ("leader frozen", |bench, kind| {
        measure(bench, kind, Role::Leader, Fault::Frozen)
    }),
    ("leader's packets dropped", |bench, kind| {
        measure(bench, kind, Role::Leader, Fault::Isolated)
    }),
    ("follower killed at tick 2000", |bench, kind| {
        measure(bench, kind, Role::Follower, Fault::Killed)
    }),
    ("slow disk on the leader", |bench, kind| {
        measure(bench, kind, Role::Leader, SLOW_DISK)
    }),
    ("slow disk on a follower", |bench, kind| {
        measure(bench, kind, Role::Follower, SLOW_DISK)
    }),
    ("hanging disk on the leader", |bench, kind| {
        measure(bench, kind, Role::Leader, HANGING_DISK)
    }),
    ("hanging disk on a follower", |bench, kind| {
        measure(bench, kind, Role::Follower, HANGING_DISK)
    }),
];

const SERVERS: usize = 3;
const WRITERS_PER_SERVER: usize = 2;
/// How long clients write before a failure, and after the recovery.
const CALM: Duration = Duration::from_millis(500);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

const SLOW_DISK: Fault = Fault::SyncsTake(Duration::from_secs(2));
const HANGING_DISK: Fault = Fault::SyncsTake(Duration::from_secs(3_600));

#[derive(Clone, Copy)]
enum Role {
    Leader,
    Follower,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// SIGKILL.
    Killed,
    /// SIGTERM.
    Terminated,
    /// SIGSTOP.
    Frozen,
    /// Nothing passes between the server and its peers, and no connection closes.
    Isolated,
    SyncsTake(Duration),
}

impl Fault {
    /// Whether the faulty server is still expected to serve its clients, or to send them away.
    fn is_of_disk(self) -> bool {
        matches!(self, Fault::SyncsTake(_))
    }

    /// The fault lasts this long, and then until every pending write is acknowledged.
    fn duration(self) -> Duration {
        // Servers may put up with a disk until `syncLimit`, which is ten seconds.
        Duration::from_secs(if self.is_of_disk() { 15 } else { 2 })
    }

    /// The time between a client's batches: short beside the waits that are to be measured.
    fn pace(self) -> Duration {
        Duration::from_millis(if self.is_of_disk() { 100 } else { 10 })
    }
}

/// What the clients saw of one failure.
struct Outcome {
    longest_wait: Duration,
    /// Clients that saw an error or a disconnect.
    disturbed: usize,
    /// The most long waits of any one client.
    long_waits: usize,
}

fn measure(bench: &Bench, kind: Kind, role: Role, fault: Fault) -> Result<Figures> {
    let mut subject = Subject::prepare(&bench.programs, kind, SERVERS, "")?;
    let ensemble = subject.ensemble()?;
    if fault.is_of_disk() {
        slow_disk::preload(ensemble)?;
    }
    let wiring = (fault == Fault::Isolated).then(|| Wiring::around(ensemble, 0, ""));
    let wiring = wiring.transpose()?;
    if let (Some(wiring), Kind::Apache) = (&wiring, kind) {
        wiring.hide_addresses(ensemble);
    }
    subject.run()?;
    let mut outcomes = Vec::new();
    for number in 1..=bench.failures {
        let outcome = fail(subject.ensemble()?, wiring.as_ref(), role, fault)?;
        eprintln!(
            "bench: {kind}, failure {number}: longest wait {} ms, {} clients disturbed",
            outcome.longest_wait.as_millis(),
            outcome.disturbed
        );
        outcomes.push(outcome);
    }
    subject.discard();
    figures(&outcomes)
}

/// Injects the fault and repairs it, while clients write.
fn fail(
    ensemble: &mut Ensemble,
    wiring: Option<&Wiring>,
    role: Role,
    fault: Fault,
) -> Result<Outcome> {
    let leader = wait_for_leader(ensemble)?;
    let victim = match role {
        Role::Leader => leader,
        Role::Follower => (leader + 1) % SERVERS,
    };
    let mut servers = ensemble.clients();
    if !fault.is_of_disk() {
        servers.remove(victim);
    }
    let mut writers = Vec::new();
    for _ in 0..servers.len() * WRITERS_PER_SERVER {
        writers.push(Writer::connect(&servers, fault.pace())?);
        servers.rotate_left(1);
    }
    let disk = SlowDisk::of(ensemble, victim);
    let proxies = || wiring.expect("servers that are to be isolated have proxies");
    writer::write_during(&mut writers, || {
        thread::sleep(CALM);
        match fault {
            Fault::Killed => ensemble.kill(victim)?,
            Fault::Terminated => drop(ensemble.terminate(victim)?),
            Fault::Frozen => ensemble.signal(victim, "STOP")?,
            Fault::Isolated => proxies().isolate(victim),
            Fault::SyncsTake(time) => disk.delay_syncs(time)?,
        }
        thread::sleep(fault.duration());
        Ok(())
    })?;
    writer::write_during(&mut writers, || {
        match fault {
            Fault::Killed | Fault::Terminated => ensemble.spawn(victim)?,
            Fault::Frozen => ensemble.signal(victim, "CONT")?,
            Fault::Isolated => proxies().block(&[]),
            Fault::SyncsTake(_) => disk.repair()?,
        }
        wait_for_leader(ensemble)?;
        thread::sleep(CALM);
        Ok(())
    })?;
    let seen = || writers.iter().map(Writer::seen);
    Ok(Outcome {
        longest_wait: seen().map(|it| it.longest_wait).max().unwrap_or_default(),
        disturbed: seen().filter(|it| it.errors > 0).count(),
        long_waits: seen().map(|it| it.long_waits).max().unwrap_or_default(),
    })
}

/// Waits until one server leads and the others follow. A replaced leader may go on claiming to lead for a moment.
fn wait_for_leader(ensemble: &mut Ensemble) -> Result<usize> {
    let start = Instant::now();
    loop {
        ensemble.look_for_deaths()?;
        let modes: Vec<Option<Mode>> = (0..SERVERS)
            .map(|server| Some(ensemble.status(server)?.mode))
            .collect();
        let followers = modes.iter().filter(|mode| **mode == Some(Mode::Follower));
        if let Some(leader) = modes.iter().position(|mode| *mode == Some(Mode::Leader))
            && followers.count() == SERVERS - 1
        {
            return Ok(leader);
        }
        ensure!(
            start.elapsed() < RECOVERY_TIMEOUT,
            "the ensemble did not recover; see the logs beside {}",
            ensemble.home(0).display()
        );
        thread::sleep(POLL);
    }
}

fn figures(outcomes: &[Outcome]) -> Result<Figures> {
    let gaps = outcomes.iter().map(|it| milliseconds(it.longest_wait));
    let gaps = Spread::of(gaps.collect()).context("no failure was injected")?;
    let disturbed: usize = outcomes.iter().map(|it| it.disturbed).sum();
    let long_waits = outcomes.iter().map(|it| it.long_waits).fold(0, usize::max);
    Ok(Figures::from([
        (Figure::Gap, gaps.most),
        (Figure::MedianGap, gaps.median),
        (Figure::LongWaits, as_float(long_waits as u64)),
        (Figure::Disturbed, as_float(disturbed as u64)),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_bad_failure_is_not_hidden_by_good_ones() {
        let outcomes = [(30, 0, 0), (4_000, 3, 2), (1_200, 1, 1)];
        let outcomes = outcomes.map(|(ms, disturbed, long_waits)| Outcome {
            longest_wait: Duration::from_millis(ms),
            disturbed,
            long_waits,
        });
        let expected = Figures::from([
            (Figure::Gap, 4_000.0),
            (Figure::MedianGap, 1_200.0),
            (Figure::LongWaits, 2.0),
            (Figure::Disturbed, 4.0),
        ]);
        assert_eq!(figures(&outcomes).expect("there are outcomes"), expected);
    }
}
