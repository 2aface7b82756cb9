//! Counters, transactions and plain writes.

use super::consistency::jobs::{random, unique};
use super::outcomes::{self, Failure};
use super::{Seen, add_clients, justified};
use crate::verdict::require;
use std::cell::Cell;
use std::rc::Rc;
use vivarium_client::recipes::{Counter, CounterError, Transaction};
use vivarium_client::{Client, Error, ErrorCode, MultiError};
use vivarium_sim::{Step, Workload};

/// An addition's mark is one digit of a counter, in base 4. This many fit into every encoding.
const DIGITS: u32 = 15;

pub(super) fn run(workload: &mut Workload<Seen>, steps: &[Step]) {
    let additions = Rc::new(Cell::new(0));
    let count = Rc::clone(&additions);
    add_clients(workload, 4, async move |client, seen| match random(5) {
        0 | 1 => commit(client, seen).await,
        2 => update(client, seen).await,
        _ => add(client, seen, count.replace(count.get() + 1)).await,
    });
    workload.run(steps);
    outcomes::check(workload, async move |client, outcomes| {
        for number in 0..additions.get() {
            let value = counter(client, number).get().await;
            require!(CounterValue, value.is_ok(), "a counter holds {value:?}");
            outcomes.find(&number.to_string(), digit(value.unwrap_or(0), number));
        }
        let text = client.get_data("/other").await?.data;
        String::from_utf8_lossy(&text)
            .split_whitespace()
            .for_each(|name| outcomes.find(name, 1));
        Ok(())
    });
}

impl Failure for CounterError {
    fn is_unknown(&self) -> bool {
        matches!(self, CounterError::Request(error) if error.is_outcome_unknown())
    }
}

fn counter(client: &Client, addition: u32) -> Counter {
    let path = format!("/other/counter{}", addition / DIGITS);
    [Counter::new, Counter::shared_count, Counter::atomic_long][(addition / DIGITS % 3) as usize](
        client, &path,
    )
}

fn digit(value: i64, addition: u32) -> u64 {
    (value.cast_unsigned() >> (2 * (addition % DIGITS))) & 3
}

async fn add(client: &Client, seen: &Seen, number: u32) -> Result<(), Error> {
    let (counter, name) = (counter(client, number), number.to_string());
    match seen
        .outcomes
        .record(&name, counter.add(1 << (2 * (number % DIGITS))))
        .await
    {
        Some(Err(CounterError::Request(error))) => return justified(client, Err(error)),
        Some(sum) => {
            let is_counted = sum.as_ref().is_ok_and(|sum| digit(*sum, number) == 1);
            require!(CountedOnce, is_counted, "addition {number} returns {sum:?}");
        }
        None => {}
    }
    Ok(())
}

/// One transaction in three has a check that fails.
async fn commit(client: &Client, seen: &Seen) -> Result<(), Error> {
    let (checked, transaction) = (
        ["/", "/", "/absent"][random(3)],
        Transaction::new(client, "/other/marks"),
    );
    let multi = async |mark| transaction.and(mark).check(checked, None).commit().await;
    match seen.outcomes.record_multi(multi).await {
        Some(Err(MultiError::Whole(error))) => return justified(client, Err(error)),
        Some(Ok(committed)) => require!(
            ReportedOutcome,
            checked == "/",
            "a failed check ends with {committed:?}"
        ),
        Some(Err(error)) => {
            let is_true = matches!(&error, MultiError::Part { index: 1, code: ErrorCode::NoNode, path } if path == "/absent");
            require!(
                ReportedOutcome,
                is_true,
                "the check of {checked} ends with {error:?}"
            );
        }
        None => {}
    }
    Ok(())
}

async fn update(client: &Client, seen: &Seen) -> Result<(), Error> {
    // No ACL asks for them, but the session must outlast sending them on each connection.
    client.add_auth("digest", b"user:password").await;
    let name = unique();
    let update = client.update("/other", |old| [old, b" ", name.as_bytes()].concat());
    seen.outcomes
        .record(&name, update)
        .await
        .transpose()
        .map(drop)
}
