//! Checks that links in Markdown files point to existing files and headings, and that a
//! crate's README has no link that is dead in rustdoc or on a forge.

use super::Findings;
use super::files::tracked;
use anyhow::{Context, Result};
use std::fs;
use std::path::Path;
use xtask::root;

pub(super) fn check(findings: &mut Findings) -> Result<()> {
    for name in tracked()?.iter().filter(|name| name.ends_with(".md")) {
        let page = root().join(name);
        let text = fs::read_to_string(&page).with_context(|| name.clone())?;
        if page.ends_with("README.md")
            && let Ok(library) = fs::read_to_string(page.with_file_name("src/lib.rs"))
            && library.contains("../README.md")
        {
            for target in dead_in_rustdoc(&text, &library) {
                findings.error(format!(
                    "{name}: rustdoc cannot follow the link to {target}; make it a reference \
                     link, and override and list it in lib.rs, as crates/session does"
                ));
            }
        }
        // Pages below `src` are read only in rustdoc.
        for label in undefined_labels(&text).filter(|_| !name.contains("/src/")) {
            findings.error(format!(
                "{name}: a forge shows [{label}] with its brackets; remove them, or define the \
                 link as crates/session does"
            ));
        }
        for target in targets(&text).chain(definitions(&text).map(|(_, target)| target)) {
            let (path, heading) = target.split_once('#').unwrap_or((target, ""));
            let file = match path {
                "" => page.clone(),
                path => page.parent().unwrap_or(Path::new("")).join(path),
            };
            let is_there = match heading {
                "" => file.exists(),
                _ => {
                    fs::read_to_string(&file).is_ok_and(|text| anchors(&text).any(|a| a == heading))
                }
            };
            if !is_there {
                findings.error(format!("{name}: broken link to {target}"));
            }
        }
    }
    Ok(())
}

/// Lines outside of code blocks.
pub(super) fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// Relative links to files and headings.
fn targets(text: &str) -> impl Iterator<Item = &str> {
    let links = prose(text).flat_map(|line| line.split("](").skip(1));
    let targets = links.filter_map(|rest| rest.split(')').next());
    targets.filter(|target| is_relative(target))
}

/// The labels and targets of relative reference links.
fn definitions(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let all = prose(text).filter_map(|line| line.strip_prefix('[')?.split_once("]: "));
    all.filter(|(label, target)| !label.contains(']') && is_relative(target))
}

/// Links such as ``[`Name`]``, which only rustdoc resolves without a definition.
fn undefined_labels(text: &str) -> impl Iterator<Item = String> {
    let links = prose(text).flat_map(|line| line.split("[`").skip(1));
    let links = links.filter_map(|rest| rest.split_once('`'));
    let bare =
        links.filter(|(_, rest)| rest.starts_with(']') && !rest[1..].starts_with(['(', '[']));
    let labels = bare.map(|(name, _)| format!("`{name}`"));
    labels.filter(|label| !text.contains(&format!("\n[{label}]: ")))
}

fn is_relative(target: &str) -> bool {
    let path = target.split('#').next().unwrap_or_default();
    !target.contains("://") && (path.is_empty() || path.contains(['.', '/']))
}

/// Rustdoc's output lacks the repository's files. The first definition of a label wins, so `lib.rs`
/// can point a README's reference link at a list of paths instead, or at the item that it names.
fn dead_in_rustdoc<'a>(readme: &'a str, library: &str) -> Vec<&'a str> {
    let unlisted = definitions(readme).filter(|(label, target)| {
        let is_item = library.contains(&format!("//! [{label}]: {}\n", label.trim_matches('`')));
        let is_listed = library.contains(&format!("//! [{label}]: #in-the-repository"))
            && library.contains(target.trim_start_matches("../"));
        !is_item && !is_listed
    });
    let links = targets(readme).chain(unlisted.map(|(_, target)| target));
    links.filter(|target| !target.starts_with('#')).collect()
}

/// What a link can name in a page. An `<a id>` keeps links working after their heading has moved.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    let tags = prose(text).flat_map(|line| line.split("<a id=\"").skip(1));
    let ids = tags.filter_map(|rest| rest.split('"').next());
    heading_anchors(text).chain(ids.map(str::to_owned))
}

/// The anchors of headings, as GitHub forms them.
fn heading_anchors(text: &str) -> impl Iterator<Item = String> {
    let headings = prose(text).filter_map(|line| line.strip_prefix('#'));
    headings.map(|heading| {
        let words = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = words.replace(' ', "-");
        kept.chars()
            .filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_'))
            .collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_and_headings_are_read_outside_of_code() {
        let text = "# A page: `x`\n[a](b.md#c) [web](https://a.b/c) [own](#a-page-x)\n```\n# no\n[n](n.md)\n```\n";
        assert_eq!(targets(text).collect::<Vec<_>>(), ["b.md#c", "#a-page-x"]);
        assert_eq!(anchors(text).collect::<Vec<_>>(), ["a-page-x"]);
    }

    #[test]
    fn a_link_to_a_file_is_dead_in_rustdoc_unless_overridden_and_listed() {
        let readme = "[a](a.md) [own](#own)\n\n[b]: ../b.md\n[c]: c.md\n[d]: d.md\n";
        let library = "//! [b]: #in-the-repository\n//! [c]: #in-the-repository\n//! b.md d.md";
        assert_eq!(dead_in_rustdoc(readme, library), ["a.md", "c.md", "d.md"]);
    }

    #[test]
    fn a_link_to_an_item_needs_a_definition() {
        let text = "[`A`], [`B`], [`C`](c.md), [`D`][d] and `[`\n\n[`B`]: b.rs\n";
        assert_eq!(undefined_labels(text).collect::<Vec<_>>(), ["`A`"]);
    }

    #[test]
    fn an_id_is_an_anchor_outside_of_code() {
        let text = "| <a id=\"b\"></a><a id=\"c\"></a> |\n```\n<a id=\"no\"></a>\n```\n";
        assert_eq!(anchors(text).collect::<Vec<_>>(), ["b", "c"]);
    }
}
