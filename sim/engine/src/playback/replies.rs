//! Describes the reply to a scripted request.

use client_core::{ClientError, PartResponse, Response};
use sim_script::scenario::{error_name, part_error_name, print_data};
use zk_types::Stat;

/// Longer lists are cut short.
const NAMES_MAX: usize = 20;

/// What a transcript shows after a request's `-> `.
pub fn reply_text(result: &Result<Response, ClientError>) -> String {
    let response = match result {
        Ok(response) => response,
        Err(error) => return format!("error {}: {error}", error_name(*error)),
    };
    match response {
        Response::Done => "ok".to_owned(),
        Response::Created { path, .. } => format!("created {path}"),
        Response::Exists(None) => "does not exist".to_owned(),
        Response::Exists(Some(stat)) => format!("exists, version {}", stat.version),
        Response::Set(stat) => set(stat),
        Response::Data { data, stat } => value(data.as_deref(), stat),
        Response::Children { names, .. }
        | Response::Page { names, .. }
        | Response::Ephemerals(names) => list(names.clone()),
        Response::Acl { acl, .. } => {
            let entries = acl
                .iter()
                .map(|it| format!("{}:{}:{}", it.scheme, it.id, it.perms.letters()));
            list(entries.collect())
        }
        Response::Multi(parts) => {
            let parts = parts.iter().map(|part| match part {
                Ok(response) => describe_part(response),
                Err(error) => format!("error {}: {error}", part_error_name(*error)),
            });
            Vec::from_iter(parts).join(" ; ")
        }
        Response::Number(number) => number.to_string(),
        Response::WhoAmI(identities) => {
            let names = identities
                .iter()
                .map(|it| format!("{}:{}", it.scheme, it.id));
            list(names.collect())
        }
    }
}

fn describe_part(response: &PartResponse) -> String {
    match response {
        PartResponse::Done => "ok".to_owned(),
        PartResponse::Created { path, .. } => format!("created {path}"),
        PartResponse::Set(stat) => set(stat),
        PartResponse::Data { data, stat } => value(data.as_deref(), stat),
        PartResponse::Children(names) => list(names.clone()),
    }
}

fn set(stat: &Stat) -> String {
    format!("ok, version {}", stat.version)
}

fn value(data: Option<&[u8]>, stat: &Stat) -> String {
    format!("{}, version {}", print_data(data), stat.version)
}

fn list(mut names: Vec<String>) -> String {
    names.sort();
    if names.len() > NAMES_MAX {
        let more = names.split_off(NAMES_MAX).len();
        names.push(format!("and {more} more"));
    }
    format!("[{}]", names.join(", "))
}
