//! `History::calls` returns what was recorded.

use futures::FutureExt;
use std::future::{pending, ready};
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::runtime;
use vivarium_sim::{Call, History, Outcome, Simulation};

#[test]
fn the_calls_show_their_outcomes_and_their_order() {
    let history = History::default();
    history
        .record("hung", pending::<Result<u8, ()>>(), |()| true)
        .now_or_never();
    history
        .record("refused", ready(Err(())), |()| false)
        .now_or_never();
    history
        .record("lost", ready(Err(())), |()| true)
        .now_or_never();
    let outer = async { history.record("inner", ready(Ok(1)), |()| true).await };
    history.record("outer", outer, |()| true).now_or_never();

    let calls = history.calls();
    let outcomes = Vec::from_iter(calls.iter().map(|it| (it.operation, it.outcome.clone())));
    let expected = [
        ("hung", Outcome::Unknown),
        ("refused", Outcome::Failed),
        ("lost", Outcome::Unknown),
        ("outer", Outcome::Ok(1)),
        ("inner", Outcome::Ok(1)),
    ];
    assert_eq!(outcomes, expected);
    let later = |call: &_| {
        calls
            .iter()
            .filter(|it| Call::returned_before(call, it))
            .count()
    };
    assert_eq!(Vec::from_iter(calls.iter().map(later)), [0, 3, 2, 0, 0]);
}

#[test]
fn the_calls_of_a_simulation_show_their_client_and_times() {
    let history = Rc::new(History::default());
    let shared = Rc::clone(&history);
    Simulation::new(1, 1).block_on(async move {
        let call = async {
            runtime::sleep(Duration::from_secs(2)).await;
            Err::<(), ()>(())
        };
        shared.record((), call, |()| false).await.unwrap_err();
    });
    let call = history.calls().remove(0);
    assert_eq!(call.client, Some(1));
    let took = call
        .returned_at
        .unwrap()
        .checked_sub(call.started_at.unwrap());
    assert_eq!(took.unwrap().as_secs(), 2);
}
