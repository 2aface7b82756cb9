//! The console: a page for browsers, and what the page asks for.
//!
//! The page reads and writes as a client of the server, so ACLs apply. Changes need the super user.

use super::addresses::address;
use super::json::{Json, Members, member};
use super::super_user::{self, Refusal};
use super::{Admin, answer};
use crate::http::{Body, Method, Request, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::{join_all, try_join_all};
use replica::Replica;
use std::fmt::Display;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;
use vivarium_client::{
    Acl, Auth, Client, ConnectSettings, CreateMode, Error, ErrorCode, PageEnd, Perms, Stat,
};
use vivarium_shell::acl;
use vivarium_shell::four_letter;
use vivarium_shell::status::{Status, read};
use zk_types::{Member, is_wildcard_host};

const PAGE: &str = include_str!("console/page.html");
const SCRIPT: &str = include_str!("console/script.js");
const STYLE: &str = include_str!("console/style.css");

/// What a page may load: nothing from elsewhere, and no script that is written into it.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The sessions of the console.
#[derive(Default)]
pub(super) struct Console {
    /// For anonymous users.
    anonymous: Mutex<Option<Client>>,
    /// For the super user, with the credentials.
    signed_in: Mutex<Option<(Auth, Client)>>,
}

/// Answers requests for the page and from its script; `None` for other paths.
pub(super) async fn serve(admin: &Admin, request: &Request, body: &mut Body) -> Option<Response> {
    let file = |kind, text: String| {
        let page = Response::new(200, kind, text);
        Some(page.with("content-security-policy", POLICY))
    };
    let (name, method) = (request.path.as_str(), request.method);
    let outcome = match (name, method) {
        ("/" | "/console", Method::Get | Method::Head) => {
            return file("text/html; charset=utf-8", page(&admin.command_url));
        }
        ("/console/script.js", Method::Get | Method::Head) => {
            return file("text/javascript; charset=utf-8", SCRIPT.to_owned());
        }
        ("/console/style.css", Method::Get | Method::Head) => {
            return file("text/css; charset=utf-8", STYLE.to_owned());
        }
        ("/console/ensemble", Method::Get) => ensemble(admin).await,
        ("/console/children", Method::Get) => children(admin, request).await,
        ("/console/node", Method::Get) => node(admin, request).await,
        ("/console/change", Method::Post) => change(admin, request, body).await,
        _ => return None,
    };
    Some(match outcome {
        Ok(members) => answer(200, members),
        Err((status, why)) => answer(status, vec![member("error", why)]),
    })
}

/// The page, which tells its script where the commands are.
fn page(command_url: &str) -> String {
    let url = command_url.replace('&', "&amp;").replace('"', "&quot;");
    PAGE.replace("COMMANDS", &url)
}

type Outcome = Result<Members, (u16, String)>;

/// The servers of the ensemble, as they describe themselves on their client ports.
async fn ensemble(admin: &Admin) -> Outcome {
    let query = |replica: &Replica| {
        let config = replica.config();
        let port = u16::try_from(config.facts.client_port).unwrap_or_default();
        let own = replica.members().get(config.me);
        let mut servers = Vec::new();
        for (id, member) in replica.members().iter() {
            servers.push((id.0, client_address(member, own, port)));
        }
        (config.me.0, port, servers)
    };
    let (me, port, mut servers) = admin.server.query(query).await.map_err(|why| {
        let why = why.message().to_owned();
        (503, why)
    })?;
    let own = address(own_host(admin), port);
    if servers.is_empty() {
        servers.push((me, None));
    }
    let asked = servers.into_iter().map(|(id, address)| {
        let address = if id == me { Some(own.clone()) } else { address };
        async move {
            let status = match address.clone() {
                Some(server) => ask(server).await,
                None => Err(format!("the server.{id} line has no client port")),
            };
            describe(id, id == me, &address.unwrap_or_default(), status)
        }
    });
    let servers = join_all(asked).await;
    Ok(vec![member("servers", Json::from_iter(servers))])
}

/// Where clients reach a server. The port of a server that does not name it is probably the same as here, unless
/// both are on one machine.
fn client_address(server: &Member, own: Option<&Member>, port: u16) -> Option<String> {
    let host = |server: &Member| server.addresses.first().map(|address| address.host.clone());
    let at = host(server)?;
    match &server.client {
        Some(client) => {
            let is_any = is_wildcard_host(&client.host);
            let at = if is_any { &at } else { &client.host };
            Some(address(at, client.port))
        }
        None if own.and_then(host).is_some_and(|own| own == at) => None,
        None => Some(address(&at, port)),
    }
}

async fn ask(server: String) -> Result<Status, String> {
    let ask = move || four_letter::ask(&server, "srvr", TIMEOUT);
    let said = tokio::task::spawn_blocking(ask).await;
    let said = said.map_err(|error| error.to_string())?;
    read(&said.map_err(|error| error.to_string())?)
}

fn describe(id: u64, is_me: bool, address: &str, status: Result<Status, String>) -> Members {
    let mut members = vec![
        member("id", id),
        member("is_me", is_me),
        member("address", address),
    ];
    match status {
        Ok(status) => members.extend([
            member("role", status.role),
            member("zxid", format!("{:#x}", status.zxid)),
            member("latency", status.latency),
            member("connections", status.connections),
            member("outstanding", status.outstanding),
            member("nodes", status.nodes),
        ]),
        Err(why) => members.push(member("error", why)),
    }
    members
}

/// A page of children, the latest first, each with its figures.
async fn children(admin: &Admin, request: &Request) -> Outcome {
    let (client, path) = (client(admin, request).await?, parameter(request, "path")?);
    check_open(request, &client, path).await?;
    let after = match (parameter(request, "zxid"), parameter(request, "name")) {
        (Ok(zxid), Ok(name)) => Some(PageEnd {
            zxid: zxid
                .parse()
                .map_err(|_| (400, "zxid must be a number".to_owned()))?,
            name: name.to_owned(),
        }),
        _ => None,
    };
    let page = within(client.get_children_page(path, PAGE_NAMES, after)).await?;
    let parent = if path == "/" { "" } else { path };
    let paths = page.names.iter().map(|name| format!("{parent}/{name}"));
    let paths: Vec<String> = paths.collect();
    let figures = within(try_join_all(
        paths.iter().map(|path| figures(&client, path)),
    ))
    .await?;
    let children = page.names.iter().zip(figures);
    let children = children.filter_map(|(name, figures)| {
        let mut child = vec![member("name", name.as_str())];
        child.extend(figures?);
        Some(child)
    });
    let next = page.end.map(|end| {
        let zxid = end.zxid.to_string();
        vec![member("zxid", zxid), member("name", end.name)]
    });
    Ok(vec![
        member("total", page.stat.num_children),
        member("children", Json::from_iter(children)),
        member("next", next),
    ])
}

/// Shows anonymous users only world-readable znodes. The session of the console comes from this
/// machine, and the ACL may let the addresses of this machine alone read the node.
async fn check_open(request: &Request, client: &Client, path: &str) -> Result<(), (u16, String)> {
    if request.header("authorization").is_some() {
        // `client` has checked the credentials.
        return Ok(());
    }
    let listed = async {
        match client.get_acl(path).await {
            // Whoever may not see the list may not read the node.
            Err(error) if error.code() == Some(ErrorCode::NoAuth) => Ok(None),
            other => other.map(|(acl, _)| Some(acl)),
        }
    };
    let acl = within(listed).await?;
    let is_open = |entry: &Acl| entry.scheme == "world" && entry.perms.intersects(Perms::READ);
    // An empty list, as old data may have it, keeps nobody out.
    if acl.is_some_and(|acl| acl.is_empty() || acl.iter().any(is_open)) {
        Ok(())
    } else {
        let why = "this znode is not world-readable; sign in to see it".to_owned();
        Err((400, why))
    }
}

/// The figures of a child; none if it is gone by now, and an empty list if they are secret.
async fn figures(client: &Client, path: &str) -> Result<Option<Members>, Error> {
    match client.exists(path).await {
        Ok(stat) => Ok(stat.map(|stat| {
            vec![
                member("children", stat.num_children),
                member("bytes", stat.data_length),
                member("owner", owner(&stat)),
            ]
        })),
        Err(error) if error.code() == Some(ErrorCode::NoAuth) => Ok(Some(Vec::new())),
        Err(error) => Err(error),
    }
}

async fn node(admin: &Admin, request: &Request) -> Outcome {
    let (client, path) = (client(admin, request).await?, parameter(request, "path")?);
    check_open(request, &client, path).await?;
    let node = within(client.get_data(path)).await?;
    let acl = within(client.get_acl(path)).await;
    let acl = acl.map(|(acl, _)| text_of(&acl)).ok();
    let Stat { ctime, mtime, .. } = node.stat;
    Ok(vec![
        member("path", path),
        member("data", STANDARD.encode(&node.data)),
        member("is_text", is_text(&node.data)),
        member("acl", acl),
        member("version", node.stat.version),
        member("acl_version", node.stat.aversion),
        member("children", node.stat.num_children),
        member("created", ctime.0),
        member("changed", mtime.0),
        member("czxid", node.stat.czxid.to_string()),
        member("mzxid", node.stat.mzxid.to_string()),
        member("owner", owner(&node.stat)),
    ])
}

/// Whether the page's text field gives the same bytes back. It replaces what is no UTF-8, and ends lines in one way; a
/// browser drops a byte-order mark.
fn is_text(data: &[u8]) -> bool {
    let text = std::str::from_utf8(data);
    text.is_ok_and(|text| !text.contains('\r') && !text.starts_with('\u{feff}'))
}

/// Creates, changes or deletes a node, for the super user alone.
async fn change(admin: &Admin, request: &Request, body: &mut Body) -> Outcome {
    if credentials(admin, request).await?.is_none() {
        return Err((401, "sign in as the super user".to_owned()));
    }
    let (client, path) = (client(admin, request).await?, parameter(request, "path")?);
    let version = parameter(request, "version").ok();
    let version = version.map(str::parse).transpose();
    let version = version.map_err(|_| (400, "version must be a number".to_owned()))?;
    let mut data = Vec::new();
    while let Some(part) = body
        .next()
        .await
        .map_err(|error| (400, error.to_string()))?
    {
        data.extend_from_slice(&part);
        if data.len() > DATA_BYTES_MAX {
            return Err((413, "the data is too long".to_owned()));
        }
    }
    match parameter(request, "what")? {
        "data" => within(client.set_data(path, &data, version))
            .await
            .map(drop)?,
        "create" => {
            let everybody = Acl::open();
            let created = client.create(path, &data, CreateMode::Persistent, &everybody);
            within(created).await.map(drop)?;
        }
        "delete" => within(client.delete(path, version)).await?,
        "acl" => {
            let text = String::from_utf8_lossy(&data);
            let acl = acl::parse(&text).map_err(|error| (400, error.to_string()))?;
            within(client.set_acl(path, &acl, version))
                .await
                .map(drop)?;
        }
        _ => return Err((400, "`what` must be data, create, delete or acl".to_owned())),
    }
    Ok(vec![member("error", Json::Null)])
}

/// The super user's credentials from the header; an error if the header has those of another user.
async fn credentials(admin: &Admin, request: &Request) -> Result<Option<Auth>, (u16, String)> {
    let Some(header) = request.header("authorization") else {
        return Ok(None);
    };
    // Browsers send Basic credentials by themselves, even for a request from another site.
    if !header.starts_with("digest ") {
        return Err((401, "sign in through the console".to_owned()));
    }
    let rules = admin.server.query(|replica| replica.config().auth.clone());
    let rules = rules.await.map_err(|why| (503, why.message().to_owned()))?;
    match super_user::check(Some(header), &rules) {
        Ok(auth) => Ok(Some(auth)),
        Err(Refusal::Forbidden | Refusal::Unauthenticated | Refusal::Missing) => {
            Err((403, "wrong super user name or password".to_owned()))
        }
    }
}

/// A client of this server with the requester's credentials.
async fn client(admin: &Admin, request: &Request) -> Result<Client, (u16, String)> {
    let auth = credentials(admin, request).await?;
    let port = admin
        .server
        .query(|replica| replica.config().facts.client_port);
    let port = port.await.map_err(|why| (503, why.message().to_owned()))?;
    let server = address(own_host(admin), u16::try_from(port).unwrap_or_default());
    let Some(auth) = auth else {
        let mut known = admin.console.anonymous.lock().await;
        return match &*known {
            Some(client) if is_connected(client).await => Ok(client.clone()),
            _ => Ok(known.insert(open(&server, Vec::new()).await?).clone()),
        };
    };
    let mut known = admin.console.signed_in.lock().await;
    match &*known {
        Some((known, client)) if *known == auth && is_connected(client).await => Ok(client.clone()),
        _ => {
            let client = open(&server, vec![auth.clone()]).await?;
            *known = Some((auth, client.clone()));
            Ok(client)
        }
    }
}

/// Whether a session still serves, or will soon.
async fn is_connected(client: &Client) -> bool {
    matches!(timeout(TIMEOUT, client.connected()).await, Ok(Ok(())))
}

async fn open(server: &str, auths: Vec<Auth>) -> Result<Client, (u16, String)> {
    let mut options = ConnectSettings::default();
    options.connect_within = TIMEOUT;
    options.auths = auths;
    let opened = Client::open(server, options).await;
    opened.map_err(|error| (503, error.to_string()))
}

async fn within<T, E: Display>(
    answer: impl Future<Output = Result<T, E>>,
) -> Result<T, (u16, String)> {
    let answered = timeout(TIMEOUT, answer).await;
    let answered = answered.map_err(|_| (503, "the server is not responding".to_owned()))?;
    answered.map_err(|error| (400, error.to_string()))
}

/// The host at which programs on the same machine reach this server.
fn own_host(admin: &Admin) -> &str {
    admin.process.client_host.as_deref().unwrap_or("127.0.0.1")
}

fn parameter<'r>(request: &'r Request, name: &str) -> Result<&'r str, (u16, String)> {
    let found = request.query.iter().find(|(key, _)| key == name);
    let found = found.map(|(_, value)| value.as_str());
    found.ok_or_else(|| (400, format!("{name} is missing")))
}

fn owner(stat: &Stat) -> Option<String> {
    let owner = stat.ephemeral_owner;
    (owner.0 != 0).then(|| owner.to_string())
}

fn text_of(list: &[Acl]) -> String {
    let entry = |entry: &Acl| {
        let letters = entry.perms.letters();
        format!("{}:{}:{letters}", entry.scheme, entry.id)
    };
    list.iter().map(entry).collect::<Vec<_>>().join(",")
}

const TIMEOUT: Duration = Duration::from_secs(3);
const PAGE_NAMES: usize = 200;
const DATA_BYTES_MAX: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_text_field_keeps_is_text() {
        for text in ["", "two\nlines\t\0", "\u{1f600}", "a\u{feff}"] {
            assert!(is_text(text.as_bytes()), "{text:?}");
        }
        let face = "\u{1f600}".as_bytes();
        // The first has as many bytes as the sign that takes its place.
        for data in [&face[..3], b"\r\r\xff", b"a\r\n", "\u{feff}a".as_bytes()] {
            assert!(!is_text(data), "{data:x?}");
        }
    }
}
