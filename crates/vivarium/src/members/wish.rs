//! The change that a `members` command requests, and its goals for the present members.

use super::plan::Goal;
use crate::cli::MembersCommand;
use zk_types::{Member, Membership, PeerRole, ServerId};

/// A command whose arguments are read.
#[derive(Debug)]
pub(super) enum Wish {
    List,
    Add(Named),
    Remove(ServerId),
    Promote(ServerId),
    Replace(ServerId, Named),
}

/// A server as an operator names it.
#[derive(Debug)]
pub(super) struct Named {
    id: ServerId,
    member: Member,
    /// `None` where neither the line nor a flag says it.
    role: Option<PeerRole>,
}

impl Wish {
    /// # Errors
    /// For a line that describes no server, as a sentence.
    pub(super) fn of(command: &MembersCommand) -> Result<Wish, String> {
        Ok(match command {
            MembersCommand::List => Wish::List,
            MembersCommand::Add { server, observer } => {
                let named = Named::parse(server)?;
                let role = observer.then_some(PeerRole::Observer).or(named.role);
                Wish::Add(Named { role, ..named })
            }
            MembersCommand::Remove { number } => Wish::Remove(ServerId(*number)),
            MembersCommand::Promote { number } => Wish::Promote(ServerId(*number)),
            MembersCommand::Replace { old, new } => {
                let new = Named::parse(new)?;
                if new.id.0 == *old {
                    return Err(format!(
                        "the new server needs a number of its own, and {old} is the old one's"
                    ));
                }
                Wish::Replace(ServerId(*old), new)
            }
        })
    }

    /// The goals in order, for the members at the start of the command.
    ///
    /// # Errors
    /// For a replacement of which neither server is a member, as a sentence.
    pub(super) fn goals(&self, members: &Membership) -> Result<Vec<Goal>, String> {
        Ok(match self {
            Wish::List => Vec::new(),
            Wish::Add(new) => {
                // An observer with the very same line is what an interrupted `add` leaves.
                let moves = |now: &&Member| now.client != new.member.client;
                let kept = members.get(new.id).filter(moves).map(|now| now.role);
                vec![new.goal(kept.unwrap_or(PeerRole::Participant))]
            }
            Wish::Remove(id) => vec![Goal::Absent(*id)],
            Wish::Promote(id) => vec![Goal::Votes(*id)],
            Wish::Replace(old, new) => {
                // The old server leaves last: by then the new server has the same role.
                let role = match [*old, new.id].map(|id| members.get(id).map(|now| now.role)) {
                    [None, None] => {
                        return Err(format!(
                            "server {old} is no member: `vivarium members add` lets the new one join"
                        ));
                    }
                    roles if roles.contains(&Some(PeerRole::Participant)) => PeerRole::Participant,
                    _ => PeerRole::Observer,
                };
                vec![new.goal(role), Goal::Absent(*old)]
            }
        })
    }
}

impl Named {
    fn parse(text: &str) -> Result<Named, String> {
        let line = text.strip_prefix("server.").unwrap_or(text);
        let wrong =
            |why: &str| format!("`{text}` is no server: {why}; such as 4=zoo4:2888:3888;2181");
        let (number, line) = line.split_once('=').ok_or_else(|| wrong("it has no `=`"))?;
        let id = ServerId(
            number
                .trim()
                .parse()
                .map_err(|_| wrong("its number is none"))?,
        );
        let member = Member::parse(line).map_err(|error| wrong(&error.to_string()))?;
        if member.client.is_none() {
            return Err(wrong("it lacks the port for clients behind `;`"));
        }
        let (for_servers, _) = line.split_once(';').unwrap_or_default();
        let ends_with_port = for_servers
            .trim_end()
            .ends_with(|last: char| last.is_ascii_digit());
        let role = (!ends_with_port).then_some(member.role);
        Ok(Named { id, member, role })
    }

    /// The server is a member: in the role that the operator named, or else in this one.
    fn goal(&self, role: PeerRole) -> Goal {
        let mut member = self.member.clone();
        member.role = self.role.unwrap_or(role);
        Goal::Present(self.id, member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use PeerRole::{Observer, Participant};

    fn goals(command: &MembersCommand, lines: &str) -> Result<Vec<Goal>, String> {
        let members = format!("server.1=a:1:2;3\nserver.2=b:1:2:observer;3\n{lines}");
        Wish::of(command)?.goals(&Membership::parse(&members).unwrap())
    }

    fn role(command: &MembersCommand, lines: &str) -> PeerRole {
        match &goals(command, lines).unwrap()[0] {
            Goal::Present(_, member) => member.role,
            Goal::Votes(_) | Goal::Absent(_) => panic!("no server joins"),
        }
    }

    fn replace(old: u64, new: &str) -> MembersCommand {
        let new = new.to_owned();
        MembersCommand::Replace { old, new }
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
    fn another_port_for_clients_changes_no_role() {
        for (server, observer, expected) in [
            ("2=b:1:2;4", false, Observer),
            ("1=a:1:2;4", false, Participant),
            ("2=b:1:2:participant;4", false, Participant),
            ("2=b:1:2;3", false, Participant),
            ("4=d:1:2;3", false, Participant),
            ("4=d:1:2;3", true, Observer),
        ] {
            let server = server.to_owned();
            let add = MembersCommand::Add { server, observer };
            assert_eq!(role(&add, ""), expected, "{add:?}");
        }
    }
}
