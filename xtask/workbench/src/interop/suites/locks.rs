//! Partitions and freezes the servers of kazoo and Curator lock holders, and checks that no lock
//! has two holders.
//!
//! A holder knows only the affected server, and the fault lasts until its session has expired, so
//! every lock changes hands.

mod holders;

use super::super::report::Report;
use super::super::{Against, install};
use super::curator;
use crate::ensemble::Ensemble;
use crate::process::root;
use crate::real::network::Network;
use Role::{Follower, Leader, Observer};
use anyhow::{Context, Result};
use holders::{Holders, Library};
use std::collections::BTreeMap;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;
use std::{fmt, thread};

/// They run side by side, and each goes through all faults.
const ENSEMBLES: usize = 3;
const VOTERS: usize = 5;
/// The index of the only observer.
const OBSERVER: usize = VOTERS;
const SETTINGS: &str = "maxClientCnxns=0\npreAllocSize=4096\n";
const SERVE_TIMEOUT: Duration = Duration::from_secs(180);
/// Each fault starts this much later than the last, to vary its distance from pings and ticks.
const DELAY_STEP: Duration = Duration::from_millis(130);

const FAULTS: [Fault; 10] = [
    Fault::Isolate(&[Follower, Leader]),
    Fault::Isolate(&[Follower]),
    Fault::Isolate(&[Observer]),
    Fault::Isolate(&[Leader]),
    Fault::Freeze(Follower),
    Fault::Freeze(Observer),
    Fault::Freeze(Leader),
    Fault::Split(&[Follower, Leader]),
    Fault::Split(&[Observer, Leader]),
    Fault::Split(&[Leader, Follower, Observer]),
];

#[derive(Clone, Copy)]
enum Role {
    Leader,
    Follower,
    Observer,
}

/// The holders are clients of the first server.
#[derive(Clone, Copy)]
enum Fault {
    /// Each of these servers reaches no other.
    Isolate(&'static [Role]),
    /// These servers reach only each other.
    Split(&'static [Role]),
    Freeze(Role),
}

impl Fault {
    fn roles(&self) -> &[Role] {
        match self {
            Fault::Isolate(roles) | Fault::Split(roles) => roles,
            Fault::Freeze(role) => std::slice::from_ref(role),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.roles().iter().map(|role| match role {
            Leader => "leader",
            Follower => "follower",
            Observer => "observer",
        });
        let effect = match self {
            Fault::Isolate(_) => "isolated",
            Fault::Split(_) => "in a minority",
            Fault::Freeze(_) => "frozen",
        };
        write!(f, "{} {effect}", names.collect::<Vec<_>>().join(" and "))
    }
}

struct Outcome {
    fault: Fault,
    margins: BTreeMap<String, i64>,
}

pub(in super::super) fn run(against: Against, report: &mut Report) -> Result<()> {
    let installed = install::kazoo().and_then(|python| Ok((python, install::curator()?)));
    let Some((python, jars)) = report.or_skip(installed) else {
        return Ok(());
    };
    let script = root().join("xtask/interop/kazoo_holders.py");
    let libraries = [
        Library {
            name: "kazoo",
            command: vec![python.display().to_string(), script.display().to_string()],
        },
        Library {
            name: "curator",
            command: curator::java("Holders", &jars)?,
        },
    ];
    let testbeds = (0..ENSEMBLES).map(|number| Testbed::start(number, against, &libraries));
    let mut testbeds = testbeds.collect::<Result<Vec<_>>>()?;
    thread::scope(|scope| {
        let (sender, outcomes) = channel();
        for testbed in &mut testbeds {
            let sender = sender.clone();
            scope.spawn(move || testbed.run(&sender));
        }
        drop(sender);
        for outcome in outcomes {
            if let Err(error) = outcome.and_then(|outcome| check(&outcome, report)) {
                report.failed(&format!("{error:#}"));
            }
        }
    });
    if report.is_success() {
        for testbed in testbeds {
            testbed.ensemble.discard();
        }
    }
    Ok(())
}

fn check(Outcome { fault, margins }: &Outcome, report: &mut Report) -> Result<()> {
    let overlaps = margins.values().filter(|margin| **margin < 0).count();
    let smallest = margins.iter().min_by_key(|(_, margin)| **margin);
    let (path, margin) = smallest.context("no lock changed hands")?;
    let text = format!(
        "{fault}: {overlaps} of {} locks had two holders; smallest margin {margin} ms ({path})",
        margins.len()
    );
    report.check(overlaps == 0, &text);
    Ok(())
}

struct Testbed {
    number: usize,
    holders: Holders,
    ensemble: Ensemble,
    network: Network,
}

impl Testbed {
    fn start(number: usize, against: Against, libraries: &[Library]) -> Result<Testbed> {
        let mut ensemble = Ensemble::prepare(&format!("locks-{number}"), VOTERS + 1, SETTINGS)?;
        let network = Network::start_proxies(&ensemble, 0, SETTINGS)?;
        if against == Against::Apache {
            network.adapt_to_apache(&ensemble);
        }
        ensemble.make_observer(OBSERVER)?;
        for index in 0..ensemble.size() {
            ensemble.spawn(index)?;
        }
        ensemble.wait_until_all_serve(SERVE_TIMEOUT)?;
        Ok(Testbed {
            number,
            holders: Holders::start(libraries)?,
            ensemble,
            network,
        })
    }

    /// Stops at the first error, which may leave a fault in place.
    fn run(&mut self, outcomes: &Sender<Result<Outcome>>) {
        for (index, fault) in FAULTS.into_iter().enumerate() {
            let outcome = self.round(self.number * FAULTS.len() + index, fault);
            let has_failed = outcome.is_err();
            if outcomes.send(outcome.context(fault)).is_err() || has_failed {
                return;
            }
        }
    }

    fn round(&mut self, round: usize, fault: Fault) -> Result<Outcome> {
        self.ensemble.wait_until_all_serve(SERVE_TIMEOUT)?;
        let leader = self.ensemble.leader().context("there is no leader")?;
        let server_of = |role: &Role| match role {
            Leader => leader,
            Follower => (leader + 1) % VOTERS,
            Observer => OBSERVER,
        };
        let affected: Vec<usize> = fault.roles().iter().map(server_of).collect();
        let is_affected = |server: usize| affected.contains(&server);
        let others: Vec<String> = (0..VOTERS)
            .filter(|server| !is_affected(*server))
            .map(|server| self.ensemble.client(server).to_string())
            .collect();
        let (holders, network, server) = (&mut self.holders, &self.network, affected[0]);
        holders.acquire(round, self.ensemble.client(server), &others.join(","))?;
        thread::sleep(DELAY_STEP * u32::try_from(round)?);
        match fault {
            Fault::Isolate(_) => network.partition(|a, b| is_affected(a) || is_affected(b)),
            Fault::Split(_) => network.partition(|a, b| is_affected(a) != is_affected(b)),
            Fault::Freeze(_) => self.ensemble.signal(server, "STOP")?,
        }
        holders.wait_until_all("taken by its rival", |lock| lock.taken_at.is_some())?;
        match fault {
            Fault::Isolate(_) | Fault::Split(_) => network.block(&[]),
            Fault::Freeze(_) => self.ensemble.signal(server, "CONT")?,
        }
        // A server that returns with stale state must not let a holder resume its session.
        holders.wait_until_all("given up by its holder", |lock| lock.has_expired)?;
        let margins = holders.margins();
        Ok(Outcome { fault, margins })
    }
}
