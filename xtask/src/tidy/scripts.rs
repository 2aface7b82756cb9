//! Lints and type-checks Python, shell and JavaScript files, with tools that it installs into
//! `target/lint`.

use super::Findings;
use super::files::tracked;
use anyhow::Result;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use xtask::{exists, output, program, root, run, shown, target};

/// Scripts that are older than this check, one path a line.
const EXEMPT: &str = include_str!("exempt-scripts.txt");

const PYTHON_TOOLS: [&str; 2] = ["ruff==0.17.9", "mypy==2.5.0"];
const NODE_TOOLS: [&str; 5] = [
    "eslint@10.17.0",
    "@eslint/js@10.0.1",
    "globals@17.16.0",
    "typescript@7.1.2",
    "@types/node@26.6.13",
];

const ESLINT_CONFIG: &str = r#"import js from "@eslint/js";
import globals from "globals";
export default [js.configs.recommended, { languageOptions: { globals: { ...globals.browser, ...globals.node } } }];
"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Language {
    Python,
    Shell,
    JavaScript,
}

pub(super) fn check(findings: &mut Findings) -> Result<()> {
    let mut scripts: BTreeMap<Language, Vec<String>> = BTreeMap::new();
    for name in tracked()? {
        // Binary files are treated as empty.
        let text = fs::read_to_string(root().join(&name)).unwrap_or_default();
        if let Some(language) = language_of(&name, &text)
            && !EXEMPT.lines().any(|exempt| exempt == name)
        {
            scripts.entry(language).or_default().push(name);
        }
    }
    for (language, files) in scripts {
        let commands = match language {
            Language::Python => python(&files),
            Language::Shell => shell(&files),
            Language::JavaScript => javascript(&files),
        };
        match commands {
            Ok(commands) => {
                for mut command in commands {
                    if run(&mut command).is_err() {
                        findings.error(format!("not clean: {}", shown(&command)));
                    }
                }
            }
            Err(error) => findings.warning(format!(
                "{} not checked, because the tools cannot be installed: {error:#}",
                files.join(", ")
            )),
        }
    }
    Ok(())
}

fn python(files: &[String]) -> Result<Vec<Command>> {
    let venv = install("python", &PYTHON_TOOLS, |venv| {
        // Copying pip into the environment would take longer than installing the tools.
        output(
            program("python3")
                .args(["-m", "venv", "--without-pip"])
                .arg(venv),
        )?;
        let mut pip = program("python3");
        pip.args(["-m", "pip", "--python"])
            .arg(venv.join("bin/python"));
        output(pip.args(["install", "--no-compile"]).args(PYTHON_TOOLS))
    })?;
    let mut ruff = program(venv.join("bin/ruff"));
    ruff.args(["check", "--quiet", "--no-cache"]);
    ruff.args(files);
    let mut commands = vec![ruff];
    // Scripts in different directories may have the same module name, which one run of mypy
    // rejects.
    let mut directories: BTreeMap<_, Vec<&String>> = BTreeMap::new();
    for file in files.iter().filter(|file| !is_test(file)) {
        let directory = Path::new(file).parent();
        directories.entry(directory).or_default().push(file);
    }
    for files in directories.into_values() {
        let mut mypy = program(venv.join("bin/mypy"));
        mypy.env("MYPY_CACHE_DIR", venv.join("cache"));
        mypy.args(["--strict", "--no-error-summary", "--scripts-are-modules"]);
        // Exempt scripts and libraries that are not installed may be imported.
        mypy.args(["--follow-imports=silent", "--allow-untyped-calls"]);
        mypy.arg("--ignore-missing-imports").args(files);
        commands.push(mypy);
    }
    Ok(commands)
}

fn shell(files: &[String]) -> Result<Vec<Command>> {
    let mut shellcheck = if exists("shellcheck") {
        program("shellcheck")
    } else {
        // Unpacked rather than installed, which would need root.
        let script = "apt-get download shellcheck || { apt-get update && apt-get download shellcheck; } \
                      && dpkg -x shellcheck_*.deb .";
        let folder = install("shell", &["shellcheck"], |folder| {
            output(program("sh").current_dir(folder).args(["-c", script]))
        })?;
        program(folder.join("usr/bin/shellcheck"))
    };
    shellcheck.arg("--external-sources").args(files);
    Ok(vec![shellcheck])
}

fn javascript(files: &[String]) -> Result<Vec<Command>> {
    let folder = install("javascript", &NODE_TOOLS, |folder| {
        let mut npm = program("npm");
        npm.args(["install", "--no-audit", "--no-fund", "--prefix"]);
        output(npm.arg(folder).args(NODE_TOOLS))
    })?;
    // The configuration must lie beside the packages that it imports.
    let config = folder.join("eslint.config.mjs");
    fs::write(&config, ESLINT_CONFIG)?;
    let modules = folder.join("node_modules");
    let mut eslint = program(modules.join(".bin/eslint"));
    eslint.arg("--config").arg(config).args(files);
    let mut commands = vec![eslint];
    let typed: Vec<&String> = files.iter().filter(|file| !is_test(file)).collect();
    if !typed.is_empty() {
        let mut tsc = program(modules.join(".bin/tsc"));
        tsc.args(["--checkJs", "--strict", "--noEmit", "--skipLibCheck"]);
        tsc.args(["--module", "nodenext", "--typeRoots"]);
        tsc.arg(modules.join("@types")).args(typed);
        commands.push(tsc);
    }
    Ok(commands)
}

/// Returns the folder of a language's tools, after `fetch` has filled it if these versions are not
/// there yet.
fn install(
    name: &str,
    tools: &[&str],
    fetch: impl FnOnce(&Path) -> Result<String>,
) -> Result<PathBuf> {
    let folder = target().join("lint").join(name);
    let (stamp, tools) = (folder.join("installed"), tools.join(", "));
    if fs::read_to_string(&stamp).ok().as_ref() != Some(&tools) {
        println!("tidy: installing {tools}");
        fs::create_dir_all(&folder)?;
        fetch(&folder)?;
        fs::write(stamp, tools)?;
    }
    Ok(folder)
}

/// By the file's extension, or else by its `#!` line.
fn language_of(name: &str, text: &str) -> Option<Language> {
    let by_word = |word: &str| match word {
        "py" | "python" | "python3" => Some(Language::Python),
        "sh" | "bash" | "dash" => Some(Language::Shell),
        "js" | "mjs" | "cjs" | "node" => Some(Language::JavaScript),
        _ => None,
    };
    let extension = Path::new(name).extension().and_then(|it| it.to_str());
    extension.and_then(by_word).or_else(|| {
        let interpreter = text.lines().next()?.strip_prefix("#!")?;
        interpreter.split(['/', ' ']).find_map(by_word)
    })
}

/// Whether a part of the path is `test`, `tests` or `conftest`, as in `tests/a.py`, `test_a.py` and
/// `a.test.js`.
fn is_test(name: &str) -> bool {
    name.split(['/', '_', '.'])
        .any(|word| matches!(word, "test" | "tests" | "conftest"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_language_is_detected_by_extension_or_interpreter() {
        for (name, text, language) in [
            ("a/b.py", "", Some(Language::Python)),
            ("a/b.mjs", "", Some(Language::JavaScript)),
            ("a/run", "#!/usr/bin/env bash\n", Some(Language::Shell)),
            ("a/run", "#!/bin/sh -e\n", Some(Language::Shell)),
            ("a/run", "#!/usr/bin/python3\n", Some(Language::Python)),
            ("a/lib.rs", "#![no_std]\n", None),
            ("a/b.md", "text\n#!/bin/sh\n", None),
        ] {
            assert_eq!(language_of(name, text), language, "{name}: {text}");
        }
    }

    #[test]
    fn tests_are_detected_by_path() {
        for name in ["a/tests/b.py", "test_b.py", "a/b.test.js", "conftest.py"] {
            assert!(is_test(name), "{name}");
        }
        for name in ["a/latest.py", "testbeds/b.py"] {
            assert!(!is_test(name), "{name}");
        }
    }
}
