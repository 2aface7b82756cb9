//! `History` gives the verdicts of a brute-force search, and says which call is wrong.

use futures::FutureExt;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn, ready};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;
use vivarium_client::{Client, ConnectSettings, Error};
use vivarium_sim::{Fault, History, Simulation, proptest};

pub(crate) fn failure(test: impl FnOnce()) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(test)).err()?;
    Some(*panic.downcast().unwrap())
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Op {
    Read,
    Write(u32),
    Swap(u32, u32),
    Add(u32),
}

fn model(state: &mut u32, op: &Op) -> u32 {
    match *op {
        Op::Read => return *state,
        Op::Swap(old, _) if old != *state => return 1,
        Op::Write(new) | Op::Swap(_, new) => *state = new,
        Op::Add(amount) => *state += amount,
    }
    0
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    Reply(u32),
    Failed,
    Unknown,
    NeverReturns,
}

#[derive(Clone, Copy, Debug)]
struct Call {
    /// Even, while `end` is odd, so that the two never tie.
    start: u32,
    end: u32,
    op: Op,
    outcome: Outcome,
}

/// Runs calls on the model, and then falsifies some outcomes.
fn histories() -> impl Strategy<Value = Vec<Call>> {
    let op = prop_oneof![
        3 => Just(Op::Read),
        1 => (0..3_u32).prop_map(Op::Write),
        1 => (0..3_u32, 0..3_u32).prop_map(|(old, new)| Op::Swap(old, new)),
        1 => Just(Op::Add(1)),
    ];
    let outcome = prop_oneof![
        8 => Just(None),
        2 => (0..3_u32).prop_map(|it| Some(Outcome::Reply(it))),
        1 => Just(Some(Outcome::Failed)),
        3 => Just(Some(Outcome::Unknown)),
        1 => Just(Some(Outcome::NeverReturns)),
    ];
    prop::collection::vec((op, outcome, 0..3_u32, 0..3_u32), 0..9).prop_map(|drawn| {
        let (mut state, mut calls) = (0, Vec::new());
        for (moment, (op, outcome, before, after)) in (2..).zip(drawn) {
            let reply = Outcome::Reply(model(&mut state, &op));
            calls.push(Call {
                start: 2 * (moment - before),
                end: 2 * (moment + after) + 1,
                op,
                outcome: outcome.unwrap_or(reply),
            });
        }
        calls
    })
}

fn record(calls: &[Call]) -> History<Op, u32> {
    let (history, now) = (History::default(), &Cell::new(0));
    let futures = calls.iter().map(|call| {
        let result = poll_fn(move |_| match call.outcome {
            _ if now.get() < call.end => Poll::Pending,
            Outcome::NeverReturns => Poll::Pending,
            Outcome::Reply(reply) => Poll::Ready(Ok(reply)),
            Outcome::Failed | Outcome::Unknown => Poll::Ready(Err(call.outcome)),
        });
        Box::pin(history.record(call.op, result, |it| *it == Outcome::Unknown))
    });
    let mut futures: Vec<_> = futures.collect();
    for time in 0..=calls.iter().map(|it| it.end).max().unwrap_or(0) {
        now.set(time);
        for (call, future) in calls.iter().zip(&mut futures) {
            if time == call.start || time == call.end {
                future.now_or_never();
            }
        }
    }
    drop(futures);
    history
}

/// Tries every order.
fn is_linearizable(calls: &[Call], state: u32) -> bool {
    let answered = || {
        calls
            .iter()
            .filter(|it| matches!(it.outcome, Outcome::Reply(_)))
    };
    answered().count() == 0
        || (0..calls.len()).any(|index| {
            let (mut rest, mut state) = (calls.to_vec(), state);
            let first = rest.remove(index);
            let reply = Outcome::Reply(model(&mut state, &first.op));
            [reply, Outcome::Unknown, Outcome::NeverReturns].contains(&first.outcome)
                && answered().all(|it| first.start < it.end)
                && is_linearizable(&rest, state)
        })
}

#[test]
fn the_checker_agrees_with_a_brute_force_search() {
    let config = ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(3_000)
    };
    let verdicts = [Cell::new(0), Cell::new(0)];
    proptest!(config, |(calls in histories())| {
        let (history, expected) = (record(&calls), is_linearizable(&calls, 0));
        history.allow_no_success();
        let failure = failure(|| history.assert_linearizable(0, model));
        prop_assert_eq!(failure.is_none(), expected);
        prop_assert!(failure.is_none_or(|it| it.starts_with("not linearizable")));
        verdicts[usize::from(expected)].update(|it| it + 1);
    });
    // `PROPTEST_CASES` may leave too few cases to judge the mix.
    let [no, yes] = verdicts.map(Cell::into_inner);
    assert!(no + yes < 100 || no.min(yes) * 5 > no + yes, "{no}, {yes}");
}

#[test]
fn a_model_that_sees_the_reply_may_leave_several_states() {
    // An addition whose outcome is unknown adds 1 or 2, and otherwise replies with its amount.
    let check = |read: u32| {
        let outcomes = [Outcome::Reply(5), Outcome::Unknown, Outcome::Reply(read)];
        let calls = (0..).zip([Op::Add(0), Op::Add(0), Op::Read]).zip(outcomes);
        let calls = calls.map(|((at, op), outcome)| Call {
            start: 2 * at,
            end: 2 * at + 1,
            op,
            outcome,
        });
        let history = record(&Vec::from_iter(calls));
        failure(|| {
            history.assert_allowed(0, |sum, op, reply| match (op, reply) {
                (Op::Read, _) => Vec::from_iter(reply.filter(|it| *it == sum).copied()),
                (_, Some(amount)) => vec![sum + amount],
                (_, None) => vec![sum + 1, sum + 2],
            });
        })
    };
    assert_eq!([5, 6, 7].map(check), [None, None, None]);
    let report = check(8).unwrap();
    assert!(
        report.contains("Read -> 8") && report.contains("refuses that reply in the state"),
        "{report}"
    );
}

#[test]
fn a_failure_names_the_first_unexplained_call_and_those_that_overlap_it() {
    let calls = [
        (0, 1, Op::Write(1), Outcome::Reply(0)),
        (2, 3, Op::Write(2), Outcome::Unknown),
        (4, 9, Op::Read, Outcome::Reply(0)),
        (6, 7, Op::Write(0), Outcome::Failed),
        (8, 11, Op::Read, Outcome::Reply(1)),
        (10, 13, Op::Read, Outcome::Reply(7)),
    ];
    let history = record(&calls.map(|(start, end, op, outcome)| Call {
        start,
        end,
        op,
        outcome,
    }));
    let expected = "not linearizable: no order of the calls explains
  call 2: Read -> 0
After one order that explains all earlier replies, the model replies 1.
Calls that overlap it:
  call 1: Write(2) -> outcome unknown
  call 4: Read -> 1";
    assert_eq!(
        failure(|| history.assert_linearizable(0, model)).unwrap(),
        expected
    );
}

/// Forty calls with unknown outcomes, and then a read that none of them explains.
fn failure_after_unknown_calls(op: fn(u32) -> Op) -> String {
    let history = History::default();
    for index in 0..40 {
        history
            .record(op(index), ready(Err(())), |()| true)
            .now_or_never();
    }
    history
        .record(Op::Read, ready(Ok(u32::MAX)), |()| true)
        .now_or_never();
    failure(|| history.assert_linearizable(0, model)).unwrap()
}

#[test]
fn unknown_reads_overwrites_and_equal_operations_do_not_reach_the_bound() {
    for op in [|_| Op::Read, Op::Write, |_| Op::Add(1)] {
        assert!(failure_after_unknown_calls(op).starts_with("not linearizable"));
    }
}

#[test]
fn reaching_the_bound_gives_advice_and_claims_no_violation() {
    let message = failure_after_unknown_calls(|index| Op::Add(1 << (index % 24)));
    assert!(message.starts_with("the search gave up"), "{message}");
    assert!(message.contains("\nRead often") && !message.contains("linearizable"));
}

/// Runs a property of one case. Returns its report, and the
/// arguments of its runs.
fn report_of(body: impl Fn(u32)) -> (String, Vec<u32>) {
    let config = ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(1)
    };
    let tried = RefCell::new(Vec::new());
    let report = failure(|| {
        proptest!(config, |(size in 0..u32::MAX)| {
            tried.borrow_mut().push(size);
            body(size);
        });
    });
    (report.unwrap(), tried.into_inner())
}

#[test]
fn a_case_whose_search_gives_up_fails_without_being_shrunk() {
    let (report, tried) = report_of(|_| {
        let message = failure_after_unknown_calls(|index| Op::Add(1 << (index % 24)));
        panic!("{message}");
    });
    assert!(report.starts_with("the search gave up"), "{report}");
    assert!(report.contains("Input, not shrunk"), "{report}");
    assert_eq!(tried.len(), 1);
}

#[test]
fn a_candidate_that_gives_up_does_not_replace_a_real_failure() {
    let (report, tried) = report_of(|size| {
        assert!(size < 10, "a real failure");
        sim_core::internal::note_inconclusive();
        panic!("in any words");
    });
    assert!(tried.iter().any(|size| *size < 10));
    assert!(report.starts_with("a real failure"), "{report}");
    assert!(
        report.contains("Minimal failing input: size = 10"),
        "{report}"
    );
}

#[test]
fn a_crashed_clients_call_may_have_taken_effect() {
    let mut simulation = Simulation::new(1, 1);
    let servers = simulation.connect_string();
    let history = Rc::new(History::default());
    let shared = Rc::clone(&history);
    let write = move |returns: bool| {
        let (servers, history) = (servers.clone(), Rc::clone(&shared));
        async move {
            let client = Client::start(&servers, ConnectSettings::default()).unwrap();
            let call = async {
                let version = client.set_data("/", b"", None).await?.version;
                if returns {
                    Ok(version)
                } else {
                    pending().await
                }
            };
            history
                .record("write", call, Error::is_outcome_unknown)
                .await
                .unwrap();
        }
    };
    let second_write = write(true);
    let machine = simulation.spawn(move || write(false));
    simulation.run_for(Duration::from_secs(2));
    assert!(simulation.inflict(Fault::Crash(machine)));
    simulation.block_on(second_write);
    history.assert_linearizable(0, |version, _| {
        *version += 1;
        *version
    });
    let message = failure(|| history.assert_linearizable((), |(), _| 1)).unwrap();
    let crashed = format!("client {machine}: \"write\" -> outcome unknown");
    assert!(
        message.contains("-> 2 (at ") && message.ends_with(&crashed),
        "{message}"
    );
}

#[test]
fn growing_tokens_of_a_crowd_are_explained_in_any_order_of_their_replies() {
    let history = History::default();
    for round in 0..5_u64 {
        let calls = Vec::from_iter((0..40).map(|_| history.start("next token")));
        for (index, call) in (0..).zip(calls) {
            let token = 1 + round * 40 + index * 7 % 40;
            history.finish(call, sim_core::history::Outcome::Ok(token));
        }
    }
    history.assert_allowed(0, |&highest, _, reply| {
        reply.copied().filter(|token| *token > highest)
    });
}
