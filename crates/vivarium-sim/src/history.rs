//! Records the calls of clients, and reports whether they are linearizable.

mod search;

use self::search::{Search, Verdict};
use crate::process::current_machine_and_time;
use std::fmt::{self, Debug};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The calls that clients have made, with operations of type `O` and replies of type `R`.
///
/// Pass `History::default()` to [`Workload::new`](crate::Workload::new), or share it between the
/// applications of a [`Simulation`](crate::Simulation) in an `Rc` or `Arc`.
///
/// ```
/// use std::rc::Rc;
/// use vivarium_client::{Client, ConnectSettings, Error};
/// use vivarium_sim::{History, Simulation};
///
/// let mut simulation = Simulation::new(7, 3);
/// let history = Rc::new(History::default());
/// let (servers, shared) = (simulation.connect_string(), Rc::clone(&history));
/// simulation.block_on(async move {
///     let client = Client::start(&servers, ConnectSettings::default()).unwrap();
///     let write = async { Ok(client.set_data("/", b"", None).await?.version) };
///     shared.record("write", write, Error::is_outcome_unknown).await.unwrap();
/// });
/// history.assert_linearizable(0, |version, _write| {
///     *version += 1;
///     *version
/// });
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct History<O, R> {
    /// In the order of their starts. `None` is a call that has certainly failed.
    calls: Mutex<Vec<Option<Call<O, R>>>>,
}

#[derive(Debug)]
struct Call<O, R> {
    operation: O,
    /// How many calls started earlier. Times cannot order calls, because computing takes no time.
    number: usize,
    /// The machine and the simulated time, if there is a simulation.
    origin: Option<(usize, Duration)>,
    /// `None` while the outcome is unknown.
    reply: Option<Reply<R>>,
}

#[derive(Debug)]
struct Reply<R> {
    value: R,
    /// The calls from this number on started after the reply.
    next_call: usize,
    time: Option<Duration>,
}

impl<O, R> Default for History<O, R> {
    fn default() -> Self {
        History {
            calls: Mutex::default(),
        }
    }
}

impl<O, R> History<O, R> {
    /// Awaits `call`, records it as `operation`, and returns its result.
    ///
    /// | Result | Meaning |
    /// | --- | --- |
    /// | `Ok(reply)` | The call took effect once, between its start and its return |
    /// | An error for which `is_outcome_unknown` is false | It had no effect, and is not checked |
    /// | Any other error | It may take effect once, at any time after its start, or never |
    /// | None, because it is under way, was dropped, or its client crashed | The same |
    ///
    /// To have a refusal such as `BadVersion` checked, turn it into a reply.
    ///
    /// The call starts when this future is first polled, so make its requests inside an `async`
    /// block. If it has several requests, only the last may write: otherwise an error could hide
    /// a write that succeeded.
    ///
    /// # Errors
    /// The error of `call`.
    pub async fn record<E>(
        &self,
        operation: O,
        call: impl Future<Output = Result<R, E>>,
        is_outcome_unknown: impl FnOnce(&E) -> bool,
    ) -> Result<R, E>
    where
        R: Clone,
    {
        // A crash runs no destructors, so a call that was recorded any later could be missing.
        let number = self.start(operation);
        let result = call.await;
        match &result {
            Ok(reply) => self.finish(number, reply.clone()),
            Err(error) if is_outcome_unknown(error) => {}
            Err(_) => self.calls()[number] = None,
        }
        result
    }

    /// Asserts that the calls so far could have happened one at a time, each between its start and
    /// its return, with the replies that `model` gives.
    ///
    /// `model` applies an operation to a state, which begins as `initial`, and returns the reply.
    /// It must be deterministic, and accept any operation in any state, since the search also
    /// tries wrong orders.
    ///
    /// # Panics
    /// - With `not linearizable`, the first call that no order explains, and the calls that
    ///   overlap it.
    /// - With `the search gave up` and advice, after a fixed amount of work: at most 200,000
    ///   partial orders. The same history always gets the same verdict.
    #[track_caller]
    pub fn assert_linearizable<S>(&self, initial: S, model: impl Fn(&mut S, &O) -> R)
    where
        O: Debug + PartialEq,
        R: Debug + PartialEq,
        S: Clone + Ord,
    {
        let calls = self.calls();
        let calls = || calls.iter().flatten();
        match Search::new(calls()).run(initial, &model) {
            Verdict::Linearizable => {}
            Verdict::Unexplained(call, mut state) => {
                let expected = model(&mut state, &call.operation);
                let others = calls().filter(|it| it.overlaps(call));
                let others: String = others.map(|it| format!("\n  {it}")).collect();
                let others = if others.is_empty() { " none" } else { &others };
                panic!(
                    "not linearizable: no order of the calls explains\n  {call}\n\
                     After one order that explains all earlier replies, the model replies \
                     {expected:?}.\nCalls that overlap it:{others}"
                );
            }
            Verdict::GaveUp(call) => panic!(
                "the search gave up: there are too many orders to try, so the history may be right \
                 or wrong. It has {} calls, {} of them with an unknown outcome. The search got as \
                 far as\n  {call}\nKeep versions in the replies, make writes conditional, give \
                 each znode its own history, or use fewer clients or incidents.",
                calls().count(),
                calls().filter(|it| it.reply.is_none()).count(),
            ),
        }
    }

    fn start(&self, operation: O) -> usize {
        let mut calls = self.calls();
        let number = calls.len();
        calls.push(Some(Call {
            operation,
            number,
            origin: current_machine_and_time(),
            reply: None,
        }));
        number
    }

    fn finish(&self, number: usize, value: R) {
        let mut calls = self.calls();
        let next_call = calls.len();
        let call = calls[number].as_mut().expect("a call returns only once");
        call.reply = Some(Reply {
            value,
            next_call,
            time: current_machine_and_time().map(|(_, time)| time),
        });
    }

    fn calls(&self) -> MutexGuard<'_, Vec<Option<Call<O, R>>>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<O, R> Call<O, R> {
    fn precedes(&self, other: &Self) -> bool {
        matches!(&self.reply, Some(reply) if reply.next_call <= other.number)
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.number != other.number && !self.precedes(other) && !other.precedes(self)
    }
}

/// Looks like a row of the simulation's report, so that the call's requests are easy to find there.
impl<O: Debug, R: Debug> fmt::Display for Call<O, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.origin {
            Some((machine, time)) => write!(f, "{:>8.3} s  client {machine}", time.as_secs_f64())?,
            None => write!(f, "call {}", self.number)?,
        }
        write!(f, ": {:?} -> ", self.operation)?;
        let Some(Reply { value, time, .. }) = &self.reply else {
            return f.write_str("outcome unknown");
        };
        write!(f, "{value:?}")?;
        time.map_or(Ok(()), |it| write!(f, " (at {:.3} s)", it.as_secs_f64()))
    }
}
