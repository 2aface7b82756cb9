//! Parses the arguments of `vivarium members`, and turns them into goals: the end states that the
//! command must reach.

use super::plan::Goal;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use zk_types::{Member, Membership, PeerRole, ServerId, mutant};

/// A command, with its arguments as the operator typed them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Command {
    /// Print the members and their state.
    List,
    /// Add a server, or change a member's client address.
    Add {
        /// `N=HOST:QUORUMPORT:ELECTIONPORT;CLIENTPORT`
        server: String,
        /// Whether it stays an observer.
        observer: bool,
    },
    /// Remove the server with this id.
    Remove(u64),
    /// Make the observer with this id a voter.
    Promote(u64),
    /// Add a server, then remove another.
    Replace {
        /// The id of the server to remove.
        old: u64,
        /// The new server, as for [`Command::Add`].
        new: String,
    },
}

/// A command whose arguments are parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    List,
    Add(NewServer),
    Remove(ServerId),
    Promote(ServerId),
    Replace(ServerId, NewServer),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NewServer {
    id: ServerId,
    member: Member,
    /// `None` if neither the line nor a flag names a role.
    role: Option<PeerRole>,
}

impl Request {
    pub(super) fn parse(command: &Command) -> Result<Request, String> {
        Ok(match command {
            Command::List => Request::List,
            Command::Add { server, observer } => {
                let new = NewServer::parse(server)?;
                let role = observer.then_some(PeerRole::Observer).or(new.role);
                Request::Add(NewServer { role, ..new })
            }
            Command::Remove(id) => Request::Remove(ServerId(*id)),
            Command::Promote(id) => Request::Promote(ServerId(*id)),
            Command::Replace { old, new } => {
                let new = NewServer::parse(new)?;
                if new.id.0 == *old {
                    return Err(format!(
                        "the new server cannot reuse the id {old} of the server that it replaces: \
                         give it another id"
                    ));
                }
                Request::Replace(ServerId(*old), new)
            }
        })
    }

    /// The goals in order, given the members at the start of the command.
    pub(super) fn goals(&self, members: &Membership) -> Result<Vec<Goal>, String> {
        Ok(match self {
            Request::List => Vec::new(),
            Request::Add(new) => {
                // A member that only moves its client port keeps its role. An observer with an
                // identical line is what an interrupted `add` leaves behind.
                let changes_port = |old: &&Member| old.client != new.member.client;
                let kept = members.get(new.id).filter(changes_port).map(|old| old.role);
                mutant!("members-new-port-gives-a-vote", kept = None);
                vec![new.goal(kept.unwrap_or(PeerRole::Participant))]
            }
            Request::Remove(id) => vec![Goal::Absent(*id)],
            Request::Promote(id) => vec![Goal::Votes(*id)],
            Request::Replace(old, new) => {
                // The old server leaves last, so after an interruption one of the two still has the
                // role.
                let role = match [*old, new.id].map(|id| members.get(id).map(|old| old.role)) {
                    [None, None] => {
                        return Err(format!(
                            "server {old} is not a member: use `vivarium members add` to add the \
                             new server"
                        ));
                    }
                    roles if roles.contains(&Some(PeerRole::Participant)) => PeerRole::Participant,
                    _ => mutant!(
                        "members-observers-successor-votes",
                        PeerRole::Observer,
                        PeerRole::Participant
                    ),
                };
                vec![new.goal(role), Goal::Absent(*old)]
            }
        })
    }
}

impl NewServer {
    fn parse(text: &str) -> Result<NewServer, String> {
        let line = text.trim_prefix("server.");
        let invalid = |why: &str| {
            format!("invalid server `{text}`: {why}; write it like 4=zoo4:2888:3888;2181")
        };
        let (id, line) = line
            .split_once('=')
            .ok_or_else(|| invalid("`=` is missing"))?;
        let id = id.trim().parse();
        let id = ServerId(id.map_err(|_| invalid("the id is not a number"))?);
        let member = Member::parse(line).map_err(|error| invalid(&error.to_string()))?;
        if member.client.is_none() && member.secure_client.is_none() {
            return Err(invalid("the client port after `;` is missing"));
        }
        let (quorum_part, _) = line.split_once(';').unwrap_or_default();
        let ends_with_port = quorum_part
            .trim_end()
            .ends_with(|last: char| last.is_ascii_digit());
        let role = (!ends_with_port).then_some(member.role);
        Ok(NewServer { id, member, role })
    }

    /// The server is a member, in the role that the operator named or else in `default`.
    fn goal(&self, default: PeerRole) -> Goal {
        let mut member = self.member.clone();
        member.role = self.role.unwrap_or(default);
        Goal::Present(self.id, member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use PeerRole::{Observer, Participant};
    use alloc::borrow::ToOwned;

    fn goals(command: &Command, lines: &str) -> Result<Vec<Goal>, String> {
        let members = format!("server.1=a:1:2;3\nserver.2=b:1:2:observer;3\n{lines}");
        Request::parse(command)?.goals(&Membership::parse(&members).unwrap())
    }

    fn role(command: &Command, lines: &str) -> PeerRole {
        match &goals(command, lines).unwrap()[0] {
            Goal::Present(_, member) => member.role,
            Goal::Votes(_) | Goal::Absent(_) => panic!("no server joins"),
        }
    }

    fn replace(old: u64, new: &str) -> Command {
        let new = new.to_owned();
        Command::Replace { old, new }
    }

    #[test]
    fn a_replacement_comes_before_the_old_server_leaves() {
        let both = goals(&replace(1, "server.4=d:1:2;3"), "").unwrap();
        let new = Goal::Present(ServerId(4), Member::parse("d:1:2;3").unwrap());
        assert_eq!(both, [new, Goal::Absent(ServerId(1))]);
        for wrong in ["1=d:1:2;3", "4", "x=d:1:2;3", "4=d:1;3", "4=d:1:2"] {
            assert!(goals(&replace(1, wrong), "").is_err(), "{wrong}");
        }
        assert!(goals(&replace(9, "4=d:1:2;3"), "").is_err());
    }

    #[test]
    fn a_successor_has_the_role_of_the_old_server_unless_its_line_names_one() {
        let (observes, votes) = ("server.4=d:1:2:observer;3", "server.4=d:1:2;3");
        for (old, new, lines, expected) in [
            (1, "4=d:1:2;3", observes, Participant),
            (2, "4=d:1:2;3", "", Observer),
            (2, "4=d:1:2;3", votes, Participant),
            (2, "4=d:1:2:participant;3", "", Participant),
            (1, "4=d:1:2:observer;3", "", Observer),
            (9, "4=d:1:2;3", observes, Observer),
            (9, "4=d:1:2;3", votes, Participant),
        ] {
            assert_eq!(
                role(&replace(old, new), lines),
                expected,
                "{old} {new} {lines}"
            );
        }
    }

    #[test]
    fn another_client_port_changes_no_role() {
        for (server, observer, expected) in [
            ("2=b:1:2;4", false, Observer),
            ("1=a:1:2;4", false, Participant),
            ("2=b:1:2:participant;4", false, Participant),
            ("2=b:1:2;3", false, Participant),
            ("4=d:1:2;3", false, Participant),
            ("4=d:1:2;3", true, Observer),
        ] {
            let server = server.to_owned();
            let add = Command::Add { server, observer };
            assert_eq!(role(&add, ""), expected, "{add:?}");
        }
    }
}
