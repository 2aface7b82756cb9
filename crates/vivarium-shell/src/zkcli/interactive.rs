//! The shell's command loop, which reads from a terminal or a pipe. Watch events are printed as
//! they arrive.

use crate::printable::printable_json;
use crate::stderr::err;
use crate::zkcli::answer::Answer;
use crate::zkcli::commands::{Call, Verb};
use crate::zkcli::completion::Completion;
use crate::zkcli::failure::Failure;
use crate::zkcli::reply::Reply;
use crate::zkcli::session::ShellSession;
use crate::zkcli::{
    Printer, Style, WRITES_TO_TERMINAL, deletion, history, out, run_local_command, words,
};
use futures::StreamExt;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Config, Editor, ExternalPrinter};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::io::{self, IsTerminal};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use text_file::{Line, Lines, check};
use vivarium_client::{KeeperState, WatchedEvent};

/// Runs commands until the input ends. Returns the exit code of the last failure for commands from
/// a pipe, and 0 for commands from a terminal.
pub(crate) fn run(session: &Rc<RefCell<ShellSession>>, printer: Printer, version: &str) -> u8 {
    let prints_watches = Arc::new(AtomicBool::new(true));
    let shell = Interactive {
        session: Rc::clone(session),
        printer,
        prints_watches,
        history: Vec::new(),
        version: version.to_owned(),
        exit_code: 0,
        reads_terminal: io::stdin().is_terminal(),
    };
    if shell.reads_terminal {
        shell.run_terminal()
    } else {
        shell.run_pipe()
    }
}

struct Interactive {
    session: Rc<RefCell<ShellSession>>,
    printer: Printer,
    prints_watches: Arc<AtomicBool>,
    history: Vec<String>,
    version: String,
    /// The exit code of the last failure.
    exit_code: u8,
    reads_terminal: bool,
}

enum Next {
    Continue,
    Quit,
}

type Terminal = Editor<Completion, DefaultHistory>;

impl Interactive {
    fn run_pipe(mut self) -> u8 {
        if let Err(failure) = self.connect(pipe_sink(self.printer.style)) {
            self.fail(&failure);
        } else if let Err(error) = self.run_script() {
            self.fail(&Failure::Sentence(format!(
                "cannot read the input: {error}"
            )));
        }
        self.exit_code
    }

    fn run_script(&mut self) -> io::Result<()> {
        let style = self.printer.style;
        // No longer line can be sent, even if its data is in base64.
        let bytes_max = 2 * self.session.borrow().request_bytes_max();
        let mut lines = Lines::new(io::stdin().lock(), bytes_max);
        for number in 1_u64.. {
            let (line, is_whole) = match lines.next_line()? {
                Some(Line::Whole(line)) => (line, true),
                Some(Line::TooLong(start)) => (start, false),
                None => break,
            };
            // Joined files have a byte-order mark in the middle.
            let line = line.trim_start_matches('\u{feff}');
            let skipped = |why| {
                Err(Failure::Sentence(format!(
                    "line {number} was skipped: {why}"
                )))
            };
            let next = match check(line) {
                _ if line.trim_start().starts_with('#') => continue,
                _ if !is_whole => skipped(format!(
                    "it has more than {bytes_max} bytes, which is too large for a request"
                )),
                Ok(()) => self.run_line(line, &mut || pipe_sink(style)),
                Err(cause) => skipped(format!("{cause}, and write binary data with `set -b`")),
            };
            match next {
                Ok(Next::Continue) => {}
                Ok(Next::Quit) => break,
                Err(failure) => self.fail(&failure),
            }
        }
        Ok(())
    }

    fn fail(&mut self, failure: &Failure) {
        self.printer.failure(failure);
        self.exit_code = failure.exit_code();
    }

    fn run_terminal(mut self) -> u8 {
        let config = Config::builder()
            .completion_type(CompletionType::List)
            .build();
        let terminal = Terminal::with_config(config);
        let mut terminal = match terminal {
            Ok(terminal) => terminal,
            Err(error) => {
                err(&format!("the terminal cannot be used ({error})"));
                return self.run_pipe();
            }
        };
        terminal.set_helper(Some(Completion::new(Rc::clone(&self.session))));
        let history_file = history::file();
        if let Some(file) = &history_file {
            // The history file does not exist on first use.
            let _ = terminal.load_history(file);
        }
        out(&format!(
            "Connecting to {}",
            self.session.borrow().servers()
        ));
        out("Welcome to ZooKeeper!");
        if let Err(failure) = self.connect(terminal_sink(&mut terminal)) {
            self.printer.failure(&failure);
        }
        self.read_lines(&mut terminal);
        if let Some(file) = &history_file {
            // Saving the history is best effort.
            let _ = history::save(terminal.history(), file);
        }
        0
    }

    fn read_lines(&mut self, terminal: &mut Terminal) {
        loop {
            let line = match terminal.readline(&self.prompt()) {
                Ok(line) => line,
                Err(ReadlineError::Interrupted) => continue,
                Err(ReadlineError::Eof) => return,
                Err(error) => {
                    err(&format!("the terminal cannot be read: {error}"));
                    return;
                }
            };
            if !line.trim().is_empty() {
                // The history is best effort; for example, it skips a repeated line.
                let _ = terminal.add_history_entry(&line);
            }
            match self.run_line(&line, &mut || terminal_sink(terminal)) {
                Ok(Next::Continue) => {}
                Ok(Next::Quit) => return,
                Err(failure) => self.printer.failure(&failure),
            }
        }
    }

    fn prompt(&self) -> String {
        let session = self.session.borrow();
        format!(
            "[zk: {}({}) {}] ",
            session.servers(),
            session.state(),
            self.history.len()
        )
    }

    /// Runs a line, or the earlier line that `redo` names.
    fn run_line(&mut self, line: &str, sink: &mut dyn FnMut() -> Sink) -> Result<Next, Failure> {
        let words = words::split(line);
        if words.is_empty() || words[0].starts_with('#') {
            return Ok(Next::Continue);
        }
        self.history.push(line.to_owned());
        let Some(call) = Call::parse(&words)? else {
            return Ok(Next::Continue);
        };
        if let Some(hint) = call.hint() {
            err(hint);
        }
        if call.spec.verb == Verb::Redo {
            let earlier = self.line_to_redo(&call)?;
            // As in zkCli, the repeated line takes the place of the `redo`.
            self.history.pop();
            return self.run_line(&earlier, sink);
        }
        self.perform(&call, sink)
    }

    fn line_to_redo(&self, call: &Call) -> Result<String, Failure> {
        let number = call.argument(0).parse::<usize>().ok();
        let why = match number.and_then(|number| self.history.get(number)) {
            Some(line) if words::split(line)[0] != "redo" => return Ok(line.clone()),
            Some(_) => "No redoing redos",
            None => "Command index out of range",
        };
        Err(Failure::Sentence(why.to_owned()))
    }

    fn perform(&mut self, call: &Call, sink: &mut dyn FnMut() -> Sink) -> Result<Next, Failure> {
        match call.spec.verb {
            Verb::Quit => return Ok(Next::Quit),
            Verb::Close => self.session.borrow_mut().end_session(),
            Verb::Connect => {
                if !call.arguments.is_empty() {
                    self.session.borrow_mut().set_servers(call.argument(0));
                }
                self.connect(sink())?;
            }
            Verb::History => self.show_history(),
            Verb::PrintWatches => self.print_watches(call)?,
            Verb::AddWatch
            | Verb::AddAuth
            | Verb::Config
            | Verb::Create
            | Verb::Delete
            | Verb::DeleteAll
            | Verb::DelQuota
            | Verb::Get
            | Verb::GetAcl
            | Verb::GetAllChildrenNumber
            | Verb::GetEphemerals
            | Verb::Help
            | Verb::ListQuota
            | Verb::Ls
            | Verb::Reconfig
            | Verb::Redo
            | Verb::RemoveWatches
            | Verb::Set
            | Verb::SetAcl
            | Verb::SetQuota
            | Verb::Stat
            | Verb::Sync
            | Verb::Version
            | Verb::WhoAmI => {
                let reply = match run_local_command(call, &self.version)? {
                    Some(answer) => Reply::from(answer),
                    None => self.run(call)?,
                };
                self.exit_code = self.printer.reply(&reply).unwrap_or(self.exit_code);
            }
        }
        Ok(Next::Continue)
    }

    /// At a terminal, fails at once if no server is available: the user can fix that and retry.
    fn run(&self, call: &Call) -> Result<Reply, Failure> {
        let session = self.session.borrow();
        if self.reads_terminal {
            session.wait_connected()?;
        }
        deletion::confirm(session.servers(), call)?;
        session.run(call)
    }

    fn show_history(&self) {
        let first = self.history.len().saturating_sub(HISTORY_LINES);
        let lines = self.history.iter().enumerate().skip(first);
        let text = lines.map(|(number, line)| format!("{number} - {line}\n"));
        self.printer.answer(&Answer {
            out: text.collect(),
            json: json!(self.history[first..]),
            ..Answer::default()
        });
    }

    fn print_watches(&self, call: &Call) -> Result<(), Failure> {
        match call.argument(0) {
            "" => {
                let prints_watches = self.prints_watches.load(Ordering::Relaxed);
                let state = if prints_watches { "on" } else { "off" };
                self.printer.answer(&Answer {
                    out: format!("printwatches is {state}"),
                    json: json!({ "printwatches": prints_watches }),
                    ..Answer::default()
                });
            }
            "on" => self.prints_watches.store(true, Ordering::Relaxed),
            "off" => self.prints_watches.store(false, Ordering::Relaxed),
            _ => return Err(call.spec.misuse().into()),
        }
        Ok(())
    }

    /// Opens a session and prints its events. Even if connecting fails, an event reports when it
    /// later succeeds.
    fn connect(&mut self, mut sink: Sink) -> Result<(), Failure> {
        let mut session = self.session.borrow_mut();
        let connected = session.connect();
        let Some(mut events) = session.events() else {
            return connected;
        };
        let prints_watches = Arc::clone(&self.prints_watches);
        let style = self.printer.style;
        session.spawn_event_printer(async move {
            while let Some(event) = events.next().await {
                // `Closed` only follows the user's own command.
                let is_relevant = event.state != KeeperState::Closed;
                if is_relevant && prints_watches.load(Ordering::Relaxed) {
                    sink(format_event(&event, style));
                }
            }
        });
        connected
    }
}

/// Keeps events out of the results that a script reads. JSON events are tagged, so they can share
/// standard output.
fn pipe_sink(style: Style) -> Sink {
    if style == Style::Json || *WRITES_TO_TERMINAL {
        Box::new(|text| out(&text))
    } else {
        Box::new(|text| err(&text))
    }
}

/// Prints a formatted event.
type Sink = Box<dyn FnMut(String) + Send>;

/// Shows events above the line that the user is entering.
fn terminal_sink(terminal: &mut Terminal) -> Sink {
    match terminal.create_external_printer() {
        Ok(mut printer) => Box::new(move |text| {
            // A closed terminal shows nothing.
            let _ = printer.print(crate::printable::printable_lines(&text) + "\n");
        }),
        Err(_) => Box::new(|text| out(&text)),
    }
}

fn format_event(event: &WatchedEvent, style: Style) -> String {
    let zxid = event.zxid.map(|zxid| zxid.0);
    match style {
        Style::Text => {
            let path = if event.path.is_empty() {
                "null"
            } else {
                &event.path
            };
            let zxid = zxid.map_or_else(|| "-1".to_owned(), |zxid| zxid.to_string());
            let notice = if event.is_gap() { GAP_NOTICE } else { "" };
            format!(
                "\nWATCHER::\n\nWatchedEvent state:{:?} type:{:?} path:{path} zxid: {zxid}{notice}",
                event.state, event.kind
            )
        }
        Style::Json => {
            let path = if event.path.is_empty() {
                Value::Null
            } else {
                json!(event.path)
            };
            let zxid = zxid.map(|zxid| format!("{zxid:#x}"));
            let (state, kind) = (format!("{:?}", event.state), format!("{:?}", event.kind));
            let mut fields = json!({ "state": state, "type": kind, "path": path, "zxid": zxid });
            if event.is_gap() {
                fields["events_lost"] = json!(true);
            }
            printable_json(&json!({ "event": fields }))
        }
    }
}

const HISTORY_LINES: usize = 11;
const GAP_NOTICE: &str = "\nEvents may have been lost: read the watched znodes again.";

#[cfg(test)]
mod tests {
    use super::*;
    use vivarium_client::{EventKind, Zxid};

    #[test]
    fn a_json_event_is_valid_on_a_terminal() {
        let event = WatchedEvent {
            kind: EventKind::NodeDeleted,
            state: KeeperState::SyncConnected,
            path: "/a\u{202e}\u{2028}".to_owned(),
            zxid: None,
        };
        let shown = crate::printable::printable_lines(&format_event(&event, Style::Json));
        let json: Value = serde_json::from_str(&shown).unwrap();
        assert_eq!(json["event"]["path"], event.path);
    }

    #[test]
    fn only_a_gap_reports_lost_events() {
        for zxid in [None, Some(Zxid(7))] {
            let event = WatchedEvent {
                kind: EventKind::None,
                state: KeeperState::SyncConnected,
                path: String::new(),
                zxid,
            };
            for style in [Style::Text, Style::Json] {
                assert_eq!(format_event(&event, style).contains("lost"), zxid.is_some());
            }
        }
    }
}
