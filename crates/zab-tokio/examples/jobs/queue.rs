//! The state machine: a job queue with leases and fencing tokens.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use zab_tokio::{Context, StateMachine};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Queue {
    last_id: u64,
    pub(crate) jobs: BTreeMap<u64, Job>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) text: String,
    lease: Option<Lease>,
}

#[derive(Serialize, Deserialize)]
struct Lease {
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
    /// Removes a job, unless another worker has claimed it since.
    Finish { id: u64, token: u64 },
}

#[derive(Debug, PartialEq)]
pub(crate) enum Reply {
    Queued { id: u64 },
    Claimed { id: u64, token: u64, text: String },
    Empty,
    Finished,
    StaleToken,
}

impl StateMachine for Queue {
    type Command = Command;
    type Reply = Reply;

    fn apply_with(&mut self, command: Command, context: Context) -> Reply {
        match command {
            Command::Add { text } => {
                self.last_id += 1;
                self.jobs.insert(self.last_id, Job { text, lease: None });
                Reply::Queued { id: self.last_id }
            }
            Command::Claim { seconds } => {
                let is_free = |job: &Job| {
                    job.lease
                        .as_ref()
                        .is_none_or(|it| it.expires <= context.elapsed)
                };
                let Some((&id, job)) = self.jobs.iter_mut().find(|(_, job)| is_free(job)) else {
                    return Reply::Empty;
                };
                let token = context.zxid.0;
                let expires = context.elapsed + Duration::from_secs(seconds.into());
                job.lease = Some(Lease { token, expires });
                let text = job.text.clone();
                Reply::Claimed { id, token, text }
            }
            Command::Finish { id, token } => {
                let lease = self.jobs.get(&id).and_then(|job| job.lease.as_ref());
                if lease.is_none_or(|lease| lease.token != token) {
                    return Reply::StaleToken;
                }
                self.jobs.remove(&id);
                Reply::Finished
            }
        }
    }
}
