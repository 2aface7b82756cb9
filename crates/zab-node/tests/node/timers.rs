//! The leader logs the command of the state's next deadline.

use crate::network::Mixed;
use crate::wire::parse;
use quorum_proto::PeerFrame;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use zab_core::io::Message;
use zab_node::{Context, StateMachine};

#[derive(Serialize, Deserialize)]
enum Command {
    /// With the delay in microseconds, and whether ringing leaves the deadline as it is.
    Set(u64, bool),
    Ring,
}

#[derive(Default, Serialize, Deserialize)]
struct Alarm {
    due: Option<Duration>,
    is_stuck: bool,
    /// How late each ring was, in milliseconds.
    rings: Vec<u128>,
}

impl StateMachine for Alarm {
    type Command = Command;
    type Reply = ();

    fn apply_with(&mut self, command: Command, Context { elapsed, .. }: Context) {
        if let Command::Set(micros, is_stuck) = command {
            (self.due, self.is_stuck) = (Some(elapsed + Duration::from_micros(micros)), is_stuck);
        } else {
            let late = elapsed.checked_sub(self.due.unwrap());
            self.rings.push(late.expect("it rang early").as_millis());
            self.due.take_if(|_| !self.is_stuck);
        }
    }

    fn next_deadline(&self) -> Option<(Duration, Command)> {
        Some((self.due?, Command::Ring))
    }
}

fn set(micros: u64, is_stuck: bool) -> Mixed<Alarm, Alarm> {
    let (mut network, _) = Mixed::serving(|_| ());
    network.ask(1, Command::Set(micros, is_stuck)).unwrap();
    network
}

#[test]
fn a_timer_fires_on_time_and_then_the_cluster_writes_nothing() {
    for micros in [0, 1, 1_500, 499_000, 3_000_001] {
        let mut network = set(micros, false);
        network.run_for(micros.div_ceil(1_000) + 1);
        assert_eq!(network.nodes[&2].state().rings, [0]);
        let last = network.nodes[&3].summary().last;
        network.run_for(20_000);
        assert_eq!(network.nodes[&3].summary().last, last);
    }
}

#[test]
fn a_stuck_deadline_fires_once_a_tick() {
    let mut network = set(100_000, true);
    network.run_for(1_700);
    assert_eq!(network.nodes[&2].state().rings, [0, 500, 1_000, 1_500]);
}

#[test]
fn a_timer_outlasts_its_leader_but_waits_for_a_voter_without_trials() {
    let mut network = set(5_000_000, false);
    let bytes = parse("ff ff ff ff ff ff ff ff ff 01  07").into();
    PeerFrame::Message(Message::App { bytes }).encode(network.omitted.entry(1).or_default());
    network.kill(3);
    network.run_for(3_000);
    network.start(3, |_| ());
    network.run_for(7_000);
    assert_eq!(network.nodes[&2].state().rings, []);
    network.kill(1);
    network.run_for(1);
    assert_eq!(network.nodes[&2].state().rings.len(), 1);
}
