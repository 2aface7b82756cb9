//! The faults of a run, as Rust that repeats it.

use crate::Step;
use sim_core::Fault;
use sim_core::internal::Micros;
use std::fmt;

pub(super) struct Script {
    pub(super) seed: u64,
    pub(super) servers: usize,
    /// The faults that the test has passed to `inflict`. Its own code decides their times.
    pub(super) explicit: Vec<Fault>,
    pub(super) periods: Vec<Period>,
    /// The steps of each call of `run_incidents`.
    pub(super) incidents: Vec<Vec<Step>>,
}

/// A call of `run_with_faults`.
pub(super) struct Period {
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) faults: Vec<(Micros, Fault)>,
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seed, servers) = (literal(self.seed), self.servers);
        // `proptest!` looks for the first four words, and moves all of this to the end of its report.
        writeln!(f, "To keep this case, use these lines in a plain test:\n")?;
        writeln!(
            f,
            "let mut simulation = Simulation::new({seed}, {servers});"
        )?;
        if !self.explicit.is_empty() {
            let faults: Vec<_> = self.explicit.iter().copied().map(expression).collect();
            writeln!(f, "// What the test passed to inflict:")?;
            writeln!(f, "let faults = [{}];", faults.join(", "))?;
        }
        if !self.incidents.is_empty() {
            writeln!(f, "use vivarium_sim::{{Group::*, Step::*}};")?;
        }
        for steps in &self.incidents {
            writeln!(f, "simulation.run_incidents(&{steps:?});")?;
        }
        for (call, period) in (1..).zip(&self.periods) {
            match self.periods.len() {
                1 => write!(f, "// In place of run_with_faults:\n{period}")?,
                _ => write!(
                    f,
                    "// In place of call {call} of run_with_faults:\n{period}"
                )?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "for (micros, fault) in [")?;
        let mut previous = self.start;
        for &(at, fault) in self.faults.iter().chain(&[(self.end, Fault::Heal)]) {
            writeln!(
                f,
                "    ({}, {}),",
                literal(at - previous),
                expression(fault)
            )?;
            previous = at;
        }
        writeln!(f, "] {{")?;
        writeln!(f, "    simulation.run_for(Duration::from_micros(micros));")?;
        writeln!(f, "    simulation.inflict(fault);\n}}")
    }
}

fn literal(number: u64) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{}_{:03}", literal(number / 1_000), number % 1_000),
    }
}

fn expression(fault: Fault) -> String {
    let Fault::LoseReply(machine, silence) = fault else {
        return format!("Fault::{fault:?}");
    };
    let silence = match (silence.as_secs(), silence.subsec_nanos()) {
        (0, 0) => "ZERO".to_owned(),
        (..3_600, nanos) if nanos % 1_000_000 == 0 => {
            format!("from_millis({})", silence.as_millis())
        }
        (seconds, nanos) => format!("new({seconds}, {nanos})"),
    };
    format!("Fault::LoseReply({machine}, Duration::{silence})")
}
