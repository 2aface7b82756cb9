//! The profile `client`: `vivarium-client` and its recipes, in `vivarium-sim`'s `Workload`.

mod acls;
mod barriers;
mod guards;
mod mirrors;
mod outcomes;
mod queues;
mod shortcuts;
mod writes;

/// The manual's examples of properties. They check the real client as well as the servers.
#[path = "../../../crates/vivarium-sim/tests/consistency"]
#[expect(clippy::unwrap_used, reason = "they are written as tests")]
mod consistency {
    #[expect(dead_code, reason = "the properties of locks need more of it")]
    pub(super) mod jobs;
    pub(super) mod sessions;
    pub(super) mod watches;
    pub(super) mod writes;
}

use self::consistency::jobs::{SESSION_TIMEOUT, moving};
use self::consistency::{sessions, watches};
use self::guards::Kind;
use crate::verdict::{self, Played, draw, require, task_rng};
use sim_environment::{Rng, SECOND};
use sim_oracles::rule::{Rule, Tally};
use std::time::Duration;
use vivarium_client::runtime::{sleep, timeout};
use vivarium_client::{Client, ConnectionState, Error, ErrorCode};
use vivarium_sim::{Group, Step, Workload, incidents};

type Property = (Rule, &'static str, fn(u64, &[Step]));

macro_rules! properties {
    ($($rule:ident $test:expr;)*) => { &[$((Rule::$rule, stringify!($test), $test)),*] };
}

const PROPERTIES: &[Property] = properties! {
    WriteOrder consistency::writes::writes_are_linearizable;
    WriteResult consistency::writes::an_acknowledged_write_survives;
    WriteResult consistency::writes::one_conditional_write_wins;
    WriteResult consistency::writes::a_multi_is_all_or_nothing;
    SessionOrder sessions::each_session_is_fifo;
    ReadYourWrites sessions::a_session_never_reads_back_in_time;
    WriteResult sessions::ephemeral_names_are_unique;
    NoEarlyExpiry sessions::a_session_does_not_end_early;
    NoWriteAfterClose sessions::nothing_outlives_its_session;
    EventBeforeReply watches::a_watch_fires_before_the_new_data_is_seen;
    WatchFires watches::a_data_watch_misses_no_change;
    WatchFires watches::a_child_watch_misses_no_change;
    PersistentDelivery watches::a_persistent_watch_misses_no_change;
};

/// What the clients of a run do.
#[derive(Clone, Copy, Debug)]
enum Work {
    Guards(Kind),
    Queues,
    Writes,
    Barriers,
    Acls,
    Mirrors { has_local_sessions: bool },
}

/// What all jobs share.
#[derive(Default)]
struct Seen {
    guards: guards::Guards,
    outcomes: outcomes::Outcomes,
    acls: acls::Acls,
    mirrors: mirrors::Mirrors,
}

/// Plays a run. `settings` decides the ensemble and the recipes, and `seed` the steps.
pub fn play(settings: u64, seed: u64, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    Tally::default().resume();
    let (mut rng, steps) = (
        Rng::new(settings, 0, 2),
        draw_steps(&mut Rng::new(seed, 0, 3)),
    );
    let seed = rng.below(1 << 32);
    if rng.percent(15) {
        let (rule, name, property) = rng.pick(PROPERTIES);
        rule.checked();
        let run = |steps: &[Step]| property(seed, steps);
        return verdict::play(
            format!("{name}, with seed {seed}"),
            steps,
            run,
            |_, _| rule,
            may_shrink,
        );
    }
    let guards = Work::Guards(rng.pick(&Kind::ALL));
    let work = rng.pick(&[
        guards,
        guards,
        guards,
        Work::Queues,
        Work::Writes,
        Work::Writes,
        Work::Mirrors {
            has_local_sessions: seed % 8 >= 4,
        },
        Work::Barriers,
        Work::Acls,
    ]);
    let rule_of = |_: &str, message: &str| match message.starts_with("timed out") {
        true => Rule::RecipeProgress,
        false => Rule::NoLibraryPanic,
    };
    Rule::RecipeProgress.checked();
    let run = |steps: &[Step]| run(seed, work, steps);
    verdict::play(
        format!("{work:?}, with seed {seed}"),
        steps,
        run,
        rule_of,
        may_shrink,
    )
}

/// The kit's incidents mostly strike servers, so this adds some that strike clients.
fn draw_steps(rng: &mut Rng) -> Vec<Step> {
    let mut steps = Vec::new();
    for _ in 0..rng.range(2, 5) {
        let (group, wait) = (
            rng.pick(&[Group::Client, Group::Clients]),
            Step::Wait(rng.log_uniform(300, 12_000)),
        );
        let fault = rng.pick(&[
            Step::LoseReply,
            Step::LoseReply,
            Step::ResetConnections,
            Step::Isolate,
            Step::Pause,
        ]);
        let moment = rng.pick(&[Step::AwaitWrite, Step::AwaitCommit, Step::AwaitReply]);
        match rng.below(10) {
            0..4 => steps.extend(draw(&incidents(1), rng)),
            4..8 => steps.extend([moment, fault(group), wait, Step::Recover]),
            // The session ends before its client learns what became of a write.
            _ => steps.extend([
                Step::AwaitCommit,
                Step::LoseReply(group),
                Step::Isolate(group),
                Step::Wait(12_000),
                Step::Recover,
            ]),
        }
    }
    steps
}

fn run(seed: u64, work: Work, steps: &[Step]) {
    let mut workload = Workload::new(seed, Seen::default());
    if seed.is_multiple_of(4) {
        shortcuts::check(&mut workload);
    }
    match work {
        Work::Guards(kind) => guards::run(&mut workload, kind, steps),
        Work::Queues => queues::run(&mut workload, steps),
        Work::Writes => writes::run(&mut workload, steps),
        Work::Barriers => barriers::run(&mut workload, steps),
        Work::Acls => acls::run(&mut workload, steps),
        Work::Mirrors { has_local_sessions } => {
            mirrors::run(&mut workload, has_local_sessions, steps);
        }
    }
}

/// Adds clients that repeat a job with recipes, while they move between servers.
fn add_clients(
    workload: &mut Workload<Seen>,
    count: usize,
    job: impl AsyncFn(&Client, &Seen) -> Result<(), Error> + Clone + 'static,
) {
    workload.clients(count, async move |client, seen| {
        moving(client, job(client, seen)).await?;
        // Recipes clean up in the background, with pauses between their retries.
        let mut left = Vec::new();
        for _ in 0..50 {
            left = client.get_ephemerals("/").await?;
            if left.is_empty() {
                break;
            }
            sleep(SESSION_TIMEOUT / 20).await;
        }
        require!(NothingLeft, left.is_empty(), "{left:?} are left");
        Ok(())
    });
}

/// Drops one call in four, at any stage. Returns `None` then.
async fn impatient<T>(call: impl Future<Output = T>) -> Option<T> {
    let rng = &mut task_rng();
    match rng.percent(25) {
        true => timeout(Duration::from_micros(rng.log_uniform(10, 3 * SECOND)), call).await,
        false => Some(call.await),
    }
}

/// A recipe outlasts every fault but the end of its session.
fn justified<T>(client: &Client, result: Result<T, Error>) -> Result<T, Error> {
    result.inspect_err(|error| {
        let has_ended = matches!(client.session().state, ConnectionState::Over(_))
            || matches!(
                error.code(),
                Some(ErrorCode::SessionExpired | ErrorCode::UnknownSession)
            );
        require!(
            JustifiedFailure,
            has_ended,
            "{error}, although the session goes on"
        );
    })
}
