//! The command line. The binary parses [`CommandLine`] and [`AnyCommand`]. [`Cli`] and [`Command`]
//! hold only the first release's subcommands, because extending them would break the public API.

mod arguments;
mod generate;
mod help;

pub use apache_convert::{ExportArguments, ImportArguments, InspectArguments};
pub(crate) use arguments::default_data_dir;
pub use arguments::{
    CertsArguments, DevArguments, InitArguments, MembersArguments, MembersCommand,
    MigrateArguments, MigrateCommand, RefoundArguments, RefoundOptions, ServeArguments,
    TestbedArguments,
};
pub use generate::{CompletionsArguments, ManArguments};
pub use vivarium_backup::{AdminArguments, BackupArguments, RestoreArguments};
pub use vivarium_shell::{ShellArguments, StatusArguments};

use apache_convert::InspectOptions;
use clap::error::ErrorKind;
use clap::{ArgAction, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::ffi::OsString;
use vivarium_backup::{BackupOptions, RestoreOptions};
use vivarium_log::Format;
use vivarium_shell::top::TopArguments;
use vivarium_shell::{SessionOptions, flags};

/// The whole command line: [`CommandLine`], and the connection options.
pub fn command() -> clap::Command {
    let command = CommandLine::command().mut_subcommands(add_options);
    command.mut_subcommands(flags::add_to)
}

/// Adds the options that the released argument structs cannot have as fields.
fn add_options(subcommand: clap::Command) -> clap::Command {
    let options = match subcommand.get_name() {
        "backup" => BackupOptions::augment_args,
        "restore" => RestoreOptions::augment_args,
        "inspect" => InspectOptions::augment_args,
        "refound" => RefoundOptions::augment_args,
        _ => return subcommand,
    };
    let options = options(clap::Command::new("options"));
    let unordered = |option: &clap::Arg| option.clone().display_order(None);
    subcommand.args(options.get_arguments().map(unordered))
}

/// Parses the words of a command line, starting with the program's name.
///
/// # Errors
/// If the words are invalid, or ask for the help or the version.
pub fn parse(mut words: Vec<OsString>) -> Result<(CommandLine, SessionOptions), clap::Error> {
    flags::respell(&mut command(), &mut words);
    let mut command = command();
    let matches = command.try_get_matches_from_mut(words)?;
    let (name, flags) = matches.subcommand().expect("clap requires a subcommand");
    if let Ok(Some(server)) = flags.try_get_one::<String>("server")
        && has_credentials(server)
    {
        let why = "--server must not contain a user or password; pass only HOST:PORT, and use --user and --password-file";
        return Err(command.error(ErrorKind::InvalidValue, why));
    }
    let options = flags::read(name, flags)
        .map_err(|why| command.error(ErrorKind::MissingRequiredArgument, why))?;
    let mut line = CommandLine::from_arg_matches(&matches)?;
    match name {
        "backup" => line.backup = BackupOptions::from_arg_matches(flags)?,
        "restore" => line.restore = RestoreOptions::from_arg_matches(flags)?,
        "refound" => line.refound = RefoundOptions::from_arg_matches(flags)?,
        "inspect" => line.inspect = InspectOptions::from_arg_matches(flags)?,
        _ => {}
    }
    Ok((line, options))
}

/// Whether a server looks like `USER:PASSWORD@HOST`, which errors would print and DNS would be asked
/// for. Only a valid chroot may contain `@`.
fn has_credentials(server: &str) -> bool {
    let hosts = server.split('/').next().unwrap_or_default();
    hosts.contains('@')
        || server.contains('@') && vivarium_client::Addresses::parse(server).is_err()
}

/// A ZooKeeper server and its command-line tools.
#[derive(Debug, Parser)]
#[command(name = "vivarium", version, max_term_width = 100, after_help = help::EXAMPLES)]
pub struct Cli {
    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
    /// Also log DEBUG messages.
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub verbose: u8,
    /// Log only warnings and errors.
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub quiet: bool,
}

/// The subcommands.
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
}

// The doc comment is the first line of `--help`. `Cli` has the subcommands of the first release.
/// A ZooKeeper server and its command-line tools.
#[derive(Debug, Parser)]
#[command(name = "vivarium", version, max_term_width = 100, after_help = help::EXAMPLES)]
#[non_exhaustive]
pub struct CommandLine {
    /// The subcommand.
    #[command(subcommand)]
    pub command: AnyCommand,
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
    /// More arguments of [`AnyCommand::Backup`]. Only [`parse`] reads these and the following ones.
    #[arg(skip)]
    pub backup: BackupOptions,
    /// More arguments of [`AnyCommand::Restore`].
    #[arg(skip)]
    pub restore: RestoreOptions,
    /// More arguments of [`AnyCommand::Inspect`].
    #[arg(skip)]
    pub inspect: InspectOptions,
    /// More arguments of [`Command::Refound`].
    #[arg(skip)]
    pub refound: RefoundOptions,
}

/// Every subcommand.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum AnyCommand {
    /// One of the first release.
    #[command(flatten)]
    First(Command),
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<(CommandLine, SessionOptions), clap::Error> {
        parse(
            format!("vivarium {line}")
                .split(' ')
                .map(Into::into)
                .collect(),
        )
    }

    fn shell(line: &str) -> (ShellArguments, SessionOptions) {
        let (line, options) = parsed(line).unwrap();
        let AnyCommand::First(Command::Shell(arguments)) = line.command else {
            panic!("it is the shell");
        };
        (arguments, options)
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
        command().debug_assert();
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
    fn the_timeout_of_members_keeps_its_released_name() {
        for flag in ["--timeout", "--patience"] {
            let line = CommandLine::parse_from(["vivarium", "members", "list", flag, "7"]);
            let AnyCommand::Members(arguments) = line.command else {
                panic!("it is `members`");
            };
            assert_eq!(arguments.patience, 7);
        }
    }

    #[test]
    fn zkcli_s_spellings_work_before_the_command_and_are_data_after_it() {
        let (arguments, options) = shell(
            "-q shell -server h:1/a -timeout 5 -r -waitforconnection -client-configuration f set /a -server -v 3 --json",
        );
        assert_eq!((&*arguments.server, arguments.timeout), ("h:1/a", 5));
        assert!(options.read_only && options.wait && !arguments.json);
        assert_eq!(options.client_configuration.as_deref(), Some("f"));
        assert_eq!(
            arguments.command,
            ["set", "/a", "-server", "-v", "3", "--json"]
        );
        let (arguments, options) =
            shell("--log-format json shell -s shell -timeout 5 get -r --tls");
        assert_eq!((&*arguments.server, arguments.timeout), ("shell", 5));
        assert!(!options.read_only && !options.tls.on);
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
            let tls = parsed(&format!("{before} {flags}{after}")).unwrap().1.tls;
            let files = [tls.ca, tls.cert, tls.key].map(|file| file.unwrap().display().to_string());
            assert!(tls.on && files == ["a", "c", "k"], "{before}");
            let help = parsed(&format!("{before} --help")).unwrap_err().to_string();
            assert!(help.contains("--ca <FILE>"), "{help}");
        }
        let (_, options) = parsed("members --user u remove 1 --password-file f").unwrap();
        assert_eq!(options.user, Some(("u".to_owned(), "f".to_owned())));
        assert!(parsed("dev --tls").unwrap().1.tls.on);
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
        let mut root = command();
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
            "shell --user u",
            "shell --password-file f",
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
        assert_eq!(shell("shell -s h:1/a@b").0.server, "h:1/a@b");
    }
}
