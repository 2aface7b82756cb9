//! Runs commands on a session.

use crate::acl;
use crate::printable::printable;
use crate::zkcli::answer::{self, Answer};
use crate::zkcli::arguments::{absolute_path, version};
use crate::zkcli::commands::{Call, Verb};
use crate::zkcli::failure::Failure;
use crate::zkcli::handles::Handles;
use crate::zkcli::reply::Reply;
use crate::zkcli::watches::keep_watch;
use crate::zkcli::{creation, deletion, ensemble, quota, subtree};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use serde_json::{Value, json};
use vivarium_client::{AddWatchMode, Client, Node, Stat, WatcherType};

/// Runs a command that needs a session.
pub(crate) async fn run(handles: &Handles, call: &Call) -> Result<Reply, Failure> {
    let client = &handles.chrooted;
    let answer = match call.spec.verb {
        Verb::Get => return get(client, call).await,
        Verb::Ls if call.has("R") => return subtree::list(client, call).await,
        Verb::SetAcl if call.has("R") => return subtree::set_acl(client, call).await,
        Verb::Create => creation::create(client, call).await,
        Verb::Set => set(client, call).await,
        Verb::Stat => stat(client, call).await,
        Verb::Ls => ls(client, call).await,
        Verb::Delete => delete(client, call).await,
        Verb::DeleteAll => deletion::delete_all(handles, call).await,
        Verb::GetAcl => get_acl(client, call).await,
        Verb::SetAcl => set_acl(client, call).await,
        Verb::AddAuth => add_auth(client, call).await,
        Verb::WhoAmI => who_am_i(client).await,
        Verb::SetQuota => quota::set(handles, call).await,
        Verb::ListQuota => quota::list(handles, call).await,
        Verb::DelQuota => quota::delete(handles, call).await,
        Verb::Config => ensemble::config(&handles.root, call).await,
        Verb::Reconfig => ensemble::reconfig(client, call).await,
        Verb::Sync => sync(client, call).await,
        Verb::AddWatch => add_watch(client, call).await,
        Verb::RemoveWatches => remove_watches(client, call).await,
        Verb::GetEphemerals => get_ephemerals(client, call).await,
        Verb::GetAllChildrenNumber => get_all_children_number(client, call).await,
        Verb::Close
        | Verb::Connect
        | Verb::Help
        | Verb::History
        | Verb::PrintWatches
        | Verb::Quit
        | Verb::Redo
        | Verb::Version => Err(Failure::Sentence(format!(
            "{} is available only in an interactive shell",
            call.spec.name
        ))),
    };
    answer.map(Reply::from)
}

async fn get(client: &Client, call: &Call) -> Result<Reply, Failure> {
    let path = call.argument(0);
    let Node { data, stat } = if call.has("w") {
        let (node, watch) = client.get_data_and_watch(path).await?;
        keep_watch(watch);
        node
    } else {
        client.get_data(path).await?
    };
    let (out, json) = if call.has("b") {
        let text = STANDARD.encode(&data);
        let json = json!({ "path": path, "data_base64": text });
        (text, json)
    } else if call.has("x") {
        (answer::hex_dump(&data), answer::data_json(path, &data))
    } else {
        (
            String::from_utf8_lossy(&data).into_owned(),
            answer::data_json(path, &data),
        )
    };
    let mut answer = Answer::of(out, json);
    let is_blank = matches!(answer.out.as_str(), "" | "\n");
    if is_blank {
        answer.out.clear();
    }
    answer = answer.with_stat_if(call.has("s"), &stat);
    // Empty data is printed as one blank line.
    if is_blank {
        answer.out.insert(0, '\n');
    }
    let mut reply = Reply::from(answer);
    if !call.has("b") && !call.has("x") && std::str::from_utf8(&data).is_err() {
        let mut bytes = data;
        if call.has("s") {
            bytes.extend(format!("\n{}\n", answer::stat_text(&stat)).into_bytes());
        }
        reply.bytes = Some(bytes);
    }
    Ok(reply)
}

async fn set(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let (path, text) = (call.argument(0), call.argument(1));
    let data = if call.has("b") {
        let decoded = STANDARD.decode(text);
        let decoded = decoded.or_else(|_| STANDARD_NO_PAD.decode(text));
        decoded.map_err(|_| Failure::Sentence("the data is not valid base64".to_owned()))?
    } else {
        text.as_bytes().to_vec()
    };
    let stat = client.set_data(path, &data, version(call)?).await?;
    Ok(with_stat_if_asked(call, &stat))
}

fn with_stat_if_asked(call: &Call, stat: &Stat) -> Answer {
    let done = Answer::done();
    if call.has("s") {
        done.with_stat(stat)
    } else {
        let json = json!({ "ok": true, "stat": answer::stat_json(stat) });
        Answer { json, ..done }
    }
}

async fn stat(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let path = call.argument(0);
    let stat = if call.has("w") {
        let (stat, watch) = client.exists_and_watch(path).await?;
        keep_watch(watch);
        stat
    } else {
        client.exists(path).await?
    };
    let stat = stat.ok_or_else(|| Failure::Sentence(format!("Node does not exist: {path}")))?;
    Ok(Answer::of("", json!({ "path": path })).with_stat(&stat))
}

async fn ls(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let path = call.argument(0);
    let children = subtree::children(client, call, path).await?;
    let mut names = children.names;
    names.sort();
    let answer = Answer::of(
        answer::list_text(&names),
        json!({ "path": path, "children": names }),
    );
    Ok(answer.with_stat_if(call.has("s"), &children.stat))
}

async fn delete(client: &Client, call: &Call) -> Result<Answer, Failure> {
    client.delete(call.argument(0), version(call)?).await?;
    Ok(Answer::done())
}

async fn get_acl(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let path = call.argument(0);
    let (list, stat) = client.get_acl(path).await?;
    let lines: Vec<String> = list.iter().map(acl::show).collect();
    let answer = Answer::of(lines.join("\n"), answer::acl_json(path, &list));
    Ok(answer.with_stat_if(call.has("s"), &stat))
}

async fn set_acl(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let path = call.argument(0);
    let list = acl::parse(call.argument(1))?;
    let stat = client.set_acl(path, &list, version(call)?).await?;
    Ok(with_stat_if_asked(call, &stat))
}

async fn add_auth(client: &Client, call: &Call) -> Result<Answer, Failure> {
    client
        .add_auth(call.argument(0), call.argument(1).as_bytes())
        .await;
    // Rejected credentials end the session, which only the next request reveals.
    match client.who_am_i().await {
        Ok(_) => Ok(Answer::done()),
        Err(error) if error.code().is_none() => Err(Failure::Sentence(
            "addauth: the connection has ended, probably because the server rejected the credentials or their scheme".to_owned(),
        )),
        Err(error) => Err(error.into()),
    }
}

async fn who_am_i(client: &Client) -> Result<Answer, Failure> {
    let identities = client.who_am_i().await?;
    let mut lines = vec!["Auth scheme: User".to_owned()];
    lines.extend(
        identities
            .iter()
            .map(|who| format!("{}: {}", printable(&who.scheme), printable(&who.id))),
    );
    let list: Vec<Value> = identities
        .iter()
        .map(|who| json!({ "scheme": who.scheme, "id": who.id }))
        .collect();
    Ok(Answer::of(lines.join("\n"), json!({ "identities": list })))
}

async fn sync(client: &Client, call: &Call) -> Result<Answer, Failure> {
    match client.sync(call.argument(0)).await {
        Ok(()) => Ok(Answer::of("Sync is OK", json!({ "ok": true }))),
        Err(error) => match error.code() {
            Some(code) => Err(Failure::Sentence(format!(
                "Sync has failed. rc={}",
                code.code()
            ))),
            None => Err(error.into()),
        },
    }
}

async fn add_watch(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let mode = match call.option("m").map(str::to_ascii_uppercase).as_deref() {
        None | Some("PERSISTENT_RECURSIVE") => AddWatchMode::PersistentRecursive,
        Some("PERSISTENT") => AddWatchMode::Persistent,
        Some(_) => return Err(call.spec.misuse().into()),
    };
    keep_watch(client.add_watch(call.argument(0), mode).await?);
    Ok(Answer::done())
}

async fn remove_watches(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let kinds = [
        ("c", WatcherType::Children),
        ("d", WatcherType::Data),
        ("p", WatcherType::Persistent),
        ("r", WatcherType::PersistentRecursive),
    ];
    let chosen = kinds.iter().find(|(flag, _)| call.has(flag));
    let kind = chosen.map_or(WatcherType::Any, |(_, kind)| *kind);
    client.remove_watches(call.argument(0), kind).await?;
    Ok(Answer::done())
}

async fn get_ephemerals(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let prefix = if call.arguments.is_empty() {
        "/"
    } else {
        absolute_path(call)?
    };
    let mut paths = client.get_ephemerals(prefix).await?;
    paths.sort();
    Ok(Answer::of(
        answer::list_text(&paths),
        json!({ "ephemerals": paths }),
    ))
}

async fn get_all_children_number(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let number = client.get_all_children_number(call.argument(0)).await?;
    Ok(Answer::of(number.to_string(), json!({ "number": number })))
}
