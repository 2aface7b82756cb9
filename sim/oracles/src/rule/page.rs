//! Generates the tables of `sim/oracles.md`. The text around them is edited in the page itself.

use super::{Rule, promises};
use std::{env, fs};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../oracles.md");
const HEADER: &str = "| id | name | rule | checked at |";

fn row(rule: Rule) -> String {
    let (id, name) = (rule.id(), rule.name());
    format!("| {id} | {name} | {} | {} |", rule.sentence(), rule.when())
}

/// Replaces each table with the rules of the family that its section is named after.
fn with_current_tables(page: &str) -> String {
    let mut lines = Vec::new();
    let mut section = "";
    for line in page.lines() {
        section = line.strip_prefix("## ").unwrap_or(section);
        if line == HEADER {
            lines.push(format!("{HEADER}\n| --- | --- | --- | --- |"));
            let rules = Rule::ALL.iter().copied();
            lines.extend(
                rules
                    .filter(|rule| rule.family().name() == section)
                    .map(row),
            );
        } else if line == promises::HEADER {
            lines.push(promises::table());
        } else if !line.starts_with('|') {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n") + "\n"
}

#[test]
fn the_page_matches_the_rule_table() {
    let page = fs::read_to_string(PAGE).expect("the page exists");
    let expected = with_current_tables(&page);
    for rule in Rule::ALL {
        assert!(
            expected.contains(&row(*rule)),
            "sim/oracles.md needs a section {}",
            rule.family()
        );
    }
    if env::var_os("BLESS").is_some() {
        fs::write(PAGE, expected).expect("the page is writable");
    } else {
        assert!(
            page == expected,
            "sim/oracles.md is out of date; run this test with BLESS=1"
        );
    }
}
