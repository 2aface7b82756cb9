//! Parses and validates the ensemble's membership (`server.N`, `group.N`, `weight.N`) and this
//! server's `myid`.

use super::keys::find_key;
use super::listen_host::with_client_hosts;
use super::properties::{Property, parse_properties};
use super::settings::{ConfigError, Place, Settings, Warning};
use super::text::{excerpt, hint, syntax_hint, visible};
use super::values::{ReadFile, config_error};
use replica::{PeerRole, ServerLine, ServerLineError};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use text_file::{check_line, decode, trim};
use zab_core::ServerSet;
use zk_types::{Member, Membership, ServerId};

/// What Apache ignores at the end of a `server.N` line.
const TRAILING: [char; 2] = [';', ' '];

/// A `server.N` line.
#[derive(Clone)]
pub(super) struct ServerEntry {
    /// The server with its first address only, and without its TLS port.
    pub(super) line: ServerLine,
    /// The server with all its addresses.
    pub(super) member: Member,
    /// Whether a client host was left empty.
    pub(super) has_empty_host: bool,
}

impl ServerEntry {
    fn parse(number: &str, text: &str) -> Result<ServerEntry, ServerLineError> {
        let filled = with_client_hosts(text);
        let member = Member::parse(filled.trim_end_matches(TRAILING))?;
        // Sort the addresses, as the canonical form does, so that all servers agree on which is
        // first.
        let mut first = member.clone();
        first.addresses.sort();
        first.addresses.truncate(1);
        first.secure_client = None;
        let line = ServerLine::parse(number, &first.to_string())?;
        Ok(ServerEntry {
            line,
            member,
            has_empty_host: filled != text,
        })
    }
}

/// The `server.N` lines of the configuration file, or of its `dynamicConfigFile`.
pub(super) fn server_lines(
    settings: &Settings,
    read: ReadFile<'_>,
) -> Result<Vec<ServerEntry>, ConfigError> {
    let parse = |(number, value, place): (&str, &str, Place)| {
        ServerEntry::parse(number, value).map_err(|error| ConfigError::BadValue {
            place,
            key: format!("server.{number}"),
            value: visible(value),
            expected: match syntax_hint(value) {
                None => format!("a server address: {error}"),
                Some(hint) => format!("a server address; {hint}"),
            },
        })
    };
    let listed = settings
        .with_prefix("server.")
        .filter(|(number, _, _)| names_a_member(number))
        .map(parse)
        .collect::<Result<Vec<_>, _>>()?;
    let Some((file, place)) = settings.get("dynamicConfigFile") else {
        return Ok(listed);
    };
    for prefix in ["server.", "group.", "weight."] {
        if let Some((number, _, line)) = settings.with_prefix(prefix).next() {
            return Err(config_error(format!(
                "{line}: {prefix}{number} is not allowed in this file because {place} sets \
                 dynamicConfigFile; move it to that file"
            )));
        }
    }
    let bytes = read(Path::new(file)).map_err(|error| {
        config_error(format!(
            "{place}: the dynamicConfigFile {} cannot be read: {error}{}",
            visible(file),
            hint(file)
        ))
    })?;
    let properties =
        parse_properties(&bytes).map_err(|error| config_error(format!("{file}: {error}")))?;
    let mut latest = BTreeMap::new();
    for Property { line, key, value } in properties {
        let key = trim(&key);
        if key.starts_with("group.") || key.starts_with("weight.") || key == "version" {
            continue;
        }
        let Some(number) = key.strip_prefix("server.") else {
            return Err(config_error(format!(
                "{file} line {line}: `{}` is not allowed in a dynamic config file, which may contain only \
                 server.N, group.N and weight.N",
                excerpt(key)
            )));
        };
        latest.insert(number.to_owned(), (trim(&value).to_owned(), line));
    }
    if latest.is_empty() {
        return Err(config_error(format!(
            "the dynamicConfigFile {} lists no servers; copy the file from another server, or add the server.N lines",
            visible(file)
        )));
    }
    let parse = |(number, (value, line)): (String, (String, usize))| {
        ServerEntry::parse(&number, &value).map_err(|error| {
            config_error(format!(
                "{file} line {line}: server.{number}: {error}{}",
                hint(&value)
            ))
        })
    };
    let mut listed = latest
        .into_iter()
        .map(parse)
        .collect::<Result<Vec<_>, _>>()?;
    for own in non_members(settings)? {
        if listed.iter().all(|other| other.line.id != own.line.id) {
            listed.push(own);
        }
    }
    Ok(listed)
}

/// Whether `server.SUFFIX` lists a member. `server.principal` is a setting of clients.
fn names_a_member(suffix: &str) -> bool {
    find_key(&format!("server.{suffix}")).is_some_and(|group| group.names == ["server.*"])
}

/// Parses `vivarium.nonMember.N`, where a server keeps its own line while the dynamic config file
/// omits it.
fn non_members(settings: &Settings) -> Result<Vec<ServerEntry>, ConfigError> {
    let parse = |(number, value, place): (&str, &str, Place)| {
        ServerEntry::parse(number, value).map_err(|error| {
            config_error(format!(
                "{place}: vivarium.nonMember.{number}: {error}{}",
                hint(value)
            ))
        })
    };
    let lines = settings.with_prefix("vivarium.nonMember.");
    let has_file = settings.get("dynamicConfigFile").is_some();
    lines.filter(|_| has_file).map(parse).collect()
}

/// Returns the full membership. It is empty in the simple case that `ServerConfig` already covers:
/// all servers vote and have one address, and there are no groups and no version.
pub(crate) fn listed_members(
    settings: &Settings,
    read: ReadFile<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<Membership, ConfigError> {
    let mut entries = Vec::new();
    if let Some((file, _)) = settings.get("dynamicConfigFile") {
        let bytes =
            read(Path::new(file)).map_err(|error| config_error(format!("{file}: {error}")))?;
        let properties =
            parse_properties(&bytes).map_err(|error| config_error(format!("{file}: {error}")))?;
        entries.extend(properties.into_iter().map(|line| (line.key, line.value)));
        if let Some(version) = version_of(file) {
            entries.push(("version".to_owned(), version.to_owned()));
        }
    } else {
        for prefix in ["server.", "group.", "weight."] {
            let listed = settings.with_prefix(prefix);
            let listed =
                listed.filter(|(number, _, _)| prefix != "server." || names_a_member(number));
            let entry = |(number, value, _): (&str, &str, Place)| {
                (format!("{prefix}{number}"), value.to_owned())
            };
            entries.extend(listed.map(entry));
        }
    }
    let has = |prefix| entries.iter().any(|(key, _)| trim(key).starts_with(prefix));
    let has_groups = has("group.");
    if !has_groups && has("weight.") {
        warnings.push(Warning::actionable(
            "weight.N has no effect without group.N lines: every server has one vote",
        ));
        entries.retain(|(key, _)| !trim(key).starts_with("weight."));
    }
    for (_, value) in &mut entries {
        *value = with_client_hosts(value)
            .trim_end_matches(TRAILING)
            .to_owned();
    }
    let entries = entries.iter().map(|(key, value)| (&**key, &**value));
    let mut members =
        Membership::of_entries(entries).map_err(|error| config_error(error.to_string()))?;
    for ServerEntry { line, member, .. } in non_members(settings)? {
        if members.get(line.id).is_none() {
            let own = Membership::parse(&format!("server.{}={member}", line.id));
            members = members.for_file_of(line.id, &own.expect("a member's text is valid"));
        }
    }
    let all_vote = members.voters().count() == members.len();
    let is_simple = members
        .iter()
        .all(|(_, member)| member.addresses.len() == 1);
    if all_vote && is_simple && !has_groups && members.version() == 0 {
        return Ok(Membership::default());
    }
    Ok(members)
}

/// The version in the name of a dynamic configuration, such as `zoo.cfg.dynamic.100000003`.
fn version_of(file: &str) -> Option<&str> {
    let (_, version) = file.rsplit_once('.')?;
    u64::from_str_radix(version, 16).ok().map(|_| version)
}

/// Validates the server list. Returns an empty list if the server runs standalone, as a single
/// server does unless reconfiguration lets the ensemble grow.
pub(super) fn ensemble_or_none(
    mut listed: Vec<ServerLine>,
    standalone: Option<bool>,
    reconfig_enabled: bool,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<ServerLine>, ConfigError> {
    listed.sort_by_key(|line| line.id);
    for (index, line) in listed.iter().enumerate() {
        for other in &listed[..index] {
            let (one, two) = (other.id, line.id);
            if one == two {
                return Err(config_error(format!(
                    "server {one} is listed twice; remove one of the lines"
                )));
            }
            if other.host == line.host && ports(other).iter().any(|port| ports(line).contains(port))
            {
                warnings.push(Warning::actionable(format!(
                    "server.{one} and server.{two} have the same address and port, so only one of them can \
                     run; give each its own"
                )));
            }
        }
    }
    if listed.is_empty() {
        return Ok(listed);
    }
    let votes = |line: &&ServerLine| line.role == PeerRole::Participant;
    let voters = listed.iter().filter(votes).count();
    let observers = listed.len() - voters;
    match voters {
        0 => Err(config_error(
            "all servers are observers; at least one must be a participant",
        )),
        1 if observers == 0 && !(standalone == Some(false) && reconfig_enabled) => {
            warnings.push(if standalone == Some(false) {
                Warning::actionable(
                    "running standalone despite standaloneEnabled=false, because only one server is listed; \
                     set reconfigEnabled=true to let others join",
                )
            } else {
                Warning::note("running standalone because only one server is listed")
            });
            Ok(Vec::new())
        }
        count => {
            let large = listed.iter().filter(votes);
            let large = large.filter(|line| line.id.0 > 255).count();
            if large > ServerSet::LARGE_IDS_MAX {
                return Err(config_error(format!(
                    "{large} participants have IDs above 255, but at most {} may; give the others lower IDs",
                    ServerSet::LARGE_IDS_MAX
                )));
            }
            if count % 2 == 0 {
                let voters = if observers > 0 { "voters" } else { "servers" };
                warnings.push(Warning::note(format!(
                    "{count} {voters} tolerate no more failures than {} would",
                    count - 1
                )));
            }
            Ok(listed)
        }
    }
}

fn ports(line: &ServerLine) -> [u16; 2] {
    [line.quorum_port, line.election_port]
}

pub(super) fn my_id(
    data_dir: &Path,
    servers: &[ServerLine],
    read: ReadFile<'_>,
) -> Result<ServerId, ConfigError> {
    let file = data_dir.join("myid");
    let ids: Vec<String> = servers.iter().map(|line| line.id.to_string()).collect();
    let ids = ids.join(", ");
    let name = file.display();
    let bytes = read(&file).map_err(|error| {
        if error.kind() == io::ErrorKind::NotFound {
            config_error(format!(
                "{name} is missing; create it with this server's ID (one of {ids})"
            ))
        } else {
            config_error(format!("{name} cannot be read: {error}"))
        }
    })?;
    let text = decode(&bytes);
    let line = text.lines().next().unwrap_or("");
    check_line(1, line).map_err(|error| config_error(format!("{name} {error}")))?;
    let text = trim(line);
    let id = text.parse::<u64>().map_err(|_| {
        config_error(format!(
            "{name} contains `{}` on its first line; write this server's ID there (one of {ids})",
            excerpt(text)
        ))
    })?;
    if servers.iter().all(|line| line.id.0 != id) {
        return Err(config_error(format!(
            "{name} contains {id}, but the listed servers are {ids}; correct the file, or add a server.{id} line"
        )));
    }
    Ok(ServerId(id))
}
