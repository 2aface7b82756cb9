//! The arguments of `shell` and `status`.

use crate::duration;
use clap::Args;

/// Arguments of `shell`.
#[derive(Clone, Debug, Args)]
pub struct ShellArguments {
    /// Addresses of servers, and the root of all paths.
    #[arg(help = CONNECT_HELP, short, long, value_name = "LIST", default_value = "127.0.0.1:2181")]
    pub server: String,
    /// Print each result as a line of JSON
    #[arg(long)]
    pub json: bool,
    /// Connection, request and session timeout; a bare number is milliseconds
    #[arg(long, value_name = "DURATION", value_parser = duration::millis, default_value = "30s")]
    pub timeout: u32,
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
    /// Print a JSON array with one object per server
    #[arg(long)]
    pub json: bool,
    /// Timeout per server; a bare number is milliseconds
    #[arg(long, value_name = "DURATION", value_parser = duration::millis, default_value = "3s")]
    pub timeout: u32,
}

// Brackets would be links in the documentation of a field.
const CONNECT_HELP: &str =
    "Connect string, with an optional chroot: HOST:PORT[,HOST:PORT...][/PATH]";
/// The help text of `--server`.
pub const SERVERS_HELP: &str = "Client addresses of the servers: HOST:PORT[,HOST:PORT...]";
