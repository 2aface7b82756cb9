//! Finds the probes and mutants in the sources, so that a new one works without being listed.

use crate::{check_name, root};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// The macro that declares a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Marks a rare state.
    Probe,
    /// A deliberate bug, which is a probe too.
    Mutant,
}

/// The names in all Rust files of the workspace, committed or not.
pub fn in_sources() -> Result<BTreeMap<String, Kind>, String> {
    in_directory(root())
}

/// The names in the Rust files below a directory.
pub fn in_directory(directory: &Path) -> Result<BTreeMap<String, Kind>, String> {
    let mut names = BTreeMap::new();
    scan(directory, &mut names).map_err(|error| {
        format!(
            "cannot read the sources in {}: {error}",
            directory.display()
        )
    })?;
    Ok(names)
}

/// Fails with the nearest name unless the sources have such a probe or mutant.
pub fn check(kind: Kind, name: &str) -> Result<(), String> {
    let names = in_sources()?.into_iter();
    let names = names.filter_map(|(name, found)| (found >= kind).then_some(name));
    match kind {
        Kind::Probe => check_name("probe or mutant", name, names),
        Kind::Mutant => check_name("mutant", name, names),
    }
}

fn scan(directory: &Path, names: &mut BTreeMap<String, Kind>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let (path, file_name) = (entry.path(), entry.file_name());
        if file_name.as_encoded_bytes().starts_with(b".") {
            continue;
        }
        if entry.file_type()?.is_dir() {
            // Cargo tags its target directories, whatever their names.
            if file_name != "target" && !path.join("CACHEDIR.TAG").exists() {
                scan(&path, names)?;
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for (name, kind) in calls(&fs::read_to_string(path)?) {
                let known = names.entry(name.to_owned()).or_insert(kind);
                *known = kind.max(*known);
            }
        }
    }
    Ok(())
}

fn calls(text: &str) -> impl Iterator<Item = (&str, Kind)> {
    text.match_indices('!').filter_map(|(at, _)| {
        let (before, after) = (&text[..at], &text[at + 1..]);
        let kind = match before
            .rsplit(|it: char| !it.is_alphanumeric() && it != '_')
            .next()?
        {
            "probe" => Kind::Probe,
            "mutant" => Kind::Mutant,
            _ => return None,
        };
        let line = before.rsplit('\n').next()?;
        let mut arguments = after
            .trim_start()
            .strip_prefix(['(', '[', '{'])?
            .trim_start();
        while arguments.starts_with("//") {
            arguments = arguments.split_once('\n')?.1.trim_start();
        }
        let (name, _) = arguments.strip_prefix('"')?.split_once('"')?;
        let is_in_string = line.matches('"').count() % 2 == 1;
        (!is_in_string && !line.trim_start().starts_with("//")).then_some((name, kind))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_found_across_lines_but_not_in_comments_or_strings() {
        let text = "zk_types::probe!(\"a\");\nlet x = mutant!(\n  // Why.\n  \"b\", 1, 2);\n\
                    /// probe!(\"c\")\nother_probe!(\"d\"); mutant!($name, 1);\n\
                    find(\"mutant!(\", \"e\");";
        let found = Vec::from_iter(calls(text));
        assert_eq!(found, [("a", Kind::Probe), ("b", Kind::Mutant)]);
    }
}
