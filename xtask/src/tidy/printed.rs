//! Checks that the pages and headings that programs name exist: those of the latest release, which
//! `printed.txt` lists, and those in today's sources.

use super::Findings;
use super::files::tracked;
use super::links::prose;
use anyhow::{Context, Result};
use std::fs;
use xtask::root;

/// A file, because a checkout may lack the releases' commits.
const RELEASED: &str = "xtask/src/tidy/printed.txt";
/// How the path of a page begins. Other names are relative, or name a program's output.
const FOLDERS: [&str; 4] = ["docs/", "sim/", "crates/", "xtask/"];
/// Where the Debian package installs `docs/`.
const INSTALLED: &str = "/usr/share/doc/vivarium/";

pub(super) fn check(findings: &mut Findings) -> Result<()> {
    let released = fs::read_to_string(root().join(RELEASED)).context(RELEASED)?;
    for line in released.lines().filter(|line| !line.starts_with('#')) {
        let (page, heading) = line.split_once(": ").unwrap_or((line, ""));
        if let Some(missing) = missing(page, heading) {
            findings.error(format!(
                "{missing}, but a release names it ({RELEASED}); restore it, with a link if its \
                 text has moved"
            ));
        }
    }
    for name in tracked()? {
        if !name.ends_with(".rs") && !name.starts_with("xtask/packaging/") {
            continue;
        }
        // Comments are read too, because clap turns them into help texts.
        let source = fs::read_to_string(root().join(&name)).with_context(|| name.clone())?;
        for (page, heading) in citations(&unwrapped(&source)) {
            if let Some(missing) = missing(page, heading) {
                findings.error(format!("{name}: {missing}; correct the reference"));
            }
        }
    }
    Ok(())
}

/// Says what a reader would not find. An empty heading stands for the whole page.
fn missing(page: &str, heading: &str) -> Option<String> {
    let Ok(text) = fs::read_to_string(root().join(page)) else {
        return Some(format!("there is no page {page}"));
    };
    (!heading.is_empty() && !has_heading(&text, heading))
        .then(|| format!("{page} has no heading \"{heading}\""))
}

fn has_heading(text: &str, heading: &str) -> bool {
    let plain = |line: &str| line.trim_start_matches('#').trim().replace('`', "");
    prose(text).any(|line| line.starts_with('#') && plain(line) == plain(heading))
}

/// The source as one line, without the marks that continue a string or a comment.
fn unwrapped(source: &str) -> String {
    let source = source.replace(INSTALLED, " docs/").replace("\\\"", "\"");
    let marks = [' ', '/', '!', '\\'];
    let lines: Vec<&str> = source.lines().map(|it| it.trim_matches(marks)).collect();
    lines.join(" ")
}

/// The pages in a text, each with its heading if it is cited as `"HEADING" in PAGE`.
fn citations(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.match_indices(".md").filter_map(|(at, extension)| {
        let through = text.get(..at + extension.len())?;
        let before = through.trim_end_matches(|c: char| c.is_alphanumeric() || "/.-_".contains(c));
        let page = through.get(before.len()..)?;
        let quoted = before.trim_end_matches('`').strip_suffix("\" in ");
        let heading = quoted.and_then(|it| it.rsplit('"').next()).unwrap_or("");
        let is_page = FOLDERS.iter().any(|folder| page.starts_with(folder));
        is_page.then_some((page, heading))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_citation_may_span_lines_or_name_an_installed_page() {
        let source = r#"warn("see \"Silent \
            corruption\" in \
            docs/backup.md, not results.md");
            Documentation=file:///usr/share/doc/vivarium/install.md"#;
        assert_eq!(
            citations(&unwrapped(source)).collect::<Vec<_>>(),
            [
                ("docs/backup.md", "Silent corruption"),
                ("docs/install.md", "")
            ]
        );
    }

    #[test]
    fn only_a_whole_heading_outside_of_code_counts() {
        let text = "## If `finish` fails\nProse\n```\n# Code\n```\n";
        assert!(has_heading(text, "If finish fails"));
        for other in ["If finish", "Prose", "Code"] {
            assert!(!has_heading(text, other), "{other}");
        }
    }
}
