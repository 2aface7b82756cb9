//! The output of `vivarium migrate status`. The old servers are the Apache ensemble, and the new
//! ones run Vivarium.

use super::{ask, concurrently};
use crate::cli::MigrateArguments;
use ops_core::finish::{HOW_TO_COMPARE, NewServer, OldServer, Setting, Settings, Stage};
use serde_json::{Value, json};
use server_metrics::status::aligned;
use vivarium_shell::Transport;
use vivarium_shell::four_letter::servers;

/// Each server's address, and its state or the reason why it has none.
type States<T> = Vec<(String, Result<T, String>)>;

fn query(
    arguments: &MigrateArguments,
    transport: &Transport,
) -> (States<NewServer>, States<OldServer>) {
    let new = concurrently(servers(&arguments.server), |server| {
        let new = ask(transport, &server, "srvr").and_then(|srvr| NewServer::parse(&srvr));
        (server, new)
    });
    let old = servers(arguments.old.as_deref().unwrap_or_default());
    let old = concurrently(old, |server| {
        let old = ask(transport, &server, "srvr").and_then(|srvr| {
            OldServer::parse(&srvr, ask(transport, &server, "cons").ok().as_deref())
        });
        (server, old)
    });
    (new, old)
}

pub(super) fn table(arguments: &MigrateArguments, transport: &Transport) -> String {
    let (new, old) = query(arguments, transport);
    let mut text = new_table(&new);
    if arguments.old.is_some() {
        text += &format!("\n{}", old_table(old));
    }
    text + &notes(&new)
}

fn new_table(new: &States<NewServer>) -> String {
    let mut rows = vec![["NEW SERVER", "STAGE"].map(str::to_owned).to_vec()];
    for (server, new) in new {
        let stage = match new {
            Ok(new) => describe(new.stage),
            Err(why) => format!("does not serve: {why}"),
        };
        rows.push(vec![server.clone(), stage]);
    }
    aligned(&rows).join("\n") + "\n"
}

fn old_table(old: States<OldServer>) -> String {
    let mut rows = vec![
        ["OLD SERVER", "ZXID", "CLIENTS"]
            .map(str::to_owned)
            .to_vec(),
    ];
    for (server, old) in old {
        rows.push(match old {
            Ok(old) => {
                let clients = format!("{} {}", old.clients, old.addresses.join(" "));
                vec![server, format!("{:#x}", old.zxid), clients]
            }
            Err(why) => vec![server, format!("not available: {why}")],
        });
    }
    aligned(&rows).join("\n") + "\n"
}

/// What follows from the new servers' states, in a paragraph each.
fn notes(new: &States<NewServer>) -> String {
    let (mut text, mut named) = (String::new(), Settings::default());
    for (server, new) in new {
        if let Some(unreached) = new.as_ref().ok().and_then(|new| new.unreached) {
            text += &format!("\nWARNING: `finish` will refuse, because {server} {unreached}.\n");
        }
        for setting in new.iter().flat_map(|new| new.lacks.iter()) {
            if named.insert(setting) {
                text += &format!(
                    "\nWARNING: {server} lacks a setting: {setting} on every new server, and restart them one at a \
                     time.\n"
                );
            }
        }
    }
    let stages = || new.iter().flat_map(|(_, new)| new).map(|new| new.stage);
    if stages().any(|stage| stage == Stage::Disconnected) {
        text += "\nIf a server keeps looking for the old leader, read its log and that leader's. Check migrate.from, \
                 the firewall, sslQuorum and the certificates, and that quorum.auth.serverRequireSasl is off on the \
                 old servers.\n";
    }
    if stages().any(|stage| stage == Stage::Unknown)
        && !stages().any(|stage| matches!(stage, Stage::Bootstrapping | Stage::Migrated { .. }))
    {
        text += &format!(
            "\nThis command cannot tell whether the data was migrated. {HOW_TO_COMPARE}.\n"
        );
    }
    text
}

pub(super) fn json(arguments: &MigrateArguments, transport: &Transport) -> Value {
    let (new, old) = query(arguments, transport);
    let new = new.into_iter().map(|(server, new)| match new {
        Ok(new) => {
            let mut row = stage_json(&server, new.stage);
            if new.lacks != Settings::default() {
                row["lacks"] = new.lacks.iter().map(Setting::name).collect();
            }
            if let Some(unreached) = new.unreached {
                row["unreached"] = unreached.to_string().into();
            }
            row
        }
        Err(why) => json!({ "server": server, "error": why }),
    });
    let old = old.into_iter().map(|(server, old)| match old {
        Ok(old) => {
            let zxid = format!("{:#x}", old.zxid);
            json!({ "server": server, "zxid": zxid, "clients": old.clients, "addresses": old.addresses })
        }
        Err(why) => json!({ "server": server, "error": why }),
    });
    json!({ "new": new.collect::<Value>(), "old": old.collect::<Value>() })
}

fn stage_json(server: &str, stage: Stage) -> Value {
    match stage {
        Stage::Disconnected => json!({ "server": server, "stage": "disconnected" }),
        Stage::Following { zxid, diverged, .. } => {
            json!({ "server": server, "stage": "following", "zxid": format!("{zxid:#x}"), "diverged": diverged })
        }
        Stage::Late { .. } => json!({ "server": server, "stage": "late" }),
        Stage::Bootstrapping => json!({ "server": server, "stage": "bootstrapping" }),
        Stage::Migrated { lost_writes } => {
            json!({ "server": server, "stage": "migrated", "lost_writes": lost_writes })
        }
        Stage::Unknown | _ => json!({ "server": server, "stage": stage.phrase() }),
    }
}

fn describe(stage: Stage) -> String {
    match stage {
        Stage::Disconnected => "is looking for the old leader".to_owned(),
        Stage::Following { zxid, diverged, .. } => {
            let diverged = if diverged {
                ", and its tree differs"
            } else {
                ""
            };
            format!("has the old data up to {zxid:#x}{diverged}")
        }
        Stage::Late { .. } => "missed the cutover".to_owned(),
        Stage::Bootstrapping => "is waiting for the other new servers".to_owned(),
        Stage::Migrated { lost_writes: 0 } => "serves in the new ensemble".to_owned(),
        Stage::Migrated { lost_writes } => format!(
            "serves in the new ensemble; writes to the old ensemble after the cutover, which were not migrated: \
             {lost_writes} (see the log)"
        ),
        Stage::Unknown => "serves its own data, and states no migration".to_owned(),
        _ => stage.phrase(),
    }
}
