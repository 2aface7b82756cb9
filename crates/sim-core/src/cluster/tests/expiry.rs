//! Tests an expiry with `advance_clock`.

use crate::{Cluster, ms};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use zab_node::{Context, StateMachine};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Lease {
    owner: u8,
    until: Duration,
}

impl StateMachine for Lease {
    type Command = u8;
    type Reply = ();

    fn apply_with(&mut self, owner: u8, context: Context) {
        if context.elapsed >= self.until {
            (self.owner, self.until) = (owner, context.elapsed + ms(600_000));
        }
    }
}

#[test]
fn a_lease_ends_after_ten_minutes() {
    let mut cluster = Cluster::<Lease>::new(1, 3);
    for (wait, asking, owner) in [(0, 1, 1), (0, 2, 1), (600_000, 2, 2)] {
        cluster.advance_clock(ms(wait));
        cluster.submit_once(0, asking);
        assert_eq!(cluster.settle().owner, owner);
    }
}
