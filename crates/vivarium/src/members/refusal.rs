//! What it means that the ensemble did not make a change. A refusal has a code alone, so the reason is found from the
//! members and the step.

use super::ensemble::Unchanged;
use super::plan::Step;
use vivarium_client::ErrorCode;
use zk_types::{Membership, PeerRole, ServerId, ServerLine};

/// The reason to try the step again.
///
/// # Errors
/// Where that cannot help, as a sentence.
pub(super) fn why_to_wait(
    error: Unchanged,
    step: &Step,
    members: &Membership,
) -> Result<String, String> {
    match error.code {
        Some(ErrorCode::ReconfigDisabled) => Err(
            "the ensemble does not take changes: set reconfigEnabled=true in the zoo.cfg of each \
             server, and restart one server after the other"
                .to_owned(),
        ),
        Some(ErrorCode::NoAuth) => Err(
            "you may not write /zookeeper/config: prove who you are with --auth \
             digest:super:PASSWORD"
                .to_owned(),
        ),
        Some(ErrorCode::BadArguments) => Err(fault_of(step, members).unwrap_or_else(|| {
            "the ensemble refuses these members: it has too many servers, or too many voters with \
             numbers above 255"
                .to_owned()
        })),
        Some(ErrorCode::NewConfigNoQuorum) => {
            Ok("too few of the members after this change run and have caught up".to_owned())
        }
        Some(ErrorCode::ReconfigInProgress) => {
            Ok("another change of the members is under way".to_owned())
        }
        // The answer was lost with its server: the next look tells whether the change was made.
        _ => Ok(error.text),
    }
}

/// What is wrong with a step that was refused for its arguments, in the order of the leader's checks.
fn fault_of(step: &Step, members: &Membership) -> Option<String> {
    let text = match step {
        Step::Leave(id) => return too_few_without(*id, members),
        Step::Join(text) => text,
        Step::Done | Step::Await(_) => return None,
    };
    let (number, line) = text.strip_prefix("server.")?.split_once('=')?;
    let line = match ServerLine::parse(number, line) {
        Ok(line) => line,
        Err(error) => return Some(format!("server {number} cannot join: {error}")),
    };
    let observes = line.role == PeerRole::Observer;
    shared_port(&line, members).or_else(|| too_few_without(line.id, members).filter(|_| observes))
}

fn shared_port(line: &ServerLine, members: &Membership) -> Option<String> {
    let mut others = members.iter().filter(|(id, _)| *id != line.id);
    others.find_map(|(id, other)| {
        let address = other
            .addresses
            .iter()
            .find(|address| address.host == line.host)?;
        let mut ports = [address.quorum_port, address.election_port].into_iter();
        let port = ports.find(|port| [line.quorum_port, line.election_port].contains(port))?;
        Some(format!(
            "server {id} has port {port} of {}: give server {} another one",
            line.host, line.id
        ))
    })
}

/// Why the ensemble needs the vote of a server, if it may.
fn too_few_without(server: ServerId, members: &Membership) -> Option<String> {
    members.voters().find(|(id, _)| *id == server)?;
    match members.voters().count() {
        1 => Some(format!(
            "server {server} is the last voter: add or promote another server first"
        )),
        2 => Some(format!(
            "without server {server} one voter is left, and that needs standaloneEnabled=false in \
             the zoo.cfg of each server"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fault_of_a_refused_step_is_named() {
        let one = "server.1=a:1:2;3\nserver.2=b:1:2:observer;3";
        let two = "server.1=a:1:2;3\nserver.2=b:1:2;3";
        let leave = |id| Step::Leave(ServerId(id));
        let join = |line: &str| Step::Join(format!("server.{line}"));
        for (members, step, expected) in [
            (one, leave(1), "server 1 is the last voter"),
            (
                one,
                join("1=a:1:2:observer;3"),
                "server 1 is the last voter",
            ),
            (two, leave(2), "without server 2 one voter is left"),
            (two, join("3=b:2:4:observer;5"), "server 2 has port 2 of b"),
            (
                two,
                join("3=c:1:2|d:1:2;5"),
                "server 3 cannot join: several addresses",
            ),
            (
                two,
                join("3=c:1:2;3;4"),
                "server 3 cannot join: its second client port",
            ),
        ] {
            let fault = fault_of(&step, &Membership::parse(members).unwrap()).unwrap();
            assert!(fault.starts_with(expected), "{fault}");
        }
        for step in [leave(2), join("1=a:1:2;4"), join("3=c:1:2:observer;3")] {
            assert_eq!(fault_of(&step, &Membership::parse(one).unwrap()), None);
        }
    }
}
