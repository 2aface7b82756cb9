//! An in-process ensemble, with fault injection for tests.

use crate::error::EnsembleError;
use crate::hosted::{Hosted, STOP_TIMEOUT};
use crate::plan::{Builder, Plan};
use futures::future::select_all;
use shell_std::{Pause, ServerFailure};
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time;
use wal_fs::descriptor_advice;
use zab_core::Role;
use zk_types::ServerId;

/// An ensemble inside this process. Dropping it blocks until its servers have stopped, and removes
/// a temporary directory.
///
/// Servers are numbered from 1, as in `server.1`. Methods panic if given an unknown number.
pub struct Ensemble {
    /// Sorted by ID.
    servers: Vec<Member>,
    /// Declared last, so that its temporary directory is removed after the servers are dropped.
    plan: Plan,
}

/// A server and its injected faults.
struct Member {
    id: ServerId,
    address: SocketAddr,
    hosted: Option<Hosted>,
    pause: Option<Pause>,
    is_cut_off: bool,
}

impl Ensemble {
    /// Starts an ensemble on free ports of 127.0.0.1, with its data in a temporary directory, and
    /// waits until it serves clients. Needs a tokio runtime with the time driver.
    ///
    /// # Errors
    /// See [`EnsembleError`]. No server is left running.
    pub async fn start(servers: u16) -> Result<Ensemble, EnsembleError> {
        Ensemble::builder(servers).start().await
    }

    /// As [`Ensemble::start`], for programs without an async runtime.
    ///
    /// # Errors
    /// See [`EnsembleError`]. No server is left running.
    pub fn start_blocking(servers: u16) -> Result<Ensemble, EnsembleError> {
        Ensemble::builder(servers).start_blocking()
    }

    /// A builder for an ensemble with custom settings.
    ///
    /// # Panics
    /// If `servers` is 0.
    pub fn builder(servers: u16) -> Builder {
        Builder::new(servers)
    }

    pub(crate) fn launch(plan: Plan) -> Result<Ensemble, EnsembleError> {
        let settings = plan.servers().map(|id| plan.settings(id));
        let settings = settings.collect::<Result<Vec<_>, _>>()?;
        let started = Hosted::start_all(settings)?;
        let members = plan.servers().zip(started).map(|(id, hosted)| Member {
            id,
            address: hosted.client_address(),
            hosted: Some(hosted),
            pause: None,
            is_cut_off: false,
        });
        Ok(Ensemble {
            servers: members.collect(),
            plan,
        })
    }

    /// The connect string for all servers, such as `127.0.0.1:4001,127.0.0.1:4002`.
    pub fn connect_string(&self) -> String {
        let addresses = self.servers.iter().map(|member| member.address.to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    /// A server's client address.
    pub fn client_address(&self, server: u64) -> SocketAddr {
        self.servers[self.index(server)].address
    }

    /// A handle for queries to a server; `None` while it is killed.
    pub fn inspector(&self, server: u64) -> Option<shell_std::Inspector> {
        self.servers[self.index(server)]
            .hosted
            .as_ref()
            .map(Hosted::inspector)
    }

    /// The leader's number, if a majority of the servers are reachable and agree on it.
    pub fn leader(&mut self) -> Option<u64> {
        let majority = self.majority();
        leader_of(&self.roles(), majority).map(|leader| leader.0)
    }

    /// Waits until all running and connected servers serve clients under one leader.
    ///
    /// # Errors
    /// If injected faults leave no majority (reported at once), a server fails, or 30 seconds pass.
    pub async fn serving(&mut self) -> Result<(), EnsembleError> {
        let waited = time::timeout(SERVING_TIMEOUT, self.wait_for_leader()).await;
        let served = waited.unwrap_or_else(|_| Err(self.why_not_serving()));
        served.map_err(EnsembleError::or_too_many_open_files)
    }

    /// Servers that have started, but find no descriptors for their connections, keep retrying.
    fn why_not_serving(&self) -> EnsembleError {
        let connections = self.servers.iter().map(|_| UnixStream::pair());
        match connections.collect::<io::Result<Vec<_>>>() {
            Err(error) if descriptor_advice(&error).is_some() => error.into(),
            Ok(_) | Err(_) => EnsembleError::NotServing(SERVING_TIMEOUT),
        }
    }

    /// As [`Ensemble::serving`], for programs without an async runtime.
    ///
    /// # Errors
    /// As [`Ensemble::serving`].
    pub fn wait_until_serving(&mut self) -> Result<(), EnsembleError> {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().build()?;
        // The caller's thread may belong to another runtime.
        let waiting = move || runtime.block_on(self.serving());
        let waited = thread::scope(|scope| scope.spawn(waiting).join());
        waited.expect("waiting does not panic")
    }

    /// Stops a server as if its process were killed: connections break, and acknowledged writes are
    /// on disk. Does nothing if the server is not running.
    pub fn kill(&mut self, server: u64) {
        let index = self.index(server);
        let member = &mut self.servers[index];
        member.is_cut_off = false;
        Hosted::stop_all(member.ask_to_stop().into_iter().collect());
    }

    /// Starts a server again on the same data and ports; kills a running server first.
    /// [`Ensemble::serving`] waits until the server serves clients.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn restart(&mut self, server: u64) -> Result<(), EnsembleError> {
        self.kill(server);
        let index = self.index(server);
        let settings = self.plan.settings(ServerId(server));
        let started = settings.and_then(|settings| Ok(Hosted::start(settings)?));
        self.servers[index].hosted = Some(started.map_err(EnsembleError::or_too_many_open_files)?);
        Ok(())
    }

    /// Freezes a server, like `SIGSTOP`: connections stay open, and requests get no reply.
    pub fn pause(&mut self, server: u64) {
        let index = self.index(server);
        let member = &mut self.servers[index];
        if member.pause.is_none() {
            member.pause = member.hosted.as_ref().map(|it| it.server().pause());
        }
    }

    /// Resumes a paused server.
    pub fn resume(&mut self, server: u64) {
        let index = self.index(server);
        self.servers[index].pause = None;
    }

    /// Cuts a server off from the other servers. Clients still reach the server.
    pub fn cut_off(&mut self, server: u64) {
        let index = self.index(server);
        let member = &mut self.servers[index];
        if let Some(hosted) = &member.hosted {
            hosted.server().cut_off();
            member.is_cut_off = true;
        }
    }

    /// Lets servers that were cut off reach the others again.
    pub fn heal(&mut self) {
        for member in &mut self.servers {
            member.is_cut_off = false;
            if let Some(hosted) = &member.hosted {
                hosted.server().heal();
            }
        }
    }

    /// Waits until a server fails. [`Ensemble::stop`] then returns the error.
    pub async fn ended(&mut self) {
        let running = self.servers.iter_mut().filter_map(|it| it.hosted.as_mut());
        let ends: Vec<_> = running.map(|hosted| Box::pin(hosted.ended())).collect();
        if ends.is_empty() {
            return std::future::pending().await;
        }
        select_all(ends).await;
    }

    /// Stops all servers. Acknowledged writes are on disk, so the call waits for a second at most.
    /// A slower file operation keeps its directory locked until it ends.
    ///
    /// # Errors
    /// If a server has already failed.
    pub async fn stop(mut self) -> Result<(), ServerFailure> {
        let mut running = self.ask_all_to_stop();
        // A slow server must not hide that another has failed.
        running.sort_by_key(|hosted| !hosted.has_ended());
        let (report, mut failures) = mpsc::unbounded_channel();
        // Unlike `spawn_blocking`, a thread does not make the runtime's shutdown wait for the disk.
        // If none can be started, the servers end unobserved.
        let _ = thread::Builder::new().spawn(move || {
            for hosted in running {
                if let Err(failure) = hosted.into_server().wait() {
                    let _ = report.send(failure);
                }
            }
            drop(self);
        });
        let mut first = None;
        let all_ended = async {
            while let Some(failure) = failures.recv().await {
                first.get_or_insert(failure);
            }
        };
        let _ = time::timeout(STOP_TIMEOUT, all_ended).await;
        first.map_or(Ok(()), Err)
    }

    fn ask_all_to_stop(&mut self) -> Vec<Hosted> {
        self.plan.warnings.on_stopping();
        let members = self.servers.iter_mut();
        members.filter_map(Member::ask_to_stop).collect()
    }

    async fn wait_for_leader(&mut self) -> Result<(), EnsembleError> {
        let reachable = self.reachable().count();
        if reachable < self.majority() {
            let servers = self.servers.len();
            return Err(EnsembleError::NoMajority { reachable, servers });
        }
        while leader_of(&self.roles(), reachable).is_none() {
            let reachable = self.reachable();
            let changes: Vec<_> = reachable
                .map(|(_, hosted)| Box::pin(hosted.changed()))
                .collect();
            let (is_running, index, _) = select_all(changes).await;
            if !is_running {
                return Err(self.take_failure(index).into());
            }
        }
        Ok(())
    }

    /// The error of a failed server. `index` counts only the reachable servers.
    fn take_failure(&mut self, index: usize) -> ServerFailure {
        let mut reachable = self.servers.iter_mut().filter(|it| it.is_reachable());
        let member = reachable.nth(index).expect("the index is in range");
        let hosted = member.hosted.take().expect("it is reachable");
        let stopped = hosted.into_server().stop();
        stopped.expect_err("a server that stops unasked has failed")
    }

    fn reachable(&mut self) -> impl Iterator<Item = (ServerId, &mut Hosted)> {
        let members = self.servers.iter_mut().filter(|it| it.is_reachable());
        members.filter_map(|member| Some((member.id, member.hosted.as_mut()?)))
    }

    fn roles(&mut self) -> Vec<(ServerId, Role)> {
        let reachable = self.reachable();
        reachable.map(|(id, hosted)| (id, hosted.role())).collect()
    }

    fn majority(&self) -> usize {
        self.servers.len() / 2 + 1
    }

    fn index(&self, server: u64) -> usize {
        let count = self.servers.len();
        let found = self.servers.iter().position(|it| it.id.0 == server);
        found.unwrap_or_else(|| panic!("the ensemble has the servers 1 to {count}, not {server}"))
    }
}

impl Member {
    /// A paused server resumes only afterwards, or it would apply the writes that wait for it.
    fn ask_to_stop(&mut self) -> Option<Hosted> {
        let hosted = self.hosted.take()?;
        hosted.server().ask_to_stop();
        self.pause = None;
        Some(hosted)
    }

    fn is_reachable(&self) -> bool {
        self.hosted.is_some() && self.pause.is_none() && !self.is_cut_off
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        Hosted::stop_all(self.ask_all_to_stop());
    }
}

impl fmt::Debug for Ensemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ensemble")
            .field("connect_string", &self.connect_string())
            .finish_non_exhaustive()
    }
}

/// The leader that at least `servers` servers agree on, itself included. A follower may not have
/// noticed yet that its leader is gone.
fn leader_of(roles: &[(ServerId, Role)], servers: usize) -> Option<ServerId> {
    roles.iter().find_map(|&(leader, role)| {
        let Role::Leading { epoch } = role else {
            return None;
        };
        let following = Role::Following { leader, epoch };
        let followers = roles.iter().filter(|(_, role)| *role == following);
        (followers.count() + 1 >= servers).then_some(leader)
    })
}

const SERVING_TIMEOUT: Duration = Duration::from_secs(30);
