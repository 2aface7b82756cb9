//! Generates `vivarium members` commands, and checks that each has the effect that the manual
//! describes.

use super::role_of;
use crate::operator::id_of;
use ops_core::members::Command;
use sim_environment::Rng;
use sim_oracles::reconfig::one_line;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::members::address;
use std::fmt;
use zk_types::PeerRole::{Observer, Participant};
use zk_types::{Member, Membership, PeerRole, ServerId};

/// A command. Servers count from 0.
#[derive(Clone, Debug)]
pub(super) enum Intent {
    List,
    Add(Line),
    Remove(usize),
    Promote(usize),
    Replace(usize, Line),
    /// `add` with an argument that describes no server.
    Typo(&'static str),
}

/// A `server.N=...` line of a configuration.
#[derive(Clone, Debug)]
pub(super) struct Line {
    server: usize,
    role: Option<PeerRole>,
    /// Whether the client port listens on the server's address instead of the wildcard.
    is_bound: bool,
}

impl Intent {
    /// Draws a random command, which usually makes sense for these members.
    pub(super) fn draw(rng: &mut Rng, members: &Membership, servers: usize) -> Intent {
        let pick = |rng: &mut Rng, roles: &[Option<PeerRole>]| {
            let fits = |server: &usize| roles.contains(&role_of(members, id_of(*server)));
            let fitting: Vec<usize> = (0..servers).filter(fits).collect();
            if fitting.is_empty() || rng.percent(10) {
                rng.index(servers)
            } else {
                rng.pick(&fitting)
            }
        };
        let line = |rng: &mut Rng, roles: &[Option<PeerRole>]| Line {
            server: pick(rng, roles),
            role: rng.pick(&[None, None, None, None, Some(Observer), Some(Participant)]),
            is_bound: rng.percent(30),
        };
        let any_member = [Some(Observer), Some(Participant)];
        let has_spare = members.len() < servers;
        match rng.below(100) {
            0..8 => Intent::List,
            8..11 => Intent::Typo(rng.pick(&["4", "four=a:1:2;3", "4=a:1;3", "4=a:1:2"])),
            11..21 => Intent::Promote(pick(rng, &[Some(Observer)])),
            21..33 => Intent::Add(line(rng, &[Some(Observer)])),
            33..40 => Intent::Add(Line {
                role: Some(Observer),
                ..line(rng, &[Some(Participant)])
            }),
            40..60 if has_spare => Intent::Add(line(rng, &[None])),
            60..75 if has_spare => Intent::Replace(pick(rng, &any_member), line(rng, &[None])),
            75..90 if has_spare => {
                Intent::Replace(pick(rng, &[Some(Observer)]), line(rng, &[None]))
            }
            _ => Intent::Remove(pick(rng, &any_member)),
        }
    }

    pub(super) fn command(&self) -> Command {
        let add = |server: String, observer| Command::Add { server, observer };
        match self {
            Intent::List => Command::List,
            Intent::Add(line) if line.role == Some(Observer) => {
                let plain = Line {
                    role: None,
                    ..*line
                };
                add(plain.to_string(), true)
            }
            Intent::Add(line) => add(line.to_string(), false),
            Intent::Typo(text) => add((*text).to_owned(), false),
            Intent::Remove(server) => Command::Remove(id_of(*server).0),
            Intent::Promote(server) => Command::Promote(id_of(*server).0),
            Intent::Replace(old, line) => Command::Replace {
                old: id_of(*old).0,
                new: line.to_string(),
            },
        }
    }

    /// The server that is to be a member, and its role, given the members when the command began.
    fn member(&self, first: &Membership) -> Option<(ServerId, PeerRole)> {
        let (line, default) = match self {
            Intent::List | Intent::Remove(_) | Intent::Typo(_) => return None,
            Intent::Promote(server) => return Some((id_of(*server), Participant)),
            Intent::Add(line) => match first.get(id_of(line.server)) {
                Some(member) if member.client != line.member().client => (line, member.role),
                Some(_) | None => (line, Participant),
            },
            Intent::Replace(old, line) => {
                let votes = |server| role_of(first, id_of(server)) == Some(Participant);
                if votes(*old) || votes(line.server) {
                    (line, Participant)
                } else {
                    (line, Observer)
                }
            }
        };
        Some((id_of(line.server), line.role.unwrap_or(default)))
    }

    /// Checks that the operator intended the vote that the command is about to give to server `id`.
    pub(super) fn check_vote(&self, id: ServerId, first: &Membership) -> Result<(), Violation> {
        Rule::IntendedRoles.checked();
        if self.member(first) == Some((id, Participant)) {
            return Ok(());
        }
        let seen = format!(
            "`members {self}` gives server {id} a vote, from {}",
            one_line(first)
        );
        Err(Rule::IntendedRoles.violated(seen))
    }

    /// Checks a successful command, given the first and the last member list that it read.
    pub(super) fn check_result(
        &self,
        first: &Membership,
        last: &Membership,
        output: &str,
    ) -> Result<(), Violation> {
        Rule::IntendedRoles.checked();
        let is_absent = |server: &usize| last.get(id_of(*server)).is_none();
        let has_address = |line: &Line| {
            let member = last.get(id_of(line.server));
            member.is_some_and(|member| member.client == line.member().client)
        };
        let is_done = match self {
            Intent::List => output.lines().count() == 1 + last.len(),
            Intent::Add(line) => has_address(line),
            Intent::Remove(old) => is_absent(old),
            Intent::Promote(_) => true,
            Intent::Replace(old, line) => is_absent(old) && has_address(line),
            Intent::Typo(_) => false,
        };
        let has_role = |(id, role)| role_of(last, id) == Some(role);
        if is_done && self.member(first).is_none_or(has_role) {
            return Ok(());
        }
        let (first, last) = (one_line(first), one_line(last));
        let seen = format!("`members {self}` has succeeded, from {first} to {last}");
        Err(Rule::IntendedRoles.violated(seen))
    }

    /// Checks that the command was right to reject its arguments as malformed.
    pub(super) fn check_malformed(&self, message: &str) -> Result<(), Violation> {
        let reuses_id = matches!(self, Intent::Replace(old, line) if *old == line.server);
        if reuses_id || matches!(self, Intent::Typo(_)) {
            return Ok(());
        }
        Err(Rule::IntendedRoles.violated(format!("`members {self}` says: {message}")))
    }
}

impl Line {
    fn text(&self) -> String {
        let host = address(self.server);
        let role = self.role.map_or_default(|role| format!(":{role}"));
        let bound = if self.is_bound {
            format!("{host}:")
        } else {
            String::new()
        };
        format!("{host}:2888:3888{role};{bound}2181")
    }

    fn member(&self) -> Member {
        Member::parse(&self.text()).expect("the line is well formed")
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", id_of(self.server), self.text())
    }
}

impl fmt::Display for Intent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Intent::List => f.write_str("list"),
            Intent::Add(line) => write!(f, "add {line}"),
            Intent::Remove(server) => write!(f, "remove {}", id_of(*server)),
            Intent::Promote(server) => write!(f, "promote {}", id_of(*server)),
            Intent::Replace(old, line) => write!(f, "replace {} {line}", id_of(*old)),
            Intent::Typo(text) => write!(f, "add {text}"),
        }
    }
}
