//! The admin port: Apache's admin commands, probes and the console.
//!
//! Source: `operations.md` §7.

mod addresses;
mod commands;
mod console;
mod json;
mod monitor;
mod operation;
mod origin;
mod probes;
mod restore;
mod shed;
mod snapshot;
mod super_user;
#[cfg(test)]
mod tests;

use crate::http::{Body, Handler, Method, Port, Request, Response};
use crate::server_handle::ServerHandle;
use json::{Fields, Json, field};
use replica::Replica;
use server_metrics::ClientPorts;
use snapshot::Snapshots;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Mutex, Semaphore};
use vivarium_log::Log;
use zoo_cfg::{AdminPort, SuperCertificate};

/// What the port shows about the process, besides the server's state.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessInfo {
    /// The lines of the configuration file, without secrets.
    pub(crate) file: String,
    /// System properties as Java would have them, without secrets.
    pub(crate) properties: BTreeMap<String, String>,
    /// Where the server's snapshots are.
    pub(crate) directory: PathBuf,
    /// The client port's host; `None` for all addresses.
    pub(crate) client_host: Option<String>,
    /// Whether the client port accepts only TLS.
    pub(crate) requires_client_tls: bool,
    /// The TLS port, if it is not the only client port.
    pub(crate) client_ports: ClientPorts,
    /// `clientPortListenBacklog`.
    pub(crate) backlog: i32,
}

impl ProcessInfo {
    /// A query for the port that accepts plain text now. A reconfiguration can move or close it.
    fn plain_port(&self) -> impl Fn(&Replica) -> Option<u16> + Send + use<> {
        let (ports, requires_tls) = (self.client_ports, self.requires_client_tls);
        move |replica: &Replica| {
            let (config, mut ports) = (replica.config(), ports);
            if requires_tls {
                ports.secure = u16::try_from(config.facts.client_port).ok();
            }
            ports.plain(&config.facts, replica.members(), config.me)
        }
    }

    /// The host at which programs on this machine reach the client port.
    fn local_client_host(&self) -> &str {
        zk_types::without_needless_zone(self.client_host.as_deref().unwrap_or("127.0.0.1"))
    }
}

/// Serves the admin port until the runtime ends.
pub(crate) async fn serve(config: AdminPort, process: ProcessInfo, server: ServerHandle, log: Log) {
    let port = Port {
        name: "admin server",
        page: config.command_url.clone(),
        host: config.host.clone(),
        port: config.port,
        idle: config.idle,
        tls: config.tls.clone(),
    };
    port.open(Admin::new(config, process, server, log), log)
        .await;
}

struct Admin {
    /// Whether only this machine reaches the port.
    is_local: bool,
    /// The URL prefix of the commands (`admin.commandURL`).
    command_url: String,
    process: ProcessInfo,
    snapshots: Snapshots,
    /// Whether the super user may restore a backup (`admin.restore.enabled`).
    restores: bool,
    /// The certificate that identifies the super user, if there is one.
    super_certificate: Option<SuperCertificate>,
    /// Locked while a backup is being restored.
    restoring: Arc<Mutex<()>>,
    /// Limits the number of large responses in memory, so that slow readers cannot exhaust it.
    large_responses: Arc<Semaphore>,
    server: ServerHandle,
    log: Log,
}

impl Handler for Admin {
    const METHODS: (&'static [Method], &'static str) = (
        &[Method::Get, Method::Head, Method::Post],
        "only GET and POST are supported",
    );

    fn on_plaintext(&self) {
        self.server.counts().plaintext_admin_connections += 1;
    }

    fn is_probe(&self, request: &Request) -> bool {
        let command = request.path.strip_prefix(&self.command_url);
        let command = command.and_then(|it| it.strip_prefix('/'));
        matches!(request.path.as_str(), "/livez" | "/readyz")
            || command.is_some_and(commands::is_probe)
    }

    async fn answer(&self, request: &Request, body: &mut Body) -> Response {
        // The console has its own rule for the `Host` header, which holds on every address.
        if let Some(response) = console::serve(self, request, body).await {
            return response;
        }
        if let Some(name) = console::command(request) {
            return commands::run(self, name, request, body).await;
        }
        if self.is_local && !origin::is_safe_host_header(request.header("host")) {
            return Response::text(
                403,
                "this port is bound to loopback; use localhost or an IP address in the Host header",
            );
        }
        match request.path.as_str() {
            "/livez" => return probes::live(&self.server).await,
            "/readyz" => return probes::ready(&self.server).await,
            _ => {}
        }
        let command = request.path.strip_prefix(&self.command_url);
        match command {
            Some("" | "/") => Response::new(200, "text/html; charset=utf-8", self.index_page()),
            Some(name) if name.starts_with('/') => {
                commands::run(self, &name[1..], request, body).await
            }
            _ => Response::text(404, &format!("the commands are at {}", self.command_url)),
        }
    }
}

impl Admin {
    fn new(config: AdminPort, process: ProcessInfo, server: ServerHandle, log: Log) -> Admin {
        Admin {
            is_local: origin::is_loopback(config.host.as_deref()),
            command_url: config.command_url.clone(),
            snapshots: Snapshots::new(process.directory.clone(), config.sends_snapshots),
            process,
            restores: config.restores,
            super_certificate: config.super_certificate,
            restoring: Arc::default(),
            large_responses: Arc::new(Semaphore::new(LARGE_RESPONSES_MAX)),
            server,
            log,
        }
    }

    /// Links to the commands, in the format of Apache's page.
    fn index_page(&self) -> String {
        let mut names: Vec<&str> = commands::ALL.iter().map(|command| command.name).collect();
        names.sort_unstable();
        let link = |name| {
            format!(
                "<a href=\"{0}/{name}\">{name}</a>\n<br/>\n",
                self.command_url
            )
        };
        names.into_iter().map(link).collect()
    }
}

fn answer(status: u16, fields: Fields) -> Response {
    Response::new(status, "application/json", Json::Object(fields).to_string())
}

fn json_error(status: u16, name: &str, why: &str) -> Response {
    answer(status, vec![field("command", name), field("error", why)])
}

const LARGE_RESPONSES_MAX: usize = 4;
