//! A random fault that is injected into an old (Apache) or a new (Vivarium) server during a live
//! migration.

use crate::ensemble::Ensemble;
use crate::proxy::{BOTH, Flow, Proxy};
use crate::real::network::Network;
use anyhow::Result;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::fmt;

#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    side: Side,
    server: usize,
    kind: Kind,
    step: Step,
    after_ms: u32,
    lasts_ms: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Old,
    New,
}

/// A step of `checks.py`.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Clients move to the new servers.
    Lead,
    /// The cutover.
    Finish,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Step::Lead => "lead",
            Step::Finish => "finish",
        })
    }
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Kill,
    Pause,
    /// Partitions the server from the new servers. Clients can still reach it.
    Partition,
}

impl Fault {
    pub(super) fn from_seed(seed: u64) -> Fault {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |bound: u32| rng.next_u32() % bound;
        let step = if below(3) == 0 {
            Step::Lead
        } else {
            Step::Finish
        };
        Fault {
            side: if below(2) == 0 { Side::Old } else { Side::New },
            server: usize::try_from(below(3)).expect("it is small"),
            kind: [Kind::Kill, Kind::Pause, Kind::Partition]
                [usize::try_from(below(3)).expect("small")],
            step,
            after_ms: below(1_000),
            lasts_ms: 200 + below(6_000),
        }
    }

    /// The step, the delay from its start and the fault's duration, formatted for `checks.py`.
    pub(super) fn schedule(self) -> String {
        let seconds = |ms: u32| f64::from(ms) / 1_000.0;
        let (after, lasts) = (seconds(self.after_ms), seconds(self.lasts_ms));
        format!("{} {after} {lasts}", self.step)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = if self.side == Side::Old { "old" } else { "new" };
        let what = match self.kind {
            Kind::Kill => "killed",
            Kind::Pause => "paused",
            Kind::Partition => "cut off",
        };
        let Fault {
            server,
            step,
            after_ms,
            lasts_ms,
            ..
        } = self;
        let server = server + 1;
        write!(
            f,
            "{side} server {server} is {what} {after_ms} ms into `{step}`, for {lasts_ms} ms"
        )
    }
}

/// The old and the new ensemble, and the proxies between their servers.
pub(super) struct Ensembles {
    pub(super) old: Ensemble,
    pub(super) new: Ensemble,
    /// From all new servers to the quorum port of each old one.
    pub(super) to_old: Vec<Proxy>,
    pub(super) new_network: Network,
    pub(super) fault: Option<Fault>,
}

impl Ensembles {
    pub(super) fn inject_fault(&mut self) -> Result<()> {
        let Some(fault) = self.fault else {
            return Ok(());
        };
        match fault.kind {
            Kind::Kill => self.target(fault).kill(fault.server)?,
            Kind::Pause => self.target(fault).signal(fault.server, "STOP")?,
            Kind::Partition if fault.side == Side::Old => self.set_flow(fault.server, Flow::Held),
            Kind::Partition => self.new_network.isolate(fault.server),
        }
        Ok(())
    }

    pub(super) fn heal_fault(&mut self) -> Result<()> {
        let Some(fault) = self.fault else {
            return Ok(());
        };
        match fault.kind {
            Kind::Kill => self.target(fault).spawn(fault.server)?,
            Kind::Pause => self.target(fault).signal(fault.server, "CONT")?,
            Kind::Partition if fault.side == Side::Old => self.set_flow(fault.server, Flow::Open),
            Kind::Partition => self.new_network.block(&[]),
        }
        Ok(())
    }

    fn target(&mut self, fault: Fault) -> &mut Ensemble {
        match fault.side {
            Side::Old => &mut self.old,
            Side::New => &mut self.new,
        }
    }

    fn set_flow(&self, old: usize, flow: Flow) {
        for direction in BOTH {
            self.to_old[old].set_flow(direction, flow);
        }
    }
}
