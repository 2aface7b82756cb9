#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

/// Unit tests include files of the integration tests, which name this crate.
#[cfg(test)]
extern crate self as shell_std;

mod batch;
mod closing;
mod connection;
mod handshakes;
mod inbox;
mod inspector;
mod io_threads;
mod pair;
mod queue;
mod reactor;
mod server;
mod sockets;
mod stream;
mod tokens;

use shell_core::{
    addresses, around, by_socket, clock, compat, descriptors, encryption, event, failure,
    file_updates, listening, look, server_loop, settings, starting, unsent,
};

pub use addresses::Addresses;
pub use around::{Around, Connection, Listener, PeerKerberosDesk, SocketId};
pub use clock::Clock;
#[expect(deprecated, reason = "released names stay")]
pub use compat::{
    Notice, NoticeSink, PeerAddress, Report, ReportSink, ServerOptions, bind, recover,
};
pub use descriptors::count_descriptors;
pub use encryption::{Accepts, ClientEncryption, Encryption, PeerEncryption};
pub use event::{EventSink, ServerEvent};
pub use failure::{ServerFailure, SpawnError};
pub use file_updates::{FileJob, FileOutcome, FileWriter};
pub use inspector::Inspector;
pub use listening::{BindError, BoundPort, PORT_AGAIN, Port};
pub use recording::RecordTo;
pub use server::{Pause, Server, serves};
pub use server_loop::ServerLoop;
pub use settings::{KerberosDesk, PeerListen, ServerSettings};
pub use starting::{Ports, Recovered};
pub use tls;
pub use unsent::Unsent;
pub use wal_fs::{
    DataDirectories, DirectoryError, DiskError, DiskReport as LaneReport, DiskThreads as Lanes,
    FileDisk, WhenMissing,
};
