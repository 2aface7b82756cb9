//! `vivarium status`: sends `srvr` to each server on the command line. It also requests each
//! server's [`EnsembleReport`], so that it can list the remaining members.

mod availability;
mod rows;

use crate::arguments::StatusArguments;
use crate::four_letter;
use crate::printable::printable;
use rows::{Row, as_json, as_table};
use server_metrics::status::{EnsembleReport, MemberRole, MemoryShortage};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::process::ExitCode;
use std::thread;
use std::time::Duration;
use vivarium_client::tls::Connector;
use zoo_cfg::{LoadError, client_port_of};

/// Prints the status of the given servers.
pub fn run(arguments: &StatusArguments) -> ExitCode {
    let (servers, tls) = match targets(arguments) {
        Ok(targets) => targets,
        Err(why) => {
            // A failure to write to standard error cannot be reported.
            let _ = writeln!(io::stderr(), "{why}");
            return ExitCode::FAILURE;
        }
    };
    let timeout = Duration::from_millis(u64::from(arguments.timeout.max(1)));
    // A health probe concerns one server, so it lists no other members.
    let (is_liveness, is_probe) = (arguments.live, arguments.config.is_some());
    let spawn_query = |server: String| {
        let tls = tls.clone();
        thread::spawn(move || {
            let (is_alive, status) = query(tls.as_ref(), &server, timeout);
            // Apache would log the request as an error.
            let is_apache = status
                .as_ref()
                .is_ok_and(|it| !it.version.contains("vivarium"));
            let report = (is_alive && !is_liveness && !is_apache)
                .then(|| four_letter::ask_ensemble(tls.as_ref(), &server, timeout).ok())
                .flatten();
            (
                is_alive,
                Row::queried(server, status, report.as_ref()),
                report,
            )
        })
    };
    let threads: Vec<_> = servers.into_iter().map(spawn_query).collect();
    let (alive, mut rows, reports): (Vec<bool>, Vec<Row>, Vec<_>) = threads
        .into_iter()
        .map(|thread| thread.join().expect("asking does not panic"))
        .collect();
    let is_success = if arguments.live {
        !alive.contains(&false)
    } else {
        rows.iter().all(Row::is_ready)
    };
    if !is_probe {
        rows.extend(other_members(&reports));
    }
    rows::cap_lags(&mut rows);
    let shortage = rows.iter().find_map(|row| row.memory_shortage.as_ref());
    let warning = shortage.map(|shortage| format!("\n{}", memory_warning(shortage)));
    let text = if arguments.session.json {
        as_json(&rows, tls.is_some())
    } else {
        as_table(&rows)
            + &availability::lines(&rows)
            + &undo_line(&rows)
            + &passwords_line(&rows)
            + &restore_warnings(rows.iter().flat_map(|row| &row.status))
            + &warning.unwrap_or_default()
    };
    // A closed standard output is not an error.
    let _ = writeln!(io::stdout(), "{text}");
    if is_success && !rows.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Rows for the members that were not queried directly. Returns none if any queried server sent no
/// view, because its ID is then unknown and it would be listed twice.
fn other_members(reports: &[Option<EnsembleReport>]) -> Vec<Row> {
    let reports: Option<Vec<&EnsembleReport>> = reports.iter().map(Option::as_ref).collect();
    let reports = reports.unwrap_or_default();
    let unknown_count = |report: &&&EnsembleReport| {
        let members = report.view.members.iter();
        members.filter(|it| it.role == MemberRole::Unknown).count()
    };
    let Some(best) = reports.iter().min_by_key(unknown_count) else {
        return Vec::new();
    };
    let members = best.view.members.iter();
    let others = members.filter(|member| reports.iter().all(|it| it.view.server != member.id));
    others.map(|member| Row::of_member(member, best)).collect()
}

/// The servers to query, and how. TLS options on the command line override those of the config
/// file.
fn targets(arguments: &StatusArguments) -> Result<(Vec<String>, Option<Connector>), String> {
    let given = arguments.session.tls_options()?;
    let (servers, tls) = match &arguments.config {
        None => (four_letter::servers(&arguments.server), given),
        Some(file) => {
            let (server, own) = client_port_of(file).map_err(|error| explain_config(&error))?;
            (vec![server], own.map(|own| given.unwrap_or(own)))
        }
    };
    let connector = tls.as_ref().map(Connector::new).transpose();
    Ok((servers, connector.map_err(|error| error.to_string())?))
}

/// A config file may hold secrets, so the Debian package lets only the server's user read it.
fn explain_config(error: &LoadError) -> String {
    if matches!(error, LoadError::Unreadable(_, why) if why.kind() == io::ErrorKind::PermissionDenied)
    {
        format!("{error}; run this as the server's user, or pass -s HOST:PORT instead of --config")
    } else {
        error.to_string()
    }
}

/// Whether the process answers at all, and its status or the reason why it has none.
fn query(
    tls: Option<&Connector>,
    server: &str,
    timeout: Duration,
) -> (bool, Result<Status, String>) {
    match four_letter::ask_by(tls, server, "srvr", timeout) {
        Ok(answer) => (true, read(&answer)),
        Err(error) if error.kind() == io::ErrorKind::TimedOut => (false, Err(error.to_string())),
        // A server that rejects our certificate, or whose certificate we reject, is running.
        Err(error) => (
            four_letter::is_responding(server, timeout),
            Err(error.to_string()),
        ),
    }
}

/// A server's response to `srvr`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The mode, such as `leader`.
    pub role: String,
    /// The last applied zxid.
    pub zxid: u64,
    /// Minimum, mean and maximum latency in milliseconds, separated by slashes.
    pub latency: String,
    /// The number of client connections.
    pub connections: String,
    /// The number of unanswered requests.
    pub outstanding: String,
    /// The number of znodes.
    pub nodes: String,
    /// The server's version.
    pub version: String,
    /// The subtrees whose restore is running or was interrupted.
    pub incomplete_restores: Vec<String>,
}

/// Reads the answer to `srvr`.
pub fn read(answer: &str) -> Result<Status, String> {
    let field = |name: &str| {
        let mut lines = answer.lines();
        lines
            .find_map(|line| line.strip_prefix(name))
            .map(|value| value.trim().to_owned())
    };
    let Some(role) = field("Mode:") else {
        return Err(answer
            .lines()
            .next()
            .unwrap_or("empty response")
            .trim()
            .to_owned());
    };
    if let Some(why) = not_serving_reason(&role, field("Migration:").as_deref()) {
        return Err(format!("{NOT_SERVING}: {why}"));
    }
    let zxid = field("Zxid:").unwrap_or_default();
    let zxid = u64::from_str_radix(zxid.trim_start_matches("0x"), 16);
    Ok(Status {
        role,
        zxid: zxid.map_err(|_| "the response has no zxid".to_owned())?,
        latency: field("Latency min/avg/max:").unwrap_or_default(),
        connections: field("Connections:").unwrap_or_default(),
        outstanding: field("Outstanding:").unwrap_or_default(),
        nodes: field("Node count:").unwrap_or_default(),
        version: field("Zookeeper version:").unwrap_or_default(),
        incomplete_restores: answer
            .lines()
            .filter_map(|line| Some(line.strip_prefix("Incomplete restore: ")?.to_owned()))
            .collect(),
    })
}

/// Names the serving server whose log reaches back furthest. Any other may have no data at all.
fn undo_line(rows: &[Row]) -> String {
    let reaches = rows
        .iter()
        .filter(|row| row.status.is_ok())
        .filter_map(|row| Some((row.undo_reach_seconds?, &row.server)));
    let Some((seconds, server)) = reaches.max() else {
        return String::new();
    };
    let (hours, minutes, seconds) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
    format!("\n\nUndo reaches back at least {hours}h {minutes}m {seconds}s on {server}.")
}

/// Counts the sessions that began before an upgrade or a migration was complete.
fn passwords_line(rows: &[Row]) -> String {
    let serving = rows.iter().filter(|row| row.status.is_ok());
    match serving.filter_map(|row| row.derived_passwords).max() {
        None | Some(0) => String::new(),
        Some(count) => format!("\nSessions without a random password: {count}."),
    }
}

pub(crate) fn memory_warning(shortage: &MemoryShortage) -> String {
    let lines: Vec<String> = shortage.to_string().lines().map(printable).collect();
    format!("WARNING: {}", lines.join("\n"))
}

/// One line for each subtree that any server reports as partly restored.
fn restore_warnings<'s>(statuses: impl Iterator<Item = &'s Status>) -> String {
    let paths: BTreeSet<_> = statuses
        .flat_map(|status| &status.incomplete_restores)
        .collect();
    let warning = |path: &String| {
        let path = printable(path);
        format!(
            "\nWARNING: incomplete restore: {path} is partly restored; if the restore was interrupted, run it again"
        )
    };
    paths.into_iter().map(warning).collect()
}

/// Why a server that reports a mode rejects sessions. During and after a migration, `srvr` answers
/// in every state.
fn not_serving_reason(role: &str, migration: Option<&str>) -> Option<&'static str> {
    let stage = migration.and_then(|text| text.split([' ', ',']).next());
    match stage {
        None | Some("following" | "over") => (role == "looking").then_some("it has no leader"),
        Some("beginning") => {
            Some("it is waiting for the other new servers to finish the migration")
        }
        Some("late") => {
            Some("it missed the migration's cutover and is waiting for the other new servers")
        }
        Some(_) => Some("it is migrating and cannot reach the old ensemble's leader"),
    }
}

const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

#[cfg(test)]
mod tests {
    use super::*;

    const SRVR: &str = "Zookeeper version: 3.9.5-x, built on 11/22/2026 04:26 UTC\n\
        Latency min/avg/max: 0/0.5/3\nReceived: 4\nSent: 3\nConnections: 1\nOutstanding: 0\n\
        Zxid: 0x200000007\nMode: follower\nNode count: 5\n";

    #[test]
    fn reachable_and_unreachable_servers_each_get_a_row() {
        let answers = [
            Row::queried("a:2181".to_owned(), read(SRVR), None),
            Row::queried("b:2181".to_owned(), Err("refused".to_owned()), None),
        ];
        assert_eq!(
            as_table(&answers),
            "SERVER  ROLE      EPOCH  ZXID         LATENCY MIN/AVG/MAX MS  CONNECTIONS\n\
             a:2181  follower  2      0x200000007  0/0.5/3                 1\n\
             b:2181  DOWN: refused"
        );
    }

    #[test]
    fn the_newest_server_is_never_behind() {
        let mut rows = [SRVR.to_owned(), SRVR.replace("07", "09")]
            .map(|it| Row::queried(String::new(), read(&it), None));
        rows.iter_mut().for_each(|row| row.behind = Some(5));
        rows::cap_lags(&mut rows);
        assert_eq!(rows.map(|row| row.behind), [Some(2), Some(0)]);
    }

    #[test]
    fn json_has_numbers_where_there_are_numbers() {
        let row = Row::queried("a:2181".to_owned(), read(SRVR), None);
        let value: serde_json::Value = serde_json::from_str(&as_json(&[row], false)).unwrap();
        assert_eq!(value[0]["epoch"], 2);
        assert_eq!(value[0]["latency_ms"]["avg"], 0.5);
        assert_eq!(value[0]["connections"], 1);
    }

    #[test]
    fn a_migrating_server_is_up_only_while_it_accepts_sessions() {
        for (stage, mode, is_up) in [
            ("following 0x5, 3 servers", "observer", true),
            ("over, 0 left behind", "leader", true),
            ("over, 0 left behind", "looking", false),
            ("apart", "looking", false),
            ("apart", "standalone", false),
            ("late 2, 3 servers", "looking", false),
            ("beginning", "follower", false),
        ] {
            let status = read(&format!("Zxid: 0x5\nMigration: {stage}\nMode: {mode}\n"));
            assert_eq!(status.is_ok(), is_up, "{stage}, {mode}");
        }
    }

    #[test]
    fn a_server_that_does_not_serve_says_why() {
        let answer = "This ZooKeeper instance is not currently serving requests\n";
        assert_eq!(read(answer).unwrap_err(), answer.trim());
    }
}
