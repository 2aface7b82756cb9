//! Switches a mutant on and looks for runs that notice.

use crate::run::Options;
use crate::seeds::untraced;
use crate::{diagrams, exit};
use sim::Verdict;
use std::io;
use std::process::ExitCode;

/// Looks for one seed that notices the mutant, or for all such seeds. Prints `killed <seed> <rule>` for each.
pub(crate) fn run(options: &Options) -> ExitCode {
    let (known, mutant) = (options.first, options.mutant.as_deref().unwrap_or_default());
    let others = options
        .selection
        .seeds()
        .filter(|seed| Some(*seed) != known);
    let seeds = known.into_iter().chain(others);
    let mut last = Verdict::Pass;
    for kill in sim::hunt(mutant, options.selection.profile, seeds) {
        println!("killed {} {}", kill.seed, kill.rule.replace('\n', " "));
        last = kill.verdict;
        if let Err(error) = show(&kill, options) {
            println!("{error}");
        }
        if !options.count {
            break;
        }
    }
    exit(last)
}

/// Shows what is wanted of a run in which a mutant died.
fn show(kill: &sim::Kill, options: &Options) -> io::Result<()> {
    if options.views.is_empty() {
        return Ok(());
    }
    let trace = diagrams::record(&untraced(kill.seed, kill.profile), &kill.mutant);
    let trace = trace.ok_or_else(|| io::Error::other("the run cannot be recorded"))?;
    diagrams::show(&trace, &options.views)
}
