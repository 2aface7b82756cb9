//! Apache's admin commands, with the same JSON fields and types. Most of them query the
//! [`Replica`], which is the server's state machine.

use super::addresses::{self, Port, address, address_fields};
use super::console::Viewer;
use super::json::{Fields, Json, field};
use super::operation::Operation;
use super::super_user::{self, Refusal};
use super::{Admin, answer, json_error, monitor, restore, shed, snapshot};
use crate::background::in_background;
use crate::http::{Body, Method, Request, Response};
use crate::server_handle::{Health, Unavailable};
use replica::{ClientConnection, Command as ServerCommand, Reading, Replica};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use zab_core::{LearnerState, LearnerSummary, Phase, Role};
use zk_types::{Membership, PeerRole, ServerId, SessionId};

pub(super) struct Command {
    pub(super) name: &'static str,
    aliases: &'static [&'static str],
}

const fn named(name: &'static str, aliases: &'static [&'static str]) -> Command {
    Command { name, aliases }
}

pub(super) const ALL: [Command; 29] = [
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
    // Apache ignores unknown parameters, such as `dry_run`, but refuses the name `restore2`.
    named("restore", &["rest", "restore2"]),
    named("ruok", &[]),
    named("server_stats", &["srvr"]),
    named("set_trace_mask", &["stmk"]),
    named("shed_connections", &["shed"]),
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

fn find(name: &str) -> Option<&'static Command> {
    ALL.iter()
        .find(|known| known.name == name || known.aliases.contains(&name))
}

/// Whether a command is answered from [`Health`] alone. `leader` also resolves a name, which may hang.
pub(super) fn is_probe(name: &str) -> bool {
    let probes = ["is_read_only", "ruok", "server_stats", "zabstate"];
    find(name).is_some_and(|command| probes.contains(&command.name))
}

/// Answers a command under any of its names.
pub(super) async fn run(admin: &Admin, name: &str, request: &Request, body: &mut Body) -> Response {
    let Some(command) = find(name) else {
        return json_error(200, name, &format!("Unknown command: {name}"));
    };
    let name = command.name;
    let call = Call {
        admin,
        name,
        request,
    };
    let fields = match name {
        "configuration" => {
            let (port, backlog) = (admin.process.plain_port(), admin.process.backlog);
            let query = move |replica: &Replica| configuration(replica, port(replica), backlog);
            call.query(query).await
        }
        "connection_stat_reset" => call.execute(ServerCommand::ResetConnections).await,
        "connections" => {
            let query = call.query_at_length(Replica::client_connections);
            return call
                .report(query, |all| by_encryption(&all, connection))
                .await;
        }
        "dirs" => call
            .query(Replica::disk_bytes)
            .await
            .map(|(log, data)| vec![field("datadir_size", data), field("logdir_size", log)]),
        "dump" => {
            let query = call.query_at_length(call.with_paths(dump).await);
            return call.report(query, |fields| fields).await;
        }
        "environment" => call.environment().await,
        "get_trace_mask" => call.trace_mask().await,
        "hash" => call.query(Replica::digests).await.map(|digests| {
            let digest = |(zxid, digest): &(zk_types::Zxid, u64)| {
                vec![
                    field("zxid", zxid.0),
                    field("digest", digest.cast_signed()),
                    field("digest_version", 2),
                ]
            };
            vec![field(
                "digests",
                Json::from_iter(digests.iter().map(digest)),
            )]
        }),
        "initial_configuration" => call
            .query(|_| ())
            .await
            .map(|()| vec![field("initial_configuration", admin.process.file.as_str())]),
        "is_read_only" => call
            .health()
            .await
            .map(|it| vec![field("read_only", it.is_read_only)]),
        "last_snapshot" => call.query(Replica::newest_snapshot).await.map(|newest| {
            let zxid = newest.map_or(0, |newest| newest.zxid.0);
            let written = newest.and_then(|newest| admin.snapshots.written_at(newest));
            vec![
                field("zxid", format!("{zxid:x}")),
                field("timestamp", written.unwrap_or(-1)),
            ]
        }),
        "leader" => call.leader().await,
        "monitor" => return call.monitor().await.unwrap_or_else(|refusal| refusal),
        "observer_connection_stat_reset" => call.query(|_| Fields::new()).await,
        "observers" => call.query(observers).await,
        "restore" => match call.authorize("restore").await {
            Ok(operation) if request.method == Method::Post => {
                return restore::answer(admin, operation, request, body).await;
            }
            Ok(_) => Err(json_error(405, name, "restore requires POST")),
            Err(refusal) => Err(refusal),
        },
        "ruok" => call.health().await.map(|_| Fields::new()),
        "server_stats" => call.server_stats().await,
        "set_trace_mask" => call.set_trace_mask().await,
        "shed_connections" => match call.authorize(name).await {
            Ok(operation) if request.method == Method::Post => {
                let shed = shed::run(&admin.server, &operation, body).await;
                shed.map_err(|(status, why)| json_error(status, name, why))
            }
            Ok(_) => Err(json_error(405, name, "shed_connections requires POST")),
            Err(refusal) => Err(refusal),
        },
        "snapshot" => match call.authorize("backup").await {
            Ok(operation) => {
                return admin
                    .server
                    .count_snapshot(snapshot::answer(admin, operation, request))
                    .await;
            }
            Err(refusal) => Err(refusal),
        },
        "stat_reset" => call.execute(ServerCommand::ResetCounts).await,
        "stats" => {
            let fields = |(mut fields, all): (Fields, Vec<ClientConnection>)| {
                fields.extend(by_encryption(&all, connection_summary));
                fields
            };
            return call.report(call.stats(), fields).await;
        }
        "system_properties" => {
            let properties = admin.process.properties.iter();
            Ok(properties
                .map(|(name, value)| field(name, value.as_str()))
                .collect())
        }
        "voting_view" => {
            let host = admin.process.client_host.clone();
            let voters = move |replica: &Replica| {
                let (members, config) = (replica.members(), replica.config());
                let own = client_address(
                    members,
                    config.me,
                    host.as_deref(),
                    config.facts.client_port,
                );
                addresses::voters(members, config.me, &own)
            };
            let voters = call.query(voters).await;
            voters.map(|voters| vec![field("current_config", voters)])
        }
        "watch_summary" => call.query(Replica::data_watches).await.map(|watches| {
            let [connections, paths, all] = watches;
            vec![
                field("num_connections", connections),
                field("num_paths", paths),
                field("num_total_watches", all),
            ]
        }),
        "watches" => {
            let query = call.with_paths(|replica, is_shown| {
                let mut watches = replica.watches_by_session();
                for (_, paths) in &mut watches {
                    paths.retain(|path| is_shown(path));
                }
                watches
            });
            let fields = |watches: Vec<(SessionId, Vec<String>)>| {
                let paths = |(session, paths): (SessionId, Vec<String>)| {
                    field(&session.0.to_string(), Json::from_iter(paths))
                };
                let watches: Fields = watches.into_iter().map(paths).collect();
                vec![field("session_id_to_watched_paths", watches)]
            };
            return call.report(call.query_at_length(query.await), fields).await;
        }
        "watches_by_path" => {
            let query = call.with_paths(|replica, is_shown| {
                let mut watches = replica.watches_by_path();
                watches.retain(|(path, _)| is_shown(path));
                watches
            });
            let fields = |watches: Vec<(String, Vec<SessionId>)>| {
                let sessions =
                    |(path, sessions): (String, Vec<SessionId>)| field(&path, ids(&sessions));
                let watches: Fields = watches.into_iter().map(sessions).collect();
                vec![field("path_to_session_ids", watches)]
            };
            return call.report(call.query_at_length(query.await), fields).await;
        }
        "zabstate" => match admin.server.health().await {
            Ok(health) => Ok(zab_state(&health, admin.process.client_host.as_deref())),
            Err(why) => Err(json_error(503, name, why.message())),
        },
        _ => unreachable!("every command has an arm above"),
    };
    fields.map_or_else(|refusal| refusal, |fields| success(name, fields))
}

fn success(name: &str, mut fields: Fields) -> Response {
    fields.push(field("command", name));
    fields.push(field("error", Json::Null));
    answer(200, fields)
}

/// Runs `query` only if the replica is serving clients.
fn if_serving<T>(query: impl FnOnce(&Replica) -> T) -> impl FnOnce(&Replica) -> Option<T> {
    move |replica| replica.is_serving().then(|| query(replica))
}

/// One request for a command.
struct Call<'c> {
    admin: &'c Admin,
    name: &'static str,
    request: &'c Request,
}

/// The error is the HTTP response to send.
type CommandResult<T> = Result<T, Response>;

impl Call<'_> {
    /// Runs a brief query; fails unless the replica is serving clients.
    async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> CommandResult<T> {
        self.served(self.admin.server.query_briefly(if_serving(query)).await)
    }

    /// Like [`Call::query`], for a query that grows with the clients or the data.
    async fn query_at_length<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> CommandResult<T> {
        self.served(self.admin.server.query(if_serving(query)).await)
    }

    /// Fails unless the replica is serving clients.
    async fn health(&self) -> CommandResult<Arc<Health>> {
        let health = self.admin.server.health().await;
        self.served(health.map(|health| health.is_serving.then_some(health)))
    }

    /// Answers with the `fields` of what `query` finds. Such a response grows with the number of
    /// clients, so only a few may be in memory at once.
    async fn report<T: Send + 'static>(
        &self,
        query: impl Future<Output = CommandResult<T>>,
        fields: fn(T) -> Fields,
    ) -> Response {
        let permit = Arc::clone(&self.admin.large_responses).acquire_owned();
        let (permit, name) = (permit.await.ok(), self.name);
        match query.await {
            Ok(found) => in_background(move || success(name, fields(found)).holding(permit)).await,
            Err(refusal) => refusal,
        }
    }

    async fn monitor(&self) -> CommandResult<Response> {
        let query = self.with_paths(|replica, is_shown| {
            // A namespace is a child of the root.
            let (mut metrics, may_list) = (replica.unfiltered_metrics(), is_shown("/namespace"));
            metrics.retain(|it| may_list || !it.names_znodes());
            metrics
        });
        let (server, name) = (&self.admin.server, self.name);
        let mut metrics = self.served(server.scrape(if_serving(query.await)).await)?;
        metrics.extend(server.counts().metrics());
        Ok(in_background(move || success(name, monitor::fields(&metrics))).await)
    }

    /// `found` is `None` if the replica is not serving clients.
    fn served<T>(&self, found: Result<Option<T>, Unavailable>) -> CommandResult<T> {
        match found {
            Ok(Some(found)) => Ok(found),
            Ok(None) | Err(Unavailable::Starting) => {
                // Apache responds with 200. Commands that transfer a file use 503, so that no
                // client saves the error as a snapshot.
                let has_file = matches!(self.name, "snapshot" | "restore");
                let status = if has_file { 503 } else { 200 };
                Err(json_error(status, self.name, NOT_SERVING))
            }
            Err(Unavailable::TimedOut) => {
                Err(json_error(503, self.name, "the server is not responding"))
            }
        }
    }

    /// Gives a query a filter for the paths that the user may see.
    async fn with_paths<T: Send + 'static>(
        &self,
        query: fn(&Replica, PathFilter<'_>) -> T,
    ) -> impl FnOnce(&Replica) -> T + Send + use<T> {
        let certificate = self.admin.super_certificate.as_ref();
        let has_certificate = super_user::has_certificate(self.request, certificate).await;
        let header = self.request.header("authorization").map(str::to_owned);
        let requires_tls = self.admin.process.requires_client_tls;
        move |replica: &Replica| {
            let is_super = has_certificate
                || super_user::check(header.as_deref(), &replica.config().auth).is_ok();
            let viewer = if is_super {
                Viewer::SuperUser
            } else {
                Viewer::Anonymous
            };
            query(replica, &|path| {
                viewer.may_name(replica, requires_tls, path)
            })
        }
    }

    /// Runs a brief query even if the replica is not serving clients.
    async fn query_in_any_state<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> CommandResult<T> {
        let found = self.admin.server.query_briefly(query).await;
        found.map_err(|why| json_error(503, self.name, why.message()))
    }

    async fn execute(&self, command: ServerCommand) -> CommandResult<Fields> {
        self.query(|_| ()).await?;
        self.admin.server.command(command);
        Ok(Fields::new())
    }

    /// Authenticates the super user, and rejects all other users.
    async fn authorize(&self, name: &'static str) -> CommandResult<Operation> {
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
                operation(None).log_denial();
                let (status, why) = match refusal {
                    Refusal::Missing => (401, "Auth info is missing for the command"),
                    Refusal::Unauthenticated => (401, "Not authenticated"),
                    Refusal::Forbidden => (403, "Not authorized"),
                };
                json_error(status, self.name, why)
            })
    }

    async fn environment(&self) -> CommandResult<Fields> {
        let facts = |replica: &Replica| replica.config().facts.environment.clone();
        let facts = self.query_in_any_state(facts).await?.into_iter();
        Ok(facts.map(|(name, value)| field(&name, value)).collect())
    }

    async fn trace_mask(&self) -> CommandResult<Fields> {
        let mask = self.query_in_any_state(Replica::trace_mask).await?;
        Ok(vec![field("tracemask", mask)])
    }

    async fn set_trace_mask(&self) -> CommandResult<Fields> {
        let parameter = self.request.parameter("traceMask");
        let why = match parameter.map(|value| (value, value.parse())) {
            Some((_, Ok(mask))) => {
                self.query_in_any_state(|_| ()).await?;
                self.admin.server.command(ServerCommand::SetTraceMask(mask));
                return Ok(vec![field("tracemask", mask)]);
            }
            Some((value, Err(_))) => format!(", got {value}"),
            None => String::new(),
        };
        let why = format!("setTraceMask requires long traceMask argument{why}");
        Err(json_error(200, self.name, &why))
    }

    async fn leader(&self) -> CommandResult<Fields> {
        let health = self.health().await?;
        let me = health.zab.me;
        let leader = match health.role {
            Role::Leading { .. } | Role::LeadingPrepare { .. } => Some(me),
            Role::Following { leader, .. } | Role::FollowingPrepare { leader } => Some(leader),
            Role::Looking => None,
        };
        let Some((leader, member)) = leader.and_then(|id| Some((id, health.members.get(id)?)))
        else {
            return Err(json_error(200, self.name, "server is not initialized"));
        };
        let host = member.addresses.first().map(|address| address.host.clone());
        Ok(vec![
            field("is_leader", leader == me),
            field("leader_id", leader.0),
            field("leader_ip", resolve_host(host.unwrap_or_default()).await),
        ])
    }

    async fn server_stats(&self) -> CommandResult<Fields> {
        let health = self.health().await?;
        let (log_bytes, data_bytes) = health.disk_bytes;
        let slow_syncs = monitor::slow_syncs(&health.durations);
        Ok(monitor::server_stats(
            &health.gauges,
            slow_syncs,
            log_bytes,
            data_bytes,
        ))
    }

    async fn stats(&self) -> CommandResult<(Fields, Vec<ClientConnection>)> {
        // The long wait comes first, so that both parts are of the same time.
        let connections = self.query_at_length(Replica::client_connections).await?;
        Ok((self.server_stats().await?, connections))
    }
}

fn configuration(replica: &Replica, plain_port: Option<u16>, backlog: i32) -> Fields {
    let config = replica.config();
    let facts = &config.facts;
    let millis = |duration: Duration| i128::try_from(duration.as_millis()).unwrap_or(i128::MAX);
    // A standalone server has no ID in Apache's view.
    let is_standalone = replica.members().is_empty();
    vec![
        field("client_port", plain_port.map_or(-1, i32::from)),
        field("data_dir", facts.data_dir.as_str()),
        field("data_log_dir", facts.data_log_dir.as_str()),
        field("tick_time", millis(config.tick)),
        field("max_client_cnxns", config.connections_per_ip_max),
        field("min_session_timeout", millis(config.session_timeout_min)),
        field("max_session_timeout", millis(config.session_timeout_max)),
        field("server_id", if is_standalone { 0 } else { config.me.0 }),
        field("client_port_listen_backlog", backlog),
    ]
}

type PathFilter<'f> = &'f dyn Fn(&str) -> bool;

fn dump(replica: &Replica, is_shown: PathFilter<'_>) -> Fields {
    let deadlines = replica.deadlines().into_iter();
    let deadlines: Fields = deadlines
        .map(|(at, sessions)| field(&at.as_millis().to_string(), ids(&sessions)))
        .collect();
    let tree = replica.tree();
    let owners = tree.sessions_with_ephemerals();
    let ephemerals: Fields = owners
        .map(|session| {
            let mut paths = Vec::new();
            tree.ephemerals_of(session, "", &mut |path| {
                paths.extend(is_shown(path).then(|| Json::from(path)));
            });
            field(&session.0.to_string(), Json::List(paths))
        })
        .collect();
    vec![
        field("expiry_time_to_session_ids", deadlines),
        field("session_id_to_ephemeral_paths", ephemerals),
    ]
}

/// The observers that follow this server and have caught up. Their packets are not counted.
fn observers(replica: &Replica) -> Fields {
    let members = replica.members();
    let describe = |learner: &LearnerSummary| {
        let observer = members.get(learner.server)?;
        if observer.role != PeerRole::Observer || learner.state != LearnerState::Synced {
            return None;
        }
        let at = observer.addresses.first();
        let at = at.map(|at| address(&at.host, at.quorum_port));
        Some(vec![
            field("remote_socket_address", at),
            field("sid", learner.server.0),
            field("last_zxid", learner.acked.0),
        ])
    };
    let observers: Vec<Fields> = replica
        .summary()
        .learners
        .iter()
        .filter_map(describe)
        .collect();
    vec![
        field("synced_observers", observers.len()),
        field("observers", Json::from_iter(observers)),
    ]
}

/// The `zabstate` response. `host` is the client port's host, or `None` for all addresses.
fn zab_state(health: &Health, host: Option<&str>) -> Fields {
    let (summary, members) = (&health.zab, &health.members);
    let Some(own) = members.get(summary.me) else {
        return vec![field("voting", false), field("zabstate", "")];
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
    let last = health.applied;
    vec![
        field("myid", summary.me.0),
        field("is_leader", leads),
        field("quorum_address", address_fields(own, Port::Quorum)),
        field("election_address", address_fields(own, Port::Election)),
        field(
            "client_address",
            client_address(members, summary.me, host, health.client_port),
        ),
        field("voting", own.role != PeerRole::Observer),
        field("last_zxid", last.to_string()),
        field("zab_epoch", last.epoch().0),
        field("zab_counter", last.0 & u64::from(u32::MAX)),
        field("zabstate", phase),
    ]
}

/// The address and client port: from the `server.N` line of this server, or else `host` and
/// `port`.
fn client_address(members: &Membership, me: ServerId, host: Option<&str>, port: i32) -> String {
    match members.get(me).and_then(|own| own.client.as_ref()) {
        Some(client) => address(&client.host, client.port),
        None => {
            let port = u16::try_from(port).unwrap_or_default();
            address(host.unwrap_or("0.0.0.0"), port)
        }
    }
}

/// Splits the connections into a plaintext list and a TLS list.
fn by_encryption(
    connections: &[ClientConnection],
    describe: fn(&ClientConnection) -> Fields,
) -> Fields {
    let list = |is_encrypted| {
        let connections = connections.iter();
        let matching = connections.filter(|one| one.is_encrypted == is_encrypted);
        Json::from_iter(matching.map(describe))
    };
    vec![
        field("connections", list(false)),
        field("secure_connections", list(true)),
    ]
}

/// The connection fields that `stats` and `connections` share.
fn connection_summary(conn: &ClientConnection) -> Fields {
    vec![
        field(
            "remote_socket_address",
            address(&conn.ip.to_string(), conn.port),
        ),
        field("interest_ops", i32::from(conn.reading == Reading::Resumed)),
        field("outstanding_requests", conn.queued),
        field("packets_received", conn.received),
        field("packets_sent", conn.sent),
    ]
}

fn connection(conn: &ClientConnection) -> Fields {
    let [last, min, mean, max] = conn.latency_ms;
    let mut fields = connection_summary(conn);
    fields.extend([
        field("session_id", conn.session.map_or(0, |session| session.0)),
        field("last_operation", conn.last_operation),
        field("established", conn.accepted.0),
        field("session_timeout", conn.timeout_ms),
        field("last_cxid", conn.last_cxid),
        field("last_zxid", conn.last_zxid),
        field("last_response_time", conn.last_answer_ms),
        field("last_latency", last),
        field("min_latency", min),
        field("avg_latency", mean),
        field("max_latency", max),
    ]);
    fields
}

fn ids(sessions: &[SessionId]) -> Json {
    Json::from_iter(sessions.iter().map(|session| session.0))
}

/// Resolves a host name, or returns it unchanged if that fails.
async fn resolve_host(host: String) -> String {
    if host.parse::<IpAddr>().is_ok() {
        return host;
    }
    let found = tokio::net::lookup_host((host.as_str(), 0)).await;
    let ip = found.ok().and_then(|mut found| found.next());
    ip.map_or(host, |address| address.ip().to_string())
}

const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";
