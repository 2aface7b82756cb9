//! The stated reasons why no simulated run enters some functions.

use crate::process::root;
use anyhow::{Context, Result};
use std::fs;

pub(super) const REASONS: &str = "sim/unreached.txt";

/// An excused function. Either part may be `*`.
pub(super) struct Reason {
    pub(super) file: String,
    pub(super) function: String,
}

impl Reason {
    pub(super) fn load() -> Result<Vec<Reason>> {
        Reason::parse(&fs::read_to_string(root().join(REASONS)).context(REASONS)?)
    }

    pub(super) fn parse(text: &str) -> Result<Vec<Reason>> {
        let mut reasons = Vec::new();
        for line in text
            .lines()
            .filter(|it| !it.is_empty() && !it.starts_with('#'))
        {
            let code = line.trim_end().split_once(": ");
            let (file, functions) = code
                .and_then(|(code, _)| code.split_once(' '))
                .with_context(|| {
                    format!("cannot read `{line}` in {REASONS}: write `FILE FUNCTIONS: REASON`")
                })?;
            reasons.extend(functions.split(',').map(|function| Reason {
                file: file.to_owned(),
                function: function.to_owned(),
            }));
        }
        Ok(reasons)
    }

    pub(super) fn covers(&self, file: &str, function: &str) -> bool {
        let matches = |pattern: &str, name: &str| pattern == "*" || pattern == name;
        matches(&self.file, file) && matches(&self.function, function)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_listed_files_exist() {
        for Reason { file, .. } in Reason::load().unwrap() {
            assert!(
                file == "*" || root().join("crates").join(&file).exists(),
                "{file}"
            );
        }
    }

    #[test]
    fn a_line_without_a_reason_is_rejected() {
        assert!(Reason::parse("wal/src/a.rs open: ").is_err());
    }
}
