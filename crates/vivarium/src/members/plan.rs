//! The next step towards the members that an operator wants. Each step is found anew from what is there,
//! so a change that was interrupted goes on where it stood.

use zk_types::{Member, Membership, PeerRole, ServerId};

/// What an operator wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// A server with this line belongs to the ensemble, in this role.
    Present(ServerId, Member),
    /// A server votes.
    Votes(ServerId),
    /// A server does not belong to it.
    Absent(ServerId),
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The goal is reached.
    Done,
    /// Wait until this server serves under a leader: only then has it caught up.
    Await(ServerId),
    /// Let this server join, or change its role; the text is its `server.N` line.
    Join(String),
    /// Let this server leave.
    Leave(ServerId),
}

/// The next step; `serves` says whether a member answers clients under a leader.
///
/// # Errors
/// When a person has to do something first, as a sentence.
pub(super) fn next(
    goal: &Goal,
    members: &Membership,
    serves: impl Fn(ServerId) -> bool,
) -> Result<Step, String> {
    let step = step_towards(goal, members, serves)?;
    if members.has_groups() && matches!(step, Step::Join(_) | Step::Leave(_)) {
        return Err(
            "members with groups change all at once: write the new server.N, group.N and weight.N \
             lines into a file, and run `reconfig -file FILE` in `vivarium shell`"
                .to_owned(),
        );
    }
    Ok(step)
}

fn step_towards(
    goal: &Goal,
    members: &Membership,
    serves: impl Fn(ServerId) -> bool,
) -> Result<Step, String> {
    let line = |id: ServerId, member: &Member, role| {
        let mut member = member.clone();
        member.role = role;
        Step::Join(format!("server.{id}={member}"))
    };
    let (id, wanted, role) = match goal {
        Goal::Absent(id) if members.get(*id).is_some() => return Ok(Step::Leave(*id)),
        Goal::Absent(_) => return Ok(Step::Done),
        Goal::Votes(id) => match members.get(*id) {
            Some(member) => (*id, member, PeerRole::Participant),
            None => return Err(format!("server {id} is no member: add it first")),
        },
        Goal::Present(id, member) => (*id, member, member.role),
    };
    Ok(match members.get(id) {
        None => line(id, wanted, PeerRole::Observer),
        Some(now) if now.addresses != wanted.addresses => {
            return Err(format!(
                "server {id} is a member with the address {}: remove it first, or give the new server \
                 another number",
                now.addresses[0]
            ));
        }
        // The same machine takes clients elsewhere from now on.
        Some(now) if now.client != wanted.client => line(id, wanted, now.role),
        Some(now) if now.role == role => Step::Done,
        // Nobody can see whether it has caught up.
        Some(now) if role == PeerRole::Participant && now.client.is_none() => {
            return Err(format!(
                "the line of server {id} has no port for clients: `vivarium members add \
                 '{id}={};PORT'` adds the port; promote the server then",
                now.addresses[0]
            ));
        }
        Some(_) if role == PeerRole::Participant && !serves(id) => Step::Await(id),
        Some(now) => line(id, now, role),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(lines: &str) -> Membership {
        Membership::parse(&format!("server.1=a:1:2;3\nserver.2=b:1:2;3\n{lines}")).unwrap()
    }

    fn add(server: &str) -> Goal {
        let (id, line) = server.split_once('=').unwrap();
        Goal::Present(ServerId(id.parse().unwrap()), Member::parse(line).unwrap())
    }

    #[test]
    fn a_new_server_observes_until_it_has_caught_up() {
        let goal = add("4=d:1:2;3");
        let joins = |role| Ok(Step::Join(format!("server.4=d:1:2:{role};0.0.0.0:3")));
        assert_eq!(next(&goal, &members(""), |_| false), joins("observer"));
        let joined = members("server.4=d:1:2:observer;3");
        assert_eq!(
            next(&goal, &joined, |_| false),
            Ok(Step::Await(ServerId(4)))
        );
        assert_eq!(next(&goal, &joined, |_| true), joins("participant"));
        let votes = members("server.4=d:1:2;3");
        assert_eq!(next(&goal, &votes, |_| false), Ok(Step::Done));
        let observer = add("4=d:1:2:observer;3");
        assert_eq!(next(&observer, &joined, |_| false), Ok(Step::Done));
        assert_eq!(
            next(&Goal::Votes(ServerId(4)), &joined, |_| true),
            joins("participant")
        );
    }

    #[test]
    fn a_member_gets_another_port_for_clients() {
        let joins = Ok(Step::Join(
            "server.2=b:1:2:participant;0.0.0.0:4".to_owned(),
        ));
        assert_eq!(next(&add("2=b:1:2;4"), &members(""), |_| true), joins);
        assert_eq!(
            next(&add("2=b:1:2;3"), &members(""), |_| true),
            Ok(Step::Done)
        );
    }

    #[test]
    fn a_number_that_is_taken_is_not_given_to_another_machine() {
        assert!(next(&add("2=x:1:2;3"), &members(""), |_| true).is_err());
        assert!(next(&Goal::Votes(ServerId(9)), &members(""), |_| true).is_err());
    }

    #[test]
    fn an_observer_without_a_port_for_clients_needs_one_before_it_votes() {
        let observed = members("server.4=d:1:2:observer");
        let why = next(&Goal::Votes(ServerId(4)), &observed, |_| false).unwrap_err();
        assert!(why.contains("'4=d:1:2;PORT'"), "{why}");
        let joins = "server.4=d:1:2:observer;0.0.0.0:3".to_owned();
        let step = next(&add("4=d:1:2;3"), &observed, |_| false);
        assert_eq!(step, Ok(Step::Join(joins)));
    }

    #[test]
    fn members_with_groups_are_changed_by_a_list() {
        let grouped = members("group.1=1:2");
        for goal in [add("4=d:1:2;3"), Goal::Absent(ServerId(2))] {
            let why = next(&goal, &grouped, |_| true).unwrap_err();
            assert!(why.contains("reconfig -file"), "{why}");
        }
        let here = next(&add("2=b:1:2;3"), &grouped, |_| true);
        assert_eq!(here, Ok(Step::Done));
    }

    #[test]
    fn who_is_gone_needs_not_leave() {
        let goal = Goal::Absent(ServerId(2));
        assert_eq!(
            next(&goal, &members(""), |_| true),
            Ok(Step::Leave(ServerId(2)))
        );
        let rest = Membership::parse("server.1=a:1:2;3").unwrap();
        assert_eq!(next(&goal, &rest, |_| true), Ok(Step::Done));
    }
}
