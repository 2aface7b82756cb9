//! Compares `Context::elapsed` with true time, under faults.

use super::*;

/// Replies with its command: the true time of the submission.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Echo;

impl StateMachine for Echo {
    type Command = Micros;
    type Reply = Micros;

    fn apply(&mut self, submitted: Micros) -> Micros {
        submitted
    }
}

proptest! {
    // Proptest's default is 256, so that `PROPTEST_CASES` scales this too.
    #![proptest_config(Config::with_cases(Config::default().cases.div_ceil(4)))]

    #[test]
    fn elapsed_never_gains_on_true_time(seed: u64, faults in sim_core::faults(3, 4..16)) {
        compare_with_true_time(seed, faults);
    }
}

struct Run {
    cluster: Cluster<Echo>,
    /// The sum of all advances, which count as true time.
    skipped: Micros,
    /// For each command in the history, a true time at which it had been applied.
    applied: Vec<Micros>,
}

impl Run {
    fn now(&self) -> Micros {
        self.cluster.environment.now() + self.skipped
    }

    fn note_applied(&mut self) {
        let (count, now) = (self.cluster.oracle.history.len(), self.now());
        self.applied.resize(count, now);
    }

    /// Takes short steps at first, while the last command is likely to be applied.
    fn run(&mut self, duration: Micros) {
        let mut passed = 0;
        while passed < duration {
            let step = 100 + passed / 16;
            self.cluster.run(step);
            self.note_applied();
            passed += step;
        }
    }
}

fn compare_with_true_time(seed: u64, faults: Vec<Fault>) {
    let mut rng = Rng::new(seed, 0, 2);
    let builder = Cluster::builder(seed, 3).apply_time(ms(rng.pick(&[0, 0, 3])));
    let mut run = Run {
        cluster: builder.build(),
        skipped: 0,
        applied: Vec::new(),
    };
    for fault in faults {
        // Only a new leader continues from another node's records.
        let leader = run.cluster.leader().filter(|_| rng.percent(40));
        let kind = rng.pick(&[Fault::Crash, Fault::Pause, Fault::Isolate]);
        for fault in leader.map(kind).into_iter().chain([fault]) {
            run.cluster.inflict(fault);
        }
        for _ in 0..4 {
            if rng.percent(10) {
                let millis = rng.log_uniform(1, 100_000);
                run.cluster.advance_clock(ms(millis));
                run.skipped += millis * 1_000;
            }
            let now = run.now();
            run.cluster.submit_once(rng.index(3), now);
            run.run(rng.log_uniform(100, 2 * SECOND));
        }
        if rng.percent(40) {
            run.cluster.inflict(Fault::Heal);
        }
    }
    run.cluster.settle();
    run.note_applied();
    let history = &run.cluster.oracle.history;
    for (index, first) in history.iter().enumerate() {
        for (second, applied) in history.iter().zip(&run.applied).skip(index + 1) {
            let passed = applied - first.reply;
            // The clocks drift by up to 200 ppm, and the log has whole milliseconds.
            let allowed = Duration::from_micros(passed + passed.div_ceil(5_000) + 1_000);
            let (first, second) = (first.context, second.context);
            assert!(
                second.elapsed <= first.elapsed + allowed,
                "elapsed gains on true time: {passed} µs from {first:?} to {second:?}"
            );
        }
    }
}

#[cfg(mutants)]
#[test]
fn the_search_kills_the_mutants_of_elapsed() {
    for mutant in [
        "elapsed-follows-the-wall-clock",
        "elapsed-counts-time-twice",
    ] {
        zk_types::activate_mutant(mutant);
        let report = failure(|| {
            proptest!(fixed_search(32), |(seed: u64, faults in sim_core::faults(3, 4..16))| compare_with_true_time(seed, faults));
        });
        zk_types::activate_mutant("");
        assert!(report.contains("gains on true time"), "{mutant}: {report}");
        println!("{mutant}: killed");
    }
}
