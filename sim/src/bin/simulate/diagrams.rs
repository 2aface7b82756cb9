//! Runs a seed again with full tracing, and writes the trace and its diagrams as text, SVG and
//! HTML.

use crate::seeds::output_file;
use clap::Args;
use sim::trace::{EventId, Kind, Trace};
use sim::view::{Ladder, Paint, drawing, ladder, page};
use sim::{Options, Tracing};
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

/// Why [`record`] may return nothing.
pub(crate) const NO_TRACE: &str =
    "the run cannot be recorded; `nodes` and `client` have no traces or diagrams";

/// A page shows only this many of the last events.
const PAGE_EVENTS: usize = 60_000;
const DRAWING_ROWS: usize = 64;
const LADDER_LINES: usize = 400;
/// The columns of a ladder outside a terminal: about 1,000 pixels.
const LADDER_WIDTH: usize = 120;

/// The views to write of the first failing run, or else of the first run.
#[derive(Args, Clone, Default)]
pub(crate) struct Views {
    /// Write every event and its causes to FILE: as text if FILE ends in `.txt`, otherwise in the
    /// format that `replay` reads.
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    trace: Option<PathBuf>,
    /// Write a self-contained HTML page of the run.
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    html: Option<PathBuf>,
    /// Write an SVG diagram of the events that explain the violation, or of the end of the run.
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    svg: Option<PathBuf>,
    /// Print such a diagram as text, with one column per server.
    #[arg(long)]
    ladder: bool,
    /// Print the state of every server and client after the event with this number.
    #[arg(long, value_name = "EVENT", value_parser = event)]
    until: Option<EventId>,
}

fn event(text: &str) -> Result<EventId, String> {
    let number = text.trim_start_matches('#').parse();
    number.map_err(|error| format!("{text} is not an event number: {error}"))
}

impl Views {
    pub(crate) fn is_empty(&self) -> bool {
        let files = [&self.trace, &self.html, &self.svg];
        files.iter().all(|file| file.is_none()) && !self.ladder && self.until.is_none()
    }
}

/// Runs a seed with full tracing. `mutant` names a deliberate bug to turn on, or is empty.
pub(crate) fn record(options: &Options, mutant: &str) -> Option<Box<Trace>> {
    if options.profile.uses_a_kit() {
        return None;
    }
    sim::activate(mutant);
    let report = sim::run(&Options {
        trace: Tracing::Full,
        ..*options
    });
    sim::activate("");
    let mut trace = report.trace?;
    trace.header.commit = commit();
    if !mutant.is_empty() {
        let command = &mut trace.header.command;
        command.push_str(" --mutant ");
        command.push_str(mutant);
    }
    Some(trace)
}

pub(crate) fn show(trace: &Trace, views: &Views) -> io::Result<()> {
    if let Some(file) = &views.trace {
        let is_text = file.extension().is_some_and(|extension| extension == "txt");
        let bytes = if is_text {
            trace.text().into_bytes()
        } else {
            trace.to_bytes()
        };
        write(file, &bytes)?;
    }
    if let Some(file) = &views.html {
        write(file, page(&trace.excerpt(PAGE_EVENTS)).as_bytes())?;
    }
    if let Some(file) = &views.svg {
        write(file, drawing(trace, DRAWING_ROWS).as_bytes())?;
    }
    if views.ladder {
        let is_terminal = io::stdout().is_terminal();
        let width =
            terminal_size::terminal_size().map_or(LADDER_WIDTH, |(width, _)| usize::from(width.0));
        print!("{}", render_ladder(trace, width, is_terminal));
    }
    if let Some(event) = views.until {
        print_until(trace, event);
    }
    Ok(())
}

/// Saves all views in a subdirectory named after the seed, and returns the files.
pub(crate) fn save(trace: &Trace, directory: &Path) -> io::Result<Vec<PathBuf>> {
    save_in(trace, &directory.join(trace.header.seed.to_string()))
}

/// As [`save`], into this directory.
pub(crate) fn save_in(trace: &Trace, directory: &Path) -> io::Result<Vec<PathBuf>> {
    fs::create_dir_all(directory)?;
    let files =
        ["page.html", "drawing.svg", "ladder.txt", "trace.bin"].map(|name| directory.join(name));
    let [html, svg, ladder, file] = &files;
    let views = Views {
        trace: Some(file.clone()),
        html: Some(html.clone()),
        svg: Some(svg.clone()),
        ..Views::default()
    };
    show(trace, &views)?;
    write(ladder, render_ladder(trace, LADDER_WIDTH, false).as_bytes())?;
    Ok(files.to_vec())
}

fn render_ladder(trace: &Trace, width: usize, is_terminal: bool) -> String {
    let layout = Ladder {
        width,
        lines: LADDER_LINES,
        only_causes: true,
        paint: if is_terminal {
            Paint::Colours
        } else {
            Paint::Plain
        },
    };
    ladder(trace, &layout)
}

fn print_until(trace: &Trace, event: EventId) {
    println!("{}", trace.line(event));
    for (lane, named) in (0u16..).zip(&trace.lanes) {
        if let Some((since, state)) = trace.state_at(lane, event) {
            println!("{:<4} since #{since:<6} {}", named.name, state.line());
        }
    }
    let mut faults = trace.numbered().filter(|(id, _)| *id <= event);
    let last = faults.rfind(|(_, event)| event.kind == Kind::Fault);
    if let Some((id, _)) = last {
        println!("last fault: {}", trace.line(id));
    }
}

fn write(file: &Path, bytes: &[u8]) -> io::Result<()> {
    fs::write(file, bytes).map_err(|error| {
        let what = format!("cannot write {}: {error}", file.display());
        io::Error::new(error.kind(), what)
    })
}

/// The revision of the sources, and whether they were changed since; empty outside a repository.
pub(crate) fn commit() -> String {
    let git = |arguments: &[&str]| {
        let output = Command::new("git").args(arguments).output().ok()?;
        let text = String::from_utf8(output.stdout).ok()?;
        output.status.success().then(|| text.trim().to_owned())
    };
    let Some(revision) = git(&["rev-parse", "--short=12", "HEAD"]) else {
        return String::new();
    };
    let changed = git(&[
        "--no-optional-locks",
        "status",
        "--porcelain",
        "--untracked-files=no",
    ]);
    match changed {
        Some(changes) if !changes.is_empty() => format!("{revision}, changed"),
        _ => revision,
    }
}
