//! `vivarium members`: shows the members of the ensemble, and changes the members while the
//! ensemble serves.

#![expect(
    clippy::disallowed_methods,
    reason = "a command waits for servers by the real clock"
)]

mod plan;
mod state;

use crate::cli::{MembersArguments, MembersCommand};
use crate::log::Log;
use crate::shell::options::SessionOptions;
use crate::way::Way;
use plan::{Goal, Step};
use state::{place_of, state_of};
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};
use vivarium_client::{BlockingClient, ErrorCode};
use zk_types::{Member, Membership, ServerId};

/// Pause between two looks at servers that are expected to get ready.
const PAUSE: Duration = Duration::from_millis(500);
const CONFIG: &str = "/zookeeper/config";

/// Lists the members, or changes them. The options say whether servers are asked by TLS.
pub fn members(arguments: &MembersArguments, options: &SessionOptions, log: Log) -> ExitCode {
    let outcome = plan::goals(&arguments.command).and_then(|goals| {
        let ensemble = Ensemble::open(arguments, Way::of(options)?)?;
        if arguments.command == MembersCommand::List {
            let text = table(&ensemble.way, &ensemble.members()?);
            // A closed pipe has no reader for the error either.
            let _ = write!(io::stdout(), "{text}");
        }
        let until = Instant::now() + Duration::from_secs(arguments.patience);
        goals
            .iter()
            .try_for_each(|goal| ensemble.reach(goal, until, log))
    });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            log.error(why);
            ExitCode::FAILURE
        }
    }
}

struct Ensemble {
    client: BlockingClient,
    way: Way,
}

impl Ensemble {
    fn open(arguments: &MembersArguments, way: Way) -> Result<Ensemble, String> {
        let client = way.connect(&arguments.server, &arguments.auth)?;
        Ok(Ensemble { client, way })
    }

    /// The members in force. Whoever was connected to a removed server finds another one first.
    fn members(&self) -> Result<Membership, String> {
        let node = self.client.wait(async {
            // What the last change was answered with may be newer than what another server shows.
            self.client.sync(CONFIG).await?;
            self.client.get_data(CONFIG).await
        });
        let node = node.map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&node.data);
        let members = Membership::parse(&text).map_err(|error| error.to_string())?;
        if members.is_empty() {
            return Err(
                "this server stands alone: with standaloneEnabled=false and \
                        reconfigEnabled=true in its zoo.cfg others can join it"
                    .to_owned(),
            );
        }
        Ok(members)
    }

    fn reach(&self, goal: &Goal, until: Instant, log: Log) -> Result<(), String> {
        let mut said = String::new();
        let mut say = |text: String| {
            if said != text {
                log.info(&text);
                said = text;
            }
        };
        loop {
            let why = match self.members() {
                Ok(members) => {
                    let serves = |id| state_of(&self.way, members.get(id)).is_ok();
                    match plan::next(goal, &members, serves)? {
                        Step::Done => {
                            say(done(goal));
                            return Ok(());
                        }
                        Step::Await(id) => {
                            let why = state_of(&self.way, members.get(id)).err();
                            let why = why.unwrap_or_default();
                            format!("server {id} has to catch up before it votes ({why})")
                        }
                        Step::Join(line) => {
                            say(format!("adds {line}"));
                            match self.change(Some(&line), None)? {
                                None => continue,
                                Some(why) => why,
                            }
                        }
                        Step::Leave(id) => {
                            say(format!("removes server {id}"));
                            match self.change(None, Some(&id.to_string()))? {
                                None => continue,
                                Some(why) => why,
                            }
                        }
                    }
                }
                Err(why) => why,
            };
            if Instant::now() >= until {
                return Err(format!("{why}; run the command again to go on"));
            }
            say(why);
            thread::sleep(PAUSE);
        }
    }

    /// Asks for a change; gives a reason to try again, if there is one.
    fn change(
        &self,
        joining: Option<&str>,
        leaving: Option<&str>,
    ) -> Result<Option<String>, String> {
        let changed = self
            .client
            .wait(self.client.reconfig(joining, leaving, None));
        let Err(error) = changed else {
            return Ok(None);
        };
        let help = match error.code() {
            Some(ErrorCode::ReconfigDisabled) => {
                "the ensemble does not take changes: set reconfigEnabled=true in the zoo.cfg of each \
                 server, and restart one server after the other"
            }
            Some(ErrorCode::NoAuth) => {
                "you may not write /zookeeper/config: prove who you are with --auth \
                 digest:super:PASSWORD"
            }
            Some(ErrorCode::BadArguments) => {
                "the ensemble refuses these members: the last voter cannot leave, and no two servers \
                 share an address; with standaloneEnabled=true two voters have to stay"
            }
            Some(ErrorCode::NewConfigNoQuorum) => {
                return Ok(Some(
                    "too few of the members after this change run and have caught up".to_owned(),
                ));
            }
            Some(ErrorCode::ReconfigInProgress) => {
                return Ok(Some(
                    "another change of the members is under way".to_owned(),
                ));
            }
            // The answer was lost with its server: the next look tells whether the change was made.
            _ => return Ok(Some(error.to_string())),
        };
        Err(help.to_owned())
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
}
