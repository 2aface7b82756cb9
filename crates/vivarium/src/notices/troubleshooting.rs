//! Generates the table of reasons in `docs/troubleshooting.md`.

use replica::{Need, advice};
use std::{env, fs};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/troubleshooting.md");
const HEADER: &str = "| Name | Message |\n";

fn row(need: &Need) -> String {
    let message = advice(need, &[]);
    assert!(
        !message.starts_with("it waits for"),
        "{need:?} has no advice"
    );
    let (first, rest) = message.split_at(1);
    format!("| `{}` | {}{rest}. |\n", need.name(), first.to_uppercase())
}

#[test]
fn the_page_has_a_row_for_every_reason() {
    let page = fs::read_to_string(PAGE).unwrap();
    let start = page.find(HEADER).unwrap();
    let end = start + page[start..].find("\n\n").unwrap() + 1;
    let rows: String = Need::examples().iter().map(row).collect();
    let table = format!("{HEADER}| --- | --- |\n{rows}");
    if env::var_os("BLESS").is_some() {
        fs::write(PAGE, [&page[..start], &table, &page[end..]].concat()).unwrap();
    } else {
        assert_eq!(page[start..end], table, "run this test with BLESS=1");
    }
}
