//! The texts that `cargo xtask simulate rules` prints. No line is wrapped, so that `grep` finds a
//! whole rule or promise.

use super::promises::PROMISES;
use super::{Family, Rule};

const COMMAND: &str = "cargo xtask simulate rules";

/// All rules, by family.
pub fn all() -> String {
    let mut lines = Vec::new();
    for rules in Rule::ALL.chunk_by(|a, b| a.family() == b.family()) {
        lines.push(format!("[{}]", rules[0].family()));
        lines.extend(rules.iter().copied().map(summary));
        lines.push(String::new());
    }
    lines.push("sim/oracles.md defines the terms, and says where each family applies.".to_owned());
    lines.join("\n")
}

/// One rule, with where to find its check, and the promises that rest on it.
pub fn one(rule: Rule) -> String {
    let mut lines = vec![
        summary(rule),
        format!("    in the source: Rule::{rule:?}"),
        format!("    see: sim/oracles.md#{}", anchor(rule.family())),
    ];
    for (source, promises) in PROMISES {
        let checked = promises.iter().filter(|(_, check)| check.includes(rule));
        lines.extend(checked.map(|(promise, _)| format!("    promise ({source}): {promise}")));
    }
    lines.join("\n")
}

/// All promises, by the document that makes them, each with what checks it.
pub fn promises() -> String {
    let mut lines = Vec::new();
    for (source, promises) in PROMISES {
        lines.push(format!("[{source}]"));
        for (promise, check) in *promises {
            lines.push(format!("{promise}\n    {check}"));
        }
        lines.push(String::new());
    }
    lines.push("T is the session timeout. See sim/oracles.md#promises.".to_owned());
    lines.join("\n")
}

/// The command that prints this rule.
pub fn command(rule: Rule) -> String {
    format!("{COMMAND} {}", rule.id())
}

/// The error for a text that names no rule.
pub fn unknown(text: &str) -> String {
    format!("there is no rule `{text}`; `{COMMAND}` lists the rules")
}

fn summary(rule: Rule) -> String {
    format!("{rule}\n    checked at: {}", rule.when())
}

fn anchor(family: Family) -> String {
    family.name().to_lowercase().replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rule_is_listed_under_a_family_that_the_manual_describes() {
        let (text, page) = (all(), include_str!("../../../oracles.md"));
        for rule in Rule::ALL {
            let family = rule.family();
            let heading = format!("[{family}]\n");
            let section = text.split("\n\n").find(|it| it.starts_with(&heading));
            assert!(section.unwrap().contains(&summary(*rule)), "{rule}");
            assert!(
                page.contains(&format!("\n## {family}\n")),
                "sim/oracles.md needs a section {family}"
            );
        }
    }

    #[test]
    fn a_rule_names_its_variant_its_section_and_its_promises() {
        let text = one(Rule::JustifiedOutage);
        assert!(text.starts_with("B1 justified outage: "), "{text}");
        assert!(text.contains("Rule::JustifiedOutage\n"), "{text}");
        assert!(text.ends_with("sim/oracles.md#beyond-the-budget"), "{text}");
        for rule in [Rule::CloseCause, Rule::HandshakeTimeout] {
            let text = one(rule);
            assert!(text.contains("that sends nothing is closed"), "{text}");
        }
    }

    #[test]
    fn a_promise_is_followed_by_its_rules_or_its_test() {
        let text = promises();
        for part in [
            "also across connections\n    checked by: H3, H15\n",
            "is closed after 10 s\n    not too early: C2; not too late: C4\n",
            "after a reboot\n    no rule; the test `ids_do_not_repeat",
        ] {
            assert!(text.contains(part), "{part}");
        }
    }
}
