//! The command-line arguments.

use crate::moment::parse_zxid;
use clap::Args;
use std::path::PathBuf;
use zk_types::{WallTime, Zxid};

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
    #[arg(long, value_name = "FILE", help_heading = "Credentials")]
    pub password_file: Option<PathBuf>,
    /// Name of the super user
    #[arg(
        long,
        value_name = "NAME",
        default_value = "super",
        help_heading = "Credentials"
    )]
    pub user: String,
    /// Use HTTPS and trust the system CAs
    #[arg(long, help_heading = "TLS")]
    pub tls: bool,
    /// Use HTTPS and trust the CAs in FILE
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub ca: Option<PathBuf>,
    /// Client certificate, for servers with admin.needClientAuth=true
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub cert: Option<PathBuf>,
    /// Private key for --cert, if it is in a separate file
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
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

/// More arguments of `backup`.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "From a data directory")]
pub struct BackupOptions {
    /// Read a stopped server's dataDir, or a copy of it, instead of asking a server
    #[arg(long, value_name = "DATADIR", conflicts_with = "server")]
    pub(crate) from: Option<PathBuf>,
    /// That server's dataLogDir, if it has one
    #[arg(long, value_name = "DIR", requires = "from", conflicts_with = "server")]
    pub(crate) log_dir: Option<PathBuf>,
    /// The last transaction to include, in hexadecimal (0x100000007) or decimal
    #[arg(long, value_name = "ZXID", requires = "from", conflicts_with_all = ["server", "until"], value_parser = parse_zxid)]
    pub(crate) until_zxid: Option<Zxid>,
    /// The last time to include, such as 2026-11-22T05:26:49+01:00; without a zone it is in UTC
    #[arg(long, value_name = "TIME", requires = "from", conflicts_with = "server", value_parser = vivarium_log::parse::time)]
    pub(crate) until: Option<WallTime>,
}

/// More arguments of `restore`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Restore the backup, or the subtree of --path, at PATH instead of its own path
    #[arg(long, value_name = "PATH")]
    pub(crate) to: Option<String>,
    /// Count the znodes that would be created, changed and deleted, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask before deleting znodes; only a terminal is ever asked
    #[arg(short, long)]
    pub yes: bool,
}
