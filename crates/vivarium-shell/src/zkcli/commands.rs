//! Parses the commands of zkCli.

mod table;

pub use table::{COMMANDS, Spec, Verb};

use std::collections::BTreeMap;
use zoo_cfg::nearest;

/// A command as it was entered.
#[derive(Clone, Debug)]
pub struct Call {
    /// The description of the command.
    pub spec: &'static Spec,
    /// The switches that were given.
    switches: Vec<&'static str>,
    /// The given options. A repeated option has its last value, except for lists of servers.
    options: BTreeMap<&'static str, String>,
    /// The words that are not flags, in order.
    pub arguments: Vec<String>,
    /// A deprecation notice, if an old form was entered.
    hint: Option<&'static str>,
}

/// Why a line is not a valid command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The command is unknown.
    #[error("Command not found: {name}{}", suggestion(*nearest))]
    Unknown {
        /// The word that was entered.
        name: String,
        /// The command that was probably meant.
        nearest: Option<&'static str>,
    },
    /// The command has no such flag.
    #[error("{name} has no flag {flag}; usage: {name} {usage}")]
    Flag {
        /// The command.
        name: &'static str,
        /// The flag.
        flag: String,
        /// How the command is used.
        usage: &'static str,
    },
    /// A flag without its value, or too few or too many arguments.
    #[error("usage: {name} {usage}")]
    Usage {
        /// The command.
        name: &'static str,
        /// How the command is used.
        usage: &'static str,
    },
}

impl Call {
    /// Reads the words of a command; `None` for an empty line.
    ///
    /// # Errors
    /// For an unknown command, an unknown flag, and too few or too many arguments.
    pub fn parse(words: &[String]) -> Result<Option<Call>, CallError> {
        let Some((name, words)) = words.split_first() else {
            return Ok(None);
        };
        let spec = find(name).ok_or_else(|| CallError::unknown(name))?;
        let mut call = Call {
            spec,
            switches: Vec::new(),
            options: BTreeMap::new(),
            arguments: Vec::new(),
            hint: None,
        };
        let mut words = words.iter();
        let mut accepts_flags = true;
        while let Some(word) = words.next() {
            match word.strip_prefix('-').filter(|_| accepts_flags) {
                Some("-") => accepts_flags = false,
                Some(flag) if !flag.is_empty() && flag.parse::<f64>().is_err() => {
                    call.parse_flag(flag, &mut words)?;
                }
                Some(_) | None => call.arguments.push(word.clone()),
            }
        }
        call.translate_deprecated(name);
        if spec.arguments.contains(&call.arguments.len()) {
            Ok(Some(call))
        } else {
            Err(spec.misuse())
        }
    }

    /// Translates the forms of older zkCli versions.
    fn translate_deprecated(&mut self, name: &str) {
        let is_version = |text: &String| text.parse::<i32>().is_ok();
        let is_watch = |text: &String| !text.starts_with('/');
        let hint = match (self.spec.verb, name, &self.arguments[..]) {
            (_, "rmr", _) => "'rmr path' has been deprecated. Please use 'deleteall path' instead.",
            (_, "ls2", _) => {
                self.switches.push("s");
                "'ls2 path' has been deprecated. Please use 'ls [-s] path' instead."
            }
            (Verb::Get, _, [_, watch]) if is_watch(watch) => {
                self.convert_watch_argument();
                "'get path [watch]' has been deprecated. Please use 'get [-s] [-w] path' instead."
            }
            (Verb::Ls, _, [_, watch]) if is_watch(watch) => {
                self.convert_watch_argument();
                "'ls path [watch]' has been deprecated. Please use 'ls [-w] path' instead."
            }
            (Verb::Stat, _, [_, watch]) if is_watch(watch) => {
                self.convert_watch_argument();
                "'stat path [watch]' has been deprecated. Please use 'stat [-w] path' instead."
            }
            (Verb::Delete, _, [_, version]) if is_version(version) => {
                self.options
                    .extend(self.arguments.pop().map(|version| ("v", version)));
                "'delete path [version]' has been deprecated. Please use 'delete [-v version] path' \
                 instead."
            }
            (Verb::Set, _, [_, _, version]) if is_version(version) => {
                self.options
                    .extend(self.arguments.pop().map(|version| ("v", version)));
                "'set path data [version]' has been deprecated. Please use 'set path data [-v version]' \
                 instead."
            }
            _ => return,
        };
        self.hint = Some(hint);
    }

    /// Replaces the deprecated `watch` argument with `-w`.
    fn convert_watch_argument(&mut self) {
        self.arguments.truncate(1);
        self.switches.push("w");
    }

    /// A deprecation notice, if an old form was entered.
    pub fn hint(&self) -> Option<&'static str> {
        self.hint
    }

    fn parse_flag<'a>(
        &mut self,
        flag: &str,
        words: &mut impl Iterator<Item = &'a String>,
    ) -> Result<(), CallError> {
        let spec = self.spec;
        let known = |names: &'static [&'static str], flag: &str| {
            names.iter().copied().find(|name| *name == flag)
        };
        if let Some(name) = known(spec.switches, flag) {
            self.switches.push(name);
            return Ok(());
        }
        let (name, value) = flag
            .split_once('=')
            .map_or((flag, None), |(name, value)| (name, Some(value)));
        if let Some(name) = known(spec.options, name) {
            return self.set_option(name, value.or_else(|| words.next().map(String::as_str)));
        }
        // A word may hold several switches and then an option, as `-es`, `-st 5` and `-v3` do.
        for (at, letter) in flag.char_indices() {
            let (letter, rest) = flag[at..].split_at(letter.len_utf8());
            match (known(spec.switches, letter), known(spec.options, letter)) {
                (Some(name), _) => self.switches.push(name),
                (None, Some(name)) if rest.is_empty() => {
                    return self.set_option(name, words.next().map(String::as_str));
                }
                (None, Some(name)) if rest.parse::<i64>().is_ok() => {
                    return self.set_option(name, Some(rest));
                }
                // The word may be a password.
                (None, _) if spec.verb == Verb::AddAuth => return Err(spec.misuse()),
                (None, _) => {
                    return Err(CallError::Flag {
                        name: spec.name,
                        flag: format!("-{flag}"),
                        usage: spec.usage,
                    });
                }
            }
        }
        Ok(())
    }

    fn set_option(&mut self, name: &'static str, value: Option<&str>) -> Result<(), CallError> {
        let value = value.ok_or_else(|| self.spec.misuse())?;
        let value = match self.option(name) {
            Some(earlier) if ["add", "remove"].contains(&name) => format!("{earlier},{value}"),
            Some(_) | None => value.to_owned(),
        };
        self.options.insert(name, value);
        Ok(())
    }

    /// Whether a switch was given.
    pub fn has(&self, switch: &str) -> bool {
        self.switches.contains(&switch)
    }

    /// Whether the command visits a whole subtree, which may take long.
    pub(crate) fn is_recursive(&self) -> bool {
        self.spec.verb == Verb::DeleteAll || self.has("R")
    }

    /// The value of an option, if it was given.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    /// The argument at `index`; empty if it was omitted.
    pub fn argument(&self, index: usize) -> &str {
        self.arguments.get(index).map_or("", String::as_str)
    }
}

impl CallError {
    /// The error for a command that does not exist.
    pub fn unknown(name: &str) -> CallError {
        // A wide space looks like a separator, and a password may follow it.
        let shown = match name.char_indices().find(|(_, it)| it.is_whitespace()) {
            Some((at, space)) => format!("{}{}...", &name[..at], space.escape_unicode()),
            None => name.to_owned(),
        };
        let first = name.split_whitespace().next().unwrap_or(name);
        CallError::Unknown {
            name: shown,
            nearest: nearest(first, COMMANDS.iter().map(|spec| spec.name)),
        }
    }
}

impl Spec {
    /// The error that shows how the command is used.
    pub fn misuse(&self) -> CallError {
        CallError::Usage {
            name: self.name,
            usage: self.usage,
        }
    }
}

/// Finds a command by its name or by an older name.
pub fn find(name: &str) -> Option<&'static Spec> {
    let name = match name {
        "exit" => "quit",
        "?" => "help",
        "rmr" => "deleteall",
        "ls2" => "ls",
        other => other,
    };
    COMMANDS.iter().find(|spec| spec.name == name)
}

fn suggestion(nearest: Option<&'static str>) -> String {
    nearest.map_or_default(|nearest| format!("; did you mean {nearest}?"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zkcli::words;
    use std::assert_matches;

    fn parse(line: &str) -> Result<Call, CallError> {
        Call::parse(&words::split(line)).map(|call| call.unwrap())
    }

    #[test]
    fn flags_may_appear_anywhere_and_be_combined() {
        for line in ["create -s -e /a x", "create /a -s x -e", "create -se /a x"] {
            let call = parse(line).unwrap();
            assert!(call.has("s") && call.has("e") && !call.has("c"), "{line}");
            assert_eq!(call.arguments, ["/a", "x"], "{line}");
        }
        let call = parse("set /a x -v 3").unwrap();
        assert_eq!(call.option("v"), Some("3"));
    }

    #[test]
    fn an_option_may_share_a_word_with_its_value_or_with_switches() {
        for line in ["set -s -v3 /a x", "set -s -v=3 /a x", "set -sv 3 /a x"] {
            let call = parse(line).unwrap();
            assert!(call.has("s") && call.option("v") == Some("3"), "{line}");
            assert_eq!(call.arguments, ["/a", "x"], "{line}");
        }
        let error = parse("set /a -value").unwrap_err();
        assert_matches!(error, CallError::Flag { .. }, "{error}");
        let call = parse("reconfig -remove 1 -v 1 -remove=2 -v 2").unwrap();
        assert_eq!(call.option("remove"), Some("1,2"));
        assert_eq!(call.option("v"), Some("2"));
    }

    #[test]
    fn a_mistyped_addauth_repeats_no_password() {
        for (line, message) in [
            ("addauth digest -bob:pw", "usage: addauth scheme auth"),
            (
                "addauth\u{a0}digest\u{a0}bob:pw",
                "Command not found: addauth\\u{a0}...; did you mean addauth?",
            ),
        ] {
            assert_eq!(parse(line).unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn negative_numbers_and_words_after_two_dashes_are_not_flags() {
        assert_eq!(parse("set /a -1").unwrap().arguments, ["/a", "-1"]);
        assert_eq!(parse("set -- /a -s").unwrap().arguments, ["/a", "-s"]);
        assert_eq!(parse("set /a -").unwrap().arguments, ["/a", "-"]);
    }

    #[test]
    fn misuse_shows_the_usage() {
        for line in ["ls", "ls / /", "set /a", "delete -v", "create -t"] {
            let error = parse(line).unwrap_err();
            assert_matches!(error, CallError::Usage { .. }, "{line}: {error}");
        }
        assert_eq!(
            parse("stat -x /").unwrap_err().to_string(),
            "stat has no flag -x; usage: stat [-w] path"
        );
    }

    #[test]
    fn old_forms_do_the_same_and_name_the_new_form() {
        for (old, new) in [
            ("rmr /a", "deleteall /a"),
            ("ls2 /a", "ls -s /a"),
            ("get /a watch", "get -w /a"),
            ("ls /a true", "ls -w /a"),
            ("stat /a 1", "stat -w /a"),
            ("delete /a 3", "delete -v 3 /a"),
            ("set /a x 3", "set -v 3 /a x"),
        ] {
            let (old, new) = (parse(old).unwrap(), parse(new).unwrap());
            assert_eq!(old.spec.name, new.spec.name);
            assert_eq!((&old.switches, &old.options), (&new.switches, &new.options));
            assert_eq!(old.arguments, new.arguments);
            assert!(old.hint().is_some() && new.hint().is_none());
        }
        parse("set /a two words").unwrap_err();
    }

    #[test]
    fn an_unknown_command_gets_a_suggestion() {
        let error = parse("creat /a").unwrap_err();
        assert_eq!(
            error.to_string(),
            "Command not found: creat; did you mean create?"
        );
    }

    #[test]
    fn commands_are_sorted_and_have_each_flag_once() {
        for pair in COMMANDS.windows(2) {
            assert!(pair[0].name < pair[1].name, "{}", pair[1].name);
        }
        for spec in COMMANDS {
            assert!(
                spec.switches
                    .iter()
                    .all(|name| !spec.options.contains(name)),
                "{}",
                spec.name
            );
        }
    }
}
