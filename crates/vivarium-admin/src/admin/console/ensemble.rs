//! The ensemble's members, load and sessions.

use super::failure::{Failure, Outcome, required};
use super::viewer::credentials;
use crate::admin::Admin;
use crate::admin::addresses::address;
use crate::admin::json::{Fields, Json, field};
use crate::http::{Request, Response};
use replica::io::EvictError;
use server_metrics::status::{MemberRole, MemberView, parse_session};

/// What this server knows about every member, and recent elections.
pub(super) async fn status(admin: &Admin) -> Outcome<Response> {
    let view = admin.server.ensemble().await?;
    let mut status = serde_json::json!(view);
    status["availability"] = serde_json::json!(admin.server.health().await?.availability);
    if let Some(mut shortage) = admin.server.memory_shortage().await? {
        // The visitor may have no certificate with which to list znodes.
        shortage
            .largest_subtree
            .take_if(|_| admin.process.requires_client_tls);
        status["memory_warning"] = shortage.to_string().into();
    }
    Ok(json(serde_json::to_string(&status)))
}

/// The data of `vivarium top`, for the super user.
pub(super) async fn top(admin: &Admin, request: &Request) -> Outcome<Response> {
    credentials(admin, request).await?;
    Ok(json(serde_json::to_string(&admin.server.top().await?)))
}

/// Ends a session on any server, for the super user.
pub(super) async fn evict(admin: &Admin, request: &Request) -> Outcome {
    let (user, _) = credentials(admin, request).await?;
    let session = parse_session(required(request, "session")?);
    let session =
        session.ok_or_else(|| Failure::new(400, "session must be an ID like 0x100a3f0001"))?;
    match admin.server.evict(session, user, Some(request.peer)).await {
        Ok(()) => Ok(vec![field("error", Json::Null)]),
        Err(error @ EvictError::NoSession) => Err(Failure::new(404, error.to_string())),
        Err(_) => Err(Failure::unconfirmed()),
    }
}

/// Lists the members with their `srvr` statistics. The console now uses [`status`]; this route
/// remains for scripts.
pub(super) async fn servers(admin: &Admin) -> Outcome {
    let view = admin.server.ensemble().await?;
    let plain_port = admin
        .server
        .query_briefly(admin.process.plain_port())
        .await?;
    let describe = |server: &MemberView| {
        let is_me = server.id == view.server;
        let port = server.status.as_ref().and_then(|status| status.client_port);
        let own = plain_port
            .or(port)
            .filter(|_| is_me)
            .map(|port| address(admin.process.local_client_host(), port));
        let mut fields = vec![
            field("id", server.id.0),
            field("is_me", is_me),
            field(
                "address",
                own.or_else(|| server.address.clone()).unwrap_or_default(),
            ),
        ];
        fields.extend(srvr_figures(server));
        fields
    };
    Ok(vec![field(
        "servers",
        Json::from_iter(view.members.iter().map(describe)),
    )])
}

fn srvr_figures(server: &MemberView) -> Fields {
    let role = server.role.name();
    if !server.role.is_serving() && server.role != MemberRole::ReadOnly {
        return vec![field("error", format!("its state is {role}"))];
    }
    let zxid = server.zxid.map(|zxid| zxid.to_string());
    let mut fields = vec![field("role", role), field("zxid", zxid)];
    if let Some(status) = &server.status {
        let (min, max) = (status.latency_min_ms, status.latency_max_ms);
        let mean_us = status.latency_mean_us;
        fields.extend([
            field(
                "latency",
                format!("{min}/{}.{:03}/{max}", mean_us / 1000, mean_us % 1000),
            ),
            field("connections", status.connections.to_string()),
            field("outstanding", status.outstanding.to_string()),
            field("nodes", status.znodes.to_string()),
        ]);
    }
    fields
}

fn json(text: serde_json::Result<String>) -> Response {
    let text = text.expect("a status has no maps, so it serialises");
    Response::new(200, "application/json", text)
}
