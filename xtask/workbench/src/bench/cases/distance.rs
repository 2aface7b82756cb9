//! Benchmarks of three servers that are far apart, with clients beside their server.

use super::{random_value, znodes};
use crate::bench::Bench;
use crate::bench::case::Trial;
use crate::bench::cluster::{Cluster, LINES};
use crate::bench::figures::{Metric, Metrics, Spread};
use crate::bench::programs::Product;
use crate::ensemble::Ensemble;
use crate::real::network::Network;
use crate::zk::{Session, Zk};
use anyhow::{Context, Result};
use std::time::{Duration, Instant};

pub(in crate::bench) const ROUND_TRIP: Duration = Duration::from_millis(60);

const TIMEOUT: Duration = Duration::from_secs(40);
const ZNODES: i32 = 10_000;
const IN_FLIGHT: i32 = 500;
const WRITES_PER_ROUND: usize = 9;

/// The median latency of single writes at a follower.
pub(in crate::bench) fn write(bench: &Bench, product: Product) -> Result<Trial<'_>> {
    const VALUE_BYTES: usize = 100;
    with_distant_servers(bench, product, VALUE_BYTES, |ensemble| {
        let value = random_value(0, VALUE_BYTES);
        let mut zk = connect_to_follower(ensemble)?;
        let mut microseconds = Vec::new();
        for _ in 0..WRITES_PER_ROUND {
            let start = Instant::now();
            zk.send_set("/1", &value)?;
            zk.await_reply(zk.last_xid())?;
            microseconds.push(start.elapsed().as_secs_f64() * 1e6);
        }
        let latency = Spread::of(microseconds.into_iter()).expect("there were writes");
        Ok([(Metric::P50, latency.median)].into())
    })
}

/// The time until a follower that lost its disk serves 100 MB of znodes.
pub(in crate::bench) fn catch_up(bench: &Bench, product: Product) -> Result<Trial<'_>> {
    with_distant_servers(bench, product, 10_000, znodes::replace_follower)
}

/// Starts servers behind proxies, and creates znodes with values of this size, which also warms up Java.
fn with_distant_servers<'b>(
    bench: &'b Bench,
    product: Product,
    value_bytes: usize,
    measure: fn(&mut Ensemble) -> Result<Metrics>,
) -> Result<Trial<'b>> {
    let mut cluster = Cluster::prepare(&bench.programs, product, 3, "")?;
    let network = Network::start_proxies(cluster.ensemble()?, 0, LINES)?;
    network.set_round_trip(ROUND_TRIP);
    if product == Product::Apache {
        network.adapt_to_apache(cluster.ensemble()?);
    }
    cluster.run()?;
    fill(&mut connect_to_follower(cluster.ensemble()?)?, value_bytes)?;
    Ok(Box::new(move || {
        // The proxies must run as long as the servers do.
        let _network = &network;
        measure(cluster.ensemble()?)
    }))
}

fn connect_to_follower(ensemble: &Ensemble) -> Result<Zk> {
    let leader = ensemble.leader().context("there is no leader")?;
    let follower = ensemble.client((leader + 1) % ensemble.size());
    Ok(Zk::connect(follower, TIMEOUT, Session::default())?)
}

fn fill(zk: &mut Zk, value_bytes: usize) -> Result<()> {
    for _ in 0..ZNODES / IN_FLIGHT {
        let first = zk.last_xid() + 1;
        for xid in first..first + IN_FLIGHT {
            let value = random_value(xid.unsigned_abs().into(), value_bytes);
            zk.send_create(&format!("/{xid}"), &value)?;
        }
        (first..first + IN_FLIGHT).try_for_each(|xid| zk.await_reply(xid))?;
    }
    Ok(())
}
