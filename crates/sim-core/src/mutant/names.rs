//! The names of the mutants. They are read from the sources of the crates beside this one, because a
//! mutant leaves no trace in the program until it is reached.

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

/// The name that is most like `name`. Returns `None` if the sources are not where they were built.
pub(super) fn nearest(name: &str) -> Option<&'static str> {
    static NAMES: OnceLock<Vec<String>> = OnceLock::new();
    let names = NAMES.get_or_init(|| {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut names = Vec::new();
        for package in fs::read_dir(crates).into_iter().flatten().flatten() {
            scan(&package.path().join("src"), &mut names);
        }
        names.sort();
        names
    });
    // This is called for every simulation.
    let exact = names.iter().find(|it| *it == name);
    let nearest = || names.iter().min_by_key(|it| strsim::levenshtein(it, name));
    exact.or_else(nearest).map(String::as_str)
}

fn scan(directory: &Path, names: &mut Vec<String>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            scan(&path, names);
        } else if path.extension().is_some_and(|it| it == "rs") {
            let text = fs::read_to_string(path).unwrap_or_default();
            let lines = text.lines().map(str::trim);
            let code: String = lines.filter(|it| !it.starts_with("//")).collect();
            let calls = code.split("mutant!(\"").skip(1);
            names.extend(calls.filter_map(|it| Some(it.split_once('"')?.0.to_owned())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn every_listed_mutant_is_known() {
        let lines = include_str!("../../../../sim/mutants.txt").lines();
        let rows = lines.filter(|it| !it.starts_with('#'));
        let names = Vec::from_iter(rows.filter_map(|it| Some(it.split_once('|')?.0.trim())));
        assert!(names.len() > 100);
        for name in names {
            assert_eq!(nearest(name), Some(name));
        }
    }
}
