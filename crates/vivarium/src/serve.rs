//! `vivarium serve`: one server, from its configuration to its exit code.

use crate::cli::ServeArguments;
use crate::outcome::ServeError;
use crate::running::{self, StopSignals};
use shell_std::RecordTo;
use std::io::{self, Write};
use std::thread;
use tokio::sync::oneshot;
use vivarium_admin::HttpPorts;
use vivarium_log::Log;
use vivarium_server::Hosted;
use zoo_cfg::{ServerConfig, Warning};

pub use zoo_cfg::Configured;

/// Loads the configuration from the arguments, the `-D` flags and the environment.
///
/// # Errors
/// If a file cannot be read, or the settings are invalid.
pub fn configure_all(arguments: &[String], given: &[String]) -> Result<Configured, ServeError> {
    Ok(zoo_cfg::load(arguments, given)?)
}

/// As [`configure_all`], but returns only the basic settings and the warnings.
///
/// # Errors
/// As [`configure_all`].
pub fn configure(
    arguments: &[String],
    given: &[String],
) -> Result<(ServerConfig, Vec<Warning>), ServeError> {
    let configured = configure_all(arguments, given)?;
    Ok((configured.server, configured.warnings))
}

/// Runs a server until it is asked to stop.
///
/// # Errors
/// When it cannot run, or stops by itself.
pub fn serve(arguments: &ServeArguments, log: Log) -> Result<(), ServeError> {
    let configured = configure_all(&arguments.arguments, &arguments.defines)?;
    log.info(running::start_line(
        &arguments.arguments,
        &configured.server,
    ));
    for warning in &configured.warnings {
        log.line(warning.level(), &warning.text);
    }
    running::raise_limits(log);
    let any_port = configured.server.client_port == 0;
    let ports = HttpPorts::new(&configured);
    let record = arguments.record.clone().map(|directory| RecordTo {
        directory,
        bytes_max: arguments.record_mib_max << 20,
    });
    let start = move || {
        let mut settings = running::server_settings(configured, log)?;
        settings.record = record;
        Ok::<_, ServeError>(Hosted::start(settings)?)
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let mut signals = StopSignals::listen()?;
        running::outlive_quit(log)?;
        let handle = ports.open(log);
        // Names and recovery may take long, and that may end anywhere.
        let (started, on_started) = oneshot::channel();
        thread::Builder::new()
            .name("start".to_owned())
            .spawn(move || started.send(start()))?;
        let mut server = tokio::select! {
            server = on_started => server.expect("a start that fails says why")?,
            () = signals.asked() => {
                log.info("stopping before startup has finished");
                return Ok(());
            }
        };
        handle.started(server.inspector());
        let address = server.client_address();
        log.info(format_args!(
            "listens for clients on port {}",
            address.port()
        ));
        if any_port {
            writeln!(io::stdout(), "client port: {}", address.port())?;
        }
        tokio::select! {
            () = server.ended() => {}
            () = signals.asked() => log.info("stopping"),
        }
        server.stop().await?;
        Ok(())
    })
}
