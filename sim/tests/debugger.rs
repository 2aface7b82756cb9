//! The commands of the debugger.

use sim::replay::*;
use sim::trace::Kind;

fn replay() -> Replay {
    Replay::new(*crate::diagrams::trace())
}

#[test]
fn the_debugger_moves_by_event_and_by_time() {
    let mut replay = replay();
    replay.execute("goto 100").expect("there are more events");
    replay.execute("step 5").expect("there are more events");
    replay.execute("back").expect("there are earlier events");
    assert_eq!(replay.at(), 104);
    replay.execute("goto 1.5s").expect("it lasts longer");
    let event = replay.trace.event(replay.at()).expect("the event exists");
    assert!(event.time >= 1_500_000);
    replay
        .execute("back 1000000")
        .expect("it stops at the first");
    assert_eq!(replay.at(), 0);
}

#[test]
fn run_stops_at_a_breakpoint() {
    let mut replay = replay();
    let first = replay
        .trace
        .numbered()
        .find(|(_, event)| event.kind == Kind::Became && event.words.starts_with("is leading"));
    let (id, event) = first.expect("somebody leads");
    let name = replay.trace.name(event.lane).to_owned();
    let command = format!("break on became {name} leading");
    replay.execute(&command).expect("a valid breakpoint");
    replay.execute("run").expect("it is there");
    assert_eq!(replay.at(), id);
    replay.execute("clear").expect("it is a command");
    replay
        .execute("break on durable 1.1")
        .expect("a valid breakpoint");
    replay.execute("goto 0").expect("it is there");
    replay.execute("run").expect("it is there");
    let event = replay.trace.event(replay.at()).expect("the event exists");
    assert!(event.kind == Kind::Durable && event.concerns(0x1_0000_0001));
}

#[test]
fn why_traces_a_transaction_from_proposal_to_apply() {
    let mut replay = replay();
    replay.execute("goto end").expect("there is an end");
    let text = replay
        .execute("why zxid 1.1")
        .expect("it was committed")
        .text;
    let places: Vec<usize> = ["proposes it", "durable", "acknowledgement", "applies it"]
        .iter()
        .map(|stage| {
            text.find(stage)
                .unwrap_or_else(|| panic!("no {stage} in {text}"))
        })
        .collect();
    assert!(places.is_sorted_by_key(|place| *place), "{text}");
    assert!(text.contains("it is on the disks of s"), "{text}");
}

#[test]
fn a_state_is_shown_and_compared() {
    let mut replay = replay();
    replay.execute("goto end").expect("there is an end");
    let shown = replay.execute("show s1").expect("there is one");
    assert!(shown.text.contains("last applied"), "{}", shown.text);
    assert_eq!(shown.value["lane"], "s1");
    let end = replay.at();
    let diff = replay
        .execute(&format!("diff 0 {end} s1"))
        .expect("both are there");
    assert!(diff.text.contains("last committed"), "{}", diff.text);
}

#[test]
fn invalid_commands_are_rejected() {
    let mut replay = replay();
    for command in [
        "dance",
        "goto nowhere",
        "show s99",
        "break on luck",
        "why zxid 1",
    ] {
        assert!(replay.execute(command).is_err(), "{command}");
    }
    assert!(replay.execute("quit").expect("it is a command").is_last);
}
