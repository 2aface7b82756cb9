//! The command line.

use clap::{ArgAction, Args, Parser, Subcommand};
use std::env;
use std::path::PathBuf;
use vivarium_log::Format;
use vivarium_shell::SERVERS_HELP;

pub use apache_convert::{ExportArguments, ImportArguments, InspectArguments};
pub use vivarium_shell::{ShellArguments, StatusArguments};

/// A ZooKeeper server and its command-line tools.
#[derive(Debug, Parser)]
#[command(name = "vivarium", version, max_term_width = 100, after_help = EXAMPLES)]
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
    #[command(after_help = SERVE_EXAMPLES)]
    Serve(ServeArguments),
    /// Bootstrap a new ensemble from a stopped server's data, after losing too many disks
    #[command(after_help = REFOUND_HELP)]
    Refound(RefoundArguments),
    /// Run a local ensemble for development
    #[command(after_help = DEV_EXAMPLES)]
    Dev(DevArguments),
    /// Run a zkCli command, or start an interactive shell
    #[command(after_help = SHELL_EXAMPLES)]
    Shell(ShellArguments),
    /// Show each server's role, epoch, zxid, latency and connections
    #[command(after_help = STATUS_EXAMPLES)]
    Status(StatusArguments),
    /// Print the version
    Version,
}

// The doc comment is the first line of `--help`. `Cli` has the subcommands of the first release.
/// A ZooKeeper server and its command-line tools.
#[derive(Debug, Parser)]
#[command(name = "vivarium", version, max_term_width = 100, after_help = EXAMPLES)]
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
}

/// Every subcommand.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum AnyCommand {
    /// One of the first release.
    #[command(flatten)]
    First(Command),
    /// Convert a stopped Apache ZooKeeper server's data to Vivarium's format
    #[command(after_help = IMPORT_HELP)]
    Import(ImportArguments),
    /// Convert a stopped Vivarium server's data to Apache ZooKeeper's format
    #[command(after_help = EXPORT_HELP)]
    Export(ExportArguments),
    /// Print a Vivarium or Apache ZooKeeper transaction log or snapshot
    Inspect(InspectArguments),
    /// Create a CA and TLS certificates for servers and clients
    #[command(after_help = CERTS_HELP)]
    Certs(CertsArguments),
    /// Back up a running ensemble to a file
    #[command(after_help = BACKUP_HELP)]
    Backup(BackupArguments),
    /// Restore a backup, or one subtree of it, into a running ensemble
    #[command(after_help = RESTORE_HELP)]
    Restore(RestoreArguments),
    /// List, add, remove or replace the servers of a running ensemble
    #[command(after_help = MEMBERS_HELP)]
    Members(MembersArguments),
    /// Let a new ensemble start with only a majority of its servers
    #[command(after_help = INIT_HELP)]
    Init(InitArguments),
    /// Run a temporary ensemble for tests, controlled through standard input
    #[command(after_help = TESTBED_HELP)]
    Testbed(TestbedArguments),
    /// Migrate from a running Apache ZooKeeper ensemble without losing sessions
    #[command(after_help = MIGRATE_HELP)]
    Migrate(MigrateArguments),
}

/// Arguments of `migrate`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct MigrateArguments {
    /// What to do.
    #[command(subcommand)]
    pub command: MigrateCommand,
    /// Client addresses of all Vivarium servers: HOST:PORT[,HOST:PORT...]
    #[arg(
        short,
        long,
        global = true,
        value_name = "LIST",
        default_value = "127.0.0.1:2181"
    )]
    pub server: String,
    /// Client addresses of all Apache servers: HOST:PORT[,HOST:PORT...]
    #[arg(long, global = true, value_name = "LIST")]
    pub old: Option<String>,
    /// IDs of Apache servers that are stopped and will stay stopped: ID[,ID...]
    #[arg(long, global = true, value_name = "IDS", value_delimiter = ',')]
    pub down: Vec<u64>,
    /// Credentials, as SCHEME:AUTH; may be repeated
    #[arg(long, global = true, value_name = "SCHEME:AUTH")]
    pub auth: Vec<String>,
    /// How long to wait for the new ensemble to accept writes
    #[arg(
        long = "timeout",
        alias = "patience",
        global = true,
        value_name = "SECONDS",
        default_value_t = 60
    )]
    pub patience: u64,
}

/// What `migrate` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Subcommand)]
#[non_exhaustive]
pub enum MigrateCommand {
    /// Show each new server's progress and the clients still on the old servers
    Status,
    /// Cut over: stop replicating from Apache and accept writes on the new ensemble
    Finish,
}

/// Arguments of `init`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct InitArguments {
    /// The server's config file
    #[arg(value_name = "ZOO.CFG")]
    pub file: String,
    /// Set a Java-style system property; may be repeated
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    pub defines: Vec<String>,
}

/// Arguments of `testbed`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct TestbedArguments {
    /// Number of servers
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub servers: u16,
}

/// Arguments of `members`.
#[derive(Clone, Debug, Args)]
pub struct MembersArguments {
    /// What to do.
    #[command(subcommand)]
    pub command: MembersCommand,
    /// Addresses of servers.
    #[arg(
        help = SERVERS_HELP, short, long, global = true, value_name = "LIST",
        default_value = "127.0.0.1:2181"
    )]
    pub server: String,
    /// Credentials, as SCHEME:AUTH; may be repeated
    #[arg(long, global = true, value_name = "SCHEME:AUTH")]
    pub auth: Vec<String>,
    /// How long to wait for a server to catch up
    #[arg(
        long = "timeout",
        alias = "patience",
        global = true,
        value_name = "SECONDS",
        default_value_t = 600
    )]
    pub patience: u64,
}

/// What `members` does.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
#[non_exhaustive]
pub enum MembersCommand {
    /// Show each member's role, state and lag in transactions
    List,
    /// Add a server as an observer, then promote it once it has caught up
    Add {
        /// The new server: ID=HOST:QUORUMPORT:ELECTIONPORT;CLIENTPORT
        #[arg(id = "line", value_name = "SERVER")]
        server: String,
        /// Keep it as an observer
        #[arg(long)]
        observer: bool,
    },
    /// Remove a server
    Remove {
        /// Server ID
        #[arg(value_name = "ID")]
        number: u64,
    },
    /// Promote an observer to a voter
    Promote {
        /// Server ID
        #[arg(value_name = "ID")]
        number: u64,
    },
    /// Add a new server, then remove an old one
    Replace {
        /// ID of the server to remove
        old: u64,
        /// The new server: ID=HOST:QUORUMPORT:ELECTIONPORT;CLIENTPORT
        new: String,
    },
}

/// Arguments of `serve`.
#[derive(Debug, Args)]
pub struct ServeArguments {
    /// The configuration file, or port and data directory.
    #[arg(help = FILE_HELP, required = true, num_args = 1..=4, value_name = "ZOO.CFG")]
    pub arguments: Vec<String>,
    /// Set a Java-style system property; may be repeated
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    pub defines: Vec<String>,
    /// Record the server's inputs in DIR for replay; the recording contains client data
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
    /// Stop recording at this size in MiB
    #[arg(
        long, value_name = "N", default_value_t = 4096, requires = "record",
        value_parser = clap::value_parser!(u64).range(1..=1 << 24)
    )]
    pub record_mib_max: u64,
}

/// Arguments of `refound`.
#[derive(Debug, Args)]
pub struct RefoundArguments {
    /// The server's config file, listing all servers of the new ensemble
    #[arg(value_name = "ZOO.CFG")]
    pub file: String,
    /// Set a Java-style system property; may be repeated
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    pub defines: Vec<String>,
}

/// Arguments of `certs`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct CertsArguments {
    /// Directory for the CA and the certificates; created if missing
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// One argument per server: its host name, plus any other names or IP addresses
    #[arg(value_name = "HOST[,HOST...]", required = true)]
    pub servers: Vec<String>,
    /// Name of a client certificate to create; may be repeated [default: client]
    #[arg(long = "client", value_name = "NAME")]
    pub clients: Vec<String>,
    /// Validity period in days
    #[arg(long, value_name = "N", default_value_t = 825, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    pub days: u32,
}

/// The admin port of a server, and the credentials for it.
#[derive(Debug, Args)]
pub struct AdminArguments {
    /// Admin port of any server; append /PATH if admin.commandURL is not the default
    #[arg(
        short,
        long,
        value_name = "HOST:PORT",
        default_value = "127.0.0.1:8080"
    )]
    pub server: String,
    /// File containing the super user's password
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Name of the super user
    #[arg(long, value_name = "NAME", default_value = "super")]
    pub user: String,
    /// Use HTTPS and trust the system CAs
    #[arg(long)]
    pub tls: bool,
    /// Use HTTPS and trust the CAs in FILE
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Client certificate, for servers with admin.needClientAuth=true
    #[arg(long, value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Private key for --cert, if it is in a separate file
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
}

/// Arguments of `backup`.
#[derive(Debug, Args)]
pub struct BackupArguments {
    /// The admin port.
    #[command(flatten)]
    pub admin: AdminArguments,
    /// Output file, or - for standard output
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
}

/// Arguments of `restore`.
#[derive(Debug, Args)]
pub struct RestoreArguments {
    /// The admin port.
    #[command(flatten)]
    pub admin: AdminArguments,
    /// A backup or an Apache ZooKeeper snapshot, or - for standard input
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Restore only this znode and its descendants
    #[arg(long, value_name = "SUBTREE")]
    pub path: Option<String>,
}

/// Arguments of `dev`.
#[derive(Clone, Debug, Args)]
pub struct DevArguments {
    /// Number of servers
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub servers: u16,
    /// Client port of the first server; the others count up from it. 0 picks free ports
    #[arg(long, default_value_t = 2181)]
    pub client_port: u16,
    /// Directory of the data.
    #[arg(long, value_name = "DIR", help = data_dir_help())]
    pub data_dir: Option<PathBuf>,
    /// Length of a tick in milliseconds; session timeouts are 2 to 20 ticks
    #[arg(
        long, value_name = "N", default_value_t = 2000,
        value_parser = clap::value_parser!(u32).range(10..=60_000)
    )]
    pub tick_ms: u32,
}

/// The user's application data directory, or a temporary one if there is no home directory.
pub(crate) fn default_data_dir() -> PathBuf {
    let variable = |name| {
        env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let home = variable("HOME");
    let data = if cfg!(target_os = "macos") {
        home.map(|home| home.join("Library/Application Support"))
    } else {
        variable("XDG_DATA_HOME").or_else(|| home.map(|home| home.join(".local/share")))
    };
    match data {
        Some(data) => data.join("vivarium").join("dev"),
        None => env::temp_dir().join("vivarium-dev"),
    }
}

fn data_dir_help() -> String {
    let default = default_data_dir();
    format!(
        "Data directory, kept between runs [default: {}]",
        default.display()
    )
}

// Brackets would be links in the documentation of a field.
const FILE_HELP: &str =
    "The config file, or PORT DATADIR [TICKTIME] [MAXCNXNS] for a standalone server";

// clap wraps these texts to the terminal's width, so each paragraph is a single line, and indented lines fit in 80
// columns.
const EXAMPLES: &str = "\
Examples:
  vivarium dev                     run three local servers on ports 2181 to 2183
  vivarium serve zoo.cfg           run one server
  vivarium shell ls /              list the children of the root znode
  vivarium status -s zk1,zk2,zk3   show which server is the leader";

const SERVE_EXAMPLES: &str = "\
Examples:
  vivarium serve zoo.cfg
  vivarium serve zoo.cfg -Dzookeeper.snapCount=100000 -Djute.maxbuffer=4194304
  vivarium serve 2181 /var/lib/zookeeper 2000 60
  vivarium serve zoo.cfg --record /var/lib/vivarium-recordings

See docs/configuration.md for all settings. -D flags are also read from SERVER_JVMFLAGS and JVMFLAGS. SIGTERM or \
Ctrl-C stops the server without losing acknowledged writes.

Exit codes:
  0   stopped by a signal
  1   unexpected error
  2   invalid arguments or configuration
  3   data directory cannot be used
  10  data cannot be read or written
  14  election port cannot be bound";

const TESTBED_HELP: &str = "\
The servers use free ports on 127.0.0.1 and a temporary directory, and allow session timeouts down to 400 ms. The \
first line of output is the connect string. The ensemble stops when standard input is closed.

Commands, one per line:
  kill N, restart N   crash server N; restart it with its data
  pause N, resume N   freeze server N; let it continue
  cut-off N, heal     partition server N from the others; end all partitions
  serving             wait until all reachable servers are serving clients
  leader              print the leader's ID, or `none`

Each command is answered with one line: `ok`, a server ID, `none` or `error: MESSAGE`.";

const MEMBERS_HELP: &str = "\
Examples:
  vivarium members list
  vivarium members add '4=zk4:2888:3888;2181' --auth digest:super:PASSWORD
  vivarium members replace 2 '5=zk5:2888:3888;2181' --auth digest:super:PASSWORD
  vivarium members remove 3 --auth digest:super:PASSWORD
  vivarium members list -s zk1:2281 --ca authority.pem --cert client.pem

Changes require reconfigEnabled=true on every server. If a command is interrupted, run it again.

The SASL and TLS options of `vivarium shell` also apply: --user, --password-file, --jaas, --tls, --ca, --cert, --key and --client-configuration.";

const MIGRATE_HELP: &str = "\
Examples:
  vivarium migrate status -s new1,new2,new3 --old zk1,zk2,zk3
  vivarium migrate finish -s new1,new2,new3 --old zk1,zk2,zk3

Start the new servers with migrate.from in zoo.cfg first; see docs/moving-from-apache.md. `finish` refuses to run \
while clients are connected to the old servers. If it is interrupted, run it again.

--old must name every member of the old ensemble, including observers. If one is down, make sure that it cannot start \
again, leave it out of --old, and pass the N of its server.N line with --down.

The SASL and TLS options of `vivarium shell` also apply: --user, --password-file, --jaas, --tls, --ca, --cert, --key and --client-configuration.";

const INIT_HELP: &str = "\
Example:
  vivarium init zoo.cfg

By default, a new ensemble waits for all of its servers. To let it start with only a majority, run this command on \
each available server before that server's first start. It creates the file `initialize` in dataDir.

Never run it on a replacement for a lost disk: if initialised servers form a majority, they can bootstrap an empty \
ensemble even though another server still has the data.";

const REFOUND_HELP: &str = "\
Example:
  vivarium refound zoo.cfg

Use this command when half or more of the voters have lost their disks. Writes that only those disks held are gone.

  1. Stop all servers.
  2. Run refound on each server that still has its data.
  3. On each of the other servers, move everything except myid out of the data
     directories, even if that server has already run on a replacement disk.
  4. Start all servers.

See docs/backup.md for details.

If you run this command by mistake while the other servers still have a quorum, this server rejoins them.";

const IMPORT_HELP: &str = "\
Example:
  vivarium import /var/lib/zookeeper --to /var/lib/vivarium

Stop all Apache servers first, then import the data of the one with the highest zxid. Start the other new servers \
with only myid in their data directories.

Znodes, versions, timestamps, ACLs, quotas, zxids and sessions are preserved, so clients resume their sessions. If a \
file is corrupt, nothing is written.";

const EXPORT_HELP: &str = "\
Example:
  vivarium export /var/lib/vivarium --to /var/lib/zookeeper

Stop all servers first, then export the data of the one with the highest zxid. Copy NEWDIR to every Apache server and \
write that server's ID to myid.";

const CERTS_HELP: &str = "\
Example:
  vivarium certs ./certs zk1.example.org,10.0.0.1 zk2.example.org

Prints the settings to add to zoo.cfg. Run it again to add servers or clients, or to renew certificates; servers \
reload changed files. Anyone with authority.key can issue certificates, so do not copy it to the servers.";

const BACKUP_HELP: &str = "\
Examples:
  vivarium backup -s zk1:8080 --password-file super.txt backup.viv
  vivarium backup -s zk1:8080 --password-file super.txt - | gzip > backup.viv.gz

The server needs admin.enableServer=true and a super user; see docs/backup.md. The backup is a consistent snapshot of \
everything the server had applied when the command started. It does not block clients, and is verified as it is \
written.";

const RESTORE_HELP: &str = "\
Examples:
  vivarium restore -s zk1:8080 --password-file super.txt backup.viv
  vivarium restore -s zk1:8080 --password-file super.txt backup.viv --path /app

The backup is verified before anything changes. Znodes are reset to their state in the backup, and znodes that are not \
in it are deleted. Ephemeral znodes in the backup are skipped; those that exist in the ensemble now are kept.

Up to 8 MiB of changes are applied atomically. A larger restore takes several transactions, so clients can see a \
partial state.";

const DEV_EXAMPLES: &str = "\
Examples:
  vivarium dev
  vivarium dev --servers 1 --client-port 12181 --data-dir /tmp/zk
  vivarium dev --tls

More options:
  --tls   require TLS from clients; creates certificates in the data directory

Prints the connect string once the ensemble is ready. All four-letter words are enabled. Ctrl-C stops the servers and \
keeps the data.";

const SHELL_EXAMPLES: &str = "\
Examples:
  vivarium shell
  vivarium shell -s zk1:2181,zk2:2181/app
  vivarium shell create -e -s /lock- \"some data\"
  vivarium shell --json get -s /config
  vivarium shell --jaas client.jaas whoami

More options:
  -r, --read-only        allow read-only servers
  --wait                 keep retrying until --timeout if no server is serving
  --auth SCHEME:AUTH     add credentials, such as digest:super:PASSWORD
  --user NAME            authenticate with SASL as NAME
  --password-file FILE   read the password for --user from FILE
  --jaas FILE            read SASL credentials from a JAAS file's Client section
                         [default: java.security.auth.login.config in
                         CLIENT_JVMFLAGS]
  --tls                  use TLS and trust the system CAs
  --ca FILE              use TLS and trust the CAs in FILE
  --cert FILE            client certificate
  --key FILE             private key for --cert, if it is in a separate file
  --client-configuration FILE
                         read Java client properties, including TLS settings

Put options before the command. zkCli's spellings (-server, -timeout, -waitforconnection) also work.

A single command exits with 0 on success, 1 on failure and 127 if it is unknown.";

const STATUS_EXAMPLES: &str = "\
Examples:
  vivarium status
  vivarium status -s zk1:2181,zk2:2181,zk3:2181 --json
  vivarium status -s zk1:2281 --ca authority.pem --cert client.pem

Exits with 1 if any server is unreachable or is not serving clients.

More options:
  --config FILE   query the local server, at the address in its zoo.cfg
  --live          exit with 0 if every server answers, even without a quorum

The TLS options of `vivarium shell` also apply: --tls, --ca, --cert, --key and --client-configuration.";

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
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
    fn flags_of_a_shell_command_are_its_own() {
        let words = [
            "vivarium", "shell", "-s", "h:1", "set", "/a", "x", "-v", "3", "--json",
        ];
        let Command::Shell(arguments) = Cli::parse_from(words).command else {
            panic!("it is the shell");
        };
        assert_eq!(arguments.command, ["set", "/a", "x", "-v", "3", "--json"]);
        assert!(!arguments.json);
    }
}
