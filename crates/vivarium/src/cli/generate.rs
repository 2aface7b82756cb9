//! `vivarium completions` and `vivarium man`, generated from the command line's definition.

use super::CommandLine;
use clap::{Args, CommandFactory};
use clap_complete::Shell;
use std::fs;
use std::io::{self, Write};
use std::path::PathBuf;

/// Arguments of `completions`.
#[derive(Debug, Args)]
pub struct CompletionsArguments {
    /// The shell to generate a script for
    shell: Shell,
}

impl CompletionsArguments {
    /// Prints the script.
    ///
    /// # Errors
    /// If standard output cannot be written.
    pub fn run(&self) -> io::Result<()> {
        let mut script = Vec::new();
        clap_complete::generate(
            self.shell,
            &mut CommandLine::command(),
            "vivarium",
            &mut script,
        );
        io::stdout().write_all(&script)
    }
}

/// Arguments of `man`.
#[derive(Debug, Args)]
pub struct ManArguments {
    /// Write a page for every command to DIR, instead of printing the main page
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
}

impl ManArguments {
    /// Prints or writes the pages.
    ///
    /// # Errors
    /// If a page cannot be written.
    pub fn run(&self) -> io::Result<()> {
        let Some(directory) = &self.directory else {
            return clap_mangen::Man::new(CommandLine::command()).render(&mut io::stdout());
        };
        let written = fs::create_dir_all(directory)
            .and_then(|()| clap_mangen::generate_to(CommandLine::command(), directory));
        written.map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("cannot write to {}: {error}", directory.display()),
            )
        })
    }
}
