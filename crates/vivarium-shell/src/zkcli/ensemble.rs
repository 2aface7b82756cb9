//! The `config` and `reconfig` commands.

use crate::zkcli::answer::{self, Answer};
use crate::zkcli::commands::Call;
use crate::zkcli::failure::Failure;
use crate::zkcli::watches::keep_watch;
use serde_json::json;
use text_file::read_file;
use vivarium_client::{Client, Node};
use zk_types::{Membership, is_wildcard_host};
use zoo_cfg::{parse_properties, syntax_hint};

pub(crate) async fn config(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let Node { data, stat } = if call.has("w") {
        let (node, watch) = client.get_data_and_watch(CONFIG).await?;
        keep_watch(watch);
        node
    } else {
        client.get_data(CONFIG).await?
    };
    let text = String::from_utf8_lossy(&data).into_owned();
    let text = if call.has("c") {
        connect_string(&text)
    } else {
        text
    };
    let answer = Answer::of(text.clone(), json!({ "config": text }));
    Ok(answer.with_stat_if(call.has("s"), &stat))
}

pub(crate) async fn reconfig(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let version = call
        .option("v")
        .map(|text| i64::from_str_radix(text, 16))
        .transpose();
    let refused = |why: &str| Failure::Sentence(format!("{why}; {}", call.spec.misuse()));
    let version = version.map_err(|_| refused("-v must be a hexadecimal number"))?;
    let given = |option: &str| usize::from(call.option(option).is_some());
    if given("file") + given("members") + given("add").max(given("remove")) > 1 {
        return Err(refused(
            "-file and -members exclude each other, -add and -remove",
        ));
    }
    let file = call.option("file").map(members_file).transpose()?;
    let members = file.or_else(|| call.option("members").map(joined));
    let change = (call.option("add"), call.option("remove"));
    let Node { data, stat } = match (members, change) {
        (Some(members), (None, None)) => client.reconfig_members(&members, version).await?,
        (None, (None, None)) | (Some(_), _) => return Err(call.spec.misuse().into()),
        (None, (add, remove)) => client.reconfig(add, remove, version).await?,
    };
    let text = String::from_utf8_lossy(&data).into_owned();
    let out = format!("Committed new configuration:\n{text}");
    let answer = Answer::of(
        out,
        json!({ "config": text, "stat": answer::stat_json(&stat) }),
    );
    Ok(answer.with_stat_if(call.has("s"), &stat))
}

/// The entries of a members file, separated by commas.
fn members_file(path: &str) -> Result<String, Failure> {
    let bytes = read_file(path.as_ref()).map_err(|error| format!("cannot be read: {error}"));
    let members = bytes.and_then(|bytes| members_of(&bytes));
    members.map_err(|why| Failure::Sentence(format!("{path}: {why}")))
}

/// Reads a members file as zkCli does, as Java properties.
fn members_of(bytes: &[u8]) -> Result<String, String> {
    let properties = parse_properties(bytes).map_err(|error| error.to_string())?;
    let entries = properties
        .iter()
        .map(|entry| format!("{}={}", entry.key, entry.value));
    let members = joined(&entries.collect::<Vec<_>>().join("\n"));
    let entries = members
        .split(',')
        .map(|entry| entry.split_once('=').unwrap_or((entry, "")));
    if members.is_empty() {
        return Err("the file lists no servers".to_owned());
    }
    // Validate locally, because the server would only reply with `BadArguments`.
    Membership::of_entries(entries).map_err(|error| {
        let cause = properties.iter().find_map(|entry| {
            let hint = syntax_hint(entry.value.trim())?;
            Some(format!("line {}: {}: {hint}", entry.line, entry.key))
        });
        cause.unwrap_or_else(|| error.to_string())
    })?;
    Ok(members)
}

/// The servers of a configuration, separated by commas.
fn joined(text: &str) -> String {
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let servers = lines.flat_map(|line| line.split(',')).map(str::trim);
    let servers = servers.filter(|server| !server.is_empty());
    servers.collect::<Vec<_>>().join(",")
}

/// The client addresses of a configuration. A wildcard host is replaced with the server's quorum
/// host.
fn connect_string(config: &str) -> String {
    let client = |line: &str| {
        let (_, addresses) = line.strip_prefix("server.")?.split_once('=')?;
        let (peer, client) = addresses.split_once(';')?;
        let client = client
            .split(';')
            .next()
            .filter(|client| !client.is_empty())?;
        let port = client.rsplit(':').next()?;
        match client.rsplit_once(':') {
            Some((host, _)) if !is_wildcard_host(host) => Some(client.to_owned()),
            Some(_) | None => {
                let (host, _) = peer.split_at(
                    peer.rfind(']')
                        .map_or_else(|| peer.find(':').unwrap_or(peer.len()), |end| end + 1),
                );
                Some(format!("{host}:{port}"))
            }
        }
    };
    config
        .lines()
        .filter_map(client)
        .collect::<Vec<_>>()
        .join(",")
}

const CONFIG: &str = "/zookeeper/config";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connect_string_has_addresses_that_clients_can_reach() {
        let config = "server.1=a:1:2:participant;0.0.0.0:2181\n\
            server.2=b:1:2:participant;c:2182\nserver.3=d:1:2:participant\n\
            server.4=[::1]:1:2:participant;2184\nversion=0";
        assert_eq!(connect_string(config), "a:2181,c:2182,[::1]:2184");
    }

    #[test]
    fn a_members_file_is_a_properties_file() {
        let file = "\u{feff}# east, west\r\n! old, gone\r\nserver.1 = a\\:1\\:2;3 \r\nserver.2=b:1:2;3,\r\n";
        let members = members_of(file.as_bytes());
        assert_eq!(members.as_deref(), Ok("server.1=a:1:2;3,server.2=b:1:2;3"));
        assert!(
            members_of(b"server.1=a")
                .unwrap_err()
                .starts_with("server.1: ")
        );
        assert!(members_of(b"# none").unwrap_err().contains("no servers"));
    }

    #[test]
    fn members_may_be_lines_or_a_list() {
        assert_eq!(
            joined("# all\nserver.1=a\n\nserver.2=b,server.3=c\n"),
            "server.1=a,server.2=b,server.3=c"
        );
    }
}
