//! `vivarium members`: shows the members of the ensemble, and changes the members while the
//! ensemble serves.

#![expect(
    clippy::disallowed_methods,
    reason = "a command waits for servers by the real clock"
)]

mod ensemble;
mod plan;
mod refusal;
mod state;
mod wish;

use crate::cli::{MembersArguments, MembersCommand};
use crate::log::Log;
use crate::shell::options::SessionOptions;
use crate::way::Way;
use ensemble::Ensemble;
use plan::{Goal, Step};
use refusal::why_to_wait;
use state::{place_of, state_of, why_behind};
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};
use wish::Wish;
use zk_types::{Member, Membership, ServerId};

/// Pause between two looks at servers that are expected to get ready.
const PAUSE: Duration = Duration::from_millis(500);

/// Lists the members, or changes them. The options say whether servers are asked by TLS.
pub fn members(arguments: &MembersArguments, options: &SessionOptions, log: Log) -> ExitCode {
    match run(arguments, options, log) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            log.error(why);
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &MembersArguments, options: &SessionOptions, log: Log) -> Result<(), String> {
    let wish = Wish::of(&arguments.command)?;
    let mut ensemble = Ensemble::open(arguments, Way::of(options)?)?;
    let mut waiting = Waiting {
        until: Instant::now() + Duration::from_secs(arguments.patience),
        log,
        said: String::new(),
    };
    if arguments.command == MembersCommand::List {
        ensemble.look()?;
    } else {
        look(&mut ensemble, &mut waiting)?;
    }
    if ensemble.members().is_empty() {
        return Err(
            "this server stands alone: with standaloneEnabled=false and \
                    reconfigEnabled=true in its zoo.cfg others can join it"
                .to_owned(),
        );
    }
    if arguments.command == MembersCommand::List {
        let text = table(ensemble.way(), ensemble.members());
        // A closed pipe has no reader for the error either.
        let _ = write!(io::stdout(), "{text}");
    }
    wish.goals(ensemble.members())?
        .iter()
        .try_for_each(|goal| reach(&mut ensemble, goal, &mut waiting))
}

/// Takes one step after the other until the goal is reached.
fn reach(ensemble: &mut Ensemble<'_>, goal: &Goal, waiting: &mut Waiting) -> Result<(), String> {
    loop {
        let members = ensemble.members().clone();
        let behind = |id| why_behind(ensemble.way(), members.get(id));
        let step = plan::next(goal, &members, |id| behind(id).is_none())?;
        let why = match &step {
            Step::Done => {
                waiting.say(done(goal));
                return Ok(());
            }
            Step::Await(id) => {
                let why = behind(*id).unwrap_or_default();
                Some(format!(
                    "server {id} has to catch up before it votes ({why})"
                ))
            }
            Step::Join(line) => {
                waiting.say(format!("adds {line}"));
                let refused = ensemble.change(Some(line), None).err();
                refused
                    .map(|error| why_to_wait(error, &step, &members))
                    .transpose()?
            }
            Step::Leave(id) => {
                waiting.say(format!("removes server {id}"));
                let refused = ensemble.change(None, Some(&id.to_string())).err();
                refused
                    .map(|error| why_to_wait(error, &step, &members))
                    .transpose()?
            }
        };
        if let Some(why) = why {
            waiting.pause(why)?;
            look(ensemble, waiting)?;
        }
    }
}

/// Reads the members anew, as soon as a server answers.
fn look(ensemble: &mut Ensemble<'_>, waiting: &mut Waiting) -> Result<(), String> {
    while let Err(why) = ensemble.look() {
        waiting.pause(why)?;
    }
    Ok(())
}

/// The patience of a command, and what it said last.
struct Waiting {
    until: Instant,
    log: Log,
    said: String,
}

impl Waiting {
    fn say(&mut self, text: String) {
        if self.said != text {
            self.log.info(&text);
            self.said = text;
        }
    }

    /// An error when the patience is over.
    fn pause(&mut self, why: String) -> Result<(), String> {
        if Instant::now() >= self.until {
            return Err(format!("{why}; run the command again to go on"));
        }
        self.say(why);
        thread::sleep(PAUSE);
        Ok(())
    }
}

fn done(goal: &Goal) -> String {
    match goal {
        Goal::Present(id, member) => format!("server {id} is a member ({})", member.role),
        Goal::Votes(id) => format!("server {id} votes"),
        Goal::Absent(id) => format!("server {id} is no member: stop it"),
    }
}

fn table(way: &Way, members: &Membership) -> String {
    let states: Vec<(ServerId, &Member, Result<_, _>)> = members
        .iter()
        .map(|(id, member)| (id, member, state_of(way, Some(member))))
        .collect();
    let zxids = states
        .iter()
        .filter_map(|(_, _, state)| state.as_ref().ok());
    let newest = zxids.map(|(_, zxid)| *zxid).max().unwrap_or_default();
    let mut text = format!(
        "{:<8}{:<13}{:<12}{:<9}ADDRESS\n",
        "SERVER", "ROLE", "MODE", "BEHIND"
    );
    for (id, member, state) in states {
        let (mode, behind) = match state {
            Ok((mode, zxid)) if zxid >> 32 == newest >> 32 => (mode, (newest - zxid).to_string()),
            Ok((mode, _)) => (mode, "an epoch".to_owned()),
            // Nothing says where it takes clients, so it was not asked.
            Err(_) if place_of(member).is_none() => ("not known".to_owned(), String::new()),
            Err(_) => ("down".to_owned(), String::new()),
        };
        let role = member.role.to_string();
        let place = place_of(member).unwrap_or_else(|| member.addresses[0].to_string());
        let _ = writeln!(text, "{:<8}{role:<13}{mode:<12}{behind:<9}{place}", id.0);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_whose_line_has_no_port_for_clients_is_not_called_down() {
        let members = Membership::parse("server.1=a:1:2\nserver.2=b:1:2:observer").unwrap();
        let text = table(&Way::default(), &members);
        assert_eq!(text.matches("not known").count(), 2, "{text}");
    }

    #[test]
    fn a_wildcard_is_no_place_to_ask_at() {
        let place = |line| place_of(&Member::parse(line).unwrap());
        assert_eq!(place("0.0.0.0:1:2;3"), None);
        assert_eq!(place("0.0.0.0:1:2;a:3").as_deref(), Some("a:3"));
        assert_eq!(place("[::1]:1:2;3").as_deref(), Some("[::1]:3"));
    }
}
