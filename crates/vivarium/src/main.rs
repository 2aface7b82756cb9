//! The `vivarium` binary: runs a subcommand and returns its exit code.

mod allocator;

use apache_convert::{MoveError, export, import, run_inspect};
use std::env;
use std::fmt::Display;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{self, ExitCode};
use vivarium::certs::certs;
use vivarium::cli::{AnyCommand, Command, parse};
use vivarium::outcome::ServeError;
use vivarium::{dev, members, migrate, new_disk, refound, serve, testbed, version};
use vivarium_backup::{run_backup, run_restore};
use vivarium_log::{Level, Log};
use vivarium_shell::{SessionOptions, status, top, zkcli};

fn main() -> ExitCode {
    allocator::configure();
    outlive_file_size_limit();
    let (cli, session) = parse(env::args_os().collect()).unwrap_or_else(|error| error.exit());
    // `dev` is quiet by default, so that election messages do not bury the connect string.
    let is_quiet = cli.quiet || matches!(cli.command, AnyCommand::First(Command::Dev(_)));
    let level = match cli.verbose {
        0 if is_quiet => Level::Warn,
        0 => Level::Info,
        1.. => Level::Debug,
    };
    let log = Log::new(level).with_format(cli.log_format);
    match cli.command {
        AnyCommand::First(Command::Refound(arguments)) if cli.refound.accept_data_loss => {
            finish(log, refound::refound_with_losses(&arguments, log))
        }
        AnyCommand::First(command) => run(command, &session, log),
        AnyCommand::Import(arguments) if arguments.to.as_os_str().is_empty() => {
            match vivarium::import::configured(&arguments) {
                Ok(configured) => finish_with(log, configured.run(log), MoveError::exit_code),
                Err(error) => finish(log, Err(error)),
            }
        }
        AnyCommand::Import(arguments) => {
            finish_with(log, import(&arguments, log), MoveError::exit_code)
        }
        AnyCommand::Export(arguments) => {
            finish_with(log, export(&arguments, log), MoveError::exit_code)
        }
        AnyCommand::Inspect(arguments) => {
            finish_with(log, run_inspect(&arguments, &cli.inspect, log), |_| 10)
        }
        AnyCommand::Certs(arguments) => finish_with(log, certs(&arguments), |_| 1),
        AnyCommand::Backup(arguments) => finish_with(
            log,
            run_backup(&arguments, &cli.backup, &session, log),
            |_| 1,
        ),
        AnyCommand::Restore(arguments) => finish_with(
            log,
            run_restore(&arguments, &cli.restore, &session, log),
            |_| 1,
        ),
        AnyCommand::Testbed(arguments) => finish(log, testbed::testbed(&arguments, log)),
        AnyCommand::Members(arguments) => members::members(&arguments, &session, log),
        AnyCommand::Top(arguments) => finish_with(log, top::run(&arguments, &session), |_| 1),
        AnyCommand::Migrate(arguments) => migrate::migrate(&arguments, &session, log),
        AnyCommand::Init(arguments) => finish(log, new_disk::init(&arguments, log)),
        AnyCommand::Completions(arguments) => finish_with(log, arguments.run(), |_| 1),
        AnyCommand::Man(arguments) => finish_with(log, arguments.run(), |_| 1),
        _ => unreachable!("every subcommand has an arm above"),
    }
}

/// Makes a write beyond `ulimit -f` fail with an error that the command reports. By default, the
/// signal ends the process without a message.
fn outlive_file_size_limit() {
    #[expect(unsafe_code, reason = "there is no safe way to ignore a signal")]
    // SAFETY: no handler is installed, so no code runs in a signal's context.
    unsafe {
        nix::libc::signal(nix::libc::SIGXFSZ, nix::libc::SIG_IGN);
    }
}

fn run(command: Command, session: &SessionOptions, log: Log) -> ExitCode {
    match command {
        Command::Serve(arguments) => {
            let outcome = serve::serve(&arguments, log);
            if matches!(&outcome, Err(ServeError::Failure(it)) if it.asks_for_restart()) {
                log.info("its files have changed, and may be whole now: starting again");
                log.error(format_args!("cannot start again: {}", execute_again()));
            }
            finish(log, outcome)
        }
        Command::Refound(arguments) => finish(log, refound::refound(&arguments, log)),
        Command::Dev(arguments) => finish(log, dev::dev_with(&arguments, session.tls.on, log)),
        Command::Shell(arguments) => zkcli::run(&arguments, session, &version::apache_form()),
        Command::Status(arguments) => status::run(&arguments, session),
        Command::Version => {
            let version = version::VERSION;
            let apache = version::apache_form();
            // A closed standard output is not an error.
            let _ = writeln!(
                io::stdout(),
                "vivarium {version} (Apache ZooKeeper {apache}), commit {}",
                env!("VIVARIUM_COMMIT")
            );
            ExitCode::SUCCESS
        }
    }
}

/// Replaces this process by a new one with the same id and arguments, so that a supervisor notices
/// nothing. Returns only if that fails.
fn execute_again() -> io::Error {
    let mut arguments = env::args_os();
    let name = arguments.next().unwrap_or_default();
    match env::current_exe() {
        Ok(binary) => process::Command::new(binary)
            .arg0(name)
            .args(arguments)
            .exec(),
        Err(error) => error,
    }
}

fn finish(log: Log, outcome: Result<(), ServeError>) -> ExitCode {
    finish_with(log, outcome, ServeError::exit_code)
}

/// Logs the error, if any, and returns the exit code. The codes are listed in
/// `vivarium serve --help`.
fn finish_with<E: Display>(
    log: Log,
    outcome: Result<(), E>,
    exit_code: impl FnOnce(&E) -> u8,
) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log.error(&error);
            ExitCode::from(exit_code(&error))
        }
    }
}
