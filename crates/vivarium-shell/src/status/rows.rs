//! The rows of `status`, as a table and as JSON.

use super::Status;
use crate::printable::printable;
use serde_json::{Value, json};
use server_metrics::decimal;
use server_metrics::status::{
    Availability, EnsembleReport, EnsembleView, MemberRole, MemberView, MemoryShortage, aligned,
};
use zk_types::ServerId;

pub(super) struct Row {
    pub(super) server: String,
    /// Its state, or why it is not serving.
    pub(super) status: Result<Status, String>,
    /// False if it is unknown whether the server is serving.
    pub(super) is_known: bool,
    /// The server ID; `None` if it is unknown or the server is standalone.
    pub(super) id: Option<ServerId>,
    /// The server's lag, in transactions.
    pub(super) behind: Option<u64>,
    history_id: Option<String>,
    pub(super) memory_shortage: Option<MemoryShortage>,
    /// Known only for a server that was asked directly.
    pub(super) undo_reach_seconds: Option<u64>,
    /// The sessions without a random password. Known only for a server that was asked directly.
    pub(super) derived_passwords: Option<u64>,
    /// Empty unless the server was asked directly.
    pub(super) availability: Availability,
}

impl Row {
    pub(super) fn is_ready(&self) -> bool {
        let reason = self.availability.reason.as_ref();
        self.status.is_ok() && reason.is_none_or(|reason| reason.is_ready)
    }

    /// A server that was asked directly, with its own view of the ensemble.
    pub(super) fn queried(
        server: String,
        status: Result<Status, String>,
        report: Option<&EnsembleReport>,
    ) -> Row {
        let view = report.map(|report| &report.view);
        let own = view.and_then(|view| view.member(view.server));
        let own = own.filter(|own| own.role != MemberRole::Standalone);
        let availability = report.and_then(|report| report.availability.clone());
        let availability = availability.unwrap_or_default();
        let reason = availability.reason.as_ref().map(|it| it.message.clone());
        let causes = view.and_then(EnsembleView::why_out_of_date).into_iter();
        let causes = causes.chain(reason).collect::<Vec<_>>().join("; ");
        let explain = |why| match causes.is_empty() {
            true => why,
            false => format!("{why} ({causes})"),
        };
        Row {
            server,
            status: status.map_err(explain),
            is_known: true,
            id: own.map(|own| own.id),
            behind: own.and_then(|own| own.lag),
            history_id: report.and_then(history_id),
            memory_shortage: report.and_then(|report| report.memory_shortage.clone()),
            undo_reach_seconds: report.and_then(|report| report.undo_reach_seconds),
            derived_passwords: report.map(|report| report.derived_passwords),
            availability,
        }
    }

    /// A member as another server describes it.
    pub(super) fn of_member(member: &MemberView, report: &EnsembleReport) -> Row {
        let view = &report.view;
        let (id, reporter) = (member.id, view.server);
        let status = match member.role {
            MemberRole::Leader
            | MemberRole::Follower
            | MemberRole::Observer
            | MemberRole::Standalone => Ok(status_of(member)),
            MemberRole::Unknown if view.leaderless_ms.is_some() => {
                Err(format!("server {reporter} has no leader to tell it"))
            }
            MemberRole::Unknown => Err(format!(
                "server {reporter} has no report from its leader; name this one with -s"
            )),
            MemberRole::Unreachable => Err(format!(
                "server {id} is not connected to the leader; if it runs, name it with -s for its reason"
            )),
            MemberRole::Syncing => Err(format!(
                "server {id} is catching up with the leader, or has no vote yet"
            )),
            MemberRole::Looking | MemberRole::ReadOnly => Err(format!("server {id} has no leader")),
        };
        let address = member.address.clone();
        Row {
            server: address.unwrap_or_else(|| format!("server.{id}")),
            // Servers with the same leader have the same history.
            history_id: history_id(report).filter(|_| status.is_ok()),
            status,
            is_known: member.role != MemberRole::Unknown,
            id: Some(id),
            behind: member.lag,
            memory_shortage: report.memory_shortage.clone(),
            undo_reach_seconds: None,
            derived_passwords: None,
            availability: Availability::default(),
        }
    }
}

/// The leader measured the lags earlier than the zxids were read. No server is further behind than
/// its zxid shows.
pub(super) fn cap_lags(rows: &mut [Row]) {
    let zxid = |row: &Row| row.status.as_ref().ok().map(|status| status.zxid);
    let newest = rows.iter().filter_map(zxid).max().unwrap_or(0);
    for row in rows {
        let gap = zxid(row).map_or(u64::MAX, |zxid| newest - zxid);
        row.behind = row.behind.map(|behind| behind.min(gap));
    }
}

fn history_id(report: &EnsembleReport) -> Option<String> {
    report.history_id.map(|id| format!("{id:016x}"))
}

/// Unknown fields stay empty.
fn status_of(member: &MemberView) -> Status {
    let known = Status {
        role: member.role.name().to_owned(),
        zxid: member.zxid.map_or(0, |zxid| zxid.0),
        ..Status::default()
    };
    let Some(status) = &member.status else {
        return known;
    };
    let mean = decimal(status.latency_mean_us, 3);
    Status {
        latency: format!("{}/{mean}/{}", status.latency_min_ms, status.latency_max_ms),
        connections: status.connections.to_string(),
        outstanding: status.outstanding.to_string(),
        nodes: status.znodes.to_string(),
        version: status.version.clone(),
        ..known
    }
}

pub(super) fn as_table(rows: &[Row]) -> String {
    let header = [
        "SERVER",
        "ROLE",
        "EPOCH",
        "ZXID",
        "LATENCY MIN/AVG/MAX MS",
        "CONNECTIONS",
        "ID",
        "BEHIND",
        "VERSION",
    ];
    let has_members = rows.iter().any(|row| row.id.is_some());
    // Without membership data, omit ID, BEHIND and VERSION.
    let columns = if has_members { header.len() } else { 6 };
    let mut cells = vec![header.map(str::to_owned)[..columns].to_vec()];
    let has_history = rows.iter().any(|row| row.history_id.is_some());
    cells[0].extend(has_history.then(|| "HISTORY".to_owned()));
    for row in rows {
        let server = &row.server;
        let history = row.history_id.as_ref().map(|id| format!(" (history {id})"));
        let history = history.unwrap_or_default();
        let line = match &row.status {
            Ok(status) => {
                let zxid = Some(status.zxid).filter(|zxid| *zxid != 0 || row.id.is_none());
                let version = status.version.split(',').next().unwrap_or_default();
                let all = [
                    Some(server.clone()),
                    Some(status.role.clone()),
                    zxid.map(|zxid| (zxid >> 32).to_string()),
                    zxid.map(|zxid| format!("{zxid:#x}")),
                    Some(status.latency.clone()),
                    Some(status.connections.clone()),
                    row.id.map(|id| id.to_string()),
                    row.behind.map(|behind| behind.to_string()),
                    Some(version.to_owned()),
                ];
                let cell = |cell: Option<String>| cell.filter(|text| !text.is_empty());
                let shown = all
                    .into_iter()
                    .take(columns)
                    .chain(has_history.then(|| row.history_id.clone()));
                shown
                    .map(|it| cell(it).unwrap_or_else(|| "-".to_owned()))
                    .collect()
            }
            Err(why) if row.is_known => vec![server.clone(), format!("DOWN: {why}{history}")],
            Err(why) => vec![server.clone(), format!("UNKNOWN: {why}")],
        };
        cells.push(line.iter().map(|cell| printable(cell)).collect());
    }
    aligned(&cells).join("\n")
}

pub(super) fn as_json(rows: &[Row], tls: bool) -> String {
    let values = rows.iter().map(|row| {
        let (server, id, history_id) = (&row.server, row.id, &row.history_id);
        let reason = &row.availability.reason;
        match &row.status {
            Ok(status) => json!({
                "server": server,
                "id": id,
                "history_id": history_id,
                "tls": tls,
                "serving": true,
                "role": status.role,
                "epoch": status.zxid >> 32,
                "zxid": format!("{:#x}", status.zxid),
                "behind": row.behind,
                "latency_ms": latency(&status.latency),
                "connections": number(&status.connections),
                "outstanding": number(&status.outstanding),
                "nodes": number(&status.nodes),
                "version": status.version,
                "incomplete_restores": status.incomplete_restores,
                "memory_shortage": row.memory_shortage,
                "undo_reach_seconds": row.undo_reach_seconds,
                "derived_passwords": row.derived_passwords,
                "reason": reason,
                "spare_voters": row.availability.spare_voters,
                "small_voters": row.availability.small_voters,
            }),
            Err(why) => {
                let serving = row.is_known.then_some(false);
                json!({ "server": server, "id": id, "history_id": history_id, "tls": tls, "serving": serving, "error": why, "reason": reason })
            }
        }
    });
    Value::Array(values.collect()).to_string()
}

fn latency(text: &str) -> Value {
    let mut parts = text.split('/').map(|part| part.parse::<f64>().ok());
    let mut next = || parts.next().flatten();
    json!({ "min": next(), "avg": next(), "max": next() })
}

fn number(text: &str) -> Value {
    text.parse::<u64>().map_or(Value::Null, Value::from)
}
