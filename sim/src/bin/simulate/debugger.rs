//! The debugger's command line, interactive or scripted.

use crate::seeds::Selection;
use crate::{diagrams, internal_error, usage_error};
use clap::Args;
use rustyline::error::ReadlineError;
use rustyline::history::MemHistory;
use rustyline::{Config, Editor};
use serde_json::json;
use sim::Tracing;
use sim::replay::{HELP, Replay};
use sim::trace::Trace;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args)]
#[command(
    mut_arg("seed", |it| it.help("The seed: a decimal number or a commit hash [default: 0]")),
    mut_arg("seeds", |it| it.help("Run only seed A, like `--seed A`"))
)]
pub(crate) struct Options {
    #[command(flatten)]
    selection: Selection,
    /// Run a scenario file instead of a seed; see docs/scenarios.md.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "seeds", "profile", "settings", "noise", "trace"])]
    scenario: Option<PathBuf>,
    /// Read a saved trace instead of running a seed.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "seeds", "profile", "settings", "noise", "mutant"])]
    trace: Option<PathBuf>,
    /// Turn on a deliberate bug from sim/mutants.txt.
    #[arg(long, value_name = "NAME", value_parser = crate::mutant::name)]
    mutant: Option<String>,
    /// Run these commands, separated by `;`, instead of reading standard input. The command
    /// `help` lists them.
    #[arg(long)]
    commands: Option<String>,
    /// Print one JSON object per command.
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(options: &Options) -> ExitCode {
    match load(options) {
        Ok(Some(trace)) => match debug(trace, options) {
            Ok(true) => ExitCode::SUCCESS,
            // The invalid commands have been reported.
            Ok(false) => ExitCode::from(2),
            Err(error) => internal_error(error),
        },
        Ok(None) => internal_error(diagrams::NO_TRACE),
        Err(error) => usage_error(error),
    }
}

/// Reads the saved trace, or records the scenario or the seed. Fails if a file is unreadable.
#[expect(clippy::print_stderr, reason = "standard output may be JSON")]
fn load(options: &Options) -> Result<Option<Trace>, String> {
    if let Some(file) = &options.trace {
        let failed = |error: String| format!("cannot read {}: {error}", file.display());
        let bytes = text_file::read_if(file, Trace::may_begin_with)
            .map_err(|error| failed(error.to_string()))?;
        let trace = Trace::from_bytes(&bytes).map_err(|error| failed(error.to_string()))?;
        if trace.header.is_bare() {
            eprintln!("Note: this is a {}.", trace.header.title());
        }
        return Ok(Some(trace));
    }
    let mutant = options.mutant.as_deref().unwrap_or_default();
    let trace = match &options.scenario {
        Some(file) => {
            let mut scenario = sim::read_scenario(file)?;
            if let Some(note) = scenario.mechanisms.note() {
                eprintln!("Note: {note}.");
            }
            sim::activate(mutant);
            if let (_, Some(delay)) = sim::run_with_delay(&mut scenario) {
                eprintln!("{delay}");
            }
            sim::trace_scenario(&scenario, Tracing::Full).report.trace
        }
        None => diagrams::record(&options.selection.first(), mutant),
    };
    Ok(trace.map(|trace| *trace))
}

/// Returns whether all commands were valid.
fn debug(trace: Trace, options: &Options) -> Result<bool, String> {
    let header = trace.header.clone();
    let (events, violation) = (trace.end(), trace.violation);
    let mut replay = Replay::new(trace);
    if let Some(commands) = &options.commands {
        let commands = commands.split([';', '\n']).map(str::trim);
        return Ok(commands
            .filter(|command| !command.is_empty())
            .map(|command| execute(&mut replay, command, options.json))
            .take_while(|status| *status != Status::Quit)
            .filter(|status| *status == Status::Invalid)
            .count()
            == 0);
    }
    println!("{}, {events} events: {}", header.title(), header.verdict);
    if let (Some(rule), Some(violation)) = (&header.rule, violation) {
        println!(
            "rule: {rule}\nseen: {}\nviolated at event #{violation}",
            header.seen
        );
    }
    println!("{HELP}");
    let mut editor = Editor::<(), MemHistory>::with_history(Config::default(), MemHistory::new())
        .map_err(|error| error.to_string())?;
    loop {
        let prompt = format!("#{}> ", replay.at());
        match editor.readline(&prompt) {
            Ok(line) => {
                editor
                    .add_history_entry(&line)
                    .map_err(|error| error.to_string())?;
                if execute(&mut replay, &line, options.json) == Status::Quit {
                    return Ok(true);
                }
            }
            Err(ReadlineError::Eof | ReadlineError::Interrupted) => return Ok(true),
            Err(error) => return Err(error.to_string()),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Done,
    Invalid,
    Quit,
}

fn execute(replay: &mut Replay, command: &str, is_json: bool) -> Status {
    let status = replay.execute(command);
    if is_json {
        let line = match &status {
            Ok(answer) => json!({"command": command, "at": replay.at(), "answer": answer.value}),
            Err(error) => json!({"command": command, "error": error.to_string()}),
        };
        println!("{line}");
    }
    match status {
        Ok(answer) => {
            if !is_json && !answer.text.is_empty() {
                println!("{}", answer.text);
            }
            if answer.is_last {
                Status::Quit
            } else {
                Status::Done
            }
        }
        Err(error) => {
            if !is_json {
                println!("{error}");
            }
            Status::Invalid
        }
    }
}
