//! Runs the commands in the tutorials' `console` blocks, and compares the output that they quote.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Reads a file, given its path from the repository's root.
pub(crate) fn page(path: &str) -> String {
    fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).expect(path)
}

fn blocks<'a>(page: &'a str, opening: &'a str) -> impl Iterator<Item = &'a str> {
    page.split("```")
        .filter_map(move |block| block.strip_prefix(opening))
}

fn directory(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&directory).expect("the directory is writable");
    directory
}

/// Splits at spaces, except within double quotes.
fn words(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for (index, part) in line.split('"').enumerate() {
        match index % 2 {
            0 => words.extend(part.split_whitespace()),
            _ => words.push(part),
        }
    }
    words
}

/// The quoted lines must be printed in their order. `...` stands for the rest of a line, or for
/// at least one line.
fn check(block: &str, directory: &Path) {
    let examples = Vec::from_iter(block.split("$ cargo xtask simulate ").skip(1));
    assert!(!examples.is_empty(), "no command in {block}");
    for example in examples {
        let (arguments, quoted) = example.split_once('\n').expect("a whole line");
        let mut command = Command::new(env!("CARGO_BIN_EXE_simulate"));
        command.current_dir(directory).args(words(arguments));
        let output = command.output().expect("the binary starts");
        let output = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        let mut printed = output.lines().map(str::trim);
        for line in quoted.lines().map(str::trim) {
            let is_printed = printed.any(|it| match line.strip_suffix("...") {
                Some(start) => it.starts_with(start),
                None => it == line,
            });
            assert!(
                is_printed,
                "update the manual: it quotes `{line}`, but `{arguments}` prints:\n{output}"
            );
        }
    }
}

#[cfg(mutants)]
#[test]
fn the_first_page_quotes_real_output() {
    let page = page("docs/simulate.md");
    let examples = String::from_iter(blocks(&page, "console\n"));
    check(&examples, &directory("first-page"));
}

#[cfg(mutants)]
#[test]
fn the_contributors_page_quotes_real_output() {
    let page = page("CONTRIBUTING.md");
    let examples = String::from_iter(blocks(&page, "console\n"));
    check(examples.trim_end(), &directory("contributing"));
}

#[test]
fn the_scenario_tutorial_quotes_real_output() {
    let page = page("docs/scenarios.md");
    let directory = directory("scenario-tutorial");
    let save = |text: &str| fs::write(directory.join("stale.zks"), text).unwrap();
    let files = Vec::from_iter(blocks(&page, "text\n"));
    let runs = Vec::from_iter(blocks(&page, "console\n"));
    let ([file, expectations], [passing, failing, extended]) = (&files[..], &runs[..]) else {
        panic!("the steps of docs/scenarios.md have changed; update this test");
    };
    save(file);
    check(passing, &directory);
    save(&file.replace(r#"-> "old""#, r#"-> "new""#));
    check(failing, &directory);
    save(&format!("{file}{expectations}"));
    check(extended, &directory);
}
