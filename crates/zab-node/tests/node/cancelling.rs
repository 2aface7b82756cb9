//! Requests whose callers give up.

use crate::network::Network;
use zab_node::RequestError::{Busy, Cancelled, OutcomeUnknown};
use zab_node::{Input, RequestId, ServerId};

#[test]
fn commands_are_taken_back_within_their_batch() {
    for at in 0..2 {
        let (mut network, nodes) = Network::serving(|_| ());
        let node = nodes[at];
        for command in 1..=8 {
            let id = RequestId(command);
            match command {
                3 | 6 => network.give(node, Input::Submit { id, command }),
                _ => network.submit_once(node, command),
            }
        }
        let cancelled = [4, 1, 3, 8];
        for id in cancelled {
            network.cancel(node, id);
        }
        network.submit_once(node, 9);
        network.run_for(10);
        assert_eq!(network.state(node), [2, 5, 6, 7, 9]);
        for id in 1..=9 {
            let expected = if cancelled.contains(&id) {
                Err(Cancelled)
            } else {
                Ok(())
            };
            assert_eq!(network.answers[&id], expected);
        }
    }
}

#[test]
fn commands_that_wait_for_a_leader_leave_no_trace() {
    let (mut network, [leader, node, _]) = Network::serving(|it| {
        (it.requests_max, it.request_bytes_max) = (3, 16);
    });
    network.cut_off.insert(node);
    network.run_for(3_000);
    network.submit_once(node, 0);
    for command in 1..100 {
        network.submit_once(node, command);
        network.run_for(0);
        network.cancel(node, command);
    }
    network.submit_once(node, 100);
    network.cut_off.clear();
    network.run_for(5_000);
    assert_eq!(network.state(leader), [0, 100]);
    assert!((1..100).all(|id| network.answers[&id] == Err(Cancelled)));
}

#[test]
fn lost_commands_are_not_sent_again_and_hold_up_no_others() {
    // Every subset of four commands, before and after the node notices that it is cut off.
    for (subset, at, waits_ms) in (0..64).map(|it| (it % 16, it / 16 % 2, it / 32 * 3_000)) {
        let (mut network, nodes) = Network::serving(|_| ());
        let node = nodes[usize::from(at == 1)];
        // Only commands that have passed their trials leave.
        let tried = [0, 9];
        for command in tried {
            network.ask(node, command).unwrap();
        }
        network.cut_off.insert(node);
        (0..4).for_each(|command| network.submit_once(node, command));
        network.run_for(waits_ms);
        let (cancelled, mut kept): (Vec<u64>, _) = (0..4).partition(|it| subset >> it & 1 == 1);
        for id in &cancelled {
            network.cancel(node, *id);
        }
        network.run_for(3_000 - waits_ms);
        assert!(
            cancelled
                .iter()
                .all(|id| network.answers[id] == Err(OutcomeUnknown))
        );
        network.submit_once(node, 4);
        kept.push(4);
        network.cut_off.clear();
        network.run_for(5_000);
        assert_eq!(network.state(node), [&tried[..], &kept].concat());
        assert!(kept.iter().all(|id| network.answers[id] == Ok(())));
    }
}

#[test]
fn what_has_left_takes_room_until_its_true_outcome_is_known() {
    let (mut network, [leader, node, other]) = Network::serving(|it| it.requests_max = 3);
    network.ask(node, 9).unwrap();
    network.submit_once(node, 1);
    let (id, command) = (RequestId(2), 2);
    network.give(node, Input::Submit { id, command });
    let (id, server) = (RequestId(3), ServerId(other));
    network.give(node, Input::RemoveMember { id, server });
    (1..=3).for_each(|id| network.cancel(node, id));
    network.submit_once(node, 4);
    network.run_for(1_000);
    assert_eq!(network.state(leader), [9, 1, 2]);
    let answers: Vec<_> = network.answers.into_values().collect();
    assert_eq!(answers, [Ok(()), Ok(()), Ok(()), Err(Busy)]);
}

#[test]
fn a_read_keeps_its_room_and_other_ids_are_ignored() {
    let (mut network, [_, node, _]) = Network::serving(|it| it.requests_max = 1);
    network.submit_once(node, 1);
    network.run_for(10);
    network.give(node, Input::Read { id: RequestId(2) });
    for id in [1, 2, 2, 7] {
        network.cancel(node, id);
    }
    network.give(node, Input::Read { id: RequestId(3) });
    network.run_for(10);
    let answers: Vec<_> = network.answers.into_values().collect();
    assert_eq!(answers, [Ok(()), Ok(()), Err(Busy)]);
}

#[test]
fn the_id_of_an_answered_command_may_be_used_again() {
    let (mut network, [_, node, _]) = Network::serving(|_| ());
    network.submit_once(node, 1);
    network.submit_once(node, 2);
    network.cancel(node, 1);
    network.run_for(10);
    for id in [2, 1] {
        network.answers.clear();
        network.cancel(node, id);
        let (request, command) = (RequestId(id), 3);
        network.give(
            node,
            Input::Submit {
                id: request,
                command,
            },
        );
        network.cancel(node, id);
        network.run_for(10);
        assert_eq!(network.answers[&id], Err(Cancelled));
    }
    assert_eq!(network.state(node), [2]);
}
