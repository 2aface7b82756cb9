//! `vivarium top`: shows the ensemble's load, and evicts sessions. The server exposes both as
//! virtual znodes: reading [`TOP_PATH`] returns a load sample, and deleting a child of
//! [`SESSIONS_PATH`] evicts that session.

#![expect(
    clippy::disallowed_methods,
    reason = "the view is refreshed by the real clock"
)]

mod keys;
mod screen;

use crate::arguments::SERVERS_HELP;
use crate::options::SessionOptions;
use crate::status::memory_warning;
use crate::{duration, four_letter};
use clap::Args;
use serde_json::json;
use server_metrics::status::{MemoryShortage, SESSIONS_PATH, TOP_PATH, Top, parse_session, wire};
use std::io::{self, IsTerminal, Write};
use std::thread;
use std::time::{Duration, Instant};
use tokio::time;
use vivarium_client::{
    BlockingClient, ClientError, ConnectSettings, Error, ErrorCode, Unreachable,
};
use zk_types::SessionId;

/// The pause between two views, and between two requests while the first sample is incomplete.
const REFRESH: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(200);

/// How long the first view waits for a member that is slow to send its sample.
const FIRST_VIEW_TIMEOUT: Duration = Duration::from_secs(4);

/// How long `--once` waits. Servers may be sampling already, and their last sample may have begun
/// this long ago.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(3);

/// Moves the cursor to the top left corner, and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

/// Arguments of `top`.
#[derive(Clone, Debug, Args)]
pub struct TopArguments {
    /// Addresses of servers.
    #[arg(help = SERVERS_HELP, short, long, value_name = "LIST", default_value = "127.0.0.1:2181")]
    pub server: String,
    /// Sample for three seconds, print one view and exit
    #[arg(long)]
    pub once: bool,
    /// End the session with this ID, such as 0x100a3f0001, and exit
    #[arg(long, value_name = "SESSION", value_parser = session, conflicts_with = "once")]
    pub evict: Option<SessionId>,
    /// Connection and session timeout
    #[arg(long, value_name = "DURATION", value_parser = duration::seconds, default_value = "10s")]
    pub timeout: u64,
    /// Credentials, TLS and the output format.
    #[command(flatten)]
    pub session: SessionOptions,
}

fn session(text: &str) -> Result<SessionId, &'static str> {
    parse_session(text).ok_or("expected a session ID as `top` shows it, such as 0x100a3f0001")
}

/// Runs the command.
///
/// # Errors
/// A message for the operator.
pub fn run(arguments: &TopArguments) -> Result<(), String> {
    let options = &arguments.session;
    let mut settings = ConnectSettings::default();
    options.apply(&mut settings)?;
    settings.connect_within = Duration::from_secs(arguments.timeout.max(1));
    settings.session_timeout = settings.connect_within;
    // Each request has its own time limit, whose error says more than an assumed expiry.
    settings.unreachable = Unreachable::KeepTrying;
    // A chroot would hide the virtual znodes.
    let servers = four_letter::servers(&arguments.server).join(",");
    let client = BlockingClient::open(&servers, settings).map_err(|error| error.to_string())?;
    match arguments.evict {
        Some(session) => evict(&client, session, options.json),
        None => show_load(&client, arguments.once, options.json),
    }
}

fn evict(client: &BlockingClient, session: SessionId, as_json: bool) -> Result<(), String> {
    let path = format!("{SESSIONS_PATH}{session}");
    let deleted = wait(client, client.delete(&path, None))
        .map_err(|why| format!("{why}; session {session} may still be evicted"))?;
    if let Err(error) = deleted {
        let missing = "it does not exist, or the leader runs Apache ZooKeeper";
        let why = explain(&error, missing);
        return Err(format!("cannot evict session {session}: {why}"));
    }
    let text = match as_json {
        true => json!({ "evicted": session.to_string() }).to_string(),
        false => format!("evicted session {session}"),
    };
    // A closed standard output is not an error.
    let _ = writeln!(io::stdout(), "{text}");
    Ok(())
}

fn show_load(client: &BlockingClient, once: bool, as_json: bool) -> Result<(), String> {
    let is_live = !once && !as_json && io::stdout().is_terminal();
    let started = Instant::now();
    loop {
        let waited = started.elapsed();
        let may_wait = waited < FIRST_VIEW_TIMEOUT;
        let sample = wait(client, read_sample(client))
            .map_err(|why| format!("cannot read the load: {why}"))?;
        let text = match sample {
            Ok(Some((top, _))) if !top.complete && may_wait => None,
            Ok(Some(_)) if once && waited < SAMPLE_AGE_MAX => None,
            Ok(Some((top, shortage))) if as_json => {
                let mut json = json!(top);
                json["memory_shortage"] = json!(shortage);
                Some(crate::printable::printable_json(&json))
            }
            Ok(Some((top, shortage))) => {
                let warning = shortage.map_or_default(|it| memory_warning(&it) + "\n\n");
                let size = terminal_size::terminal_size().filter(|_| is_live);
                let size = size.map(|(width, height)| {
                    let width = usize::from(width.0).max(1);
                    let taken = warning.lines().map(|line| line.len() / width + 1).sum();
                    (width, usize::from(height.0).saturating_sub(taken))
                });
                Some(warning + &screen::render(&top, size))
            }
            Ok(None) => None,
            // The client reconnects by itself.
            Err(error) if !once && matches!(error.cause, ClientError::ConnectionLoss) => {
                is_live.then(|| "lost the connection to the server; reconnecting".to_owned())
            }
            Err(error) => {
                let missing = "this server has no `top`; name a Vivarium server with -s";
                return Err(format!(
                    "cannot read the load: {}",
                    explain(&error, missing)
                ));
            }
        };
        let Some(text) = text else {
            thread::sleep(RETRY);
            continue;
        };
        let clear = if is_live { CLEAR } else { "" };
        if writeln!(io::stdout(), "{clear}{text}").is_err() || once {
            return Ok(());
        }
        match is_live.then(|| keys::wait_for_quit(REFRESH)).flatten() {
            Some(true) => return Ok(()),
            Some(false) => {}
            None => thread::sleep(REFRESH),
        }
    }
}

/// `None` until the server has a first sample.
async fn read_sample(
    client: &BlockingClient,
) -> Result<Option<(Top, Option<MemoryShortage>)>, Error> {
    let node = client.get_data(TOP_PATH).await?;
    Ok(wire::decode(&node.data))
}

/// Waits long enough for the client to give up on a silent server and to ask another. Without a
/// limit, a request would wait for as long as the ensemble has no quorum.
fn wait<T>(client: &BlockingClient, request: impl Future<Output = T>) -> Result<T, String> {
    let limit = client.session().timeout * 4 / 3;
    let response = client.wait(async { time::timeout(limit, request).await });
    response.map_err(|_| format!("no response within {} ms", limit.as_millis()))
}

fn explain(error: &Error, missing: &str) -> String {
    match error.code() {
        Some(ErrorCode::NoNode) => missing.to_owned(),
        Some(ErrorCode::NoAuth) => {
            "only the super user may, and its credentials are missing or wrong; pass --auth digest:super, or --auth-file FILE"
                .to_owned()
        }
        _ => error.to_string(),
    }
}
