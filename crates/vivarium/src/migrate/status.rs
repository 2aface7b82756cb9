//! The table of `vivarium migrate status`.

use super::{ask, concurrently};
use crate::cli::MigrateArguments;
use ops_core::finish::{NewServer, OldServer, Stage};
use vivarium_shell::Transport;
use vivarium_shell::four_letter::servers;

pub(super) fn table(arguments: &MigrateArguments, transport: &Transport) -> String {
    let mut text = format!("{:<28}STAGE\n", "NEW SERVER");
    text.extend(concurrently(servers(&arguments.server), |server| {
        let stage = match ask(transport, &server, "srvr").and_then(|srvr| NewServer::parse(&srvr)) {
            Ok(new) => describe(new.stage),
            Err(why) => format!("does not serve: {why}"),
        };
        format!("{server:<28}{stage}\n")
    }));
    let Some(old) = &arguments.old else {
        return text;
    };
    text.push_str(&format!("\n{:<28}{:<16}CLIENTS\n", "OLD SERVER", "ZXID"));
    text.extend(concurrently(servers(old), |server| {
        let old = ask(transport, &server, "srvr").and_then(|srvr| {
            OldServer::parse(&srvr, ask(transport, &server, "cons").ok().as_deref())
        });
        match old {
            Ok(old) => {
                let (zxid, addresses) = (format!("{:#x}", old.zxid), old.addresses.join(" "));
                format!("{server:<28}{zxid:<16}{} {addresses}\n", old.clients)
            }
            Err(why) => format!("{server:<28}down: {why}\n"),
        }
    }));
    text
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
        _ => stage.phrase(),
    }
}
