use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};
use zab_tokio::{Context, Handle, Once, StateMachine, once, timeout};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Locks(BTreeMap<String, Lease>);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Lease {
    token: u64,
    ends: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Acquire { name: String, seconds: u32 },
    Release { name: String, token: u64 },
    Expire {},
}

impl StateMachine for Locks {
    type Command = Command;
    /// The lease's fencing token, unless the command is refused.
    type Reply = Option<u64>;

    fn apply_with(&mut self, command: Command, context: Context) -> Option<u64> {
        self.0.retain(|_, lease| lease.ends > context.elapsed);
        match command {
            Command::Acquire { name, seconds } if !self.0.contains_key(&name) => {
                let token = context.zxid.0;
                let ends = context.elapsed + Duration::from_secs(seconds.into());
                self.0.insert(name, Lease { token, ends });
                Some(token)
            }
            Command::Release { name, token } if self.0.get(&name)?.token == token => {
                self.0.remove(&name).map(|lease| lease.token)
            }
            Command::Acquire { .. } | Command::Release { .. } | Command::Expire {} => None,
        }
    }

    fn next_deadline(&self) -> Option<(Duration, Command)> {
        let first = self.0.values().map(|lease| lease.ends).min()?;
        Some((first, Command::Expire {}))
    }
}

/// Tries each node. After `None`, it is safe to pass the same call again.
async fn send(
    nodes: &[Handle<Once<Locks>>],
    call: &once::Command<Command>,
    limit: Duration,
) -> Option<once::Reply<Option<u64>>> {
    for node in nodes {
        if let Some(Ok(reply)) = timeout(limit, node.submit(call.clone())).await {
            return Some(reply);
        }
    }
    None
}
