//! The command line.

mod arguments;
mod generate;
mod help;

pub use apache_convert::{ExportArguments, ImportArguments, InspectArguments};
pub(crate) use arguments::default_data_dir;
pub use arguments::{
    CertsArguments, DevArguments, InitArguments, MembersArguments, MembersCommand,
    MigrateArguments, MigrateCommand, RefoundArguments, ServeArguments, TestbedArguments,
};
pub use generate::{CompletionsArguments, ManArguments};
pub use vivarium_backup::{AdminArguments, BackupArguments, RestoreArguments};
pub use vivarium_shell::{ShellArguments, StatusArguments};

use clap::error::ErrorKind;
use clap::{ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::ffi::OsString;
use vivarium_log::Format;
use vivarium_shell::top::TopArguments;
use vivarium_shell::{SessionOptions, flags};

/// Parses the words of a command line, starting with the program's name.
///
/// # Errors
/// If the words are invalid, or ask for the help or the version.
pub fn parse(mut words: Vec<OsString>) -> Result<CommandLine, clap::Error> {
    flags::respell(&mut CommandLine::command(), &mut words);
    let mut command = CommandLine::command();
    let matches = command.try_get_matches_from_mut(words)?;
    let (_, flags) = matches.subcommand().expect("clap requires a subcommand");
    if let Ok(Some(server)) = flags.try_get_one::<String>("server")
        && has_credentials(server)
    {
        let why = "--server must not contain a user or password; pass only HOST:PORT, and use --user and --password-file";
        return Err(command.error(ErrorKind::InvalidValue, why));
    }
    let line = CommandLine::from_arg_matches(&matches)?;
    if let Some(Err(why)) = line.command.session().map(SessionOptions::check_login) {
        return Err(command.error(ErrorKind::MissingRequiredArgument, why));
    }
    Ok(line)
}

/// Whether a server looks like `USER:PASSWORD@HOST`, which errors would print and DNS would be asked
/// for. Only a valid chroot may contain `@`.
fn has_credentials(server: &str) -> bool {
    let hosts = server.split('/').next().unwrap_or_default();
    hosts.contains('@')
        || server.contains('@') && vivarium_client::Addresses::parse(server).is_err()
}

// The doc comment is the first line of `--help`.
/// A ZooKeeper server and its command-line tools.
#[derive(Debug, Parser)]
#[command(name = "vivarium", version, max_term_width = 100, after_help = help::EXAMPLES)]
pub struct CommandLine {
    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
    /// Also log DEBUG messages.
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub verbose: u8,
    /// Log only warnings and errors.
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub quiet: bool,
    /// Log format: text, or json for one object per line
    #[arg(
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "FORMAT",
        hide_possible_values = true
    )]
    pub log_format: Format,
}

/// Every subcommand.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a server from a zoo.cfg file
    #[command(after_help = help::SERVE_EXAMPLES)]
    Serve(ServeArguments),
    /// Bootstrap a new ensemble from a stopped server's data, after losing too many disks
    #[command(after_help = help::REFOUND_HELP)]
    Refound(RefoundArguments),
    /// Run a local ensemble for development
    #[command(after_help = help::DEV_EXAMPLES)]
    Dev(DevArguments),
    /// Run a zkCli command, or start an interactive shell
    #[command(after_help = help::SHELL_EXAMPLES)]
    Shell(ShellArguments),
    /// Show each member's role, zxid, lag, latency and connections
    #[command(after_help = help::STATUS_EXAMPLES)]
    Status(StatusArguments),
    /// Print the version
    Version,
    /// Convert a stopped Apache ZooKeeper server's data to Vivarium's format
    #[command(after_help = help::IMPORT_HELP)]
    Import(ImportArguments),
    /// Convert a stopped Vivarium server's data to Apache ZooKeeper's format
    #[command(after_help = help::EXPORT_HELP)]
    Export(ExportArguments),
    /// Print a Vivarium or Apache ZooKeeper transaction log or snapshot
    #[command(after_help = help::INSPECT_HELP)]
    Inspect(InspectArguments),
    /// Create a CA and TLS certificates for servers and clients
    #[command(after_help = help::CERTS_HELP)]
    Certs(CertsArguments),
    /// Back up a running ensemble, or a past moment from a stopped server's data
    #[command(after_help = help::BACKUP_HELP)]
    Backup(BackupArguments),
    /// Restore a backup, or one subtree of it, into a running ensemble
    #[command(after_help = help::RESTORE_HELP)]
    Restore(RestoreArguments),
    /// List, add, remove or replace the servers of a running ensemble
    #[command(after_help = help::MEMBERS_HELP)]
    Members(MembersArguments),
    /// Show the busiest sessions and paths and the largest subtrees, or evict a session
    #[command(after_help = help::TOP_HELP)]
    Top(TopArguments),
    /// Let a new ensemble start with only a majority of its servers
    #[command(after_help = help::INIT_HELP)]
    Init(InitArguments),
    /// Run a temporary ensemble for tests, controlled through standard input
    #[command(after_help = help::TESTBED_HELP)]
    Testbed(TestbedArguments),
    /// Migrate from a running Apache ZooKeeper ensemble without losing sessions
    #[command(after_help = help::MIGRATE_HELP)]
    Migrate(MigrateArguments),
    /// Print a tab completion script for bash, zsh, fish or another shell
    Completions(CompletionsArguments),
    /// Generate the man pages
    Man(ManArguments),
}

impl Command {
    /// The options of a command that uses the client port.
    fn session(&self) -> Option<&SessionOptions> {
        match self {
            Command::Shell(ShellArguments { session, .. })
            | Command::Status(StatusArguments { session, .. })
            | Command::Top(TopArguments { session, .. })
            | Command::Members(MembersArguments { session, .. })
            | Command::Migrate(MigrateArguments { session, .. }) => Some(session),
            Command::Serve(_)
            | Command::Refound(_)
            | Command::Dev(_)
            | Command::Version
            | Command::Import(_)
            | Command::Export(_)
            | Command::Inspect(_)
            | Command::Certs(_)
            | Command::Backup(_)
            | Command::Restore(_)
            | Command::Init(_)
            | Command::Testbed(_)
            | Command::Completions(_)
            | Command::Man(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn parsed(line: &str) -> Result<CommandLine, clap::Error> {
        parse(
            format!("vivarium {line}")
                .split(' ')
                .map(Into::into)
                .collect(),
        )
    }

    fn shell(line: &str) -> ShellArguments {
        let Command::Shell(arguments) = parsed(line).unwrap().command else {
            panic!("it is the shell");
        };
        arguments
    }

    fn session(line: &str) -> SessionOptions {
        parsed(line).unwrap().command.session().unwrap().clone()
    }

    #[test]
    fn the_command_line_is_consistent() {
        CommandLine::command().debug_assert();
    }

    #[test]
    fn no_help_text_is_wrapped_twice() {
        let root = CommandLine::command();
        for command in root.get_subcommands().chain([&root]) {
            let help = command.get_after_help().map(ToString::to_string);
            let mut follows_prose = false;
            for line in help.unwrap_or_default().lines() {
                let is_indented = line.starts_with(' ');
                let is_prose = !is_indented && !line.is_empty();
                assert!(!is_indented || line.len() <= 80, "too wide: {line}");
                assert!(!(is_prose && follows_prose), "wrapped by hand: {line}");
                follows_prose = is_prose;
            }
        }
    }

    #[test]
    fn zkcli_s_spellings_work_before_the_command_and_are_data_after_it() {
        let arguments = shell(
            "-q shell -server h:1/a -timeout 5 -r -waitforconnection -client-configuration f set /a -server -v 3 --json",
        );
        assert_eq!((&*arguments.server, arguments.timeout), ("h:1/a", 5));
        assert!(arguments.read_only && arguments.wait && !arguments.session.json);
        assert_eq!(arguments.session.client_configuration.as_deref(), Some("f"));
        assert_eq!(
            arguments.command,
            ["set", "/a", "-server", "-v", "3", "--json"]
        );
        let arguments = shell("--log-format json shell -s shell -timeout 5 get -r --tls");
        assert_eq!((&*arguments.server, arguments.timeout), ("shell", 5));
        assert!(!arguments.read_only && !arguments.session.tls.on);
    }

    #[test]
    fn connection_options_are_in_the_help_and_work_on_either_side_of_a_subcommand() {
        let flags = "--tls --ca x --ca=a --cert c --key k";
        for (before, after) in [
            ("shell", " ls"),
            ("status", ""),
            ("members", " list"),
            ("members list", ""),
            ("migrate finish", ""),
        ] {
            let tls = session(&format!("{before} {flags}{after}")).tls;
            let files = [tls.ca, tls.cert, tls.key].map(|file| file.unwrap().display().to_string());
            assert!(tls.on && files == ["a", "c", "k"], "{before}");
            let help = parsed(&format!("{before} --help")).unwrap_err().to_string();
            assert!(help.contains("--ca <FILE>"), "{help}");
        }
        let options = session("members --user u remove 1 --password-file f");
        assert_eq!(options.user.as_deref(), Some("u"));
        assert_eq!(options.password_file, Some("f".into()));
        assert_matches!(parsed("dev --tls").unwrap().command, Command::Dev(dev) if dev.tls);
    }

    #[test]
    fn every_command_that_talks_to_an_ensemble_has_the_same_options() {
        const SHARED: [&str; 11] = [
            "json",
            "auth",
            "auth-file",
            "user",
            "password-file",
            "jaas",
            "tls",
            "ca",
            "cert",
            "key",
            "client-configuration",
        ];
        fn flag<'c>(command: &'c clap::Command, long: &str) -> Option<&'c clap::Arg> {
            command
                .get_arguments()
                .find(|flag| flag.get_long() == Some(long))
        }
        let describe = |command, long| {
            let flag = flag(command, long)?;
            let help = flag.get_help().map(ToString::to_string);
            let value = flag
                .get_value_names()
                .filter(|_| flag.get_action().takes_values());
            Some(format!(
                "{help:?} {value:?} {:?} {:?}",
                flag.get_help_heading(),
                flag.get_action()
            ))
        };
        let mut root = CommandLine::command();
        root.build();
        let shell = root.find_subcommand("shell").unwrap();
        let (mut open, mut checked) = (vec![&root], 0);
        while let Some(command) = open.pop() {
            open.extend(
                command
                    .get_subcommands()
                    .filter(|below| below.get_name() != "help"),
            );
            let Some(server) = flag(command, "server") else {
                continue;
            };
            let name = command.get_name();
            assert_eq!(server.get_short(), Some('s'), "{name}");
            let timeout = flag(command, "timeout").and_then(clap::Arg::get_value_names);
            assert_eq!(timeout.unwrap(), ["DURATION"], "{name}");
            // The admin port takes one credential, and the help says so.
            let is_admin = ["backup", "restore"].contains(&name);
            assert_eq!(
                describe(command, "auth").unwrap().contains("repeated"),
                !is_admin,
                "{name}"
            );
            for long in SHARED
                .into_iter()
                .filter(|long| !(is_admin && long.starts_with("auth")))
            {
                assert_eq!(
                    describe(command, long).unwrap(),
                    describe(shell, long).unwrap(),
                    "{name} --{long}"
                );
            }
            checked += 1;
        }
        assert!(checked >= 14, "{checked}");
    }

    #[test]
    fn incomplete_conflicting_and_foreign_options_are_refused() {
        for line in [
            "shell --user u --jaas f",
            "shell --password-file f",
            "members --user u list --jaas f",
            "shell -server",
            "status --config zoo.cfg -s h",
            "dev --ca a",
            "backup --until-zxid 5 f",
            "backup -s h --until-zxid 5 f",
            "backup -s h --from d f",
            "backup --from d --until-zxid 5 --until 2026-11-22T04:26:49Z f",
            "inspect f --path app",
            "serve zoo.cfg --tls",
        ] {
            assert_eq!(parsed(line).unwrap_err().exit_code(), 2, "{line}");
        }
    }

    #[test]
    fn a_password_in_the_server_is_refused_and_not_printed() {
        for command in [
            "backup f",
            "restore f",
            "shell",
            "status",
            "top",
            "members list",
        ] {
            for server in ["http://u:Zx9@h:1", "u:Zx9@h:1", "h:1,u:Zx9/x@h"] {
                let error = parsed(&format!("{command} -s {server}")).unwrap_err();
                let text = error.to_string();
                assert!(
                    text.contains("must not contain") && !text.contains("Zx9"),
                    "{text}"
                );
            }
        }
        assert_eq!(shell("shell -s h:1/a@b").server, "h:1/a@b");
    }
}
