//! The command-line arguments.

use crate::moment::parse_zxid;
use clap::Args;
use std::path::PathBuf;
use vivarium_shell::{SessionOptions, duration};
use zk_types::{WallTime, Zxid};

/// The super user's name, unless `--user` gives another.
pub(crate) const SUPER_USER: &str = "super";

const FROM_DIRECTORY: &str = "From a data directory";

/// The admin port of a server, and the credentials for it.
#[derive(Debug, Args)]
// The admin port accepts only one credential, which is the super user's.
#[command(
    mut_arg("auth", |auth| auth.help("The super user's credentials; digest:USER asks for the password [env: VIVARIUM_AUTH]")),
    mut_arg("auth_file", |file| file.help("Read the value of --auth from FILE")),
    mut_arg("user", |user| user.default_value(SUPER_USER))
)]
pub struct AdminArguments {
    /// Admin port of any server; append /PATH if admin.commandURL is not the default
    #[arg(
        short,
        long,
        value_name = "HOST:PORT",
        default_value = "127.0.0.1:8080"
    )]
    pub server: String,
    /// How long to wait for the server
    // A server writes or restores a whole snapshot before it responds.
    #[arg(long, value_name = "DURATION", value_parser = duration::seconds, default_value = "10m")]
    pub timeout: u64,
    /// Credentials, TLS and the output format.
    #[command(flatten)]
    pub session: SessionOptions,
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
    /// Read a stopped server's dataDir, or a copy of it, instead of asking a server
    #[arg(long, help_heading = FROM_DIRECTORY, value_name = "DATADIR", conflicts_with = "server")]
    pub(crate) from: Option<PathBuf>,
    /// That server's dataLogDir, if it has one
    #[arg(long, help_heading = FROM_DIRECTORY, value_name = "DIR", requires = "from", conflicts_with = "server")]
    pub(crate) log_dir: Option<PathBuf>,
    /// The last transaction to include, in hexadecimal (0x100000007) or decimal
    #[arg(long, help_heading = FROM_DIRECTORY, value_name = "ZXID", requires = "from", conflicts_with_all = ["server", "until"], value_parser = parse_zxid)]
    pub(crate) until_zxid: Option<Zxid>,
    /// The last time to include, such as 2026-11-22T05:26:49+01:00; without a zone it is in UTC
    #[arg(long, help_heading = FROM_DIRECTORY, value_name = "TIME", requires = "from", conflicts_with = "server", value_parser = vivarium_log::parse::time)]
    pub(crate) until: Option<WallTime>,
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
    /// Restore the backup, or the subtree of --path, at PATH instead of its own path
    #[arg(long, value_name = "PATH")]
    pub(crate) to: Option<String>,
    /// Count the znodes that would be created, changed and deleted, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Accept an Apache ZooKeeper snapshot, although it may hold part of a multi
    #[arg(long)]
    pub(crate) accept_fuzzy_snapshot: bool,
    /// Restore in several transactions although clients are connected, which see it half done
    #[arg(long)]
    pub(crate) ignore_sessions: bool,
    /// Do not ask before deleting znodes; only a terminal is ever asked
    #[arg(short, long)]
    pub(crate) yes: bool,
}
