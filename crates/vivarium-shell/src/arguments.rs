//! The arguments of `shell` and `status`.

use crate::duration;
use crate::options::SessionOptions;
use clap::{Args, ValueHint};

/// Arguments of `shell`.
#[derive(Clone, Debug, Args)]
pub struct ShellArguments {
    /// Addresses of servers, and the root of all paths.
    #[arg(help = CONNECT_HELP, short, long, value_name = "LIST", default_value = "127.0.0.1:2181")]
    pub server: String,
    /// Connection, request and session timeout; a bare number is milliseconds
    #[arg(long, value_name = "DURATION", value_parser = duration::millis, default_value = "30s")]
    pub timeout: u32,
    /// Allow read-only servers
    #[arg(short, long)]
    pub read_only: bool,
    /// Keep retrying until --timeout if no server is serving
    #[arg(long, alias = "waitforconnection")]
    pub wait: bool,
    /// Credentials, TLS and the output format.
    #[command(flatten)]
    pub session: SessionOptions,
    /// Command to run; omit it for an interactive shell
    #[arg(
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "COMMAND"
    )]
    pub command: Vec<String>,
}

/// Arguments of `status`.
#[derive(Clone, Debug, Args)]
pub struct StatusArguments {
    /// Addresses of servers.
    #[arg(help = SERVERS_HELP, short, long, value_name = "LIST", default_value = "127.0.0.1:2181")]
    pub server: String,
    /// Timeout per server; a bare number is milliseconds
    #[arg(long, value_name = "DURATION", value_parser = duration::millis, default_value = "3s")]
    pub timeout: u32,
    /// Query the local server, at the address in its zoo.cfg
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "server")]
    pub config: Option<String>,
    /// Exit with 0 if every server answers, even without a quorum
    #[arg(long)]
    pub live: bool,
    /// Credentials, TLS and the output format.
    #[command(flatten)]
    pub session: SessionOptions,
}

// Brackets would be links in the documentation of a field.
const CONNECT_HELP: &str =
    "Connect string, with an optional chroot: HOST:PORT[,HOST:PORT...][/PATH]";
/// The help text of `--server`.
pub const SERVERS_HELP: &str = "Client addresses of the servers: HOST:PORT[,HOST:PORT...]";
