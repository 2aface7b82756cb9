//! The cost of a change while many watches wait for other changes.

use super::tree::NO_SNAPSHOTS;
use crate::bench::Bench;
use crate::bench::case::Turn;
use crate::bench::cluster::Cluster;
use crate::bench::figures::{Figure, as_float};
use crate::bench::programs::Kind;
use crate::processes::cpu_time;
use crate::zk::{Failure, Session, Zk};
use anyhow::Result;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(120);
/// Sessions send no pings, so they must outlast all rounds.
const LONG_SESSIONS: &str = "maxSessionTimeout=3600000\n";
const SESSION_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Connections that hold the recursive watches.
const WATCHERS: u64 = 4;
/// Requests in flight; their replies and events fit in the sockets' buffers.
const WINDOW: u64 = 500;
/// The most znodes that are changed.
const CHANGED_MAX: u64 = 10_000;
/// Changes per measurement.
const CHANGES: u64 = 50_000;

/// CPU time for a change under one of this many recursive watches, and its ratio to that with a tenth as many.
pub(in crate::bench) fn compare(bench: &Bench, kind: Kind, watches: u32) -> Result<Turn<'_>> {
    let watches = u64::from(watches);
    let changed = CHANGED_MAX.min(watches / 10);
    let lines = format!("{NO_SNAPSHOTS}{LONG_SESSIONS}");
    let start = |watches| Watched::new(bench.start(kind, 1, &lines)?, watches, changed);
    let (mut few, mut many) = (start(watches / 10)?, start(watches)?);
    Ok(Box::new(move || {
        let (few, many) = (few.change(CHANGES)?, many.change(CHANGES)?);
        Ok([(Figure::CpuTime, many), (Figure::Ratio, many / few)].into())
    }))
}

/// A server with recursive watches on distinct paths.
struct Watched<'p> {
    cluster: Cluster<'p>,
    /// How many of the watched znodes exist and are changed.
    changed: u64,
    writer: Zk,
    watchers: Vec<Zk>,
}

impl<'p> Watched<'p> {
    fn new(cluster: Cluster<'p>, watches: u64, changed: u64) -> Result<Self> {
        let server = cluster.clients()[0];
        let connect = || Zk::connect_with(server, TIMEOUT, Session::default(), SESSION_TIMEOUT);
        let mut writer = connect()?;
        for parent in ["/services", "/services/app"] {
            writer.create(parent, b"", 0)?;
        }
        pipeline(&mut writer, changed, &mut |writer, at| {
            writer.send_create(&node(at), b"")
        })?;
        let mut watchers = Vec::new();
        for first in 0..WATCHERS {
            let mut watcher = connect()?;
            let count = (watches - first).div_ceil(WATCHERS);
            pipeline(&mut watcher, count, &mut |watcher, at| {
                watcher.send_watch_below(&node(first + at * WATCHERS))
            })?;
            watchers.push(watcher);
        }
        let mut watched = Watched {
            cluster,
            changed,
            writer,
            watchers,
        };
        // Warms up caches and buffers.
        watched.change(CHANGES / 5)?;
        Ok(watched)
    }

    /// Writes to the watched znodes in turn, and returns the server's CPU time per write in microseconds.
    fn change(&mut self, changes: u64) -> Result<f64> {
        let pid = self.cluster.pid()?;
        let before = cpu_time(pid)?;
        for first in (0..changes).step_by(usize::try_from(WINDOW)?) {
            // Consecutive writes must not go to neighbours in memory.
            let nodes = (first..first + WINDOW).map(|at| at * 7_919 % self.changed);
            let nodes: Vec<u64> = nodes.collect();
            let mut paths = nodes.iter().map(|at| node(*at));
            pipeline(&mut self.writer, WINDOW, &mut |writer, _| {
                writer.send_set(&paths.next().expect("there is one per request"), b"new")
            })?;
            for at in nodes {
                self.watchers[usize::try_from(at % WATCHERS)?].await_event()?;
            }
        }
        let spent = cpu_time(pid)? - before;
        Ok(spent.as_secs_f64() * 1e6 / as_float(changes))
    }
}

/// Sends `count` requests and reads their replies, a window at a time.
fn pipeline(
    zk: &mut Zk,
    count: u64,
    send: &mut dyn FnMut(&mut Zk, u64) -> Result<(), Failure>,
) -> Result<()> {
    for at in 0..count {
        send(zk, at)?;
        if at % WINDOW == WINDOW - 1 || at == count - 1 {
            let last = zk.last_xid();
            for xid in last - i32::try_from(at % WINDOW)?..=last {
                zk.await_reply(xid)?;
            }
        }
    }
    Ok(())
}

fn node(at: u64) -> String {
    format!("/services/app/{at:015}")
}
