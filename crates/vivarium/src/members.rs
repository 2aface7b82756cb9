//! `vivarium members`: does the I/O for [`ops_core::members`], which decides the steps.

#![expect(
    clippy::disallowed_methods,
    reason = "a command waits for servers by the real clock"
)]

use crate::cli::{MembersArguments, MembersCommand};
use crate::response;
use ops_core::members::{CONFIG_PATH, Command, Input, ListedMember, Members, Output, table};
use serde_json::{Value, json};
use shell_std::Clock;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::thread;
use std::time::Duration;
use vivarium_client::{BlockingClient, Error, Node};
use vivarium_log::Log;
use vivarium_shell::Transport;

/// A request gets this long even if `--timeout` is used up, so that the last attempt can succeed.
const LAST_ATTEMPT: Duration = Duration::from_secs(5);

/// Lists the members, or changes them.
pub fn members(arguments: &MembersArguments, log: Log) -> ExitCode {
    match run(arguments, log) {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            log.error(message);
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &MembersArguments, log: Log) -> Result<(), String> {
    // Typing a password does not count towards the timeout.
    let options = &arguments.session;
    let transport = Transport::of(options)?;
    let auth = options.credentials()?;
    let clock = Clock::start();
    let timeout = Duration::from_secs(arguments.timeout);
    let command = command(arguments.command.clone());
    let mut machine = Members::new(clock.now(), &command, &arguments.server, timeout)?;
    let give_up_at = clock.now() + timeout;
    let limit = |client: &BlockingClient| {
        response::timeout(client).min(clock.until(give_up_at).max(LAST_ATTEMPT))
    };
    let mut listed = None;
    let mut session: Option<BlockingClient> = None;
    loop {
        let input = match machine.poll_output() {
            Some(Output::Connect(servers)) => {
                session = None;
                transport
                    .connect(&servers, &auth)
                    .map_or_else(Input::Failed, |client| {
                        session = Some(client);
                        Input::Answered(String::new())
                    })
            }
            Some(Output::ReadConfig) => {
                let client = session.as_ref().expect("the machine connects first");
                let request = async {
                    client.sync(CONFIG_PATH).await?;
                    client.get_data(CONFIG_PATH).await
                };
                response::within(client, limit(client), request)
                    .map_or_else(Input::Failed, input_of)
            }
            Some(Output::Reconfig {
                joining,
                leaving,
                version,
            }) => {
                let client = session.as_ref().expect("the machine connects first");
                let request = client.reconfig(joining.as_deref(), leaving.as_deref(), version);
                let unknown =
                    |why| Input::Failed(format!("{why}; the change may still take effect"));
                response::within(client, limit(client), request).map_or_else(unknown, input_of)
            }
            Some(Output::AskStatus(address)) => match transport.ask(&address, "srvr") {
                Ok(text) => Input::Answered(text),
                Err(error) => Input::Failed(format!("{address}: {error}")),
            },
            Some(Output::AskEnsemble(address)) => match transport.ask_ensemble(&address) {
                Ok(view) => Input::Ensemble(view),
                Err(error) => Input::Failed(format!("{address}: {error}")),
            },
            Some(Output::Log(text)) => {
                log.info(text);
                continue;
            }
            Some(Output::Listed(rows)) => {
                listed = Some(rows);
                continue;
            }
            Some(Output::Finished(result)) => {
                let text = match listed {
                    Some(rows) if options.json => {
                        format!("{}\n", Value::from_iter(rows.iter().map(row_json)))
                    }
                    Some(rows) => table(&rows),
                    None if options.json && result.is_ok() => {
                        format!("{}\n", json!({ "ok": true }))
                    }
                    None => result.clone().unwrap_or_default(),
                };
                // A closed standard output is not an error.
                let _ = write!(io::stdout(), "{text}");
                return result.map(drop);
            }
            Some(_) => unreachable!("the binary is built with its version of ops-core"),
            None => {
                let deadline = machine.next_deadline().expect("an idle machine pauses");
                thread::sleep(clock.until(deadline));
                Input::Timeout
            }
        };
        machine.handle(clock.now(), input);
    }
}

fn row_json(row: &ListedMember) -> Value {
    json!({
        "id": row.id.0,
        "role": row.role.to_string(),
        "mode": row.mode,
        "zxid": row.zxid.map(|zxid| format!("{zxid:#x}")),
        "behind": row.behind,
        "version": row.version,
        "address": row.address,
    })
}

fn command(command: MembersCommand) -> Command {
    match command {
        MembersCommand::List => Command::List,
        MembersCommand::Add { server, observer } => Command::Add { server, observer },
        MembersCommand::Remove { number } => Command::Remove(number),
        MembersCommand::Promote { number } => Command::Promote(number),
        MembersCommand::Replace { old, new } => Command::Replace { old, new },
    }
}

fn input_of(answer: Result<Node, Error>) -> Input {
    match answer {
        Ok(node) => Input::Answered(String::from_utf8_lossy(&node.data).into_owned()),
        Err(error) => match error.code() {
            Some(code) => Input::Rejected(code),
            None => Input::Failed(error.to_string()),
        },
    }
}
