//! The command-line arguments.

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use std::path::PathBuf;
use zk_types::ZnodePath;

/// Arguments of `import`.
#[derive(Debug, Args)]
pub struct ImportArguments {
    /// The Apache server's zoo.cfg or, with --to, its dataDir
    #[arg(value_name = "CONFIG|DIR")]
    pub from: PathBuf,
    /// The new dataDir; must be DIR itself, or empty, or not exist
    #[arg(
        long,
        value_name = "NEWDIR",
        default_value = "",
        hide_default_value = true,
        value_parser = OsStringValueParser::new().map(PathBuf::from)
    )]
    pub to: PathBuf,
    /// The Apache server's dataLogDir, if it has one
    #[arg(long, value_name = "DIR")]
    pub log_dir: Option<PathBuf>,
    /// The new dataLogDir, to keep the transaction log on its own disk
    #[arg(long, value_name = "NEWDIR")]
    pub to_log_dir: Option<PathBuf>,
    /// ID of the new server [default: from DIR/myid, or 1]
    #[arg(long, value_name = "N")]
    pub myid: Option<u64>,
    /// Accept a snapshot that ends after its log, although it may hold part of a multi
    #[arg(long)]
    pub accept_fuzzy_snapshot: bool,
}

/// Arguments of `export`.
#[derive(Debug, Args)]
pub struct ExportArguments {
    /// The Vivarium server's dataDir
    #[arg(value_name = "DIR")]
    pub from: PathBuf,
    /// The new dataDir for Apache; must be empty or not exist
    #[arg(long, value_name = "NEWDIR")]
    pub to: PathBuf,
    /// The Vivarium server's dataLogDir, if it has one
    #[arg(long, value_name = "DIR")]
    pub log_dir: Option<PathBuf>,
}

/// Arguments of `inspect`.
#[derive(Debug, Args)]
pub struct InspectArguments {
    /// A transaction log, a snapshot, or a stopped Vivarium server's dataDir
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Show only this znode and its descendants, and end each transaction with the previous zxid
    #[arg(long, value_name = "SUBTREE", value_parser = |text: &str| ZnodePath::parse(text).map_err(|why| why.to_string()))]
    pub(crate) path: Option<ZnodePath>,
    /// The server's dataLogDir, if it has one
    #[arg(long, value_name = "DIR")]
    pub(crate) log_dir: Option<PathBuf>,
    /// Also show the znodes' values, escaped
    #[arg(long)]
    pub(crate) data: bool,
    /// Print one JSON object per transaction, znode or session
    #[arg(long)]
    pub(crate) json: bool,
}
