//! `vivarium members`, with processes.

use crate::support::members::{Machine, ensemble, lines};

fn roles(machine: &Machine) -> Vec<String> {
    let role = |[id, role, _]: [String; 3]| format!("{id} {role}");
    machine.list().into_iter().map(role).collect()
}

#[test]
fn the_only_server_that_the_command_knows_may_leave() {
    let mut machines = ensemble(&lines::<3>(), "");
    // The leader closes its connections at once.
    let leader = machines[0].leader();
    let number = (leader + 1).to_string();
    let (code, _, said) = machines[leader].members(&["remove", &number]);
    assert_eq!(code, Some(0), "{said}");
    machines.remove(leader);
    assert_eq!(machines[0].list().len(), 2);
}

#[test]
fn the_only_server_that_the_command_knows_may_be_replaced() {
    let lines = lines::<2>();
    let old = ensemble(&lines[..1], "");
    let new = Machine::start(2, &lines, "");
    let (code, _, said) = old[0].members(&["replace", "1", &lines[1]]);
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(roles(&new), ["2 participant"]);
}
