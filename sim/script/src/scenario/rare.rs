//! The syntax of the less common client requests in scenario files. `requests.rs` has the common
//! ones.

use crate::scenario::requests::{print_path, print_version, read_version};
use crate::words::{Parsed, Quoted, Words, invalid};
use client_core::{ClientRequest, MultiReadOp, PageEnd};
use zk_proto::WatcherType;
use zk_types::{Acl, Perms};

const KINDS: [(&str, WatcherType); 5] = [
    ("children", WatcherType::Children),
    ("data", WatcherType::Data),
    ("any", WatcherType::Any),
    ("persistent", WatcherType::Persistent),
    ("recursive", WatcherType::PersistentRecursive),
];

const PERMS: [(char, Perms); 5] = [
    ('c', Perms::CREATE),
    ('d', Perms::DELETE),
    ('r', Perms::READ),
    ('w', Perms::WRITE),
    ('a', Perms::ADMIN),
];

/// Reads a request; `None` for an unknown verb.
pub(super) fn read(verb: &str, words: &mut Words) -> Parsed<Option<ClientRequest>> {
    Ok(Some(match verb {
        "watches" => ClientRequest::CheckWatches {
            path: words.word("a path")?,
            kind: read_kind(words)?,
        },
        "unwatch" => ClientRequest::RemoveWatches {
            path: words.word("a path")?,
            kind: read_kind(words)?,
        },
        "setacl" => ClientRequest::SetAcl {
            path: words.word("a path")?,
            acl: read_acl(words)?,
            version: read_version(words)?,
        },
        "page" => ClientRequest::GetChildrenPage {
            path: words.word("a path")?,
            names_max: words.number("names")?,
            after: read_page_end(words)?,
        },
        "reads" => {
            let mut parts = Vec::new();
            while !words.is_at_end() {
                parts.push(read_part(words)?);
                if !words.accept(";") {
                    break;
                }
            }
            ClientRequest::MultiRead(parts)
        }
        _ => return Ok(None),
    }))
}

/// Prints a request in the syntax of [`read`]. Returns `None` for requests that this module does
/// not handle.
#[expect(clippy::wildcard_enum_match_arm, reason = "the rest is in `requests`")]
pub(super) fn print(request: &ClientRequest) -> Option<String> {
    Some(match request {
        ClientRequest::CheckWatches { path, kind } => {
            format!("watches {} {}", print_path(path), print_kind(*kind)?)
        }
        ClientRequest::RemoveWatches { path, kind } => {
            format!("unwatch {} {}", print_path(path), print_kind(*kind)?)
        }
        ClientRequest::SetAcl { path, acl, version } => {
            let perms = print_acl(acl)?;
            format!(
                "setacl {} {perms}{}",
                print_path(path),
                print_version(*version)
            )
        }
        ClientRequest::GetChildrenPage {
            path,
            names_max,
            after,
        } => {
            let after = after.as_ref().map_or_default(|end| {
                format!(" after {} at {}", Quoted(end.name.as_bytes()), end.zxid)
            });
            format!("page {} {names_max}{after}", print_path(path))
        }
        ClientRequest::MultiRead(parts) => {
            let parts: Vec<String> = parts.iter().map(print_part).collect();
            format!("reads {}", parts.join(" ; "))
        }
        _ => return None,
    })
}

fn read_kind(words: &mut Words) -> Parsed<WatcherType> {
    let name = words.word("a kind of watch")?;
    match KINDS.into_iter().find(|(word, _)| *word == name) {
        Some((_, kind)) => Ok(kind),
        None => invalid(format_args!("unknown watch type `{name}`")),
    }
}

fn print_kind(kind: WatcherType) -> Option<&'static str> {
    let known = KINDS.into_iter().find(|(_, known)| *known == kind)?;
    Some(known.0)
}

/// An entry that grants rights to the identities of the client that sends it.
pub fn creator(perms: Perms) -> Acl {
    Acl {
        perms,
        scheme: "auth".to_owned(),
        id: String::new(),
    }
}

/// Parses the permission letters of an ACL, which is for `world:anyone` unless `creator` follows.
pub(super) fn read_acl(words: &mut Words) -> Parsed<Vec<Acl>> {
    let mut perms = Perms(0);
    for letter in words.word("a list of permissions")?.chars() {
        match PERMS.into_iter().find(|(known, _)| *known == letter) {
            Some((_, right)) => perms = perms | right,
            None => return invalid(format_args!("`{letter}` is not a permission")),
        }
    }
    Ok(vec![match words.accept("creator") {
        true => creator(perms),
        false => Acl::world(perms),
    }])
}

pub(super) fn print_acl(acl: &[Acl]) -> Option<String> {
    let letters = |all: Perms| -> String {
        let granted = PERMS
            .into_iter()
            .filter(|(_, right)| all.intersects(*right));
        granted.map(|(letter, _)| letter).collect()
    };
    let [entry] = acl else {
        return None;
    };
    if *entry == creator(entry.perms) {
        return Some(letters(entry.perms) + " creator");
    }
    (*entry == Acl::world(entry.perms)).then(|| letters(entry.perms))
}

fn read_page_end(words: &mut Words) -> Parsed<Option<PageEnd>> {
    if !words.accept("after") {
        return Ok(None);
    }
    let name = words.word("a name")?;
    words.expect("at")?;
    let zxid = words.number("a zxid")?;
    Ok(Some(PageEnd { zxid, name }))
}

fn read_part(words: &mut Words) -> Parsed<MultiReadOp> {
    let verb = words.word("a part of reads")?;
    let path = words.word("a path")?;
    match verb.as_str() {
        "get" => Ok(MultiReadOp::GetData { path }),
        "ls" => Ok(MultiReadOp::GetChildren { path }),
        _ => invalid(format_args!("a multi-read cannot contain `{verb}`")),
    }
}

fn print_part(part: &MultiReadOp) -> String {
    match part {
        MultiReadOp::GetData { path } => format!("get {}", print_path(path)),
        MultiReadOp::GetChildren { path } => format!("ls {}", print_path(path)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_requests_are_read_as_they_are_printed() {
        let path = || "/a b".to_owned();
        let kinds = KINDS.into_iter().flat_map(|(_, kind)| {
            let check = ClientRequest::CheckWatches { path: path(), kind };
            [check, ClientRequest::RemoveWatches { path: path(), kind }]
        });
        let others = [
            ClientRequest::SetAcl {
                path: path(),
                acl: vec![Acl::world(Perms::READ | Perms::ADMIN)],
                version: Some(3),
            },
            ClientRequest::SetAcl {
                path: path(),
                acl: vec![creator(Perms::ALL)],
                version: Some(0),
            },
            ClientRequest::GetChildrenPage {
                path: path(),
                names_max: 7,
                after: Some(PageEnd {
                    zxid: -9,
                    name: "x y".to_owned(),
                }),
            },
            ClientRequest::MultiRead(vec![
                MultiReadOp::GetData { path: path() },
                MultiReadOp::GetChildren { path: path() },
            ]),
        ];
        for request in kinds.chain(others) {
            let line = print(&request).expect("it has words");
            let read = Words::of(&line).and_then(|mut words| {
                let verb = words.word("a verb")?;
                read(&verb, &mut words)
            });
            assert_eq!(read.ok().flatten(), Some(request), "{line}");
        }
    }
}
