//! The arguments of the subcommands that this crate implements.

use clap::{Args, Subcommand};
use std::env;
use std::path::PathBuf;
use vivarium_shell::{SERVERS_HELP, SessionOptions, duration};

/// Arguments of `migrate`.
#[derive(Clone, Debug, Args)]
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
    /// How long `finish` waits for the cutover to complete
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        value_parser = duration::seconds,
        default_value = "60s"
    )]
    pub timeout: u64,
    /// Credentials, TLS and the output format.
    #[command(flatten)]
    pub session: SessionOptions,
}

/// What `migrate` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Subcommand)]
pub enum MigrateCommand {
    /// Show each new server's progress and the clients still on the old servers
    Status,
    /// Cut over: stop replicating from Apache and elect a leader in the new ensemble
    Finish,
}

/// Arguments of `init`.
#[derive(Clone, Debug, Args)]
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
    /// How long to wait for the command, including the time that a new server needs to catch up
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        value_parser = duration::seconds,
        default_value = "10m"
    )]
    pub timeout: u64,
    /// Credentials, TLS and the output format.
    #[command(flatten)]
    pub session: SessionOptions,
}

/// What `members` does.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum MembersCommand {
    /// Show each member's role and state, and how many transactions it is behind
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
        value_parser = mebibytes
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
    /// Continue with this server's data although acknowledged writes may be missing from it; use
    /// this only if the data of all other servers is gone for good
    #[arg(long)]
    pub accept_data_loss: bool,
}

/// Arguments of `certs`.
#[derive(Debug, Args)]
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
    #[arg(long, value_name = "N", default_value_t = 825, value_parser = days)]
    pub days: u32,
}

/// Arguments of `dev`.
#[derive(Clone, Debug, Args)]
#[command(args_override_self = true)]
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
        value_parser = tick
    )]
    pub tick_ms: u32,
    /// Require TLS from clients; creates certificates in the data directory
    #[arg(long)]
    pub tls: bool,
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

fn tick(text: &str) -> Result<u32, String> {
    let tick = Some(duration::millis(text)?).filter(|ms| (10..=60_000).contains(ms));
    tick.ok_or_else(|| "expected 10ms to 60s".to_owned())
}

/// A size, which is in MiB unless it has a unit.
fn mebibytes(text: &str) -> Result<u64, &'static str> {
    let with_unit = |_| vivarium_log::parse::size(text).map(|bytes| bytes.div_ceil(1 << 20));
    let size = Some(text.parse().or_else(with_unit)?).filter(|it| (1..=1 << 24).contains(it));
    size.ok_or("expected 1MiB to 16TiB")
}

/// A duration in whole days, which are also the unit of a bare number.
fn days(text: &str) -> Result<u32, &'static str> {
    let day = std::time::Duration::from_secs(86_400);
    let days = vivarium_log::parse::duration(text, day)?
        .as_secs()
        .div_ceil(day.as_secs());
    let days = u32::try_from(days)
        .ok()
        .filter(|it| (1..=36_500).contains(it));
    days.ok_or("expected 1 to 36500 days")
}
