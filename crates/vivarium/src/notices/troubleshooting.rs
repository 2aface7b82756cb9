//! Checks the list of reasons in `docs/troubleshooting.md` against the server's messages.

use replica::{Need, advice};
use std::fs;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/troubleshooting.md");

fn quotation(need: &Need) -> String {
    let message = advice(need, &[]);
    assert!(
        !message.starts_with("it waits for"),
        "{need:?} has no advice"
    );
    let (first, rest) = message.split_at(1);
    format!("> {}{rest}.", first.to_uppercase())
}

#[test]
fn the_page_has_a_section_for_every_reason() {
    let page = fs::read_to_string(PAGE).unwrap();
    let (names, bodies): (Vec<_>, Vec<_>) = page
        .split("\n### `")
        .skip(1)
        .map(|section| section.split_once("`\n").unwrap())
        .unzip();
    let needs = Need::examples();
    assert_eq!(names, needs.iter().map(Need::name).collect::<Vec<_>>());

    for (need, body) in needs.iter().zip(bodies) {
        let quoted = body.lines().find(|line| line.starts_with('>'));
        assert_eq!(
            quoted,
            Some(quotation(need).as_str()),
            "update the message for `{}` in {PAGE}",
            need.name()
        );
    }
}
