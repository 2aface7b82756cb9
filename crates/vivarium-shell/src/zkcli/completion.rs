//! Completes commands, and paths as the server knows them.

use crate::zkcli::commands::COMMANDS;
use crate::zkcli::session::ShellSession;
use crate::zkcli::words::is_separator;
use rustyline::completion::{Completer, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};
use std::cell::RefCell;
use std::rc::Rc;

/// Completes the last word of what was entered.
pub(crate) struct Completion {
    session: Rc<RefCell<ShellSession>>,
}

impl Helper for Completion {}

impl Highlighter for Completion {}

impl Hinter for Completion {
    type Hint = String;
}

impl Validator for Completion {}

impl Completion {
    pub(crate) fn new(session: Rc<RefCell<ShellSession>>) -> Completion {
        Completion { session }
    }
}

impl Completer for Completion {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let entered = &line[..position];
        let (start, word) = &last_word(entered);
        let start = *start;
        let candidates = if entered[..start].trim().is_empty() {
            let names = COMMANDS.iter().map(|spec| spec.name.to_owned());
            names.filter(|name| name.starts_with(word)).collect()
        } else if word.starts_with('/') {
            self.paths(word)
        } else {
            Vec::new()
        };
        // All candidates get the same quote, so that they keep their common prefix.
        let quote = quote_for(&candidates, &entered[start..]);
        let pair = |text: String| Pair {
            replacement: format!("{quote}{text}{quote}"),
            display: crate::printable::printable(&text),
        };
        Ok((start, candidates.into_iter().map(pair).collect()))
    }
}

impl Completion {
    fn paths(&self, word: &str) -> Vec<String> {
        let cut = word.rfind('/').expect("a path begins with a slash");
        let parent = if cut == 0 { "/" } else { &word[..cut] };
        let children = self.session.borrow().children(parent);
        let parent = parent.trim_end_matches('/');
        let paths = children.iter().map(|name| format!("{parent}/{name}"));
        let mut paths: Vec<String> = paths.filter(|path| path.starts_with(word)).collect();
        paths.sort();
        paths
    }
}

/// The start and the unquoted text of the last word. Text after a closing quote continues the word,
/// so that a completed path can be extended.
fn last_word(entered: &str) -> (usize, String) {
    let (mut start, mut word, mut quote) = (0, String::new(), None);
    for (at, character) in entered.char_indices() {
        match quote {
            Some(open) if character == open => quote = None,
            None if at == start && ['\'', '"'].contains(&character) => quote = Some(character),
            None if is_separator(character) => {
                start = at + character.len_utf8();
                word.clear();
            }
            Some(_) | None => word.push(character),
        }
    }
    (start, word)
}

fn quote_for(candidates: &[String], typed: &str) -> &'static str {
    let has_space = candidates.iter().any(|text| text.contains(is_separator));
    if !has_space && !typed.starts_with(['\'', '"']) {
        ""
    } else if candidates.iter().any(|text| text.contains('\'')) {
        "\""
    } else {
        "'"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zkcli::words::split;

    #[test]
    fn a_completed_path_is_one_word_and_can_be_extended() {
        for path in ["/plain", "/a b", "/it's here", "/it's"] {
            let quote = quote_for(&[path.to_owned()], "/");
            let line = format!("get {quote}{path}{quote}");
            assert_eq!(split(&line), ["get", path]);
            assert_eq!(last_word(&format!("{line}/c")), (4, format!("{path}/c")));
        }
        assert_eq!(quote_for(&["/plain".to_owned()], "/p"), "");
        assert_eq!(last_word("ls /a\u{3000}b"), (3, "/a\u{3000}b".to_owned()));
    }
}
