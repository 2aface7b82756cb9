//! `docs/properties.md` shows tested code and its real output.

const PAGE: &str = include_str!("../../../docs/properties.md");

#[test]
fn the_page_shows_the_tested_register_and_set() {
    for source in [include_str!("register.rs"), include_str!("set.rs")] {
        let source = source.replace("pub(crate) ", "");
        let lines = source.lines().skip(2);
        let tested: Vec<_> = lines.filter(|it| !it.contains("proptest_config")).collect();
        let block = format!("```rust\n{}\n```", tested.join("\n"));
        assert!(PAGE.contains(&block), "the page lacks:\n{block}");
    }
}

#[cfg(mutants)]
mod with_mutants {
    use crate::{history::failure, register::check_register, set::check_set};
    use proptest::prelude::{Just, ProptestConfig};
    use vivarium_sim::{Group::*, Step, Step::*, proptest};

    fn first_block(language: &str) -> &'static str {
        let (_, rest) = super::PAGE.split_once(&format!("```{language}\n")).unwrap();
        rest.split_once("```").unwrap().0
    }

    /// The reports of the page's seed and later ones, since a change of the server changes its run.
    fn reports(mutant: &str, steps: &[Step]) -> impl Iterator<Item = String> {
        zk_types::activate_mutant(mutant);
        (17_106_390_122_141_359_575_u64..)
            .take(400)
            .filter_map(move |seed| {
                let config = ProptestConfig {
                    failure_persistence: None,
                    ..ProptestConfig::with_cases(1)
                };
                failure(|| {
                    proptest!(config, |(seed in Just(seed), steps in Just(steps))| {
                        check_register(seed, steps);
                    });
                })
            })
    }

    /// The words of a line, without the numbers and data that depend on the seed.
    fn wording(line: &str) -> Vec<&str> {
        let varies = |it: char| it.is_ascii_digit() || it == '"';
        line.split_whitespace()
            .filter(|it| !it.contains(varies))
            .collect()
    }

    #[test]
    fn a_stale_read_is_reported_as_the_page_shows() {
        let steps = [
            AwaitWrite,
            AwaitCommit,
            PowerLoss(Servers),
            Recover,
            AwaitReply,
            Isolate(OutsideMinority),
            Wait(2166),
        ];
        let mut last = String::new();
        let is_shown = reports("sync-without-quorum", &steps).any(|report| {
            last = report;
            let mut printed = last.lines().map(wording);
            let mut quoted = first_block("text").lines().map(wording);
            quoted.all(|line| line == ["..."] || printed.any(|it| it == line))
        });
        assert!(is_shown, "the page quotes no such report:\n{last}");
    }

    #[test]
    fn the_register_detects_a_lost_write() {
        let mut reports = reports(
            "no-fsync-before-ack",
            &[AwaitWrite, AwaitReply, PowerLoss(Servers)],
        );
        assert!(reports.any(|it| it.starts_with("not linearizable")));
    }

    #[test]
    fn the_set_detects_a_lost_element() {
        zk_types::activate_mutant("no-fsync-before-ack");
        let steps = [AwaitWrite, AwaitReply, PowerLoss(Servers)];
        let mut reports = (0..400).filter_map(|seed| failure(|| check_set(seed, &steps)));
        assert!(reports.any(|it| it.contains("is lost")));
    }
}
