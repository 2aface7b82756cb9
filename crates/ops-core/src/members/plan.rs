//! Chooses the next reconfiguration towards the operator's goals. A member's *line* is its
//! `server.N` config entry.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use zk_types::{Member, Membership, PeerRole, ServerId};

/// A state that the operator wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// The server is a member with this line, including its role.
    Present(ServerId, Member),
    Votes(ServerId),
    Absent(ServerId),
}

/// One reconfiguration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Adds a server, or changes its line.
    Join(ServerId, Member),
    Leave(ServerId),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Done,
    Change(Change),
    /// Give an observer this line, which makes it a voter, once it has caught up.
    Promote(ServerId, Member),
}

impl Goal {
    /// The message once the goal is met, for a command that began with the members `before`.
    pub(super) fn outcome(&self, before: &Membership) -> String {
        match self {
            Goal::Present(id, member) => format!("server {id} is a member ({})", member.role),
            Goal::Votes(id) => format!("server {id} is a voter"),
            Goal::Absent(id) if before.get(*id).is_some() => {
                format!("server {id} is not a member; you can stop it now")
            }
            // A repeated command looks the same as one with a wrong id or a wrong `-s`, after which
            // the operator would stop a voter.
            Goal::Absent(id) => {
                let place = |(id, member): (_, &Member)| format!("{id} at {}", member.addresses[0]);
                let members: Vec<String> = before.iter().map(place).collect();
                format!(
                    "server {id} is not a member, so nothing was removed; before you stop it, check \
                     its id, and that you meant the ensemble of {}",
                    members.join(", ")
                )
            }
        }
    }
}

/// The step towards the first unmet goal. Earlier goals are checked again, so that an old server is
/// not removed after a concurrent command has removed its replacement.
///
/// # Errors
/// A message, if the operator has to act first.
pub(super) fn next(goals: &[Goal], members: &Membership) -> Result<Step, String> {
    for goal in goals {
        match step_towards(goal, members)? {
            Step::Done => {}
            Step::Change(_) | Step::Promote(..) if members.has_groups() => {
                return Err(
                    "an ensemble with groups must be reconfigured in one step: write the new \
                     server.N, group.N and weight.N lines to a file, and run `reconfig -file FILE` \
                     in `vivarium shell`"
                        .to_owned(),
                );
            }
            step @ (Step::Change(_) | Step::Promote(..)) => return Ok(step),
        }
    }
    Ok(Step::Done)
}

fn step_towards(goal: &Goal, members: &Membership) -> Result<Step, String> {
    let (id, wanted, role) = match goal {
        Goal::Absent(id) if members.get(*id).is_some() => {
            return Ok(Step::Change(Change::Leave(*id)));
        }
        Goal::Absent(_) => return Ok(Step::Done),
        Goal::Votes(id) => match members.get(*id) {
            Some(member) => (*id, member, PeerRole::Participant),
            None => return Err(format!("server {id} is not a member: add it first")),
        },
        Goal::Present(id, member) => (*id, member, member.role),
    };
    let line = |role| {
        let mut member = wanted.clone();
        member.role = role;
        member
    };
    let join = |role| Step::Change(Change::Join(id, line(role)));
    Ok(match members.get(id) {
        None => join(PeerRole::Observer),
        Some(current) if current.addresses != wanted.addresses => {
            return Err(format!(
                "server {id} is already a member at {}: remove it first, or give the new server \
                 another id",
                current.addresses[0]
            ));
        }
        Some(current)
            if (&current.client, &current.secure_client)
                != (&wanted.client, &wanted.secure_client) =>
        {
            join(current.role)
        }
        Some(current) if current.role == role => Step::Done,
        Some(_) if role == PeerRole::Observer => join(role),
        Some(current) if current.client.is_none() && current.secure_client.is_none() => {
            let addresses: Vec<_> = current.addresses.iter().map(ToString::to_string).collect();
            return Err(format!(
                "cannot check that server {id} has caught up, because its line has no client port: \
                 add the port with `vivarium members add '{id}={};PORT'`, then promote the server",
                addresses.join("|")
            ));
        }
        Some(_) => Step::Promote(id, line(role)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(goal: &Goal, lines: &str) -> Result<Step, String> {
        let members = format!("server.1=a:1:2;3\nserver.2=b:1:2;3\n{lines}");
        next(
            core::slice::from_ref(goal),
            &Membership::parse(&members).unwrap(),
        )
    }

    fn add(id: u64, line: &str) -> Goal {
        Goal::Present(ServerId(id), Member::parse(line).unwrap())
    }

    fn join(id: u64, line: &str) -> Step {
        Step::Change(Change::Join(ServerId(id), Member::parse(line).unwrap()))
    }

    #[test]
    fn a_new_server_observes_until_it_has_caught_up() {
        let (goal, observes) = (add(4, "d:1:2;3"), "server.4=d:1:2:observer;3");
        let promote = Ok(Step::Promote(
            ServerId(4),
            Member::parse("d:1:2;3").unwrap(),
        ));
        assert_eq!(step(&goal, ""), Ok(join(4, "d:1:2:observer;3")));
        assert_eq!(step(&goal, observes), promote);
        assert_eq!(step(&Goal::Votes(ServerId(4)), observes), promote);
        assert_eq!(step(&goal, "server.4=d:1:2;3"), Ok(Step::Done));
        assert_eq!(step(&add(4, "d:1:2:observer;3"), observes), Ok(Step::Done));
    }

    #[test]
    fn a_member_gets_another_client_port() {
        assert_eq!(step(&add(2, "b:1:2;4"), ""), Ok(join(2, "b:1:2;4")));
        assert_eq!(step(&add(2, "b:1:2;3"), ""), Ok(Step::Done));
    }

    #[test]
    fn an_id_in_use_is_not_given_to_another_machine() {
        assert!(step(&add(2, "x:1:2;3"), "").is_err());
        assert!(step(&Goal::Votes(ServerId(9)), "").is_err());
    }

    #[test]
    fn an_observer_needs_a_client_port_before_it_votes() {
        let observes = "server.4=d:1:2:observer";
        let message = step(&Goal::Votes(ServerId(4)), observes).unwrap_err();
        assert!(message.contains("'4=d:1:2;PORT'"), "{message}");
        let with_port = join(4, "d:1:2:observer;3");
        assert_eq!(step(&add(4, "d:1:2;3"), observes), Ok(with_port));
    }

    #[test]
    fn an_ensemble_with_groups_is_reconfigured_from_a_file() {
        for goal in [add(4, "d:1:2;3"), Goal::Absent(ServerId(2))] {
            let message = step(&goal, "group.1=1:2").unwrap_err();
            assert!(message.contains("reconfig -file"), "{message}");
        }
        assert_eq!(step(&add(2, "b:1:2;3"), "group.1=1:2"), Ok(Step::Done));
    }

    #[test]
    fn only_a_member_is_removed() {
        let leave = Step::Change(Change::Leave(ServerId(2)));
        assert_eq!(step(&Goal::Absent(ServerId(2)), ""), Ok(leave));
        assert_eq!(step(&Goal::Absent(ServerId(3)), ""), Ok(Step::Done));
    }
}
