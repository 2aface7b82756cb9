//! The `create` command.

use crate::acl;
use crate::zkcli::answer::Answer;
use crate::zkcli::arguments::number;
use crate::zkcli::commands::Call;
use crate::zkcli::failure::Failure;
use serde_json::json;
use vivarium_client::{Acl, Client, CreateMode};

pub(crate) async fn create(client: &Client, call: &Call) -> Result<Answer, Failure> {
    let (path, mode) = (call.argument(0), mode(call)?);
    let list = match call.arguments.get(2) {
        Some(text) => acl::parse(text)?,
        None => Acl::open().into(),
    };
    let created = match call.arguments.get(1) {
        Some(data) => client.create(path, data.as_bytes(), mode, &list).await?,
        None => client.create_without_data(path, mode, &list).await?,
    }
    .path;
    Ok(Answer::remark(
        format!("Created {created}"),
        json!({ "created": created }),
    ))
}

fn mode(call: &Call) -> Result<CreateMode, Failure> {
    let refused = |why: &str| Err(Failure::Sentence(why.to_owned()));
    let ttl = number::<i64>(call, "t")?;
    match (ttl, call.has("c"), call.has("e"), call.has("s")) {
        (None, false, false, false) => Ok(CreateMode::Persistent),
        (None, false, false, true) => Ok(CreateMode::PersistentSequential),
        (None, false, true, false) => Ok(CreateMode::Ephemeral),
        (None, false, true, true) => Ok(CreateMode::EphemeralSequential),
        (None, true, false, false) => Ok(CreateMode::Container),
        (None, true, _, _) => refused(
            "-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.",
        ),
        (Some(_), _, true, _) => refused("TTLs cannot be used with Ephemeral znodes"),
        (Some(_), true, false, _) => refused("TTLs cannot be used with Container znodes"),
        (Some(ttl @ 1..=TTL_MAX), false, false, false) => Ok(CreateMode::Ttl(ttl)),
        (Some(ttl @ 1..=TTL_MAX), false, false, true) => Ok(CreateMode::TtlSequential(ttl)),
        (Some(_), false, false, _) => refused(&format!(
            "ttl must be positive and cannot be larger than: {TTL_MAX}"
        )),
    }
}

/// In milliseconds. A TTL is stored in 40 bits of the znode's owner.
const TTL_MAX: i64 = (1 << 40) - 1;
