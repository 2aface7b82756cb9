//! The voters read a command with a new name before it is logged.

use crate::network::Mixed;
use crate::versions::{WIDE, with_old_nodes};
use serde::{Deserialize, Serialize};
use zab_node::RequestError::InvalidCommand;
use zab_node::{Input, Notice, RequestId, StateMachine};

#[derive(Serialize, Deserialize)]
enum OldCommand {
    Put {},
}

#[derive(Serialize, Deserialize)]
enum NewCommand {
    Put {
        #[serde(default = "yes", skip_serializing_if = "Clone::clone")]
        overwrite: bool,
        ttl: Option<u32>,
    },
    Clear,
}

fn yes() -> bool {
    true
}

fn put(overwrite: bool, ttl: Option<u32>) -> NewCommand {
    NewCommand::Put { overwrite, ttl }
}

#[derive(Default, Serialize, Deserialize)]
struct Old;

impl StateMachine for Old {
    type Command = OldCommand;
    type Reply = ();

    fn apply(&mut self, _: OldCommand) {}
}

#[derive(Default, Serialize, Deserialize)]
struct New;

impl StateMachine for New {
    type Command = NewCommand;
    type Reply = ();

    fn apply(&mut self, _: NewCommand) {}
}

fn submit(id: u64, command: NewCommand) -> Input<'static, NewCommand> {
    let id = RequestId(id);
    Input::SubmitOnce { id, command }
}

/// Replaces a node of a serving cluster by the old version.
fn roll_back(network: &mut Mixed<New, Old>, id: u64) {
    network.kill(id);
    network.start_old(id, |_| ());
    network.run_for(3_000);
}

#[test]
fn a_command_is_refused_and_named_only_if_a_voter_would_misread_it() {
    // The old node and the sender. Node 3 leads until it is rolled back.
    for (old, sender) in [(1, 3), (1, 2), (3, 1), (3, 2)] {
        let (mut network, _) = Mixed::serving(|_| ());
        roll_back(&mut network, old);
        for (command, reason) in [
            (
                put(false, None),
                "it loses the value of the field `overwrite`",
            ),
            (
                put(true, Some(0)),
                "unknown field `ttl`, whose value is lost when it is read",
            ),
            (NewCommand::Clear, "unknown variant `Clear`, expected `Put`"),
        ] {
            network.notices.clear();
            assert_eq!(network.ask(sender, command), Err(InvalidCommand));
            let [(node, notice @ Notice::CommandUnreadable { .. })] = &network.notices[..] else {
                panic!("{:?}", network.notices);
            };
            let text = format!(
                "refused a command that node {old} cannot read ({reason}); submit it once every voter is upgraded"
            );
            assert_eq!(
                (*node, notice.to_string(), notice.is_warning()),
                (sender, text, true)
            );
            assert_eq!(network.ask(sender, put(true, None)), Ok(()));
        }
        assert_eq!(network.stops, []);
    }
}

#[test]
fn a_rollback_within_a_term_ends_the_earlier_trials() {
    for sender in [2, 3] {
        let (mut network, _) = Mixed::serving(|_| ());
        let epoch = network.nodes[&3].applied().epoch();
        // An old node can replay this one, though it drops the field.
        assert_eq!(network.ask(sender, put(false, None)), Ok(()));
        roll_back(&mut network, 1);
        assert_eq!(network.ask(sender, put(false, None)), Err(InvalidCommand));
        network.kill(1);
        network.start(1, |_| ());
        network.run_for(3_000);
        assert_eq!(network.ask(sender, put(false, None)), Ok(()));
        assert_eq!(network.nodes[&3].applied().epoch(), epoch);
    }
}

#[test]
fn a_silent_voter_delays_a_first_command_by_one_tick() {
    let mut network = with_old_nodes(&[], |_| ());
    network.cut_off.insert(1);
    network.submit_once(3, 1);
    network.run_for(499);
    assert_eq!(network.answers.len(), 0);
    network.run_for(2);
    network.write(3, [2]);
    assert_eq!(network.state(3), [1, 2]);
}

#[test]
fn a_silent_voter_delays_no_further_trial_until_it_has_answered() {
    let (mut network, _) = Mixed::<New, Old>::serving(|_| ());
    roll_back(&mut network, 1);
    network.deaf.insert(1);
    network.give(3, submit(1, put(true, None)));
    network.give(3, submit(2, put(false, None)));
    network.run_for(510);
    assert_eq!([&network.answers[&1], &network.answers[&2]], [&Ok(()); 2]);

    network.deaf.clear();
    network.run_for(1_000);
    network.deaf.insert(1);
    network.give(3, submit(3, NewCommand::Clear));
    network.run_for(499);
    assert_eq!(network.answers.get(&3), None);
}

#[test]
fn a_trial_waits_for_a_quorum() {
    let mut network = with_old_nodes(&[1, 2], |_| ());
    network.deaf.extend([1, 2]);
    let before = network.nodes[&3].summary().last;
    network.submit_once(3, WIDE);
    network.run_for(900);
    assert_eq!(network.nodes[&3].summary().last, before);
    network.run_for(3_000);
    network.deaf.clear();
    network.run_for(10_000);
    assert_eq!(network.answers[&WIDE], Err(InvalidCommand));
    assert_eq!(network.stops, []);
}

#[test]
fn commands_behind_a_trial_keep_their_order_across_an_election() {
    let mut network = with_old_nodes(&[1], |_| ());
    network.deaf.insert(2);
    for command in [WIDE, 1, 0, 2] {
        network.submit_once(2, command);
    }
    network.run_for(10);
    network.kill(3);
    network.deaf.clear();
    network.run_for(5_000);
    assert_eq!(network.answers[&WIDE], Err(InvalidCommand));
    assert_eq!(network.state(2), [1, 0, 2]);
    assert_eq!(network.stops, []);
}
