//! `vivarium shell`: the commands of zkCli, once or interactively.

pub mod answer;
mod arguments;
pub mod commands;
mod completion;
mod creation;
mod deletion;
mod ensemble;
mod events;
pub mod failure;
mod handles;
mod history;
mod interactive;
mod misplaced;
mod quota;
mod reply;
mod run;
mod session;
mod subtree;
mod watches;
pub mod words;

use crate::arguments::ShellArguments;
use crate::printable::{printable_json, printable_lines};
use crate::stderr::err;
use answer::Answer;
use commands::{COMMANDS, Call, CallError, Verb, find};
use failure::Failure;
use reply::Reply;
use serde_json::{Value, json};
use session::ShellSession;
use std::cell::RefCell;
use std::io::{self, IsTerminal, Write};
use std::process::{self, ExitCode};
use std::rc::Rc;
use std::sync::LazyLock;

/// Whether standard output is a terminal. Asking takes a system call.
static WRITES_TO_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());

/// Runs one command, or commands until the input ends. The `version` command prints `version`.
pub fn run(arguments: &ShellArguments, version: &str) -> ExitCode {
    let printer = Printer {
        style: if arguments.session.json {
            Style::Json
        } else {
            Style::Text
        },
        has_many_commands: arguments.command.is_empty(),
    };
    let session = match ShellSession::new(arguments) {
        Ok(session) => Rc::new(RefCell::new(session)),
        Err(failure) => {
            printer.failure(&failure);
            return ExitCode::from(failure.exit_code());
        }
    };
    let code = if arguments.command.is_empty() {
        interactive::run(&session, printer, version)
    } else {
        run_one(
            &mut session.borrow_mut(),
            printer,
            &arguments.command,
            version,
        )
    };
    session.borrow_mut().end_session();
    ExitCode::from(code)
}

fn run_one(session: &mut ShellSession, printer: Printer, words: &[String], version: &str) -> u8 {
    // A single word with spaces is a whole command in quotes.
    let split = match words {
        [one] => words::split(one),
        several => several.to_vec(),
    };
    match perform(session, &split, version) {
        Ok(reply) => printer.reply(&reply).unwrap_or(0),
        Err(failure) => {
            printer.failure(&failure);
            failure.exit_code()
        }
    }
}

fn perform(session: &mut ShellSession, words: &[String], version: &str) -> Result<Reply, Failure> {
    misplaced::check(words)?;
    let Some(call) = Call::parse(words)? else {
        return Ok(Answer::default().into());
    };
    if let Some(hint) = call.hint() {
        err(hint);
    }
    if let Some(answer) = run_local_command(&call, version)? {
        return Ok(answer.into());
    }
    deletion::confirm(session.servers(), &call)?;
    session.connect()?;
    session.run(&call)
}

/// Runs `help` or `version`. Returns `None` for any other command.
fn run_local_command(call: &Call, version: &str) -> Result<Option<Answer>, CallError> {
    Ok(match call.spec.verb {
        Verb::Help => Some(help(call.argument(0))?),
        Verb::Version => {
            let text = format!("ZooKeeper CLI version: {version}");
            Some(Answer::of(text, json!({ "version": version })))
        }
        Verb::AddWatch
        | Verb::AddAuth
        | Verb::Close
        | Verb::Config
        | Verb::Connect
        | Verb::Create
        | Verb::Delete
        | Verb::DeleteAll
        | Verb::DelQuota
        | Verb::Get
        | Verb::GetAcl
        | Verb::GetAllChildrenNumber
        | Verb::GetEphemerals
        | Verb::History
        | Verb::ListQuota
        | Verb::Ls
        | Verb::PrintWatches
        | Verb::Quit
        | Verb::Reconfig
        | Verb::Redo
        | Verb::RemoveWatches
        | Verb::Set
        | Verb::SetAcl
        | Verb::SetQuota
        | Verb::Stat
        | Verb::Sync
        | Verb::WhoAmI => None,
    })
}

fn help(about: &str) -> Result<Answer, CallError> {
    let line = |spec: &commands::Spec| {
        let usage = format!("{} {}", spec.name, spec.usage);
        format!("\t{}\n\t\t{}", usage.trim_end(), spec.about)
    };
    let text = match find(about) {
        Some(spec) => line(spec),
        None if !about.is_empty() => return Err(CallError::unknown(about)),
        None => COMMANDS.iter().map(line).collect::<Vec<_>>().join("\n"),
    };
    let commands = COMMANDS
        .iter()
        .map(|spec| json!({ "name": spec.name, "usage": spec.usage, "about": spec.about }));
    Ok(Answer::of(text, Value::Array(commands.collect())))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    Text,
    Json,
}

#[derive(Clone, Copy, Debug)]
struct Printer {
    style: Style,
    /// Whether another result may follow, so that each must end its line.
    has_many_commands: bool,
}

impl Printer {
    /// Prints a reply. Returns the exit code if the command failed in part.
    fn reply(self, reply: &Reply) -> Option<u8> {
        match (&reply.bytes, &reply.answer) {
            (Some(bytes), _) if self.style == Style::Text && !*WRITES_TO_TERMINAL => {
                write_out(bytes);
                // Tools such as gunzip reject a line end after their data.
                if self.has_many_commands && !bytes.ends_with(b"\n") {
                    write_out(b"\n");
                }
            }
            (_, Some(answer)) => self.answer(answer),
            (_, None) => {}
        }
        for failure in &reply.failures {
            self.failure(failure);
        }
        reply.failures.last().map(Failure::exit_code)
    }

    fn answer(self, answer: &Answer) {
        match self.style {
            Style::Json => out(&printable_json(&answer.json)),
            Style::Text => {
                if !answer.remark.is_empty() {
                    err(&answer.remark);
                }
                if !answer.out.is_empty() {
                    out(answer.out.strip_suffix('\n').unwrap_or(&answer.out));
                }
            }
        }
    }

    fn failure(self, failure: &Failure) {
        match self.style {
            Style::Json => err(&printable_json(&failure.json())),
            Style::Text => err(&failure.to_string()),
        }
    }
}

/// Prints a result, which is escaped only for a terminal.
fn out(text: &str) {
    let escaped = WRITES_TO_TERMINAL.then(|| printable_lines(text));
    write_out(format!("{}\n", escaped.as_deref().unwrap_or(text)).as_bytes());
}

/// A closed pipe is ignored; any other write error ends the process.
fn write_out(bytes: &[u8]) {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(bytes).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            err(&format!("cannot write the result: {error}"));
            process::exit(1);
        }
        Ok(()) | Err(_) => {}
    }
}
