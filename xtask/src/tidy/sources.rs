//! Checks Rust sources for unfinished code, superseded APIs, sleeping tests, uses of std in the
//! pure (sans-IO) crates, and mutants that hide the correct code.

use super::files::tracked;
use super::{Findings, PURE};
use anyhow::{Context, Result};
use std::fs;
use xtask::root;

const SHARED_CALL_SITES: &str = "threads share `tracing`'s cache of call sites, so a test with a \
    subscriber of its own fails by chance; use a global one, as vivarium-client's tests do";

/// Markers of unfinished, disabled or unreliable code. They are split so that this file passes the
/// check.
const FORBIDDEN: [(&str, &str); 7] = [
    (
        concat!("#[igno", "re"),
        "an ignored test checks nothing: fix it or delete it",
    ),
    (concat!("tod", "o!("), "finish it, or return a typed error"),
    (
        concat!("unimple", "mented!("),
        "finish it, or return a typed error",
    ),
    (concat!("db", "g!("), "leftover debug output"),
    (concat!("subscriber::set_", "default("), SHARED_CALL_SITES),
    (concat!("subscriber::with_", "default("), SHARED_CALL_SITES),
    (concat!(".with_sub", "scriber("), SHARED_CALL_SITES),
];

/// Ways to mark an item as deprecated.
const DEPRECATIONS: [&str; 2] = [concat!("#[depre", "cated"), concat!("#![depre", "cated")];

/// Ways to wait for time instead of an event.
const SLEEPS: [&str; 2] = [concat!("thread::sl", "eep("), concat!("time::sl", "eep(")];

/// Keeps state for each thread, but only in builds with mutants.
const PROBES: &str = "crates/zk-types/src/probes.rs";

/// Parts of std that pure crates may not use. The compiler rejects them too, but with a worse
/// message.
const IMPURE_PATHS: [&str; 6] = [
    concat!("std::ti", "me"),
    concat!("std::n", "et"),
    concat!("std::f", "s"),
    concat!("std::thr", "ead"),
    concat!("std::e", "nv"),
    concat!("std::collections::Ha", "sh"),
];

/// The crates that are audited line by line, where a reader must be able to skip every mutant.
const AUDITED: [&str; 4] = ["session", "wal", "zab-core", "znode-tree"];

const MUTANT_CALL: &str = concat!("mut", "ant!(");

pub(super) fn check(findings: &mut Findings) -> Result<()> {
    for name in PURE {
        check_attributes(name, findings)?;
    }
    let mut sources = Vec::new();
    for name in tracked()?.into_iter().filter(|name| name.ends_with(".rs")) {
        let text = fs::read_to_string(root().join(&name)).with_context(|| name.clone())?;
        sources.push((name, text));
    }
    let test_modules: Vec<String> = sources
        .iter()
        .flat_map(|(name, text)| test_modules(name, text))
        .collect();
    for (name, text) in &sources {
        let is_test = test_modules.iter().any(|module| is_in_module(name, module));
        let found = unfinished(text).chain(superseded(text));
        for finding in found.chain(sleeping_tests(name, text)) {
            findings.error(format!("{name}:{finding}"));
        }
        let is_in = |crate_name: &&str| name.starts_with(&format!("crates/{crate_name}/src/"));
        if AUDITED.iter().any(is_in) {
            for finding in mutant_expressions(text) {
                findings.error(format!("{name}:{finding}"));
            }
        }
        if !is_test && name != PROBES && PURE.iter().any(is_in) {
            for finding in impure_uses(text) {
                findings.error(format!("{name}:{finding}"));
            }
        }
    }
    Ok(())
}

/// The paths, without `.rs`, of the test-only modules that a file declares.
fn test_modules(name: &str, text: &str) -> Vec<String> {
    let stem = name.trim_suffix(".rs");
    let folder = match stem.rsplit_once('/') {
        Some((folder, "lib" | "main" | "mod")) => folder,
        Some(_) | None => stem,
    };
    let mut modules = Vec::new();
    for (attribute, item) in text.lines().zip(text.lines().skip(1)) {
        let module = item.trim().strip_circumfix("mod ", ';');
        if let Some(module) = module
            && attribute.trim() == "#[cfg(test)]"
        {
            modules.push(format!("{folder}/{module}"));
        }
    }
    modules
}

/// Whether the file is `module` or one of its submodules.
fn is_in_module(name: &str, module: &str) -> bool {
    name.strip_prefix(module)
        .is_some_and(|rest| rest == ".rs" || rest.starts_with('/'))
}

/// Checks that a pure crate's `lib.rs` starts with the required attributes.
fn check_attributes(name: &str, findings: &mut Findings) -> Result<()> {
    let path = root().join("crates").join(name).join("src/lib.rs");
    let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    for line in ["#![no_std]", "#![forbid(unsafe_code)]"] {
        if !text.lines().take(5).any(|head| head == line) {
            findings.error(format!(
                "crates/{name}/src/lib.rs does not begin with {line}"
            ));
        }
    }
    Ok(())
}

fn unfinished(text: &str) -> impl Iterator<Item = String> {
    numbered(text).flat_map(|(number, line)| {
        FORBIDDEN
            .iter()
            .filter(move |(what, _)| line.contains(what))
            .map(move |(what, why)| format!("{number}: {what}…: {why}"))
    })
}

/// Finds deprecated items and `compat` modules.
fn superseded(text: &str) -> impl Iterator<Item = String> {
    let is_superseded = |line: &str| {
        let words = Vec::from_iter(line.split([' ', ';']));
        words.windows(2).any(|pair| pair == ["mod", "compat"])
            || DEPRECATIONS.iter().any(|what| line.starts_with(what))
    };
    numbered(text)
        .filter(move |(_, line)| is_superseded(line.trim()))
        .map(|(number, _)| {
            format!(
                "{number}: delete a superseded API, and give the upgrade step in the changelog; a \
                 reader of stored data belongs in its format's module"
            )
        })
}

/// Finds sleeps in test files and test modules.
fn sleeping_tests<'a>(name: &str, text: &'a str) -> impl Iterator<Item = String> + 'a {
    // Under turmoil, tokio's time is simulated too.
    let all_tests = name.contains("/tests/") && !name.contains("/tests/turmoil/")
        || name.ends_with("/tests.rs");
    // Simulated time costs nothing, and is exact. The second file tests that function itself.
    let may_sleep = name.starts_with("crates/vivarium-sim/")
        || name == "crates/vivarium-client/tests/budget.rs";
    let tests_from = numbered(text)
        .find(|(_, line)| all_tests || line.trim() == "#[cfg(test)]")
        .map_or(usize::MAX, |(number, _)| number);
    numbered(text)
        .filter(move |(number, _)| *number >= tests_from)
        .filter(|(_, line)| SLEEPS.iter().any(|what| line.contains(what)))
        .filter(move |(_, line)| !(may_sleep && line.contains("runtime::sleep")))
        .map(|(number, _)| {
            format!("{number}: a test that sleeps is slow or flaky: wait for the event itself")
        })
}

/// Finds uses of [`IMPURE_PATHS`] outside tests.
fn impure_uses(text: &str) -> impl Iterator<Item = String> {
    numbered(text)
        .take_while(|(_, line)| line.trim() != "mod tests {")
        .filter(|(_, line)| !line.trim_start().starts_with("//"))
        .flat_map(|(number, line)| {
            IMPURE_PATHS
                .iter()
                .filter(move |what| line.contains(*what))
                .map(move |what| format!("{number}: {what} inside a pure crate"))
        })
}

/// Finds the three-argument form of the mutant macro, which takes the correct code as an argument.
fn mutant_expressions(text: &str) -> impl Iterator<Item = String> {
    text.match_indices(MUTANT_CALL)
        .filter(|(at, call)| count_arguments(&text[at + call.len()..]) > 2)
        .map(|(at, _)| {
            let number = text[..at].matches('\n').count() + 1;
            format!(
                "{number}: this mutant hides the correct code: write that code by itself, and the \
                 mutant as a statement (see crates/zk-types/src/mutants.rs)"
            )
        })
}

/// Counts the arguments of a call, given the text after its opening parenthesis. A comma between
/// type arguments or closure parameters counts too, unless it is in brackets.
fn count_arguments(text: &str) -> usize {
    let (mut count, mut depth) = (0, 0);
    let (mut is_quoted, mut is_between) = (false, true);
    let mut chars = text.chars().filter(|it| !it.is_whitespace());
    while let Some(next) = chars.next() {
        match next {
            '\\' => _ = chars.next(),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            ')' if depth == 0 => break,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
        count += usize::from(is_between);
        is_between = next == ',' && depth == 0 && !is_quoted;
    }
    count
}

fn numbered(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .map(|(index, line)| (index + 1, line))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn a_test_that_is_switched_off_is_found_with_its_line() {
        let text = format!("#[test]\n{}]\nfn a() {{}}\n", FORBIDDEN[0].0);
        let found: Vec<String> = unfinished(&text).collect();
        assert_eq!(found.len(), 1);
        assert!(found[0].starts_with("2: "), "{found:?}");
    }

    #[test]
    fn deprecated_items_and_compat_modules_are_found() {
        let attribute = format!("    {}(note = \"use b\")]", DEPRECATIONS[0]);
        for line in [&attribute, "mod compat;", concat!("pub mod", " compat {")] {
            assert_eq!(superseded(line).count(), 1, "{line}");
        }
        for line in ["#[expect(deprecated)]", "mod compatibility;"] {
            assert_eq!(superseded(line).count(), 0, "{line}");
        }
    }

    #[test]
    fn a_sleep_counts_in_tests_only() {
        let sleep = format!("std::{}x);\n", SLEEPS[0]);
        assert_eq!(sleeping_tests("crates/a/src/b.rs", &sleep).count(), 0);
        assert_eq!(sleeping_tests("crates/a/tests/b.rs", &sleep).count(), 1);
        let module = format!("fn a() {{}}\n#[cfg(test)]\nmod tests {{\n{sleep}}}\n");
        assert_eq!(sleeping_tests("crates/a/src/b.rs", &module).count(), 1);
    }

    #[test]
    fn only_a_mutant_with_three_arguments_is_found() {
        let found = |arguments: &str| {
            Vec::from_iter(mutant_expressions(&format!(
                "a();\n{MUTANT_CALL}{arguments});\nb(1, 2, 3);"
            )))
        };
        for statement in [
            r#""a", b = c(1, 2)"#,
            r#""a", return "b, \", c)""#,
            r#""a", { [1, 2] }, "#,
        ] {
            assert_eq!(found(statement), [""; 0], "{statement}");
        }
        for expression in [r#""a", b(), ()"#, "\n\"a\",\n\")\",\nc,\n"] {
            let found = found(expression);
            assert_matches!(&found[..], [it] if it.starts_with("2: "));
        }
    }

    #[test]
    fn test_modules_resolve_to_their_paths() {
        let text = "mod log;\n#[cfg(test)]\nmod cluster;\n";
        assert_eq!(
            test_modules("crates/a/src/lib.rs", text),
            ["crates/a/src/cluster"]
        );
        assert_eq!(
            test_modules("crates/a/src/b.rs", text),
            ["crates/a/src/b/cluster"]
        );
        assert!(is_in_module(
            "crates/a/src/cluster/world.rs",
            "crates/a/src/cluster"
        ));
        assert!(!is_in_module(
            "crates/a/src/clusters.rs",
            "crates/a/src/cluster"
        ));
    }

    #[test]
    fn the_clock_is_found_outside_of_tests() {
        let line = format!("use {}::Instant;\n", IMPURE_PATHS[0]);
        assert_eq!(impure_uses(&line).count(), 1);
        assert_eq!(impure_uses(&format!("mod tests {{\n{line}}}\n")).count(), 0);
    }
}
