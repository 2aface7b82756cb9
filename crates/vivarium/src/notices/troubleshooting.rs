//! Generates the list of reasons in `docs/troubleshooting.md`.

use replica::{Need, advice};
use std::{env, fs};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/troubleshooting.md");
const START: &str = "--only troubleshooting -->\n\n";
const END: &str = "<!-- End of the generated text. -->";

fn section(need: &Need) -> String {
    let message = advice(need, &[]);
    assert!(
        !message.starts_with("it waits for"),
        "{need:?} has no advice"
    );
    let (first, rest) = message.split_at(1);
    format!(
        "### `{}`\n\n{}{rest}.\n\n",
        need.name(),
        first.to_uppercase()
    )
}

#[test]
fn the_page_has_a_section_for_every_reason() {
    let page = fs::read_to_string(PAGE).unwrap();
    let start = page.find(START).unwrap() + START.len();
    let end = page.find(END).unwrap();
    let sections: String = Need::examples().iter().map(section).collect();

    if env::var_os("BLESS").is_some() {
        fs::write(PAGE, [&page[..start], &sections, &page[end..]].concat()).unwrap();
    } else {
        assert_eq!(page[start..end], sections, "run this test with BLESS=1");
    }
}
