//! Apache's admin commands, with the same JSON fields and types.

use super::addresses::{self, Port, address, described};
use super::json::{Json, Members, member};
use super::operation::Operation;
use super::super_user::{self, Refusal};
use super::{Admin, answer, failed, monitor, restore, snapshot};
use crate::http::{Body, Method, Request, Response};
use crate::server_handle::Unavailable;
use replica::{ClientConnection, Command as ServerCommand, Reading, Replica};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use zab_core::{LearnerState, LearnerSummary, Phase, Role};
use zk_types::{PeerRole, SessionId};

pub(super) struct Command {
    pub(super) name: &'static str,
    aliases: &'static [&'static str],
}

const fn named(name: &'static str, aliases: &'static [&'static str]) -> Command {
    Command { name, aliases }
}

pub(super) const ALL: [Command; 28] = [
    named("configuration", &["conf", "config"]),
    named("connection_stat_reset", &["crst"]),
    named("connections", &["cons"]),
    named("dirs", &[]),
    named("dump", &[]),
    named("environment", &["env", "envi"]),
    named("get_trace_mask", &["gtmk"]),
    named("hash", &[]),
    named("initial_configuration", &["icfg"]),
    named("is_read_only", &["isro"]),
    named("last_snapshot", &["lsnp"]),
    named("leader", &["lead"]),
    named("monitor", &["mntr"]),
    named("observer_connection_stat_reset", &["orst"]),
    named("observers", &["obsr"]),
    // Older servers ignore unknown parameters, such as `dry_run`, but refuse the name `restore2`.
    named("restore", &["rest", "restore2"]),
    named("ruok", &[]),
    named("server_stats", &["srvr"]),
    named("set_trace_mask", &["stmk"]),
    named("snapshot", &["snap"]),
    named("stat_reset", &["srst"]),
    named("stats", &["stat"]),
    named("system_properties", &["sysp"]),
    named("voting_view", &[]),
    named("watch_summary", &["wchs"]),
    named("watches", &["wchc"]),
    named("watches_by_path", &["wchp"]),
    named("zabstate", &[]),
];

/// Answers a command under any of its names.
pub(super) async fn run(admin: &Admin, name: &str, request: &Request, body: &mut Body) -> Response {
    let mut commands = ALL.iter();
    let command = commands.find(|known| known.name == name || known.aliases.contains(&name));
    let Some(command) = command else {
        return failed(200, name, &format!("Unknown command: {name}"));
    };
    let name = command.name;
    let call = Call {
        admin,
        name,
        request,
    };
    let permit = match name {
        "connections" | "dump" | "stats" | "watches" | "watches_by_path" => {
            let permit = Arc::clone(&admin.long_answers).acquire_owned();
            permit.await.ok()
        }
        _ => None,
    };
    let members = match name {
        "configuration" => call.query(configuration).await,
        "connection_stat_reset" => call.execute(ServerCommand::ResetConnections).await,
        "connections" => call
            .query(Replica::client_connections)
            .await
            .map(|all| by_encryption(&all, connection)),
        "dirs" => call
            .query(Replica::disk_bytes)
            .await
            .map(|(log, data)| vec![member("datadir_size", data), member("logdir_size", log)]),
        "dump" => call.query(dump).await,
        "environment" => call.environment().await,
        "get_trace_mask" => call.trace_mask().await,
        "hash" => call.query(Replica::digests).await.map(|digests| {
            let digest = |(zxid, digest): &(zk_types::Zxid, u64)| {
                vec![
                    member("zxid", zxid.0),
                    member("digest", digest.cast_signed()),
                    member("digest_version", 2),
                ]
            };
            vec![member(
                "digests",
                Json::from_iter(digests.iter().map(digest)),
            )]
        }),
        "initial_configuration" => call
            .query(|_| ())
            .await
            .map(|()| vec![member("initial_configuration", admin.process.file.as_str())]),
        "is_read_only" => call
            .query(Replica::is_read_only)
            .await
            .map(|read_only| vec![member("read_only", read_only)]),
        "last_snapshot" => call.query(Replica::newest_snapshot).await.map(|newest| {
            let zxid = newest.map_or(0, |newest| newest.zxid.0);
            let written = newest.and_then(|newest| admin.snapshots.written_at(newest));
            vec![
                member("zxid", format!("{zxid:x}")),
                member("timestamp", written.unwrap_or(-1)),
            ]
        }),
        "leader" => call.leader().await,
        "monitor" => call
            .query(Replica::metrics)
            .await
            .map(|metrics| monitor::members(&[metrics, admin.server.counts().metrics()].concat())),
        "observer_connection_stat_reset" | "ruok" => call.query(|_| Members::new()).await,
        "observers" => call.query(observers).await,
        "restore" => match call.super_user("restore").await {
            Ok(operation) if request.method == Method::Post => {
                return restore::answer(admin, operation, request, body).await;
            }
            Ok(_) => Err(failed(405, name, "restore requires POST")),
            Err(refusal) => Err(refusal),
        },
        "server_stats" => call.server_stats().await,
        "set_trace_mask" => call.set_trace_mask().await,
        "snapshot" => match call.super_user("backup").await {
            Ok(operation) => {
                return admin
                    .server
                    .count_snapshot(snapshot::answer(admin, operation, request))
                    .await;
            }
            Err(refusal) => Err(refusal),
        },
        "stat_reset" => call.execute(ServerCommand::ResetCounts).await,
        "stats" => call.stats().await,
        "system_properties" => {
            let properties = admin.process.properties.iter();
            Ok(properties
                .map(|(name, value)| member(name, value.as_str()))
                .collect())
        }
        "voting_view" => {
            let host = admin.process.client_host.clone();
            let voters = move |replica: &Replica| {
                let own = client_address(replica, host.as_deref());
                addresses::voters(replica.members(), replica.config().me, &own)
            };
            let voters = call.query(voters).await;
            voters.map(|voters| vec![member("current_config", voters)])
        }
        "watch_summary" => call.query(Replica::data_watches).await.map(|watches| {
            let [connections, paths, all] = watches;
            vec![
                member("num_connections", connections),
                member("num_paths", paths),
                member("num_total_watches", all),
            ]
        }),
        "watches" => call
            .query(Replica::watches_by_session)
            .await
            .map(|watches| {
                let paths = |(session, paths): (SessionId, Vec<String>)| {
                    member(&session.0.to_string(), Json::from_iter(paths))
                };
                let watches: Members = watches.into_iter().map(paths).collect();
                vec![member("session_id_to_watched_paths", watches)]
            }),
        "watches_by_path" => call.query(Replica::watches_by_path).await.map(|watches| {
            let sessions =
                |(path, sessions): (String, Vec<SessionId>)| member(&path, ids(&sessions));
            let watches: Members = watches.into_iter().map(sessions).collect();
            vec![member("path_to_session_ids", watches)]
        }),
        "zabstate" => {
            let host = admin.process.client_host.clone();
            let state = move |replica: &Replica| zab_state(replica, host.as_deref());
            call.query_anyway(state).await
        }
        _ => unreachable!("every command has an arm above"),
    };
    match members {
        Ok(mut members) => {
            members.push(member("command", name));
            members.push(member("error", Json::Null));
            answer(200, members).holding(permit)
        }
        Err(refusal) => refusal,
    }
}

/// One request for a command.
struct Call<'c> {
    admin: &'c Admin,
    name: &'static str,
    request: &'c Request,
}

type Answered<T> = Result<T, Response>;

impl Call<'_> {
    /// Queries the replica; fails unless it is serving clients.
    async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Answered<T> {
        let query = move |replica: &Replica| replica.is_serving().then(|| query(replica));
        match self.admin.server.query(query).await {
            Ok(Some(found)) => Ok(found),
            Ok(None) | Err(Unavailable::Starting) => {
                // Apache answers 200. Commands that answer with a file say 503, so that no client saves the error as a
                // snapshot.
                let has_file = matches!(self.name, "snapshot" | "restore");
                let status = if has_file { 503 } else { 200 };
                Err(failed(status, self.name, NOT_SERVING))
            }
            Err(Unavailable::TimedOut) => {
                Err(failed(503, self.name, "the server is not responding"))
            }
        }
    }

    /// Queries the replica even if it is not serving clients.
    async fn query_anyway<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> Answered<T> {
        let found = self.admin.server.query(query).await;
        found.map_err(|why| failed(503, self.name, why.message()))
    }

    async fn execute(&self, command: ServerCommand) -> Answered<Members> {
        self.query(|_| ()).await?;
        self.admin.server.command(command);
        Ok(Members::new())
    }

    /// Authenticates the super user, and rejects all other users.
    async fn super_user(&self, name: &'static str) -> Answered<Operation> {
        let rules = self.query(|replica| replica.config().auth.clone()).await?;
        let operation = |user| Operation::new(self.admin, self.request, name, user);
        let certificate = self.admin.super_certificate.as_ref();
        if super_user::has_certificate(self.request, certificate).await {
            return Ok(operation(certificate.map(|own| own.subject.clone())));
        }
        let header = self.request.header("authorization");
        super_user::check(header, &rules)
            .map(|_| operation(super_user::name(header)))
            .map_err(|refusal| {
                operation(None).denied();
                let (status, why) = match refusal {
                    Refusal::Missing => (401, "Auth info is missing for the command"),
                    Refusal::Unauthenticated => (401, "Not authenticated"),
                    Refusal::Forbidden => (403, "Not authorized"),
                };
                failed(status, self.name, why)
            })
    }

    async fn environment(&self) -> Answered<Members> {
        let facts = |replica: &Replica| replica.config().facts.environment.clone();
        let facts = self.query_anyway(facts).await?.into_iter();
        Ok(facts.map(|(name, value)| member(&name, value)).collect())
    }

    async fn trace_mask(&self) -> Answered<Members> {
        let mask = self.query_anyway(Replica::trace_mask).await?;
        Ok(vec![member("tracemask", mask)])
    }

    async fn set_trace_mask(&self) -> Answered<Members> {
        let mut query = self.request.query.iter();
        let wanted = query.find(|(key, _)| key == "traceMask");
        let why = match wanted.map(|(_, value)| (value, value.parse())) {
            Some((_, Ok(mask))) => {
                self.query_anyway(|_| ()).await?;
                self.admin.server.command(ServerCommand::SetTraceMask(mask));
                return Ok(vec![member("tracemask", mask)]);
            }
            Some((value, Err(_))) => format!(", got {value}"),
            None => String::new(),
        };
        let why = format!("setTraceMask requires long traceMask argument{why}");
        Err(failed(200, self.name, &why))
    }

    async fn leader(&self) -> Answered<Members> {
        let leader = self.query(|replica| {
            let me = replica.config().me;
            let leader = match replica.role() {
                Role::Leading { .. } | Role::LeadingPrepare { .. } => me,
                Role::Following { leader, .. } | Role::FollowingPrepare { leader } => leader,
                Role::Looking => return None,
            };
            let member = replica.members().get(leader)?;
            let host = member.addresses.first().map(|address| address.host.clone());
            Some((leader, leader == me, host.unwrap_or_default()))
        });
        let Some((leader, is_leader, host)) = leader.await? else {
            return Err(failed(200, self.name, "server is not initialized"));
        };
        Ok(vec![
            member("is_leader", is_leader),
            member("leader_id", leader.0),
            member("leader_ip", ip_of(host).await),
        ])
    }

    async fn server_stats(&self) -> Answered<Members> {
        let figures = self.query(|replica| {
            let (metrics, durations) = (replica.metrics(), replica.durations());
            (metrics, durations, replica.disk_bytes())
        });
        let (metrics, durations, (log_bytes, data_bytes)) = figures.await?;
        let slow_syncs = monitor::slow_syncs(&durations);
        Ok(monitor::server_stats(
            &metrics, slow_syncs, log_bytes, data_bytes,
        ))
    }

    async fn stats(&self) -> Answered<Members> {
        let mut members = self.server_stats().await?;
        let connections = self.query(Replica::client_connections).await?;
        members.extend(by_encryption(&connections, brief));
        Ok(members)
    }
}

fn configuration(replica: &Replica) -> Members {
    let config = replica.config();
    let facts = &config.facts;
    let millis = |duration: Duration| i128::try_from(duration.as_millis()).unwrap_or(i128::MAX);
    // A standalone server has no ID in Apache's view.
    let is_standalone = replica.members().is_empty();
    vec![
        member("client_port", facts.client_port),
        member("data_dir", facts.data_dir.as_str()),
        member("data_log_dir", facts.data_log_dir.as_str()),
        member("tick_time", millis(config.tick)),
        member("max_client_cnxns", config.connections_per_ip_max),
        member("min_session_timeout", millis(config.session_timeout_min)),
        member("max_session_timeout", millis(config.session_timeout_max)),
        member("server_id", if is_standalone { 0 } else { config.me.0 }),
        member("client_port_listen_backlog", -1),
    ]
}

fn dump(replica: &Replica) -> Members {
    let deadlines = replica.deadlines().into_iter();
    let deadlines: Members = deadlines
        .map(|(at, sessions)| member(&at.as_millis().to_string(), ids(&sessions)))
        .collect();
    let tree = replica.tree();
    let owners = tree.sessions_with_ephemerals();
    let ephemerals: Members = owners
        .map(|session| {
            let mut paths = Vec::new();
            tree.ephemerals_of(session, "", &mut |path| paths.push(Json::from(path)));
            member(&session.0.to_string(), Json::List(paths))
        })
        .collect();
    vec![
        member("expiry_time_to_session_ids", deadlines),
        member("session_id_to_ephemeral_paths", ephemerals),
    ]
}

/// The observers that follow this server and have caught up. Their packets are not counted.
fn observers(replica: &Replica) -> Members {
    let members = replica.members();
    let describe = |learner: &LearnerSummary| {
        let observer = members.get(learner.server)?;
        if observer.role != PeerRole::Observer || learner.state != LearnerState::Synced {
            return None;
        }
        let at = observer.addresses.first();
        let at = at.map(|at| address(&at.host, at.quorum_port));
        Some(vec![
            member("remote_socket_address", at),
            member("sid", learner.server.0),
            member("last_zxid", learner.acked.0),
        ])
    };
    let observers: Vec<Members> = replica
        .summary()
        .learners
        .iter()
        .filter_map(describe)
        .collect();
    vec![
        member("synced_observers", observers.len()),
        member("observers", Json::from_iter(observers)),
    ]
}

/// The `zabstate` response. `host` is the client port's host, or `None` for all addresses.
fn zab_state(replica: &Replica, host: Option<&str>) -> Members {
    let summary = replica.summary();
    let Some(own) = replica.members().get(summary.me) else {
        return vec![member("voting", false), member("zabstate", "")];
    };
    let leads = matches!(
        summary.role,
        Role::Leading { .. } | Role::LeadingPrepare { .. }
    );
    let phase = match summary.phase {
        Phase::Election => "election",
        Phase::Discovery => "discovery",
        Phase::Synchronisation => "synchronization",
        Phase::Broadcast => "broadcast",
    };
    let last = replica.applied();
    vec![
        member("myid", summary.me.0),
        member("is_leader", leads),
        member("quorum_address", described(own, Port::Quorum)),
        member("election_address", described(own, Port::Election)),
        member("client_address", client_address(replica, host)),
        member("voting", own.role != PeerRole::Observer),
        member("last_zxid", last.to_string()),
        member("zab_epoch", last.epoch().0),
        member("zab_counter", last.0 & u64::from(u32::MAX)),
        member("zabstate", phase),
    ]
}

/// The address and client port: from the `server.N` line of this server, or else `host` and `clientPort`.
fn client_address(replica: &Replica, host: Option<&str>) -> String {
    let config = replica.config();
    let own = replica.members().get(config.me);
    match own.and_then(|own| own.client.as_ref()) {
        Some(client) => address(&client.host, client.port),
        None => {
            let port = u16::try_from(config.facts.client_port).unwrap_or_default();
            address(host.unwrap_or("0.0.0.0"), port)
        }
    }
}

/// The connections in plain text, and those by TLS.
fn by_encryption(
    connections: &[ClientConnection],
    describe: fn(&ClientConnection) -> Members,
) -> Members {
    let list = |is_encrypted| {
        let connections = connections.iter();
        let alike = connections.filter(|one| one.is_encrypted == is_encrypted);
        Json::from_iter(alike.map(describe))
    };
    vec![
        member("connections", list(false)),
        member("secure_connections", list(true)),
    ]
}

/// The connection fields that `stats` and `connections` share.
fn brief(of: &ClientConnection) -> Members {
    vec![
        member(
            "remote_socket_address",
            address(&of.ip.to_string(), of.port),
        ),
        member("interest_ops", i32::from(of.reading == Reading::Resumed)),
        member("outstanding_requests", of.queued),
        member("packets_received", of.received),
        member("packets_sent", of.sent),
    ]
}

fn connection(of: &ClientConnection) -> Members {
    let [last, min, mean, max] = of.latency_ms;
    let mut members = brief(of);
    members.extend([
        member("session_id", of.session.map_or(0, |session| session.0)),
        member("last_operation", of.last_operation),
        member("established", of.accepted.0),
        member("session_timeout", of.timeout_ms),
        member("last_cxid", of.last_cxid),
        member("last_zxid", of.last_zxid),
        member("last_response_time", of.last_answer_ms),
        member("last_latency", last),
        member("min_latency", min),
        member("avg_latency", mean),
        member("max_latency", max),
    ]);
    members
}

fn ids(sessions: &[SessionId]) -> Json {
    Json::from_iter(sessions.iter().map(|session| session.0))
}

/// Resolves a host name, or returns it unchanged if that fails.
async fn ip_of(host: String) -> String {
    if host.parse::<IpAddr>().is_ok() {
        return host;
    }
    let found = tokio::net::lookup_host((host.as_str(), 0)).await;
    let ip = found.ok().and_then(|mut found| found.next());
    ip.map_or(host, |address| address.ip().to_string())
}

const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";
