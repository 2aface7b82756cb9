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
