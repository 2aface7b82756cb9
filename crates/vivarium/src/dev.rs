//! `vivarium dev`: an ensemble for development, in one process.

use crate::certs::{Authority, CertsError};
use crate::cli::{DevArguments, default_data_dir};
use crate::outcome::ServeError;
use crate::running::{self, StopSignals};
use replica::auth::DigestAlgorithm;
use shell_core::durable;
use shell_std::tls::{Store, TlsOptions};
use shell_std::{ClientEncryption, PeerEncryption, ServerSettings, SpawnError};
use std::env;
use std::fs::Permissions;
use std::io::{self, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use vivarium_admin::HttpPorts;
use vivarium_log::Log;
use vivarium_server::{Builder, Ensemble, EnsembleError, is_served};

/// Runs the ensemble until it is asked to stop.
///
/// # Errors
/// When a server cannot run or stops by itself, or no certificates can be made.
pub fn dev(arguments: &DevArguments, log: Log) -> Result<(), ServeError> {
    running::raise_limits(log);
    let directory = arguments.data_dir.clone().unwrap_or_else(default_data_dir);
    let tls = arguments
        .tls
        .then(|| Certificates::make(&directory))
        .transpose()?;
    log.info(format_args!(
        "starting {} servers with their data in {}",
        arguments.servers,
        directory.display()
    ));
    let password = format!("{:016x}", rand::random::<u64>());
    let builder = configure(arguments, &directory, tls.clone(), &password, log)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let mut signals = StopSignals::listen()?;
        let mut ensemble = builder.launch().inspect_err(|error| {
            if matches!(error, EnsembleError::Spawn(SpawnError::Bind(_))) {
                log.warn(
                    "pass other ports with --client-port, or `--client-port 0` to use free ones",
                );
            }
        })?;
        loop {
            tokio::select! {
                serving = ensemble.serving() => match serving {
                    Ok(()) => break,
                    Err(error @ EnsembleError::NotServing(_)) => log.warn(error),
                    Err(error) => return Err(error.into()),
                },
                () = signals.asked() => return Ok(ensemble.stop().await?),
            }
        }
        let port = console_port(arguments)?;
        let console = HttpPorts::local(port, &directory.join("server-1"), arguments.tls).open(log);
        console.started(ensemble.inspector(1).expect("no server was killed"));
        while tokio::net::TcpStream::connect(("127.0.0.1", port))
            .await
            .is_err()
        {
            tokio::task::yield_now().await;
        }
        // Only now is it certain that no other ensemble uses the directory.
        let credentials = format!("digest:super:{password}\n");
        let private = Permissions::from_mode(0o600);
        durable::replace(&directory.join(AUTH_FILE), credentials.as_bytes(), &private)?;
        let banner = banner(
            &ensemble.connect_string(),
            (port, &password),
            &directory,
            tls.as_ref(),
        );
        // One write: a program may close the pipe once it knows the connect string.
        io::stdout().write_all(banner.as_bytes())?;
        tokio::select! {
            () = ensemble.ended() => {}
            () = signals.asked() => log.info("stopping"),
        }
        Ok(ensemble.stop().await?)
    })
}

const CONSOLE_PORT: u16 = 8_080;
/// The super user's credentials. As an argument, every user of the machine could read them.
const AUTH_FILE: &str = "super.auth";

/// The usual admin port if it is free, or else any free port.
fn console_port(arguments: &DevArguments) -> io::Result<u16> {
    let is_any = arguments.client_port == 0 || is_served(CONSOLE_PORT);
    let usual = if is_any { 0 } else { CONSOLE_PORT };
    let bind = |port| TcpListener::bind(("127.0.0.1", port));
    Ok(bind(usual).or_else(|_| bind(0))?.local_addr()?.port())
}

/// The startup banner: the connect string and the next steps.
fn banner(
    connect_string: &str,
    (port, password): (u16, &str),
    directory: &Path,
    tls: Option<&Certificates>,
) -> String {
    let program = env::args().next();
    let options = tls.map(|tls| {
        let (authority, client) = (quoted(&tls.authority), quoted(&tls.client));
        format!(" --ca {authority} --cert {client}")
    });
    let (program, options) = (
        program.as_deref().unwrap_or("vivarium"),
        options.unwrap_or_default(),
    );
    let auth_file = quoted(&directory.join(AUTH_FILE));
    format!(
        "connect string: {connect_string}\n\
         console:        http://127.0.0.1:{port}/ (sign in as super, with the password {password})\n\
         shell:          {program} shell -s {connect_string}{options}\n\
         top:            {program} top -s {connect_string}{options} --auth-file {auth_file}\n\
         data:           {}\n\
         stop:           Ctrl-C\n",
        directory.display()
    )
}

/// A path as one word of a shell command. On macOS, the default directory has a space.
fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    if text
        .chars()
        .all(|it| it.is_alphanumeric() || "/._-+,:@".contains(it))
    {
        return text;
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The certificates of the ensemble, which stay for the next run.
#[derive(Clone)]
struct Certificates {
    authority: PathBuf,
    client: PathBuf,
    options: TlsOptions,
}

impl Certificates {
    fn make(directory: &Path) -> Result<Certificates, ServeError> {
        let failed = |error: CertsError| ServeError::Arguments(error.to_string());
        let authority = Authority::open(&directory.join("certificates")).map_err(failed)?;
        let names = ["localhost", "127.0.0.1", "::1"];
        let server = authority.issue(&names, DAYS).map_err(failed)?;
        let client = authority.issue_to_client("client", DAYS).map_err(failed)?;
        let mut options = TlsOptions::default();
        options.key_store = Some(Store::new(server));
        options.trust_store = Some(Store::new(authority.certificate_path()));
        // Validate the files now, so that `encrypt` cannot fail.
        PeerEncryption::new(options.clone())?;
        Ok(Certificates {
            authority: authority.certificate_path(),
            client,
            options,
        })
    }

    fn encrypt(&self, settings: &mut ServerSettings) {
        let read = "they were read before the servers started";
        let options = || self.options.clone();
        settings.encryption.clients = Some(ClientEncryption::new(options()).expect(read));
        settings.encryption.peers = Some(PeerEncryption::new(options()).expect(read));
    }
}

const DAYS: u32 = 365;

fn configure(
    arguments: &DevArguments,
    directory: &Path,
    tls: Option<Certificates>,
    password: &str,
    log: Log,
) -> Result<Builder, ServeError> {
    let mut builder = Ensemble::builder(arguments.servers).data_dir(directory);
    if arguments.client_port > u16::MAX - arguments.servers {
        let why = "the client ports would exceed 65535".to_owned();
        return Err(ServeError::Arguments(why));
    }
    if arguments.client_port != 0 {
        builder = builder.client_ports_from(arguments.client_port);
    }
    let tick = Duration::from_millis(arguments.tick_ms.into());
    let super_digest = DigestAlgorithm::Sha1.id_of(&format!("super:{password}"));
    // Override the builder's defaults, which are meant for tests.
    let adjust = move |settings: &mut ServerSettings| {
        let config = &mut settings.replica.config;
        config.auth.super_digest = Some(super_digest.clone());
        config.init_limit = 10;
        config.sync_limit = 5;
        config.session_timeout_min = tick * 2;
        config.session_timeout_max = tick * 20;
        config.segment_bytes = 16 << 20;
        let name = format!("server {}", config.me);
        settings.events = running::log_while_running(log, name);
        if let Some(tls) = &tls {
            tls.encrypt(settings);
        }
    };
    Ok(builder.avoiding_served_ports().tick(tick).adjust(adjust))
}
