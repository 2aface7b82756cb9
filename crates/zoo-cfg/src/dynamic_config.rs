//! Writes the membership beside `zoo.cfg`, as Apache does: `zoo.cfg.dynamic.VERSION` has the
//! `server.N` lines, and `zoo.cfg` refers to it. The log is authoritative; the files are for
//! scripts, and for a server whose disk is replaced.
//!
//! Source: `operations.md` §4.3; Apache `QuorumPeerConfig.java`, `editStaticConfig`.

use crate::files::read_file;
use crate::listen_host::{is_empty_host, with_client_hosts};
use crate::{Property, decode, parse_properties};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use zk_types::{ClientAddress, Member, Membership, ServerId, is_wildcard_host};

pub use shell_core::durable::{replace, sync_directory_of};

/// The key under which a non-member keeps its own `server.N` line in `zoo.cfg`. The line cannot go
/// in the dynamic file, because scripts treat every server in that file as a member.
pub(crate) const NON_MEMBER_KEY: &str = "vivarium.nonMember.";

/// Writes the dynamic file for these members, and then points the config file `file` to it.
pub fn write_members(
    file: &Path,
    me: ServerId,
    members: &Membership,
    is_member: bool,
) -> io::Result<()> {
    let dynamic = with_suffix(file, &format!(".dynamic.{:x}", members.version()));
    let dynamic = std::path::absolute(dynamic)?;
    let before = read_file(file)?;
    let properties = parse_properties(&before).map_err(io::Error::other)?;
    // The file may have passwords.
    let permissions = fs::metadata(file)?.permissions();
    let mut former = former_line(&properties, me);
    let left_out = (!is_member).then_some(me);
    replace(&dynamic, lines(members, left_out).as_bytes(), &permissions)?;
    if !properties
        .iter()
        .any(|property| property.key == "dynamicConfigFile")
    {
        replace(&with_suffix(file, ".bak"), &before, &permissions)?;
    }
    let own = members.get(me);
    let unlisted =
        (former.as_mut()).and_then(|former| take_unlisted_tls_port(former, own, &properties));
    let must_move = |property: &&Property| must_move(property, [own, former.as_ref()]);
    let moved: Vec<usize> = properties
        .iter()
        .filter(must_move)
        .map(|one| one.line)
        .collect();
    // Convert UTF-16 first, because the appended lines are UTF-8.
    let text = decode(&before).map_or(before, String::into_bytes);
    let mut after = without_properties(&text, &moved);
    if after.last().is_some_and(|byte| *byte != b'\n') {
        after.push(b'\n');
    }
    if let Some(address) = unlisted {
        let has = |key| (properties.iter()).any(|it| it.key == key && !is_empty_host(&it.value));
        if !has("secureClientPort") {
            writeln!(after, "secureClientPort={}", address.port)?;
        }
        if !has("secureClientPortAddress") && !is_wildcard_host(&address.host) {
            writeln!(after, "secureClientPortAddress={}", address.host)?;
        }
    }
    if let Some(own) = own.filter(|_| !is_member) {
        writeln!(after, "{NON_MEMBER_KEY}{me}={own}")?;
    }
    writeln!(after, "dynamicConfigFile={}", dynamic.display())?;
    replace(file, &after, &permissions)
}

fn with_suffix(file: &Path, suffix: &str) -> PathBuf {
    let mut name = file.to_path_buf().into_os_string();
    name.push(suffix);
    PathBuf::from(name)
}

/// The server's line in the config file with these properties, or in its dynamic file.
fn former_line(properties: &[Property], me: ServerId) -> Option<Member> {
    let value = |properties: &[Property], key: &str| {
        let found = properties.iter().rfind(|property| property.key == key);
        found.map(|property| property.value.trim().to_owned())
    };
    let key = format!("server.{me}");
    let line = match value(properties, "dynamicConfigFile") {
        Some(file) => value(
            &parse_properties(&read_file(Path::new(&file)).ok()?).ok()?,
            &key,
        ),
        None => value(properties, &key),
    };
    let line = line.or_else(|| value(properties, &format!("{NON_MEMBER_KEY}{me}")))?;
    Member::parse(with_client_hosts(&line).trim_end_matches([';', ' '])).ok()
}

/// Takes the TLS port out of the former line if it stays in use, but the new line `own` does not
/// mark it as TLS. `secureClientPort` must then name it, or the next start would accept plaintext
/// there.
fn take_unlisted_tls_port(
    former: &mut Member,
    own: Option<&Member>,
    properties: &[Property],
) -> Option<ClientAddress> {
    let client = own.and_then(|own| own.client.as_ref());
    let is_listed = own.is_some_and(|own| own.secure_client.is_some());
    let key = properties.iter().rfind(|it| it.key == "secureClientPort");
    let named = key.and_then(|it| it.value.trim().parse().ok());
    let tls = former.secure_client.take_if(|tls| {
        !is_listed && client.is_none_or(|it| it.port == tls.port || Some(it.port) == named)
    })?;
    let bound = client.filter(|it| !is_wildcard_host(&it.host));
    Some(bound.cloned().unwrap_or(tls))
}

/// Whether a property must leave the main file: it describes the membership, or may contradict the
/// server's own line. `own` has the new line and the former one, because a `clientPort` that stayed
/// behind would reopen a removed port at the next start.
fn must_move(property: &Property, own: [Option<&Member>; 2]) -> bool {
    let key = property.key.as_str();
    // An empty address keeps the line's port on loopback.
    if key.ends_with("PortAddress") && is_empty_host(&property.value) {
        return false;
    }
    let has_client_port = own.iter().flatten().any(|own| own.client.is_some());
    let has_secure_port = own.iter().flatten().any(|own| own.secure_client.is_some());
    let of_members = ["server.", "group.", "weight.", NON_MEMBER_KEY];
    of_members.iter().any(|prefix| key.starts_with(prefix))
        || ["dynamicConfigFile", "peerType"].contains(&key)
        || has_client_port && ["clientPort", "clientPortAddress"].contains(&key)
        || has_secure_port && ["secureClientPort", "secureClientPortAddress"].contains(&key)
}

/// Removes the properties that start at the line numbers in `moved` (from 1), including their
/// continuation lines.
fn without_properties(file: &[u8], moved: &[usize]) -> Vec<u8> {
    let mut kept = Vec::new();
    let mut is_moved = false;
    let mut continues = false;
    for (line, bytes) in (1..).zip(file.split_inclusive(|byte| *byte == b'\n')) {
        is_moved = moved.contains(&line) || continues && is_moved;
        if !is_moved {
            kept.extend_from_slice(bytes);
        }
        let text = bytes.trim_ascii_end();
        let slashes = text.iter().rev().take_while(|byte| **byte == b'\\');
        continues = slashes.count() % 2 == 1;
    }
    kept
}

/// The members without their version, and without one server, sorted as text.
fn lines(members: &Membership, left_out: Option<ServerId>) -> String {
    let text = match left_out {
        Some(server) => members.clone().without_member(server).to_string(),
        None => members.to_string(),
    };
    let mut lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.starts_with("version="))
        .collect();
    lines.sort_unstable();
    lines.join("\n")
}
