//! Connection options after the command of `vivarium shell COMMAND`.
//!
//! `-s` selects the server before the command and is a flag of many commands after it. Without this
//! check, `set /a -s host:2181` would write the address to `/a` on the default server.

use crate::arguments::ShellArguments;
use crate::flags;
use crate::zkcli::commands::{Verb, find};
use crate::zkcli::failure::Failure;
use clap::{Args, Command};
use std::net::IpAddr;

/// Rejects a command that contains a connection option before any `--`.
pub(super) fn check(words: &[String]) -> Result<(), Failure> {
    let Some((name, rest)) = words.split_first() else {
        return Ok(());
    };
    let Some(spec) = find(name) else {
        return Ok(());
    };
    let shell = ShellArguments::augment_args(Command::new("shell"));
    let words = rest.split(|word| word == "--").next().unwrap_or_default();
    for (index, word) in words.iter().enumerate() {
        // Commands have short flags of their own.
        if let Some(flag) = flags::find(&shell, word).filter(|_| word.len() > 2) {
            let option = word.split('=').next().unwrap_or_default();
            let value = flag
                .get_value_names()
                .filter(|_| flag.get_action().takes_values());
            let value = value.map_or_default(|names| format!(" {}", names[0]));
            return Err(Failure::Sentence(format!(
                "{option} must come before the command: vivarium shell {option}{value} {name} ..."
            )));
        }
        let Some(next) = words.get(index + 1).filter(|_| word == "-s") else {
            continue;
        };
        // An old form of these commands reads any word after the path as "set a watch".
        let is_read = [Verb::Get, Verb::Ls].contains(&spec.verb);
        let is_stray =
            is_read && !next.starts_with(['/', '-']) && !["true", "watch"].contains(&&**next);
        if is_stray || is_connect_string(next) {
            return Err(Failure::Sentence(format!(
                "`-s {next}` after the command is ambiguous, so nothing was done. To select the server, put \
                 it first: vivarium shell -s {next} {name} ... To pass the address as data, put `--` before it."
            )));
        }
    }
    Ok(())
}

/// Whether the text is a list of servers. A name without a port looks like any other data, unless
/// it is `localhost`.
fn is_connect_string(text: &str) -> bool {
    let is_ip = |host: &str| host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let is_name = |host: &str| {
        let is_allowed = |letter: char| letter.is_alphanumeric() || ".-_".contains(letter);
        !host.is_empty() && host.chars().all(is_allowed)
    };
    let is_server = |server: &str| {
        let has_port = server.rsplit_once(':').is_some_and(|(host, port)| {
            port.parse::<u16>().is_ok() && (is_name(host) || is_ip(host))
        });
        has_port || is_ip(server) || server == "localhost"
    };
    let servers = text.split('/').next().unwrap_or_default();
    servers.split(',').map(str::trim).any(is_server)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zkcli::words::split;

    #[test]
    fn a_connection_option_after_the_command_is_rejected_with_the_right_order() {
        for (line, correct) in [
            ("set /a -s zk1:2181", "shell -s zk1:2181 set"),
            ("create /a -s a:1,b:2/app", "shell -s a:1,b:2/app create"),
            ("create /a x -s [::1]:2181", "shell -s [::1]:2181 create"),
            ("set /a -s 10.0.0.1", "shell -s 10.0.0.1 set"),
            ("set /a -s localhost", "shell -s localhost set"),
            ("ls / -s zk1", "shell -s zk1 ls"),
            ("delete /a -s zk1:2181", "shell -s zk1:2181 delete"),
            ("set /a --server=zk1", "shell --server LIST set"),
            ("create /a --tls", "shell --tls create"),
        ] {
            let error = check(&split(line)).unwrap_err().to_string();
            assert!(error.contains(correct), "{error}");
        }
    }

    #[test]
    fn the_flags_of_commands_and_everything_after_two_dashes_pass() {
        for line in [
            "set -s /a zk1:2181",
            "set /a -s -- zk1:2181",
            "set /a -- --tls",
            "set /a -s data",
            "create /a -s http://host:80",
            "setAcl /a -s ip:10.0.0.1:r",
            "get /a -s",
            "ls -s -w /",
            "ls / -s true",
        ] {
            assert!(check(&split(line)).is_ok(), "{line}");
        }
    }
}
