//! Describes one benchmark. It runs for several rounds, each with one trial (measurement) per
//! product.

use super::Bench;
use super::figures::{Metric, Metrics};
use super::goals::Goal;
use super::programs::Product;
use anyhow::Result;

pub(super) const READS: &str = "get=100";
pub(super) const WRITES: &str = "set=100";

pub(super) struct Case {
    pub(super) name: String,
    pub(super) group: Group,
    pub(super) products: Vec<Product>,
    pub(super) rounds: u16,
    /// How many rounds there are in all if the first ones miss a goal.
    pub(super) rounds_if_missed: u16,
    pub(super) goals: &'static [Goal],
    /// The metrics that go into the comparison in `docs/benchmarks.md`.
    pub(super) headline: &'static [Metric],
    pub(super) method: Method,
}

/// Decides which options select a benchmark.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    Standard,
    /// Like `Standard`, but too slow for extra rounds after a miss.
    Overload,
    /// Like `Standard`, but needs no server.
    Library,
    /// Needs no server, and only one round.
    Instructions,
    Failure,
    Size,
    /// Needs no server.
    LargeState,
    Soak,
}

impl Group {
    pub(super) fn needs_servers(self) -> bool {
        !matches!(
            self,
            Group::Library | Group::Instructions | Group::LargeState
        )
    }
}

pub(super) enum Method {
    /// A load on this many servers, which consecutive benchmarks share.
    Load(usize, Load),
    /// A function that starts and prepares its own servers, once for all rounds.
    Custom(Box<Setup>),
}

/// Prepares servers of one product.
pub(super) type Setup = dyn Fn(&Bench, Product) -> Result<Trial<'_>>;

/// Measures one product, once per round. Dropping it stops the servers.
pub(super) type Trial<'b> = Box<dyn FnMut() -> Result<Metrics> + 'b>;

/// Requests that are kept in flight.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) connections: usize,
    /// Requests in flight per connection.
    pub(super) depth: usize,
    /// The request mix in percent, such as `get=90,set=10`.
    pub(super) mix: &'static str,
    /// Bytes per value.
    pub(super) value: usize,
    /// The number of znodes that are read and written.
    pub(super) nodes: u32,
    /// Requests per second; `None` for as many as the servers answer.
    pub(super) rate: Option<u64>,
    pub(super) is_linearizable: bool,
}

impl Load {
    /// Values of 100 bytes in 1,000 znodes, at full speed.
    pub(super) const fn of(connections: usize, depth: usize, mix: &'static str) -> Self {
        Load {
            connections,
            depth,
            mix,
            value: 100,
            nodes: 1_000,
            rate: None,
            is_linearizable: false,
        }
    }

    /// The `zoo.cfg` lines that this load needs.
    pub(super) fn settings(&self) -> &'static str {
        if self.is_linearizable {
            "vivarium.linearizableReads=true\n"
        } else {
            ""
        }
    }
}

impl Case {
    /// A load for every product that supports it.
    pub(super) fn load(what: &str, servers: usize, load: Load) -> Case {
        let mut products = vec![Product::Vivarium];
        if !load.is_linearizable {
            products.extend([Product::Baseline, Product::Apache]);
        }
        if servers == 1 {
            products.push(Product::Floor);
        } else if [READS, WRITES].contains(&load.mix) && load.value <= 1_024 {
            // Without compaction, larger values would soon fill etcd's database.
            products.push(Product::Etcd);
        }
        let place = if servers == 1 { "" } else { ", three servers" };
        let name = format!("{what}{place}, {} x {}", load.connections, load.depth);
        Case::new(name, products, Method::Load(servers, load))
    }

    /// A benchmark with its own servers.
    pub(super) fn custom(
        name: impl Into<String>,
        products: &[Product],
        setup: impl Fn(&Bench, Product) -> Result<Trial<'_>> + 'static,
    ) -> Case {
        Case::new(
            name.into(),
            products.to_vec(),
            Method::Custom(Box::new(setup)),
        )
    }

    fn new(name: String, products: Vec<Product>, method: Method) -> Case {
        Case {
            name,
            group: Group::Standard,
            products,
            rounds: 3,
            rounds_if_missed: 0,
            goals: &[],
            headline: &[],
            method,
        }
    }

    pub(super) fn group(self, group: Group) -> Case {
        Case { group, ..self }
    }

    pub(super) fn rounds(self, rounds: u16) -> Case {
        Case { rounds, ..self }
    }

    pub(super) fn headline(self, headline: &'static [Metric]) -> Case {
        Case { headline, ..self }
    }

    pub(super) fn goals(self, goals: &'static [Goal]) -> Case {
        Case { goals, ..self }
    }
}
