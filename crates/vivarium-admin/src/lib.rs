#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod admin;
mod background;
mod http;
mod metrics;
mod server_handle;

pub use http::client;
pub use server_handle::ServerHandle;

use admin::ProcessInfo;
use metrics::Certificates;
use server_metrics::ClientPorts;
use shell_core::{Accepts, ServerSettings};
use vivarium_log::Log;
use wal_fs::DataDirectories;
use zk_types::Membership;
use zoo_cfg::{AdminPort, Configured, MetricsPort};

/// The admin and metrics ports of one server, before they are opened.
#[derive(Debug)]
pub struct HttpPorts {
    admin: Option<AdminPort>,
    process: ProcessInfo,
    metrics: Vec<MetricsPort>,
    certificates: Certificates,
}

impl HttpPorts {
    /// The ports that the configuration enables.
    pub fn new(configured: &Configured) -> HttpPorts {
        let lines = configured.file.iter();
        let server = &configured.server;
        let tls = configured.encryption.clients.as_ref();
        let secure_port = tls.and_then(|tls| Some(tls.secure_port.as_ref()?.1));
        // `configured.members` is empty if all members are plain voters.
        let voters = server.replica.members.iter();
        let voters = Membership::of_voters(voters.map(|(id, line)| (*id, &**line)));
        let me = server.replica.me;
        let own = configured.members.get(me).or(voters.get(me));
        HttpPorts {
            admin: configured.admin.clone(),
            process: ProcessInfo {
                file: lines
                    .map(|(key, value)| format!("{key}={value}\n"))
                    .collect(),
                properties: configured.system_properties.clone(),
                directory: server.data_dir.join(DataDirectories::SUBDIRECTORY),
                client_host: server.client_host.clone(),
                requires_client_tls: tls.is_some_and(|tls| tls.client_port == Accepts::Tls),
                client_ports: ClientPorts::new(secure_port, own),
                backlog: server.backlog,
            },
            metrics: configured.metrics.clone(),
            certificates: Certificates::of(configured),
        }
    }

    /// Only an admin port on loopback, for a server without a config file whose client port is on
    /// loopback too.
    pub fn local(port: u16, data_dir: &std::path::Path, requires_client_tls: bool) -> HttpPorts {
        HttpPorts {
            admin: Some(AdminPort::local(port)),
            process: ProcessInfo {
                directory: data_dir.join(DataDirectories::SUBDIRECTORY),
                requires_client_tls,
                backlog: ServerSettings::BACKLOG,
                ..ProcessInfo::default()
            },
            metrics: Vec::new(),
            certificates: Certificates::default(),
        }
    }

    /// Serves the ports on the current tokio runtime until it ends. They report that the server is
    /// starting until [`ServerHandle::started`] is called.
    pub fn open(self, log: Log) -> ServerHandle {
        let server = ServerHandle::new();
        for port in self.metrics {
            let (server, certificates) = (server.clone(), self.certificates.clone());
            let requires_tls = self.process.requires_client_tls;
            tokio::spawn(metrics::serve(
                port,
                server,
                certificates,
                requires_tls,
                log,
            ));
        }
        if let Some(port) = self.admin {
            tokio::spawn(admin::serve(port, self.process, server.clone(), log));
        }
        server
    }
}
