//! A random fault that is injected into an old or a new server during a migration.

use crate::ensemble::Ensemble;
use crate::proxy::{BOTH, Flow, Proxy};
use crate::real::network::Network;
use anyhow::Result;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::fmt;

#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    is_old: bool,
    server: usize,
    kind: Kind,
    /// The step of `checks.py`: `lead` while clients move to the new servers, or `finish` during the cutover.
    step: &'static str,
    after_ms: u32,
    lasts_ms: u32,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Kill,
    Pause,
    /// Partitions the server from the new servers. Clients can still reach it.
    CutOff,
}

impl Fault {
    pub(super) fn draw(seed: u64) -> Fault {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |bound: u32| rng.next_u32() % bound;
        let step = if below(3) == 0 { "lead" } else { "finish" };
        Fault {
            is_old: below(2) == 0,
            server: usize::try_from(below(3)).expect("it is small"),
            kind: [Kind::Kill, Kind::Pause, Kind::CutOff]
                [usize::try_from(below(3)).expect("small")],
            step,
            after_ms: below(1_000),
            lasts_ms: 200 + below(6_000),
        }
    }

    /// The step, the delay from its start and the fault's duration, formatted for `checks.py`.
    pub(super) fn when(self) -> String {
        let seconds = |ms: u32| f64::from(ms) / 1_000.0;
        let (after, lasts) = (seconds(self.after_ms), seconds(self.lasts_ms));
        format!("{} {after} {lasts}", self.step)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = if self.is_old { "old" } else { "new" };
        let what = match self.kind {
            Kind::Kill => "killed",
            Kind::Pause => "paused",
            Kind::CutOff => "cut off",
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
    pub(super) between: Network,
    pub(super) fault: Option<Fault>,
}

impl Ensembles {
    pub(super) fn inject_fault(&mut self) -> Result<()> {
        let Some(Fault {
            is_old,
            server,
            kind,
            ..
        }) = self.fault
        else {
            return Ok(());
        };
        match (kind, is_old) {
            (Kind::Kill, true) => self.old.kill(server),
            (Kind::Kill, false) => self.new.kill(server),
            (Kind::Pause, true) => self.old.signal(server, "STOP"),
            (Kind::Pause, false) => self.new.signal(server, "STOP"),
            (Kind::CutOff, true) => {
                self.set_flow(server, Flow::Held);
                Ok(())
            }
            (Kind::CutOff, false) => {
                self.between.isolate(server);
                Ok(())
            }
        }
    }

    pub(super) fn heal_fault(&mut self) -> Result<()> {
        let Some(Fault {
            is_old,
            server,
            kind,
            ..
        }) = self.fault
        else {
            return Ok(());
        };
        match (kind, is_old) {
            (Kind::Kill, true) => self.old.spawn(server),
            (Kind::Kill, false) => self.new.spawn(server),
            (Kind::Pause, true) => self.old.signal(server, "CONT"),
            (Kind::Pause, false) => self.new.signal(server, "CONT"),
            (Kind::CutOff, true) => {
                self.set_flow(server, Flow::Open);
                Ok(())
            }
            (Kind::CutOff, false) => {
                self.between.block(&[]);
                Ok(())
            }
        }
    }

    fn set_flow(&self, old: usize, flow: Flow) {
        for direction in BOTH {
            self.to_old[old].set_flow(direction, flow);
        }
    }
}
