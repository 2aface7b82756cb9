//! The web console: its files, and the JSON routes that its scripts call.
//!
//! Anonymous users see world-readable znodes. Everything else, and every change, needs the super
//! user. Under a DNS name, the visitor may be a web page that has pointed its own name at this
//! server, so there the console gives anonymous users nothing but its files.

mod acl;
mod changes;
mod ensemble;
mod failure;
mod files;
mod listing;
mod sorted_page;
mod viewer;
mod writer;
mod znodes;

use super::json::field;
use super::{Admin, answer, origin};
use crate::http::{Body, Method, Request, Response};
pub(super) use viewer::Viewer;

/// Where the page finds the admin commands under a DNS name, for which a port on loopback refuses
/// their usual path.
const COMMANDS: &str = "/console/commands";

/// Answers the console's requests; `None` for other paths.
pub(super) async fn serve(admin: &Admin, request: &Request, body: &mut Body) -> Option<Response> {
    let is_named = has_dns_name(request);
    let command_url = if is_named {
        COMMANDS
    } else {
        &admin.command_url
    };
    if matches!(request.method, Method::Get | Method::Head)
        && let Some(file) = files::serve(&request.path, command_url)
    {
        return Some(file);
    }
    let route = request.path.strip_prefix("/console/")?;
    if is_named && let Err(refusal) = viewer::require_sign_in(admin, request).await {
        return Some(refusal.into());
    }
    let json = |fields| answer(200, fields);
    let outcome = match (route, request.method) {
        // Signing in needs no leader, because an operator must see why there is none.
        ("sign-in", Method::Get) => {
            let user = viewer::credentials(admin, request).await;
            user.map(|(user, _)| json(vec![field("user", user)]))
        }
        ("status", Method::Get) => ensemble::status(admin).await,
        ("top", Method::Get) => ensemble::top(admin, request).await,
        ("evict", Method::Post) => ensemble::evict(admin, request).await.map(json),
        ("ensemble", Method::Get) => ensemble::servers(admin).await.map(json),
        ("children", Method::Get) => listing::newest_first(admin, request).await.map(json),
        ("list", Method::Get) => listing::sorted(admin, request).await.map(json),
        ("rows", Method::Post) => listing::rows(admin, request, body).await.map(json),
        ("stat", Method::Get) => znodes::stat(admin, request).await.map(json),
        ("node", Method::Get) => znodes::node(admin, request).await.map(json),
        ("change", Method::Post) => changes::change(admin, request, body).await.map(json),
        _ => return None,
    };
    Some(outcome.unwrap_or_else(Response::from))
}

/// The admin command that the page asks for under a DNS name. [`serve`] checks the credentials.
pub(super) fn command(request: &Request) -> Option<&str> {
    let name = request.path.strip_prefix(COMMANDS)?.strip_prefix('/')?;
    let is_used = matches!(name, "connections" | "dump" | "monitor" | "watches");
    (is_used && has_dns_name(request)).then_some(name)
}

fn has_dns_name(request: &Request) -> bool {
    !origin::is_safe_host_header(request.header("host"))
}
