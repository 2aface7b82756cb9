//! The end of a run: waits for recovery, probes the service from each client, and reads each
//! server's data.

use super::client::RealClient;
use super::monitor::Mode;
use super::runner::Runner;
use client_core::{ClientRequest, Create, CreateMode, CreateReply, MultiOp, Watcher};
use sim::real::{Blob, LogFile, Operation};
use sim::{Ask, Micros, Verdict};
use sim_oracles::rule::Rule;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use zk_types::{Acl, Perms};

/// How long the ensemble must stay idle before all messages count as delivered.
const QUIET: Micros = 300_000;
/// How often each client probes the service.
const PROBES: usize = 3;

/// Why service did not come back, or the run differs from its scenario.
pub(crate) struct Failure {
    pub(crate) verdict: Verdict,
    pub(crate) rule: Rule,
    pub(crate) seen: String,
}

impl Failure {
    fn service(seen: String) -> Self {
        Failure {
            verdict: Verdict::Liveness,
            rule: Rule::Recovery,
            seen,
        }
    }

    pub(crate) fn server(seen: String) -> Self {
        Failure {
            verdict: Verdict::Liveness,
            rule: Rule::EveryServerServes,
            seen,
        }
    }

    pub(crate) fn scenario(seen: String) -> Self {
        Failure {
            verdict: Verdict::Harness,
            rule: Rule::ScenarioPlayed,
            seen,
        }
    }
}

impl Runner {
    /// Waits for recovery, then probes and inspects the servers.
    pub(crate) fn check_recovery(
        &mut self,
        paths: &BTreeSet<String>,
    ) -> Result<Option<Failure>, String> {
        let deadline = self.clock.now() + self.plan.recovery_timeout;
        if let Some(failure) = self.wait_until_idle(deadline)? {
            return Ok(Some(failure));
        }
        self.log("service is back");
        self.shows_watch_events = false;
        for round in 0..PROBES {
            let now = self.clock.now();
            for (index, client) in self.clients.iter_mut().enumerate() {
                for request in probe(index, round) {
                    client.ask(request, now, &mut self.capture);
                }
            }
            if let Some(failure) = self.wait_until_idle(deadline)? {
                return Ok(Some(failure));
            }
        }
        let now = self.clock.now();
        for server in 0..self.plan.servers {
            let index = self.plan.clients + server;
            let proxy = self.layout.clients[index][server];
            let proxies = vec![(server, proxy)];
            let mut inspector = RealClient::new(index, proxies, self.plan.session_timeout);
            inspector.start(now, &mut self.capture);
            for request in inspection(paths) {
                inspector.ask(request, now, &mut self.capture);
            }
            self.clients.push(inspector);
        }
        self.wait_until_idle(deadline)
    }

    /// Waits until all servers have been at one zxid, and all clients idle, for `QUIET`.
    fn wait_until_idle(&mut self, deadline: Micros) -> Result<Option<Failure>, String> {
        let mut quiet_since = None;
        loop {
            self.poll()?;
            let now = self.clock.now();
            let Some(failure) = self.unmet_condition() else {
                if now - *quiet_since.get_or_insert(now) > QUIET {
                    return Ok(None);
                }
                continue;
            };
            quiet_since = None;
            if now > deadline {
                return Ok(Some(Failure::service(failure)));
            }
        }
    }

    fn unmet_condition(&self) -> Option<String> {
        let mut leaders = 0;
        let mut applied = None;
        for server in 0..self.plan.servers {
            let Some((mode, zxid)) = self.monitor.view(server).serves else {
                return Some(format!("s{} does not serve", server + 1));
            };
            leaders += usize::from(mode != Mode::Follower);
            // With Apache, only the leader shows a new epoch until its first write.
            let is_new = zxid & u64::from(u32::MAX) == 0;
            if !is_new && *applied.get_or_insert(zxid) != zxid {
                return Some(format!("s{} is at {zxid:#x}", server + 1));
            }
        }
        if leaders != 1 {
            return Some(format!("{leaders} servers lead"));
        }
        let waits = |client: &RealClient| !(client.is_connected() && client.is_idle());
        let waiting = self.clients.iter().position(waits)?;
        Some(format!("c{} waits", waiting + 1))
    }
}

/// The paths of nodes that clients ask to change.
pub(crate) fn paths<'d>(operations: impl Iterator<Item = &'d Operation>) -> BTreeSet<String> {
    let mut paths = BTreeSet::from(["/".to_owned()]);
    for operation in operations {
        if let Operation::Ask {
            ask: Ask::Request(request),
            ..
        } = operation
        {
            paths.extend(paths_of(request));
        }
    }
    paths
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other requests change no node"
)]
fn paths_of(request: &ClientRequest) -> Vec<String> {
    match request {
        ClientRequest::Create(create) => vec![create.path.clone()],
        ClientRequest::Delete { path, .. } | ClientRequest::SetData { path, .. } => {
            vec![path.clone()]
        }
        ClientRequest::Multi(parts) => parts
            .iter()
            .map(|part| match part {
                MultiOp::Create(create) => create.path.clone(),
                MultiOp::Delete { path, .. }
                | MultiOp::SetData { path, .. }
                | MultiOp::Check { path, .. } => path.clone(),
            })
            .collect(),
        _ => Vec::new(),
    }
}

/// A read, a write that fires a watch, and a read after a sync.
fn probe(client: usize, round: usize) -> [ClientRequest; 4] {
    let path = format!("/proof-{client}-{round}");
    [
        ClientRequest::Exists {
            path: path.clone(),
            watch: Some(Watcher::Own),
        },
        ClientRequest::Create(Create {
            path: path.clone(),
            data: Some(b"proof".to_vec()),
            acl: vec![Acl::world(Perms::ALL)],
            mode: CreateMode::Persistent,
            reply: CreateReply::PathAndStat,
        }),
        ClientRequest::Sync { path: path.clone() },
        ClientRequest::GetData { path, watch: None },
    ]
}

/// Requests that read the data and the children of some nodes from one server.
fn inspection(paths: &BTreeSet<String>) -> Vec<ClientRequest> {
    let mut all = vec![ClientRequest::Sync {
        path: "/".to_owned(),
    }];
    for path in paths {
        let path = || path.clone();
        all.push(ClientRequest::GetData {
            path: path(),
            watch: None,
        });
        all.push(ClientRequest::GetChildren {
            path: path(),
            watch: None,
        });
    }
    all
}

/// The log files below a directory.
pub(crate) fn logs_of(home: &Path) -> Vec<LogFile> {
    let mut files = Vec::new();
    let mut folders = vec![home.to_owned()];
    while let Some(folder) = folders.pop() {
        // The server may delete a file meanwhile.
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
                continue;
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            if name != "identity" && !name.starts_with("log.") {
                continue;
            }
            // The zeros at the end stay, because some can belong to the last record.
            let bytes = Blob(fs::read(&path).unwrap_or_default());
            files.push(LogFile { name, bytes });
        }
    }
    files
}
