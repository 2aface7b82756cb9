#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod apache;
mod apache_leader;
mod bytes;
mod client_wire;
mod config_files;
mod corpus;
#[path = "../../replica/tests/support/disk.rs"]
#[allow(dead_code, reason = "some methods are only for the replica's tests")]
mod disk;
mod jute_wire;
mod log;
mod peer_wire;
mod sasl;
mod seeds;
mod server;
mod sessions;
mod snapshot_file;
mod targets;
mod tls_files;
mod tree;
mod watches;

pub use apache::{apache_log, apache_snapshot};
pub use apache_leader::apache_leader;
pub use client_wire::{
    client_frames, connect_request, connect_response, replies, requests, transactions,
    watcher_event,
};
pub use config_files::{jaas, zoo_cfg};
pub use jute_wire::jute_reader;
pub use log::log_recovery;
pub use peer_wire::{election_port, quorum_port};
pub use sasl::sasl_tokens;
pub use server::{client_port, guarded_client_port, peer_ports};
pub use sessions::session_commands;
pub use snapshot_file::snapshot_file;
pub use targets::{TARGETS, Target};
pub use tls_files::{certificates, key_store};
pub use tree::{tree_commands, tree_loader};
pub use watches::watch_commands;
