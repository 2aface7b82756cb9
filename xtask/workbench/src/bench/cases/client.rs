//! Benchmarks of Rust clients against one Vivarium server, which `xtask/client-bench` runs.

use crate::bench::Bench;
use crate::bench::case::Trial;
use crate::bench::figures::Metric;
use crate::bench::programs::Product;
use crate::process::{cargo, output, program, root, run, target};
use anyhow::Result;

/// The client's CPU time per read, on a tokio runtime with this many threads.
pub(in crate::bench) fn reads(bench: &Bench, product: Product, threads: u64) -> Result<Trial<'_>> {
    let mut build = cargo();
    build.current_dir(root().join("xtask/client-bench"));
    run(build
        .args(["build", "--locked", "--release", "--target-dir"])
        .arg(target()))?;
    let name = match product == Product::ZookeeperClient {
        true => "zookeeper-client",
        false => "vivarium-client",
    };
    let server = bench.start(Product::Vivarium, 1, "")?;
    Ok(Box::new(move || {
        let mut command = program(target().join("release/client-bench"));
        command
            .arg(name)
            .args([threads, bench.ms].map(|it| it.to_string()));
        let printed = output(command.arg(server.clients()[0].to_string()))?;
        Ok([(Metric::CpuTime, printed.trim().parse()?)].into())
    }))
}
