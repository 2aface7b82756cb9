//! `simulate rules`: prints the rules, one rule, or the promises that they check.

use crate::usage_error;
use clap::Args;
use sim_oracles::rule::{Rule, listing};
use std::process::ExitCode;

#[derive(Args)]
pub(crate) struct Options {
    /// Print only the rule with this id, such as S21, and the promises that it checks.
    id: Option<String>,
    /// Print the documented promises about sessions, watches, locks and time, each with the rules
    /// or the test that check it.
    #[arg(long, conflicts_with = "id")]
    promises: bool,
}

pub(crate) fn run(options: &Options) -> ExitCode {
    let text = match &options.id {
        Some(id) => match Rule::parse(&id.to_uppercase()) {
            Some(rule) => listing::one(rule),
            None => return usage_error(listing::unknown(id)),
        },
        None if options.promises => listing::promises(),
        None => listing::all(),
    };
    println!("{text}");
    ExitCode::SUCCESS
}
