//! The faults of a run, as Rust that repeats it.

use crate::Step;
use sim_core::internal::RequestedMutant;
use sim_environment::{Fault, Micros};
use std::fmt;

#[derive(Default)]
pub(super) struct Script {
    pub(super) seed: u64,
    pub(super) servers: usize,
    pub(super) mutant: Option<RequestedMutant>,
    pub(super) is_workload: bool,
    /// The faults that the test has passed to `inflict`. Its own code decides their times.
    pub(super) explicit: Vec<Fault>,
    pub(super) periods: Vec<Period>,
    /// Each call of `run_incidents` or `Workload::run`, with its steps.
    pub(super) incidents: Vec<(String, Vec<Step>)>,
}

/// A call of `run_with_faults`.
pub(super) struct Period {
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) faults: Vec<(Micros, Fault)>,
}

impl Script {
    /// The expression for the simulation.
    pub(super) fn receiver(&self) -> &'static str {
        if self.is_workload {
            "workload.simulation"
        } else {
            "simulation"
        }
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seed, servers) = (literal(self.seed), self.servers);
        // `proptest!` looks for the first four words, and moves all of this to the end of its report.
        writeln!(f, "To keep this case, use these lines in a plain test:\n")?;
        if let Some(mutant) = &self.mutant {
            writeln!(f, "// This run had VIVARIUM_MUTANT={}.", mutant.name)?;
        }
        if self.is_workload {
            writeln!(f, "// `seen` is what the test passed to Workload::new.")?;
            writeln!(f, "let mut workload = Workload::new({seed}, seen);")?;
            writeln!(
                f,
                "// The test's setup and jobs go here, in the same order."
            )?;
        } else {
            writeln!(
                f,
                "let mut simulation = Simulation::new({seed}, {servers});"
            )?;
        }
        if !self.explicit.is_empty() {
            let faults: Vec<_> = self.explicit.iter().copied().map(expression).collect();
            writeln!(f, "// What the test passed to inflict:")?;
            writeln!(f, "let faults = [{}];", faults.join(", "))?;
        }
        for (call, steps) in &self.incidents {
            write_steps(f, call, steps)?;
        }
        for (call, period) in (1..).zip(&self.periods) {
            match self.periods.len() {
                1 => writeln!(f, "// In place of run_with_faults:")?,
                _ => writeln!(f, "// In place of call {call} of run_with_faults:")?,
            }
            period.write(f, self.receiver())?;
        }
        if self.is_workload {
            writeln!(f, "// The test's final checks go here.")?;
        }
        Ok(())
    }
}

fn write_steps(f: &mut fmt::Formatter<'_>, call: &str, steps: &[Step]) -> fmt::Result {
    if steps.is_empty() {
        return writeln!(f, "{call}(&[]);");
    }
    let steps = format!("{steps:?}");
    // An unused import would cause a warning.
    let has_group = steps
        .split('(')
        .any(|it| it.starts_with(char::is_uppercase));
    let names = if has_group {
        "{Group::*, Step::*}"
    } else {
        "Step::*"
    };
    // Without the block, `Group::Client` would hide the type `Client` in the whole test.
    writeln!(f, "{{\n    use vivarium_sim::{names};")?;
    writeln!(f, "    {call}(&{steps});\n}}")
}

impl Period {
    fn write(&self, f: &mut fmt::Formatter<'_>, receiver: &str) -> fmt::Result {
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
        writeln!(f, "    {receiver}.run_for(Duration::from_micros(micros));")?;
        writeln!(f, "    {receiver}.inflict(fault);\n}}")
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
