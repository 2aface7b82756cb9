use std::{collections::BTreeMap, time::Duration};
use zab_tokio::serde::{Deserialize, Serialize};
use zab_tokio::{Handle, StateMachine, timeout};

#[derive(Default, Serialize, Deserialize)]
#[serde(crate = "zab_tokio::serde")]
struct Flag {
    is_on: bool,
    /// The number of each client's latest command.
    latest: BTreeMap<u64, u64>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(crate = "zab_tokio::serde")]
struct Set {
    /// Random, and drawn again at each start of the client.
    client: u64,
    /// A client sends one command at a time, and counts them from 1. A retry keeps its number.
    number: u64,
    is_on: bool,
}

impl StateMachine for Flag {
    type Command = Set;
    type Reply = ();

    fn apply(&mut self, set: Set) {
        let latest = self.latest.entry(set.client).or_default();
        if set.number > *latest {
            (*latest, self.is_on) = (set.number, set.is_on);
        }
    }
}

/// After `false`, the outcome is unknown, and it is safe to call this again.
async fn set_at_any(nodes: &[Handle<Flag>], set: &Set) -> bool {
    for node in nodes {
        let attempt = timeout(Duration::from_secs(2), node.submit(set.clone()));
        if let Some(Ok(())) = attempt.await {
            return true;
        }
    }
    false
}
