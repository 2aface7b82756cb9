//! The plans of scenarios for real servers.

use crate::real::{Direction, Operation, Plan};
use sim_environment::Port;
use sim_script::names::Machine;
use sim_script::scenario::Scenario;
use std::assert_matches;

fn plan(lines: &str, slower: u64) -> Result<Plan, Vec<String>> {
    let text = format!("ensemble 3 servers 2 clients\n{lines}\nfaults end at 9s\n");
    Plan::of(&Scenario::read(&text).expect("a scenario"), slower)
}

fn operations(lines: &str) -> Vec<Operation> {
    let plan = plan(lines, 1).expect("a valid plan");
    let anchored = plan.anchored.into_iter().map(|(_, operation, _)| operation);
    let timed = plan.timed.into_iter().map(|(_, operation, _)| operation);
    timed.chain(anchored).collect()
}

fn blocked_paths(line: &str) -> Vec<(Machine, Machine, Option<Port>)> {
    let Some(Operation::Block { ways, length }) = operations(line).pop() else {
        panic!("nothing is blocked by {line}");
    };
    assert_eq!(length, 2_000_000);
    let all = ways
        .iter()
        .map(|Direction { from, to, port }| (*from, *to, *port));
    all.collect()
}

#[test]
fn a_crash_is_a_kill_and_a_power_loss_is_milder() {
    let kill = |wipes, back| Operation::Kill {
        server: 1,
        wipes,
        back,
    };
    let back = Some(300_000);
    assert_eq!(
        operations("at 1s: crash s2 process back 300ms"),
        [kill(false, back)]
    );
    assert_eq!(
        operations("when s2 leads: crash s2 process"),
        [kill(false, None)]
    );
    assert_eq!(
        operations("at 1s: wipe s2 lost back 300ms"),
        [kill(true, back)]
    );
    let milder = |line| plan(line, 1).expect("a valid plan").milder.len();
    assert_eq!(milder("at 1s: crash s2 process"), 0);
    assert_eq!(milder("at 1s: crash s2 torn key 7"), 1);
}

#[test]
fn a_request_cannot_outrun_a_fault_of_the_same_instant() {
    let lines = "at 1s: point c1 at s1\nat 1s: c1 sync /\nat 1s: isolate s1 for 2s";
    assert_matches!(
        operations(lines)[..],
        [
            Operation::Block { .. },
            Operation::Point { .. },
            Operation::Ask { .. }
        ]
    );
}

#[test]
fn clients_can_be_pointed_at_a_server_and_disconnected() {
    let (client, server) = (1, 2);
    assert_eq!(
        operations("at 0s: point c2 at s3"),
        [Operation::Point { client, server }]
    );
    let plan = plan("at 1s: disconnect c1 to c2 for 2s", 3).expect("a valid plan");
    let (clients, length) = (0..=1, 6_000_000);
    assert_eq!(plan.timed[0].1, Operation::Disconnect { clients, length });
}

#[test]
fn a_partition_blocks_only_the_paths_that_cross_it() {
    let (server, client) = (Machine::Server, Machine::Client);
    let isolated = blocked_paths("at 1s: isolate s2 for 2s");
    assert_eq!(isolated.len(), 4);
    assert!(isolated.contains(&(server(1), server(0), None)));
    assert!(isolated.contains(&(server(2), server(1), None)));
    let one_way = blocked_paths("at 1s: mute s1 c2 for 2s");
    assert_eq!(one_way, [(server(0), client(1), None)]);
    let between = blocked_paths("at 1s: part s1 c1 for 2s");
    assert_eq!(between.len(), 10, "both ways, but not between clients");
    assert!(between.contains(&(server(0), server(1), None)));
    assert!(between.contains(&(client(1), server(0), None)));
    assert!(!between.contains(&(client(0), server(0), None)));
    let votes = r#"at 1s: do {"block":{"rift":{"at-port":{"server":0,"port":"election"}},"length":2000000}}"#;
    let election = Some(Port::Election);
    assert_eq!(blocked_paths(votes).len(), 4);
    assert!(blocked_paths(votes).contains(&(server(2), server(0), election)));
}

#[test]
fn real_servers_have_the_shipped_mechanisms_and_cannot_do_without() {
    let lines = "shipped mechanisms\nknob tick = 500000";
    assert_eq!(plan(lines, 1).expect("a valid plan").tick, 500_000);
    let refused = plan(&format!("{lines}\nknob applies_ahead = false"), 1).unwrap_err();
    assert_eq!(refused.len(), 1, "{refused:?}");
}

#[test]
fn slower_servers_have_slower_clients_and_later_faults() {
    let lines = "knob init_limit = 7\nat 1s: pause s1 for 2s\nat 3s: c1 sync /";
    let (one, three) = (plan(lines, 1), plan(lines, 3));
    let (one, three) = (one.expect("a valid plan"), three.expect("a valid plan"));
    assert_eq!(
        one.lines,
        "tickTime=200\npreAllocSize=64\nextendedTypesEnabled=true\ninitLimit=7\n"
    );
    assert_eq!(
        three.lines,
        "tickTime=600\npreAllocSize=64\nextendedTypesEnabled=true\ninitLimit=7\n"
    );
    assert_eq!(one.timed.len(), 2);
    let times = |plan: &Plan| plan.timed.iter().map(|(at, ..)| *at).collect::<Vec<_>>();
    assert_eq!(times(&three), [3_000_000, 9_000_000]);
    assert_eq!((one.ends * 3, one.tick * 3), (three.ends, three.tick));
    assert_eq!(one.session_timeout * 3, three.session_timeout);
    let Operation::Pause { length, .. } = &three.timed[0].1 else {
        panic!("a pause was wanted");
    };
    assert_eq!(*length, 6_000_000);
}

#[test]
fn what_real_servers_cannot_do_is_named_line_by_line() {
    let death = r#"{"server":0,"fate":{"death":"disk","key":0,"restart_after":null}}"#;
    for (line, word) in [
        ("at 1s: suggest s1 s2", "suggest s1 s2"),
        ("knob chunk_bytes = 1", "knob chunk_bytes = 1"),
        ("bare mechanisms", "bare mechanisms"),
        ("expect void", "expect void"),
        ("expect safety \"S22 survival: none\"", "expect"),
        (&format!("at 1s: do {{\"die\":{death}}}"), "crash s1 disk"),
        (
            "at 1s: do {\"stall-disk\":{\"server\":0,\"length\":5}}",
            "stall",
        ),
    ] {
        let refused = plan(line, 1).expect_err(line);
        assert!(
            refused.len() == 1 && refused[0].starts_with(word),
            "{refused:?}"
        );
    }
    let both = "at 1s: suggest s1 s2\nwhen s1 down: suggest s1 s2";
    assert_eq!(plan(both, 1).expect_err("neither").len(), 2);
}

#[test]
fn slower_servers_have_later_deadlines() {
    let lines = "at 1s: c1 sync / -> ok within 2s\nwhen s1 down: c1 sync / -> no reply within 1ms";
    let plan = plan(lines, 10).expect("a valid plan");
    let within = |line: &sim_script::script::Line| line.reply.as_ref()?.within;
    assert_eq!(within(&plan.timed[0].2), Some(20_000_000));
    assert_eq!(within(&plan.anchored[0].2), Some(10_000));
}
