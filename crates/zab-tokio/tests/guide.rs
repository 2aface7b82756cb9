//! Runs the tutorial's program and its planted bug, and compares the output that it quotes.
#![expect(dead_code, reason = "its `main` has a fixed directory and fixed ports")]

#[path = "../../zab-node/examples/kv/map.rs"]
mod map;

use proptest::prelude::{Just, ProptestConfig};
use serde::{Deserialize, Serialize};
use sim_core::{Cluster, Fault, ms, proptest};
use zab_tokio::StateMachine;

include!("guide/program.rs");

const GUIDE: &str = include_str!("../../../docs/reusing-the-crates.md");

fn quoted_outputs() -> impl Iterator<Item = &'static str> {
    GUIDE
        .split("```")
        .filter_map(|it| it.strip_prefix("text\n"))
}

#[test]
fn the_guide_quotes_two_runs_of_its_program() {
    assert!(GUIDE.contains(include_str!("guide/program.rs")));
    let cluster = crate::cluster::Cluster::new(3);
    let members = [0, 1, 2].map(|node| format!("{}={}", node + 1, cluster.address(node)));
    let mut quoted = quoted_outputs();
    for _ in 0..2 {
        let mut output = Vec::new();
        crate::cluster::run(run(cluster.home.path(), &members.join(","), &mut output)).unwrap();
        assert_eq!(String::from_utf8(output).unwrap(), quoted.next().unwrap());
    }
}

/// The map with the guide's bug: `Create` overwrites.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct OverwritingMap(Map);

impl StateMachine for OverwritingMap {
    type Command = Command;
    type Reply = Option<String>;

    fn apply(&mut self, command: Command) -> Option<String> {
        self.0.apply(match command {
            Command::Create { key, value } => Command::Put { key, value },
            Command::Put { .. } | Command::Delete { .. } => command,
        })
    }
}

#[test]
fn the_guide_quotes_the_report_of_its_bug() {
    let quoted = quoted_outputs().find(|it| it.starts_with("Seed ")).unwrap();
    let quoted_seed: u64 = quoted.split(' ').nth(1).unwrap().parse().unwrap();
    let failure = std::panic::catch_unwind(|| {
        let config = ProptestConfig {
            failure_persistence: None,
            ..ProptestConfig::with_cases(1)
        };
        proptest!(config, |(seed in Just(quoted_seed), faults in Just([Fault::Heal]))| {
            let mut cluster = Cluster::<OverwritingMap>::new(seed, 3);
            for client in 0..10 {
                let (key, value) = ("lock".into(), format!("client 0.{client}"));
                cluster.submit(client % 3, Command::Create { key, value });
            }
            let [fault] = faults;
            cluster.inflict(fault);
            cluster.run_for(ms(500));
            assert_eq!(cluster.settle().0.0["lock"], "client 0.2");
        });
    });
    let report: Box<String> = failure.unwrap_err().downcast().unwrap();
    for excerpt in quoted.split("  ...\n") {
        assert!(
            report.contains(excerpt.trim_end()),
            "{excerpt}is not in:\n{report}"
        );
    }
}
