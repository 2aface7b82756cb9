//! The parts of a failure's output. Every subcommand prints the rule, the details and the command,
//! once each.

use sim::Report;
use sim::story::{COMMAND_PREFIX, RULE_PREFIX};
use sim_oracles::rule::{Rule, listing};

pub(crate) fn rule(report: &Report) -> &str {
    report.rule.as_deref().unwrap_or_default()
}

/// Indents a story (the lines that describe a failure), and leaves out its command. The caller has
/// printed the rule, so that line says how to look it up instead.
pub(crate) fn details(story: &[String]) -> String {
    let lines = story.iter().filter(|it| !it.starts_with(COMMAND_PREFIX));
    let lines = lines.filter_map(|line| match line.strip_prefix(RULE_PREFIX) {
        Some(rule) => {
            let command = listing::command(Rule::parse(rule)?);
            Some(format!("  {RULE_PREFIX}see `{command}`\n"))
        }
        None => Some(format!("  {line}\n")),
    });
    lines.collect()
}

pub(crate) fn command(report: &Report) -> &str {
    report.story.last().map_or("", String::as_str)
}
