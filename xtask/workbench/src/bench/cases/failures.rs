//! Measures the effect on clients when one of three servers fails, with default timeouts.
//!
//! A client is *disturbed* if it sees an error or a disconnect. A server whose disk hangs
//! disconnects its own two clients after three times `syncLimit`.

mod slow_disk;
mod writer;

use self::slow_disk::SlowDisk;
use self::writer::Writer;
use crate::bench::Bench;
use crate::bench::case::Trial;
use crate::bench::cluster::{Cluster, LINES};
use crate::bench::figures::{Metric, Metrics, as_float, milliseconds};
use crate::bench::programs::Product;
use crate::ensemble::{Ensemble, Mode};
use crate::real::network::Network;
use anyhow::{Result, ensure};
use std::thread;
use std::time::{Duration, Instant};

const SERVERS: usize = 3;
const WRITERS_PER_SERVER: usize = 2;
/// How long clients write before a failure, and after the recovery.
const STEADY_PERIOD: Duration = Duration::from_millis(500);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

pub(in crate::bench) const SLOW_DISK: Fault = Fault::SlowFsync(Duration::from_secs(2));
pub(in crate::bench) const HANGING_DISK: Fault = Fault::SlowFsync(Duration::from_secs(3_600));

#[derive(Clone, Copy)]
pub(in crate::bench) enum Role {
    Leader,
    Follower,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::bench) enum Fault {
    /// SIGKILL.
    Killed,
    /// SIGTERM.
    Terminated,
    /// SIGSTOP.
    Frozen,
    /// Nothing passes between the server and its peers, and no connection closes.
    Isolated,
    SlowFsync(Duration),
}

impl Fault {
    /// After a disk fault, the server is still expected to serve its clients or to disconnect them.
    fn is_disk_fault(self) -> bool {
        matches!(self, Fault::SlowFsync(_))
    }

    /// The fault lasts this long, and then until every pending write is acknowledged.
    fn duration(self) -> Duration {
        // Servers may tolerate a slow disk until `syncLimit`, which is ten seconds.
        Duration::from_secs(if self.is_disk_fault() { 15 } else { 2 })
    }

    /// The pause between a client's batches, which is short compared with the waits being measured.
    fn pace(self) -> Duration {
        Duration::from_millis(if self.is_disk_fault() { 100 } else { 10 })
    }
}

/// Starts an ensemble, and returns a closure that injects the fault once, repairs it, and reports
/// the clients' waits.
pub(in crate::bench) fn inject(
    bench: &Bench,
    product: Product,
    role: Role,
    fault: Fault,
) -> Result<Trial<'_>> {
    let mut cluster = Cluster::prepare(&bench.programs, product, SERVERS, "")?;
    let ensemble = cluster.ensemble()?;
    if fault.is_disk_fault() {
        slow_disk::preload(ensemble)?;
    }
    let network = (fault == Fault::Isolated).then(|| Network::start_proxies(ensemble, 0, LINES));
    let network = network.transpose()?;
    if let (Some(network), Product::Apache) = (&network, product) {
        network.adapt_to_apache(ensemble);
    }
    cluster.run()?;
    Ok(Box::new(move || {
        measure_fault(cluster.ensemble()?, network.as_ref(), role, fault)
    }))
}

/// Injects the fault and repairs it, while clients write.
fn measure_fault(
    ensemble: &mut Ensemble,
    network: Option<&Network>,
    role: Role,
    fault: Fault,
) -> Result<Metrics> {
    let leader = wait_for_leader(ensemble)?;
    let victim = match role {
        Role::Leader => leader,
        Role::Follower => (leader + 1) % SERVERS,
    };
    let mut servers = ensemble.clients();
    if !fault.is_disk_fault() {
        servers.remove(victim);
    }
    let mut writers = Vec::new();
    for _ in 0..servers.len() * WRITERS_PER_SERVER {
        writers.push(Writer::connect(&servers, fault.pace())?);
        servers.rotate_left(1);
    }
    let disk = SlowDisk::of(ensemble, victim);
    let proxies = || network.expect("servers that are to be isolated have proxies");
    writer::write_during(&mut writers, || {
        thread::sleep(STEADY_PERIOD);
        match fault {
            Fault::Killed => ensemble.kill(victim)?,
            Fault::Terminated => drop(ensemble.terminate(victim)?),
            Fault::Frozen => ensemble.signal(victim, "STOP")?,
            Fault::Isolated => proxies().isolate(victim),
            Fault::SlowFsync(time) => disk.delay_syncs(time)?,
        }
        thread::sleep(fault.duration());
        Ok(())
    })?;
    writer::write_during(&mut writers, || {
        match fault {
            Fault::Killed | Fault::Terminated => ensemble.spawn(victim)?,
            Fault::Frozen => ensemble.signal(victim, "CONT")?,
            Fault::Isolated => proxies().block(&[]),
            Fault::SlowFsync(_) => disk.repair()?,
        }
        wait_for_leader(ensemble)?;
        thread::sleep(STEADY_PERIOD);
        Ok(())
    })?;
    let stats = || writers.iter().map(Writer::stats);
    let longest = stats().map(|it| it.longest_wait).max().unwrap_or_default();
    let long_waits = stats().map(|it| it.long_waits).max().unwrap_or_default();
    let disturbed = stats().filter(|it| it.errors > 0).count();
    Ok(Metrics::from([
        (Metric::WriteWait, milliseconds(longest)),
        (Metric::LongWaits, as_float(long_waits as u64)),
        (Metric::Disturbed, as_float(disturbed as u64)),
    ]))
}

/// Waits until one server leads and the others follow. A replaced leader may go on claiming to lead
/// for a moment.
fn wait_for_leader(ensemble: &mut Ensemble) -> Result<usize> {
    let start = Instant::now();
    loop {
        ensemble.check_running()?;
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
