//! Superseded API, as adapters.

use crate::flags;
use crate::options::SessionOptions;
use clap::{Arg, Command};

impl SessionOptions {
    /// Takes these options out of the words of a command line. zkCli's `-server` and `-timeout`
    /// become `--server` and `--timeout`.
    ///
    /// # Errors
    /// If an option lacks its value, or `--user` its password file.
    #[deprecated(note = "use `vivarium::cli::parse`")]
    #[doc(hidden)]
    pub fn take(words: Vec<String>) -> Result<(SessionOptions, Vec<String>), String> {
        let (mut words, mut rest) = (words.into_iter(), Vec::<String>::new());
        let subcommand = loop {
            let Some(word) = words.next() else {
                return Ok((SessionOptions::default(), rest));
            };
            let is_subcommand =
                !word.starts_with('-') && rest.last().is_some_and(|last| last != "--log-format");
            rest.push(word.clone());
            if is_subcommand {
                break word;
            }
        };
        let parser = Command::new("vivarium")
            .no_binary_name(true)
            .args_override_self(true);
        let mut flags = flags::for_subcommand(&subcommand);
        // Leave the other flags in the command line, for the subcommand's own argument struct to
        // parse.
        flags.retain(|flag| match flag.get_id().as_str() {
            _ if ["backup", "restore"].contains(&subcommand.as_str()) => false,
            "auth" => subcommand == "shell",
            id => id != "json",
        });
        // `--config` refers to the argument `server`.
        let parser = parser.args(flags).arg(Arg::new("server"));
        let mut taken = Vec::new();
        while let Some(word) = words.next() {
            let word = flags::double_dashed(&word);
            if let Some(flag) = flags::find(&parser, &word) {
                let has_value = flags::is_followed_by_value(flag, &word);
                taken.push(word);
                taken.extend(has_value.then(|| words.next()).flatten());
            } else if ["-s", "--server", "--timeout", "--log-format"].contains(&word.as_str()) {
                let value = words
                    .next()
                    .ok_or_else(|| format!("{word} needs a value"))?;
                rest.extend([word, value]);
            } else if subcommand == "shell" && !word.starts_with('-') {
                rest.push(word);
                break;
            } else {
                rest.push(word);
            }
        }
        rest.extend(words);
        let matches = parser.try_get_matches_from(taken);
        let matches = matches.map_err(|error| error.to_string())?;
        Ok((flags::read(&subcommand, &matches)?, rest))
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "this tests the adapter")]
mod tests {
    use super::*;

    fn take(line: &str) -> Result<(SessionOptions, String), String> {
        let (options, rest) = SessionOptions::take(line.split(' ').map(str::to_owned).collect())?;
        Ok((options, rest.join(" ")))
    }

    #[test]
    fn take_removes_the_options_and_keeps_the_other_words() {
        let (options, rest) =
            take("v -q shell -server h -r -waitforconnection --user u --password-file=f get -r /a")
                .unwrap();
        assert_eq!(rest, "v -q shell --server h get -r /a");
        assert!(options.read_only && options.wait);
        assert_eq!(options.user, Some(("u".to_owned(), "f".to_owned())));
        for command in [
            "status --json",
            "members list",
            "--log-format json migrate finish",
        ] {
            let (options, rest) = take(&format!("v {command} --tls -s h --ca a")).unwrap();
            assert_eq!(rest, format!("v {command} -s h"));
            assert!(options.tls.on && options.tls.ca == Some("a".into()));
        }
        for line in ["v serve shell -r", "v status -s shell", "v"] {
            assert_eq!(take(line).unwrap().1, line);
        }
        for line in ["v shell --user u", "v shell --user", "v shell -server"] {
            take(line).unwrap_err();
        }
    }
}
