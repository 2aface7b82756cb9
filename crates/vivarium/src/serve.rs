//! `vivarium serve`: one server, from its configuration to its exit code.

use crate::cleanup;
use crate::cli::ServeArguments;
use crate::import::check_start;
use crate::outcome::ServeError;
use crate::rewrites::Rewrites;
use crate::running::{self, StopSignals};
use shell_std::{RecordTo, Server};
use std::io::{self, Write};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time;
use vivarium_admin::{HttpPorts, ServerHandle};
use vivarium_log::Log;

pub use zoo_cfg::Configured;

/// Loads the configuration from the arguments, the `-D` flags and the environment.
///
/// # Errors
/// If a file cannot be read, or the settings are invalid.
pub fn configure(arguments: &[String], given: &[String]) -> Result<Configured, ServeError> {
    Ok(zoo_cfg::load(arguments, given)?)
}

/// Runs a server until it is asked to stop.
///
/// # Errors
/// When it cannot run, or stops by itself.
pub fn serve(arguments: &ServeArguments, log: Log) -> Result<(), ServeError> {
    let configured = configure(&arguments.arguments, &arguments.defines)?;
    if let Some(why) = configured.refusal {
        return Err(ServeError::Arguments(why));
    }
    log.info(running::start_line(
        &arguments.arguments,
        &configured.server,
    ));
    for warning in &configured.warnings {
        log.line(warning.level(), &warning.text);
    }
    running::raise_limits(log);
    let any_port = configured.server.client_port == 0;
    let data_dir = configured.server.data_dir.clone();
    let ports = HttpPorts::new(&configured);
    let record = arguments.record.clone().map(|directory| RecordTo {
        directory,
        bytes_max: arguments.record_mib_max << 20,
    });
    let (config, path) = (configured.server.clone(), configured.path.clone());
    let rewrites = Rewrites::new(&configured.members);
    let observer = rewrites.clone();
    let spawn = move |handle: ServerHandle| {
        let mut settings = running::server_settings(configured, log)?;
        settings.record = record;
        observer.attach(&mut settings);
        let mut next_sink = settings.events;
        settings.events = Box::new(move |event| {
            handle.count(event);
            next_sink(event);
        });
        Ok::<_, ServeError>(Server::spawn(settings)?)
    };
    let start = move |handle: ServerHandle| {
        // Apache's data may also be behind other errors, such as a port that Apache still uses.
        spawn(handle).map_err(|error| check_start(&config, path.as_deref()).err().unwrap_or(error))
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let mut signals = StopSignals::listen()?;
        running::outlive_quit(log)?;
        let handle = ports.open(log);
        // DNS and recovery may take long, and are safe to abandon.
        let metrics_handle = handle.clone();
        let starting = on_thread("start", move || start(metrics_handle))?;
        let server = tokio::select! {
            server = starting => server.expect("a start that fails returns an error")?,
            () = signals.asked() => {
                log.info("stopping before startup has finished");
                return Ok(());
            }
        };
        handle.started(server.inspector());
        let (inspector, (_running, ended)) = (server.inspector(), mpsc::channel());
        on_thread("cleanup", move || {
            cleanup::answer_requests(&data_dir, &inspector, &ended, log);
        })?;
        let address = server.client_address();
        log.info(format_args!(
            "listens for clients on port {}",
            address.port()
        ));
        if any_port {
            writeln!(io::stdout(), "client port: {}", address.port())?;
        }
        let stop = server.stopper();
        let mut stopped = on_thread("wait", move || server.wait())?;
        let outcome = tokio::select! {
            outcome = &mut stopped => outcome,
            () = signals.asked() => {
                log.info("stopping");
                stop();
                time::timeout(STOP_TIMEOUT, stopped).await.unwrap_or_else(|_| {
                    rewrites.warn_if_unfinished(log);
                    Ok(Ok(()))
                })
            }
        };
        Ok(outcome.expect("waiting does not panic")?)
    })
}

/// Runs `work` on a detached thread, which, unlike `spawn_blocking`, does not keep the process from
/// exiting.
fn on_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (done, result) = oneshot::channel();
    let thread = thread::Builder::new().name(name.to_owned());
    thread.spawn(move || _ = done.send(work()))?;
    Ok(result)
}

/// Acknowledged writes are already on disk, so the process need not wait for a disk that hangs.
const STOP_TIMEOUT: Duration = Duration::from_millis(900);
