//! The diagrams of a recorded run.

use sim::trace::{LaneKind, Trace};
use sim::view::{Ladder, Paint, drawing, ladder, page};
use sim::{Scenario, Tracing};

/// A short run of three servers, with two writes.
pub(crate) fn trace() -> Box<Trace> {
    let text = "ensemble 3 servers 1 clients\nat 2s: c1 create /a \"1\"\n\
                at 3s: c1 set /a \"2\"\nfaults end at 4s\n";
    let scenario = Scenario::read(text).expect("a valid scenario");
    sim::run_script(&scenario.script, Tracing::Full)
        .trace
        .expect("tracing is on")
}

#[test]
fn every_message_is_decoded_and_a_reply_names_its_request() {
    let text = "ensemble 3 servers 3 clients\nat 2s: c1 delete /a\nat 2s: c2 delete /a\n\
                at 2s: c3 delete /a\nfaults end at 4s\n";
    let scenario = Scenario::read(text).expect("a valid scenario");
    let report = sim::run_script(&scenario.script, Tracing::Full);
    let text = report.trace.expect("tracing is on").text();
    for words in [
        "delete /a #1 to s",
        "reply to delete /a #1: NoNode at 1.",
        "reply to delete /a #1: NoNode to s",
    ] {
        assert!(text.contains(words), "no `{words}` in {text}");
    }
    for words in ["malformed", "unknown request", "earlier link"] {
        assert!(!text.contains(words), "`{words}` in {text}");
    }
}

#[cfg(mutants)]
mod violations {
    use super::*;
    use std::{env, fs};

    fn committed_too_early(scenario: &str) -> Box<Trace> {
        with_mutant("commit-without-a-quorum", scenario)
    }

    fn with_mutant(mutant: &str, scenario: &str) -> Box<Trace> {
        let scenario = Scenario::read(scenario).expect("a valid scenario");
        sim::activate(mutant);
        let report = sim::trace_scenario(&scenario, Tracing::Full).report;
        sim::activate("");
        report.trace.expect("tracing is on")
    }

    #[test]
    fn the_readme_has_the_picture_that_its_command_draws() {
        let trace = committed_too_early(include_str!("../scenarios/protocol/one-write.zks"));
        let svg = drawing(&trace, 64);
        assert!(svg.matches("class=\"words").count() <= 15, "{svg}");
        for words in ["create /a", "proposal 1.1", "committed up to 1.1"] {
            assert!(svg.contains(words), "no `{words}` in {svg}");
        }
        assert_eq!(svg.matches("disk: durable up to 1.1").count(), 1, "{svg}");
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../docs/pictures/committed-too-early.svg"
        );
        if env::var_os("BLESS").is_some() {
            fs::write(path, &svg).expect("the picture is writable");
        }
        let picture = fs::read_to_string(path).expect("the picture is committed");
        assert_eq!(
            picture, svg,
            "run `BLESS=1 cargo xtask test -p sim --test all --only diagrams::`"
        );
    }

    #[test]
    fn a_diagram_of_a_clients_violation_shows_the_requests_at_fault() {
        let lost_event = "at 2s: c1 exists /a watching\nat 2.1s: c1 create /a null";
        let overtaken = "at 2s: c1 create /a null\nat 2s: c1 get /a";
        for (mutant, actions, rows) in [
            (
                "watch-after-reply",
                lost_event,
                ["exists /a watching", "watch: created /a"],
            ),
            (
                "read-overtakes-writes",
                overtaken,
                ["create /a", "reply to getData /a"],
            ),
        ] {
            let text = format!("{actions}\nfaults end at 3s");
            let svg = drawing(&with_mutant(mutant, &text), 64);
            assert!(svg.matches("class=\"words").count() <= 30, "{svg}");
            for words in rows {
                assert!(svg.contains(words), "no `{words}` in {svg}");
            }
        }
    }

    fn story(mutant: &str, scenario: &str) -> String {
        with_mutant(mutant, scenario).header.story.join("\n")
    }

    #[test]
    fn a_lost_watch_shows_the_reconnections_of_its_client() {
        let story = story(
            "rearmed-data-watch-misses-changes",
            "ensemble 3 servers 2 clients\nat 1s: c1 create /a null\nat 1s: c1 get /a watching\n\
             at 2s: disconnect c1 to c1 for 500ms\nat 2.1s: c2 set /a null\nfaults end at 3s",
        );
        for words in ["connect session", "setWatches"] {
            assert!(story.contains(words), "no `{words}` in {story}");
        }
    }

    #[test]
    fn a_wrong_permission_shows_the_acl_before_the_request_and_the_identities() {
        let scenario = "at 1s: c1 auth \"me:secret\"\nat 1s: c1 create /a null acl rw\n\
                        at 2s: c1 setacl /a cdrwa\nfaults end at 3s";
        let story = story("writers-set-acls", scenario);
        for words in ["/a had the ACL [world:anyone:3]", "[ip:10.0.", "digest:me:"] {
            assert!(story.contains(words), "no `{words}` in {story}");
        }
        sim::activate("writers-set-acls");
        let report = sim::run_scenario(&Scenario::read(scenario).unwrap()).report;
        sim::activate("");
        assert!(
            report
                .signature
                .unwrap()
                .ends_with("/ setACL expects NoAuth")
        );
    }

    #[test]
    fn a_diagram_names_the_leader_at_the_violation() {
        // s3 leads when the watch is set, and s2 when its event is lost.
        let trace = with_mutant(
            "rearmed-data-watch-misses-changes",
            "ensemble 3 servers 2 clients\nat 0.5s: point c1 at s3\nat 1s: c1 create /a null\n\
             at 1s: c1 get /a watching\nat 2s: crash s3 process back 1s\nat 2.9s: c2 set /a null\n\
             faults end at 4s\nshipped mechanisms",
        );
        let svg = drawing(&trace, 64);
        let lines = Vec::from_iter(svg.lines());
        let labelled = lines.windows(2).filter(|it| it[1].contains(">leader<"));
        let labelled = Vec::from_iter(labelled.map(|it| it[0]));
        std::assert_matches!(labelled[..], [name] if name.contains(">s2<"));
    }

    #[test]
    fn a_diagram_of_seven_servers_fits_a_page_and_leaves_out_other_clients() {
        let path = "/long".repeat(30).replace("g/", "g-");
        let trace = committed_too_early(&format!(
            "ensemble 7 servers 3 clients\nknob locality = \"until-ephemeral\"\n\
             at 2s: c1 get /other\nat 2s: c2 create {path} \"1\"\nat 2s: c3 get /other\n\
             faults end at 3s\n"
        ));
        let svg = drawing(&trace, 64);
        let width = svg.split('"').skip_while(|part| *part != " width=").nth(1);
        let width: usize = width.expect("a width").parse().expect("a number");
        assert!(width <= 1_000, "{width}");
        let options = Ladder {
            width: 120,
            lines: 400,
            only_causes: true,
            paint: Paint::Plain,
        };
        let ladder = ladder(&trace, &options);
        assert!(ladder.lines().all(|line| line.chars().count() <= 120));
        for diagram in [svg, ladder] {
            assert!(diagram.contains("c2 sends to s"), "{diagram}");
            for words in ["c1 sends", "c3 sends", "/other"] {
                assert!(!diagram.contains(words), "`{words}` in {diagram}");
            }
        }
    }
}

#[test]
fn a_ladder_has_a_column_for_each_server_and_keeps_to_its_width_without_colours() {
    let options = Ladder {
        width: 100,
        lines: 50,
        only_causes: false,
        paint: Paint::Plain,
    };
    let trace = trace();
    let ladder = ladder(&trace, &options);
    let head = ladder.lines().next().expect("it has a head");
    for lane in trace
        .lanes
        .iter()
        .filter(|lane| lane.kind == LaneKind::Server)
    {
        assert!(head.contains(&lane.name), "{head}");
    }
    assert_eq!(ladder.lines().count(), 51);
    assert!(ladder.lines().all(|line| line.chars().count() <= 100));
    assert!(!ladder.contains('\u{1b}'));
}

#[test]
fn a_drawing_has_a_row_for_each_event_and_a_lane_for_each_server() {
    let trace = trace();
    let svg = drawing(&trace, 40);
    assert_eq!(svg.matches("class=\"words").count(), 40);
    assert!(svg.contains(">s1</text>") && svg.ends_with("</svg>\n"));
}

#[test]
fn a_page_is_self_contained_and_escapes_its_data() {
    let mut trace = trace();
    trace.events[0].words = "</script><b>".to_owned();
    let page = page(&trace);
    assert_eq!(page.matches("</script>").count(), 2);
    assert!(!page.contains("src=") && !page.contains("http"));
    assert!(!page.contains("{{"));
}
