//! Checks the list of reasons in `docs/troubleshooting.md` against the server's.

use replica::{Need, advice};
use std::fs;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/troubleshooting.md");

#[test]
fn every_reason_has_advice_and_a_section() {
    let page = fs::read_to_string(PAGE).unwrap();
    let names: Vec<_> = page
        .lines()
        .filter_map(|line| line.strip_circumfix("### `", '`'))
        .collect();
    let needs = Need::examples();
    assert_eq!(names, needs.iter().map(Need::name).collect::<Vec<_>>());

    for need in &needs {
        assert!(
            !advice(need, &[]).starts_with("it waits for"),
            "{need:?} has no advice"
        );
    }
}
