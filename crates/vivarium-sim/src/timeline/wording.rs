//! Requests and replies in a few words.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "rare messages are shown as they are decoded"
)]

use std::fmt::Debug;
use zk_proto::{ConnectResponse, OpResult, Request, Response, WatcherEvent, opcode_of};
use zk_types::{ErrorCode, Op, RawPath};

const DATA_BYTES_MAX: usize = 24;
const TEXT_CHARS_MAX: usize = 160;

pub(super) fn request(request: &Request<'_>) -> String {
    let name = request.opcode();
    shorten(match request {
        Request::Write(op) => write(op),
        Request::Exists { path, watch }
        | Request::GetData { path, watch }
        | Request::GetChildren { path, watch }
        | Request::GetChildren2 { path, watch } => {
            let watch = if *watch { " and watch" } else { "" };
            format!("{name:?} {}{watch}", text(path))
        }
        Request::GetAcl { path }
        | Request::GetAllChildrenNumber { path }
        | Request::GetEphemerals { prefix: path }
        | Request::Sync { path }
        | Request::CheckWatches { path, .. }
        | Request::RemoveWatches { path, .. }
        | Request::AddWatch { path, .. } => format!("{name:?} {}", text(path)),
        other => format!("{other:?}"),
    })
}

fn write(op: &Op<'_>) -> String {
    let name = opcode_of(op);
    let condition = |version: &i32| match version {
        -1 => String::new(),
        _ => format!(" if version {version}"),
    };
    match op {
        Op::Create(create) => {
            let mode = match create.flags {
                1 => " ephemeral",
                2 => " sequential",
                3 => " ephemeral sequential",
                _ => "",
            };
            let data = quote(create.data.as_deref());
            format!("Create {} {data}{mode}", text(&create.path))
        }
        Op::SetData {
            path,
            data,
            version,
        } => {
            let data = quote(data.as_deref());
            format!("SetData {} {data}{}", text(path), condition(version))
        }
        Op::Delete { path, version }
        | Op::Check { path, version }
        | Op::SetAcl { path, version, .. } => {
            format!("{name:?} {}{}", text(path), condition(version))
        }
        Op::Multi(ops) => format!("Multi {}", list(ops, write)),
        other => format!("{other:?}"),
    }
}

pub(super) fn reply(error: i32, response: Option<Response<'_>>) -> String {
    if error != 0 {
        return ErrorCode::from_code(error).map_or(format!("error {error}"), debug);
    }
    shorten(match response {
        Some(Response::Void) => "ok".to_owned(),
        Some(Response::Path(path)) => format!("ok, {}", text(&path)),
        Some(Response::PathStat { path, .. }) => format!("ok, {path}"),
        Some(Response::Stat(stat)) => format!("ok, version {}", stat.version),
        Some(Response::Data { data, stat }) => {
            format!("{}, version {}", quote(data.as_deref()), stat.version)
        }
        Some(Response::Names(names) | Response::NamesStat { names, .. }) => debug(names),
        Some(Response::Multi(results)) => list(&results, |result| match result {
            OpResult::Create { path } | OpResult::Create2 { path, .. } => path.to_string(),
            OpResult::SetData { stat } => format!("version {}", stat.version),
            other => debug(other),
        }),
        Some(other) => debug(other),
        None => "a malformed reply".to_owned(),
    })
}

pub(super) fn handshake(response: &ConnectResponse<'_>) -> String {
    if response.is_refusal() {
        "the session has expired".to_owned()
    } else {
        let (session, timeout_ms) = (response.session, response.timeout_ms);
        format!("connected, session {session}, timeout {timeout_ms} ms")
    }
}

pub(super) fn event(event: &WatcherEvent<'_>) -> String {
    format!("watch event {:?} {}", event.kind, event.path)
}

fn text<'a>(path: &'a RawPath<'_>) -> &'a str {
    path.as_deref().unwrap_or_default()
}

/// Text in quotes, and other data in hexadecimal.
fn quote(data: Option<&[u8]>) -> String {
    let data = data.unwrap_or_default();
    let shown = &data[..data.len().min(DATA_BYTES_MAX)];
    let more = if shown.len() < data.len() { "…" } else { "" };
    if shown.iter().any(u8::is_ascii_control) || str::from_utf8(data).is_err() {
        format!("0x{:x}{more}", base16ct::HexDisplay(shown))
    } else {
        format!("{:?}{more}", String::from_utf8_lossy(shown))
    }
}

fn list<T>(items: &[T], show: impl Fn(&T) -> String) -> String {
    let items: Vec<_> = items.iter().map(show).collect();
    format!("[{}]", items.join("; "))
}

fn debug(value: impl Debug) -> String {
    format!("{value:?}")
}

fn shorten(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(TEXT_CHARS_MAX) {
        text.replace_range(end.., "…");
    }
    text
}
