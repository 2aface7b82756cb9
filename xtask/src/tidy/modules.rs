//! Checks that a crate's modules have no import cycles, and that the state machines in `replica` do
//! not import each other.
//!
//! A module and its child modules may import from each other. Paths are read from `use` and `mod`
//! items; a name that the root of the crate exports counts as its module.

use super::Findings;
use super::files::tracked;
use anyhow::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use xtask::root;

/// Crates whose modules are checked.
const CHECKED_CRATES: [&str; 16] = [
    "replica",
    "znode-tree",
    "zab-core",
    "zab-links",
    "zab-node",
    "zab-store",
    "shell-core",
    "shell-std",
    "watch",
    "wal",
    "vivarium",
    "vivarium-admin",
    "vivarium-backup",
    "vivarium-shell",
    "apache-convert",
    "zoo-cfg",
];

const CHECKED_SIMULATOR_CRATES: [&str; 1] = ["sim/trace"];

/// The module and struct name of each part of `replica` that owns its state. Only `replica.rs` may
/// connect them.
const MACHINES: [(&str, &str); 13] = [
    ("endpoints", "Endpoints"),
    ("clients", "Clients"),
    ("order", "Order"),
    ("leader", "Leader"),
    ("state", "State"),
    ("commits", "Commits"),
    ("data_limit", "DataLimit"),
    ("listings", "Listings"),
    ("monitor", "Monitor"),
    ("observers", "Observers"),
    ("pool", "Pool"),
    ("receipts", "Receipts"),
    ("uplink", "Uplink"),
];

/// The queues between those parts. They import the types that they carry, but their fields are
/// private too.
const QUEUES: [(&str, &str); 2] = [("agenda", "Agenda"), ("submissions", "Submissions")];

/// The path of a module within its crate; the root is empty.
type Module = Vec<String>;

pub(super) fn check(findings: &mut Findings) -> Result<()> {
    let names = tracked()?;
    let crates = CHECKED_CRATES.map(|name| format!("crates/{name}"));
    for name in crates
        .iter()
        .map(String::as_str)
        .chain(CHECKED_SIMULATOR_CRATES)
    {
        let folder = format!("{name}/src/");
        let mut sources = BTreeMap::new();
        for file in names.iter().filter(|file| file.ends_with(".rs")) {
            if let Some(path) = file.strip_prefix(&folder) {
                sources.insert(module_of(path), fs::read_to_string(root().join(file))?);
            }
        }
        let uses = uses(&sources);
        for cycle in cycles(&uses) {
            findings.error(format!("{name}: {cycle}"));
        }
        if name == "crates/replica" {
            for message in isolation_errors(&uses, &sources) {
                findings.error(format!("{name}: {message}"));
            }
        }
    }
    Ok(())
}

fn module_of(file: &str) -> Module {
    let path = file.trim_suffix(".rs");
    let mut parts: Module = path.split('/').map(str::to_owned).collect();
    if let Some("lib" | "main" | "mod") = parts.last().map(String::as_str) {
        parts.pop();
    }
    parts
}

/// The modules that a module uses or declares. Tests may use anything.
fn uses(sources: &BTreeMap<Module, String>) -> BTreeMap<Module, BTreeSet<Module>> {
    let resolve = |module: &Module, path: &[String]| resolve(module, path, sources);
    let root = sources.get(&Module::new());
    let exported: BTreeMap<String, Module> = root
        .into_iter()
        .flat_map(|text| paths(text))
        .filter_map(|path| Some((path.last()?.clone(), resolve(&Module::new(), &path)?)))
        .collect();
    let is_test = |module: &Module| module.iter().any(|part| part.contains("tests"));
    let mut uses = BTreeMap::new();
    for (module, text) in sources {
        if module.is_empty() || is_test(module) {
            continue;
        }
        let used = paths(text).into_iter().filter_map(|path| {
            resolve(module, &path).or_else(|| match &path[..] {
                [first, name, ..] if first == "crate" => exported.get(name).cloned(),
                _ => None,
            })
        });
        let used = used.filter(|used| used != module).collect();
        uses.insert(module.clone(), used);
    }
    uses
}

/// The module that a path refers to; `None` for another crate or the crate root.
fn resolve(module: &Module, path: &[String], sources: &BTreeMap<Module, String>) -> Option<Module> {
    let mut target = module.clone();
    let mut rest = path;
    match path.first()?.as_str() {
        "crate" => {
            target.clear();
            rest = &path[1..];
        }
        "self" => rest = &path[1..],
        "super" => {
            while rest.first().is_some_and(|part| part == "super") {
                target.pop();
                rest = &rest[1..];
            }
        }
        _ => {}
    }
    let is_relative = rest.len() < path.len();
    let start = target.len();
    for part in rest {
        target.push(part.clone());
        if !sources.contains_key(&target) {
            target.pop();
            break;
        }
    }
    let is_local = is_relative || target.len() > start;
    (is_local && !target.is_empty()).then_some(target)
}

/// The paths in a file's `use` and `mod` items, excluding its tests.
fn paths(text: &str) -> Vec<Vec<String>> {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or("");
    let mut paths = Vec::new();
    let mut is_for_tests = false;
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let item = match line.strip_prefix("pub") {
            Some(rest) if rest.starts_with('(') => rest.split_once(") ").map_or("", |(_, it)| it),
            Some(rest) => rest.trim_start(),
            None => line,
        };
        if let Some(tree) = item.strip_prefix("use ") {
            let mut tree = tree.to_owned();
            while !tree.ends_with(';') {
                let Some(more) = lines.next() else { break };
                tree.push_str(more.trim());
            }
            flatten(tree.trim_end_matches(';'), &[], &mut paths);
        } else if let Some(module) = item.strip_prefix("mod ")
            && let Some(module) = module.strip_suffix(';')
            && !is_for_tests
        {
            paths.push(vec!["self".to_owned(), module.to_owned()]);
        }
        is_for_tests = line == "#[cfg(test)]";
    }
    paths
}

/// Expands a use tree such as `a::{b, c::d}` into full paths.
fn flatten(tree: &str, before: &[String], paths: &mut Vec<Vec<String>>) {
    let mut depth = 0_usize;
    let branches = tree.split(|letter| {
        match letter {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        letter == ',' && depth == 0
    });
    for branch in branches.map(str::trim).filter(|branch| !branch.is_empty()) {
        let (head, group) = branch.split_once('{').unwrap_or((branch, ""));
        let head = head.split(" as ").next().unwrap_or(head);
        let parts = head.split("::").map(str::trim);
        let parts = parts.filter(|part| !part.is_empty()).map(str::to_owned);
        let path: Vec<String> = before.iter().cloned().chain(parts).collect();
        match group.strip_suffix('}') {
            Some(group) => flatten(group, &path, paths),
            None => paths.push(path),
        }
    }
}

/// An error message for each import that is part of a cycle.
fn cycles(uses: &BTreeMap<Module, BTreeSet<Module>>) -> Vec<String> {
    let reaches = |from: &Module, to: &Module| {
        let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(module) = open.pop() {
            // A child that uses its parent does not thereby use the parent's other modules.
            let used = uses.get(module).into_iter().flatten();
            for next in used.filter(|next| !module.starts_with(next)) {
                if next == to {
                    return true;
                }
                if seen.insert(next) {
                    open.push(next);
                }
            }
        }
        false
    };
    let mut cycles = Vec::new();
    for (module, used) in uses {
        let is_nested = |other: &Module| module.starts_with(other) || other.starts_with(module);
        for other in used.iter().filter(|other| !is_nested(other)) {
            if reaches(other, module) {
                let (module, other) = (module.join("::"), other.join("::"));
                cycles.push(format!("{module} and {other} form an import cycle"));
            }
        }
    }
    cycles
}

fn isolation_errors(
    uses: &BTreeMap<Module, BTreeSet<Module>>,
    sources: &BTreeMap<Module, String>,
) -> Vec<String> {
    let machine_of = |module: &Module| {
        let mut machines = MACHINES.iter().map(|(folder, _)| *folder);
        machines.find(|folder| module.first().is_some_and(|first| first == folder))
    };
    let mut errors = Vec::new();
    for (module, used) in uses {
        let Some(own) = machine_of(module) else {
            continue;
        };
        for other in used.iter().filter_map(machine_of) {
            if other != own {
                errors.push(format!(
                    "{} imports `{other}`: pass what it needs through replica.rs",
                    module.join("::")
                ));
            }
        }
    }
    for (folder, name) in MACHINES.into_iter().chain(QUEUES) {
        let source = sources.get(&vec![folder.to_owned()]);
        let source = source.map_or("", String::as_str);
        let fields = source.split_once(&format!("pub(crate) struct {name} {{"));
        match fields.and_then(|(_, rest)| rest.split_once("\n}")) {
            None => errors.push(format!("module `{folder}` has no struct {name}")),
            Some((fields, _)) if fields.contains("\n    pub") => {
                errors.push(format!("a field of {name} is not private"));
            }
            Some(_) => {}
        }
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cycles_of(files: &[(&str, &str)]) -> Vec<String> {
        let sources = files.iter();
        let sources = sources.map(|(file, text)| (module_of(file), (*text).to_owned()));
        cycles(&uses(&sources.collect()))
    }

    #[test]
    fn cycles_are_found_through_groups_reexports_and_submodules() {
        let parent = ("a/mod.rs", "mod x;\nmod y;\nuse x::X;\n");
        let child = ("a/x.rs", "use super::A;\nuse crate::b::{B, c::C};\n");
        let y = ("a/y.rs", "");
        let lib = ("lib.rs", "mod a;\nmod b;\npub use a::A;\n");
        let no_imports = ("b/mod.rs", "pub(crate) mod c;\n");
        let files = [lib, parent, child, y, no_imports, ("b/c.rs", "")];
        assert_eq!(cycles_of(&files), Vec::<String>::new());
        let files = [
            lib,
            parent,
            child,
            y,
            no_imports,
            ("b/c.rs", "use crate::{A,\n    Z};\n"),
        ];
        let found = cycles_of(&files);
        assert!(
            found.iter().any(|cycle| cycle.contains("b::c")),
            "{found:?}"
        );
        let siblings = [
            parent,
            ("a/x.rs", "use super::y::Y;\n"),
            ("a/y.rs", "use super::x::X;"),
        ];
        assert_eq!(cycles_of(&siblings).len(), 2);
    }
}
