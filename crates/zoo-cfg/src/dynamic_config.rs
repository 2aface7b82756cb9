//! Writes the membership beside `zoo.cfg`, as Apache does: `zoo.cfg.dynamic.VERSION` has the
//! `server.N` lines, and `zoo.cfg` refers to it. The log is authoritative; the files are for
//! scripts, and for a server whose disk is replaced.
//!
//! Source: `operations.md` §4.3; Apache `QuorumPeerConfig.java`, `editStaticConfig`.

use crate::listen_host::{is_empty_host, is_loopback, with_client_hosts};
use crate::properties::{edit, escape};
use crate::{Property, parse_properties};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use text_file::{read_file, trim};
use zk_types::{ClientAddress, Member, Membership, ServerId, is_wildcard_host};

pub use shell_core::durable::{is_special, replace, sync_directory_of};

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
    let name = dynamic.to_str();
    let name = name.ok_or_else(|| io::Error::other("the name of its directory is not UTF-8"))?;
    let before = read_file(file)?;
    let properties = trimmed_properties(&before)?;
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
    let loopback = |key, of: fn(&Member) -> &Option<ClientAddress>| {
        loopback_host(
            key,
            former.as_ref().and_then(|it| of(it).as_ref()),
            &properties,
        )
    };
    let plain_loopback = loopback("clientPortAddress", |it| &it.client);
    let secure_loopback = loopback("secureClientPortAddress", |it| &it.secure_client);
    let unlisted =
        (former.as_mut()).and_then(|former| take_unlisted_tls_port(former, own, &properties));
    let must_move = |property: &&Property| must_move(property, [own, former.as_ref()]);
    let moved: Vec<usize> = properties
        .iter()
        .filter(must_move)
        .map(|one| one.line)
        .collect();
    let has = |key| (properties.iter()).any(|it| it.key == key && !is_empty_host(&it.value));
    let mut added = Vec::new();
    // A line without a host would open the port to other machines at the next start.
    let lacks_host =
        |address: Option<&ClientAddress>| address.is_some_and(|it| is_wildcard_host(&it.host));
    if let Some(host) =
        secure_loopback.filter(|_| lacks_host(own.and_then(|it| it.secure_client.as_ref())))
    {
        added.push(format!("secureClientPortAddress={host}"));
    }
    if let Some(host) = plain_loopback
        .as_ref()
        .filter(|_| lacks_host(own.and_then(|it| it.client.as_ref())))
    {
        added.push(format!("clientPortAddress={host}"));
    }
    if let Some(address) = unlisted {
        if !has("secureClientPort") {
            added.push(format!("secureClientPort={}", address.port));
        }
        if !has("secureClientPortAddress") && !is_wildcard_host(&address.host) {
            added.push(format!("secureClientPortAddress={}", address.host));
        }
    } else if let Some(address) = former.and_then(|former| former.client)
        && own.is_some_and(|own| own.client.is_none() && own.secure_client.is_none())
        && !(properties.iter())
            .any(|it| it.key == "secureClientPort" && !["", "0"].contains(&&*it.value))
    {
        // The new line has dropped the server's only client port, without which it cannot start.
        added.push(format!("clientPort={}", address.port));
        let host = plain_loopback.unwrap_or(address.host);
        if !is_wildcard_host(&host) {
            added.push(format!("clientPortAddress={host}"));
        }
    }
    if let Some(own) = own.filter(|_| !is_member) {
        added.push(format!("{NON_MEMBER_KEY}{me}={own}"));
    }
    added.push(format!("dynamicConfigFile={name}"));
    replace(file, &edit(&before, &moved, &added), &permissions)
}

/// The loopback address to which the former line, or else `key`, binds a port. `None` also if the
/// key is empty, because that one stays in the file.
fn loopback_host(
    key: &str,
    listed: Option<&ClientAddress>,
    properties: &[Property],
) -> Option<String> {
    let named = properties
        .iter()
        .rfind(|it| it.key == key)
        .map(|it| &it.value);
    let listed = listed.map(|it| &it.host).filter(|it| !is_wildcard_host(it));
    let host = listed.or(named).filter(|it| is_loopback(it));
    host.filter(|_| !named.is_some_and(|it| is_empty_host(it)))
        .cloned()
}

/// The keys and values as a start reads them.
fn trimmed_properties(file: &[u8]) -> io::Result<Vec<Property>> {
    let mut properties = parse_properties(file).map_err(io::Error::other)?;
    for Property { key, value, .. } in &mut properties {
        (*key, *value) = (trim(key).to_owned(), trim(value).to_owned());
    }
    Ok(properties)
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
        found.map(|property| property.value.clone())
    };
    let key = format!("server.{me}");
    let line = match value(properties, "dynamicConfigFile") {
        Some(file) => value(
            &trimmed_properties(&read_file(Path::new(&file)).ok()?).ok()?,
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
    let named = key.and_then(|it| it.value.parse().ok());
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

/// The members without their version, and without one server, sorted as text.
fn lines(members: &Membership, left_out: Option<ServerId>) -> String {
    let text = match left_out {
        Some(server) => members.clone().without_member(server).to_string(),
        None => members.to_string(),
    };
    let mut lines: Vec<String> = text
        .lines()
        .filter(|line| !line.starts_with("version="))
        .map(|line| escape(line, true))
        .collect();
    lines.sort_unstable();
    lines.join("\n")
}

#[cfg(test)]
mod tests;
