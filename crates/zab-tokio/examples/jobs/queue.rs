//! The state machine: a job queue with leases and fencing tokens.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use zab_tokio::{Context, StateMachine};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Queue {
    last_id: u64,
    pub(crate) jobs: BTreeMap<u64, String>,
    /// By the job's id.
    pub(crate) leases: BTreeMap<u64, Lease>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Lease {
    /// The claim's zxid. A later claim has a larger one, so a storage system can refuse a worker
    /// that was replaced.
    token: u64,
    /// By `Context::elapsed`, which no wrong wall clock can make run fast.
    expires: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    /// Appends a job.
    Add { text: String },
    /// Leases the oldest job that has no current lease.
    Claim { seconds: u32 },
    /// Removes a job, unless its lease has ended.
    Finish { id: u64, token: u64 },
    /// Ends the leases that are due, if no other command comes to do so.
    Expire {},
}

/// `Once` stores each client's latest reply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    Queued { id: u64 },
    Claimed { id: u64, token: u64, text: String },
    Empty,
    Finished,
    StaleToken,
    Expired,
}

impl StateMachine for Queue {
    type Command = Command;
    type Reply = Reply;

    fn apply_with(&mut self, command: Command, context: Context) -> Reply {
        let now = context.elapsed;
        self.leases.retain(|_, lease| lease.expires > now);
        match command {
            Command::Add { text } => {
                self.last_id += 1;
                self.jobs.insert(self.last_id, text);
                Reply::Queued { id: self.last_id }
            }
            Command::Claim { seconds } => {
                let mut jobs = self.jobs.iter();
                let Some((&id, text)) = jobs.find(|(id, _)| !self.leases.contains_key(id)) else {
                    return Reply::Empty;
                };
                let (token, text) = (context.zxid.0, text.clone());
                let expires = now + Duration::from_secs(seconds.into());
                self.leases.insert(id, Lease { token, expires });
                Reply::Claimed { id, token, text }
            }
            Command::Finish { id, token } => {
                if self.leases.get(&id).is_none_or(|it| it.token != token) {
                    return Reply::StaleToken;
                }
                self.leases.remove(&id);
                self.jobs.remove(&id);
                Reply::Finished
            }
            Command::Expire {} => Reply::Expired,
        }
    }

    fn next_deadline(&self) -> Option<(Duration, Command)> {
        let first = self.leases.values().map(|lease| lease.expires).min()?;
        Some((first, Command::Expire {}))
    }
}
