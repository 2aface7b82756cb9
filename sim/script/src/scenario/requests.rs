//! The syntax of the common client requests in scenario files. `rare.rs` has the others.

use super::rare;
use crate::script::Ask;
use crate::words::{Parsed, Quoted, SyntaxError, Word, Words, invalid};
use client_core::{AddWatchMode, ClientRequest, Create, CreateMode, CreateReply, MultiOp, Watcher};
use zk_types::{Acl, Perms};

/// Repetitive data of at least this length is printed as `"bytes" times N`.
const REPEATED_BYTES_MIN: usize = 40;

pub(super) fn read(words: &mut Words) -> Parsed<Ask> {
    let verb = words.word("a request")?;
    let request = match verb.as_str() {
        "close" => return Ok(Ask::Close),
        "auth" => return read_auth(words),
        "create" => ClientRequest::Create(read_create(words)?),
        "delete" => ClientRequest::Delete {
            path: words.word("a path")?,
            version: read_version(words)?,
        },
        "set" => ClientRequest::SetData {
            path: words.word("a path")?,
            data: read_data(words)?,
            version: read_version(words)?,
        },
        "exists" => ClientRequest::Exists {
            path: words.word("a path")?,
            watch: read_watch(words),
        },
        "get" => ClientRequest::GetData {
            path: words.word("a path")?,
            watch: read_watch(words),
        },
        "ls" => ClientRequest::GetChildren {
            path: words.word("a path")?,
            watch: read_watch(words),
        },
        "sync" => ClientRequest::Sync {
            path: words.word("a path")?,
        },
        "watch" => ClientRequest::AddWatch {
            path: words.word("a path")?,
            mode: if words.accept("recursive") {
                AddWatchMode::PersistentRecursive
            } else {
                AddWatchMode::Persistent
            },
            watcher: Watcher::Own,
        },
        "getacl" => ClientRequest::GetAcl {
            path: words.word("a path")?,
        },
        "ephemerals" => ClientRequest::GetEphemerals {
            prefix: words.word("a prefix")?,
        },
        "count" => ClientRequest::GetAllChildrenNumber {
            path: words.word("a path")?,
        },
        "whoami" => ClientRequest::WhoAmI,
        "multi" => {
            let mut parts = Vec::new();
            while !words.is_at_end() {
                parts.push(read_part(words)?);
                if !words.accept(";") {
                    break;
                }
            }
            ClientRequest::Multi(parts)
        }
        other => match rare::read(other, words)? {
            Some(request) => request,
            None => return invalid(format_args!("unknown request `{verb}`")),
        },
    };
    Ok(Ask::Request(request))
}

/// A request as a scenario writes it, without its client.
///
/// # Errors
/// If the request has no syntax.
#[expect(clippy::wildcard_enum_match_arm, reason = "the rest is in `rare`")]
pub fn print(ask: &Ask) -> Result<String, String> {
    let request = match ask {
        Ask::Request(request) => request,
        Ask::Close => return Ok("close".to_owned()),
        Ask::Auth(login) => return Ok(format!("auth {}", Quoted(login))),
    };
    let words = match request {
        ClientRequest::Create(create) => print_create(create)?,
        ClientRequest::Delete { path, version } => {
            format!("delete {}{}", print_path(path), print_version(*version))
        }
        ClientRequest::SetData {
            path,
            data,
            version,
        } => {
            let data = print_data(data.as_deref());
            format!("set {} {data}{}", print_path(path), print_version(*version))
        }
        ClientRequest::Exists { path, watch } => {
            format!("exists {}{}", print_path(path), print_watch(*watch)?)
        }
        ClientRequest::GetData { path, watch } => {
            format!("get {}{}", print_path(path), print_watch(*watch)?)
        }
        ClientRequest::GetChildren { path, watch } => {
            format!("ls {}{}", print_path(path), print_watch(*watch)?)
        }
        ClientRequest::Sync { path } => format!("sync {}", print_path(path)),
        ClientRequest::AddWatch {
            path,
            mode,
            watcher: Watcher::Own,
        } => {
            let mode = match mode {
                AddWatchMode::Persistent => "",
                AddWatchMode::PersistentRecursive => " recursive",
            };
            format!("watch {}{mode}", print_path(path))
        }
        ClientRequest::GetAcl { path } => format!("getacl {}", print_path(path)),
        ClientRequest::GetEphemerals { prefix } => format!("ephemerals {}", print_path(prefix)),
        ClientRequest::GetAllChildrenNumber { path } => format!("count {}", print_path(path)),
        ClientRequest::WhoAmI => "whoami".to_owned(),
        ClientRequest::Multi(parts) => {
            let parts: Result<Vec<String>, String> = parts.iter().map(print_part).collect();
            format!("multi {}", parts?.join(" ; "))
        }
        other => {
            let words = rare::print(other);
            return words.ok_or_else(|| "scenarios cannot express one of the requests".to_owned());
        }
    };
    Ok(words)
}

fn read_auth(words: &mut Words) -> Parsed<Ask> {
    match words.next() {
        Some(Word::Quoted(login)) if login.contains(&b':') => Ok(Ask::Auth(login)),
        _ => invalid("expected a quoted login after `auth`, such as \"user:password\""),
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a word that does not fit ends the list"
)]
fn read_create(words: &mut Words) -> Parsed<Create> {
    let path = words.word("a path")?;
    let data = read_data(words)?;
    let mut mode = CreateMode::Persistent;
    let mut reply = CreateReply::Path;
    let mut acl = Vec::new();
    loop {
        mode = match mode {
            _ if words.accept("acl") => {
                acl.extend(rare::read_acl(words)?);
                mode
            }
            _ if words.accept("stat") => {
                reply = CreateReply::PathAndStat;
                mode
            }
            CreateMode::Persistent if words.accept("ephemeral") => CreateMode::Ephemeral,
            CreateMode::Persistent if words.accept("container") => CreateMode::Container,
            CreateMode::Persistent if words.accept("ttl") => {
                CreateMode::Ttl(words.number("milliseconds")?)
            }
            CreateMode::Persistent if words.accept("sequential") => {
                CreateMode::PersistentSequential
            }
            CreateMode::Ephemeral if words.accept("sequential") => CreateMode::EphemeralSequential,
            CreateMode::Ttl(ms) if words.accept("sequential") => CreateMode::TtlSequential(ms),
            _ => break,
        };
    }
    if acl.is_empty() {
        acl = Acl::open().to_vec();
    }
    Ok(Create {
        path,
        data,
        acl,
        mode,
        reply,
    })
}

fn print_create(create: &Create) -> Result<String, String> {
    let acl = if create.acl == [Acl::world(Perms::ALL)] {
        String::new()
    } else {
        let entries = create.acl.chunks(1).map(rare::print_acl);
        let entries = Option::<Vec<_>>::from_iter(entries).filter(|it| !it.is_empty());
        let entries = entries.ok_or("scenarios cannot express one of the ACLs")?;
        format!(" acl {}", entries.join(" acl "))
    };
    let mode = match create.mode {
        CreateMode::Persistent => String::new(),
        CreateMode::PersistentSequential => " sequential".to_owned(),
        CreateMode::Ephemeral => " ephemeral".to_owned(),
        CreateMode::EphemeralSequential => " ephemeral sequential".to_owned(),
        CreateMode::Container => " container".to_owned(),
        CreateMode::Ttl(ms) => format!(" ttl {ms}"),
        CreateMode::TtlSequential(ms) => format!(" ttl {ms} sequential"),
    };
    let reply = match create.reply {
        CreateReply::Path => "",
        CreateReply::PathAndStat => " stat",
    };
    let data = print_data(create.data.as_deref());
    Ok(format!(
        "create {} {data}{mode}{acl}{reply}",
        print_path(&create.path)
    ))
}

fn read_part(words: &mut Words) -> Parsed<MultiOp> {
    let verb = words.word("a part of a multi")?;
    Ok(match verb.as_str() {
        "create" => MultiOp::Create(read_create(words)?),
        "delete" => MultiOp::Delete {
            path: words.word("a path")?,
            version: read_version(words)?,
        },
        "set" => MultiOp::SetData {
            path: words.word("a path")?,
            data: read_data(words)?,
            version: read_version(words)?,
        },
        "check" => MultiOp::Check {
            path: words.word("a path")?,
            version: read_version(words)?,
        },
        _ => return invalid(format_args!("a multi cannot contain `{verb}`")),
    })
}

fn print_part(part: &MultiOp) -> Result<String, String> {
    Ok(match part {
        MultiOp::Create(create) => print_create(create)?,
        MultiOp::Delete { path, version } => {
            format!("delete {}{}", print_path(path), print_version(*version))
        }
        MultiOp::SetData {
            path,
            data,
            version,
        } => {
            let data = print_data(data.as_deref());
            format!("set {} {data}{}", print_path(path), print_version(*version))
        }
        MultiOp::Check { path, version } => {
            format!("check {}{}", print_path(path), print_version(*version))
        }
    })
}

pub(super) fn read_version(words: &mut Words) -> Parsed<Option<i32>> {
    if words.accept("version") {
        words.number("version").map(Some)
    } else {
        Ok(None)
    }
}

pub(super) fn print_version(version: Option<i32>) -> String {
    version.map_or_default(|version| format!(" version {version}"))
}

fn read_watch(words: &mut Words) -> Option<Watcher> {
    words.accept("watching").then_some(Watcher::Own)
}

fn print_watch(watch: Option<Watcher>) -> Result<&'static str, String> {
    match watch {
        None => Ok(""),
        Some(Watcher::Own) => Ok(" watching"),
        Some(Watcher::Session) => Err("scenarios cannot express a session's watch".to_owned()),
    }
}

/// `null`, `"bytes"` or `"bytes" times 9`.
pub(super) fn read_data(words: &mut Words) -> Parsed<Option<Vec<u8>>> {
    match words.next() {
        Some(Word::Plain(word)) if word == "null" => Ok(None),
        Some(Word::Quoted(bytes)) => {
            let times = if words.accept("times") {
                words.number("count")?
            } else {
                1
            };
            if bytes.len().saturating_mul(times) > 1 << 20 {
                return Err(SyntaxError("the data exceeds 1 MiB".to_owned()));
            }
            Ok(Some(bytes.repeat(times)))
        }
        _ => invalid("expected null or quoted data"),
    }
}

/// Data as a scenario writes it.
pub fn print_data(data: Option<&[u8]>) -> String {
    let Some(data) = data else {
        return "null".to_owned();
    };
    let piece = (1..=16).find(|length| {
        data.len() >= REPEATED_BYTES_MIN
            && data.len() % length == 0
            && data.chunks(*length).all(|chunk| chunk == &data[..*length])
    });
    match piece {
        Some(length) => {
            let times = data.len() / length;
            format!("{} times {times}", Quoted(&data[..length]))
        }
        None => Quoted(data).to_string(),
    }
}

/// Quotes a path if it would not parse as one word.
pub(super) fn print_path(path: &str) -> String {
    let is_plain = !path.is_empty()
        && !path.starts_with('#')
        && !path.contains('"')
        && path.chars().all(|letter| !letter.is_whitespace());
    if is_plain {
        path.to_owned()
    } else {
        Quoted(path.as_bytes()).to_string()
    }
}
