//! zkCli's spellings of the command-line flags.

use clap::{Arg, Command};
use std::ffi::OsString;

/// zkCli's long options have a single dash, which clap would read as a group of short flags.
const SINGLE_DASH: [&str; 4] = [
    "-server",
    "-timeout",
    "-waitforconnection",
    "-client-configuration",
];

/// Gives zkCli's options a second dash. Values, and the words of a shell command, stay as they are.
pub fn respell(root: &mut Command, words: &mut [OsString]) {
    root.build();
    let mut command = &*root;
    let mut words = words.iter_mut().skip(1);
    while let Some(word) = words.next() {
        let text = word.to_string_lossy().into_owned();
        if let Some(flag) = find(command, &text) {
            *word = double_dashed(&text).into();
            if is_followed_by_value(flag, &text) {
                words.next();
            }
        } else if let Some(subcommand) = command.find_subcommand(&text) {
            command = subcommand;
        } else if text == "--" || command.get_name() == "shell" && !text.starts_with('-') {
            return;
        }
    }
}

fn double_dashed(word: &str) -> String {
    let dash = if SINGLE_DASH.contains(&word) { "-" } else { "" };
    format!("{dash}{word}")
}

/// The flag that a word names, in any spelling.
pub(crate) fn find<'c>(command: &'c Command, word: &str) -> Option<&'c Arg> {
    let word = double_dashed(word);
    let name = word.split('=').next()?;
    command.get_arguments().find(|flag| {
        let mut longs = flag
            .get_long()
            .into_iter()
            .chain(flag.get_all_aliases().unwrap_or_default());
        longs.any(|long| name.strip_prefix("--") == Some(long))
            || flag
                .get_short()
                .is_some_and(|short| word == format!("-{short}"))
    })
}

fn is_followed_by_value(flag: &Arg, word: &str) -> bool {
    flag.get_action().takes_values() && !word.contains('=')
}
