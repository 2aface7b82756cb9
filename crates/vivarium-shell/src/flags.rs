//! The command-line flags behind [`SessionOptions`].
//!
//! They are added to clap's subcommands at run time, because the released argument structs cannot have new fields.

use crate::options::SessionOptions;
use crate::tls_flags::TlsFlags;
use clap::{Arg, ArgAction, ArgMatches, Command, ValueHint};
use std::ffi::OsString;

/// zkCli's long options have a single dash, which clap would read as a group of short flags.
const SINGLE_DASH: [&str; 4] = [
    "-server",
    "-timeout",
    "-waitforconnection",
    "-client-configuration",
];

fn switch(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .help(help)
        .global(true)
        .action(ArgAction::SetTrue)
}

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    switch(name, help).value_name(value).action(ArgAction::Set)
}

fn file(name: &'static str, help: &'static str) -> Arg {
    option(name, "FILE", help).value_hint(ValueHint::FilePath)
}

fn tls() -> [Arg; 5] {
    [
        switch("tls", "Use TLS and trust the system CAs"),
        file("ca", "Use TLS and trust the CAs in FILE"),
        file("cert", "Client certificate"),
        file("key", "Private key for --cert, if it is in a separate file"),
        file(
            "client-configuration",
            "Read Java client properties, including TLS settings",
        ),
    ]
    .map(|flag| flag.help_heading("TLS"))
}

fn sasl() -> [Arg; 3] {
    [
        option("user", "NAME", "Authenticate with SASL as NAME"),
        file("password-file", "Read the password for --user from FILE"),
        file(
            "jaas",
            "Read SASL credentials from a JAAS file's Client section",
        ),
    ]
    .map(|flag| flag.help_heading("SASL"))
}

/// The flags of a subcommand of `vivarium`.
pub(crate) fn of(subcommand: &str) -> Vec<Arg> {
    let own = match subcommand {
        "dev" => {
            return vec![switch(
                "tls",
                "Require TLS from clients; creates certificates in the data directory",
            )];
        }
        "status" => vec![
            file(
                "config",
                "Query the local server, at the address in its zoo.cfg",
            )
            .conflicts_with("server"),
            switch(
                "live",
                "Exit with 0 if every server answers, even without a quorum",
            ),
        ],
        "shell" => vec![
            switch("read-only", "Allow read-only servers").short('r'),
            switch(
                "wait",
                "Keep retrying until --timeout if no server is serving",
            )
            .alias("waitforconnection"),
            option(
                "auth",
                "SCHEME:AUTH",
                "Credentials, such as digest:super:PASSWORD; may be repeated",
            )
            .action(ArgAction::Append),
        ],
        "members" | "migrate" => Vec::new(),
        _ => return Vec::new(),
    };
    let sasl = sasl().into_iter().filter(|_| subcommand != "status");
    own.into_iter().chain(sasl).chain(tls()).collect()
}

/// Adds the flags to the subcommands of `vivarium`.
pub fn add_to(root: Command) -> Command {
    root.mut_subcommands(|subcommand| {
        let flags = of(subcommand.get_name());
        if flags.is_empty() {
            return subcommand;
        }
        subcommand.args(flags).args_override_self(true)
    })
}

/// Reads the flags of a subcommand.
///
/// # Errors
/// If only one of `--user` and `--password-file` is given. clap cannot check that, because they may be on either side of
/// a nested subcommand.
pub fn read(subcommand: &str, matches: &ArgMatches) -> Result<SessionOptions, String> {
    let flags = of(subcommand);
    let has = |name| flags.iter().any(|flag| flag.get_id() == name);
    let is_on = |name| has(name) && matches.get_flag(name);
    let values = |name| {
        let values = has(name).then(|| matches.get_many::<String>(name));
        values.flatten().into_iter().flatten().cloned()
    };
    let value = |name| values(name).next();
    Ok(SessionOptions {
        read_only: is_on("read-only"),
        wait: is_on("wait"),
        user: match (value("user"), value("password-file")) {
            (Some(_), None) => return Err("--user needs --password-file".to_owned()),
            (None, Some(_)) => return Err("--password-file needs --user".to_owned()),
            (user, file) => user.zip(file),
        },
        jaas: value("jaas"),
        client_configuration: value("client-configuration"),
        tls: TlsFlags {
            on: is_on("tls"),
            cert: value("cert").map(Into::into),
            key: value("key").map(Into::into),
            ca: value("ca").map(Into::into),
        },
        auth: values("auth").collect(),
        server_config: value("config"),
        live: is_on("live"),
    })
}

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

pub(crate) fn double_dashed(word: &str) -> String {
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

pub(crate) fn is_followed_by_value(flag: &Arg, word: &str) -> bool {
    flag.get_action().takes_values() && !word.contains('=')
}
