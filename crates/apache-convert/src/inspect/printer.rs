//! The lines of `vivarium inspect`, as text or JSON.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, Write};
use vivarium_log::Date;
use zk_types::{Acl, CreateTxn, KeeperTxn, NodeKind, SessionId, StoredStat, Txn, TxnHeader, Zxid};
use znode_tree::is_within;

pub(super) struct Printer<'p> {
    pub(super) out: &'p mut dyn Write,
    /// The only subtree to show.
    pub(super) subtree: Option<&'p str>,
    pub(super) json: bool,
    pub(super) shows_data: bool,
}

impl Printer<'_> {
    /// A line about the file as a whole, which filtered and JSON output leave out.
    pub(super) fn note(&mut self, text: impl Display) -> io::Result<()> {
        if self.subtree.is_some() || self.json {
            return Ok(());
        }
        writeln!(self.out, "{text}")
    }

    pub(super) fn sessions(
        &mut self,
        sessions: impl Iterator<Item = (SessionId, i32)>,
        ephemeral_counts: &BTreeMap<i64, u32>,
    ) -> io::Result<()> {
        for (session, timeout_ms) in sessions {
            let ephemerals = ephemeral_counts.get(&session.0).copied().unwrap_or(0);
            if self.json && self.subtree.is_none() {
                let line = json!({ "session": session.to_string(), "timeout_ms": timeout_ms, "ephemerals": ephemerals });
                writeln!(self.out, "{line}")?;
            }
            self.note(format_args!(
                "session {session} timeout {timeout_ms} ephemerals {ephemerals}"
            ))?;
        }
        Ok(())
    }

    pub(super) fn node(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        stat: &StoredStat,
    ) -> io::Result<()> {
        if self
            .subtree
            .is_some_and(|subtree| !is_within(path, subtree))
        {
            return Ok(());
        }
        let fields: [(&str, Value); 11] = [
            ("czxid", stat.czxid.to_string().into()),
            ("mzxid", stat.mzxid.to_string().into()),
            ("pzxid", stat.pzxid.to_string().into()),
            ("ctime", stat.ctime.0.into()),
            ("mtime", stat.mtime.0.into()),
            ("version", stat.version.into()),
            ("cversion", stat.cversion.into()),
            ("aclVersion", stat.aversion.into()),
            ("ephemeralOwner", format!("{:#x}", stat.owner).into()),
            ("acl", format_acl(acl).into()),
            ("dataLength", data.map_or(0, <[u8]>::len).into()),
        ];
        if self.json {
            let mut line = Value::from_iter([("path", path.into())].into_iter().chain(fields));
            if self.shows_data {
                line["data"] = data.map(escape_data).into();
            }
            return writeln!(self.out, "{}", zk_types::Printable::json(&line.to_string()));
        }
        write!(self.out, "{}", escape_controls(path))?;
        for (name, value) in fields {
            match value.as_str() {
                Some(text) => write!(self.out, " {name} {text}")?,
                None => write!(self.out, " {name} {value}")?,
            }
        }
        let value = self.value(data);
        writeln!(self.out, "{value}")
    }

    /// What `--data` adds after the length of a value.
    fn value(&self, data: Option<&[u8]>) -> String {
        match data {
            _ if !self.shows_data => String::new(),
            Some(data) => format!(" data \"{}\"", escape_data(data).replace('"', "\\\"")),
            None => " data null".to_owned(),
        }
    }

    pub(super) fn transaction(&mut self, header: &TxnHeader, txn: &Txn) -> io::Result<()> {
        if !is_shown(txn, self.subtree) {
            return Ok(());
        }
        let (date, operation) = (Date::of(header.time), format_txn(txn, self));
        let previous = Zxid(header.zxid.0.saturating_sub(1));
        if self.json {
            let line = json!({
                "time": date.iso(),
                "session": header.session.to_string(),
                "cxid": header.cxid,
                "zxid": header.zxid.to_string(),
                "previous_zxid": previous.to_string(),
                "operation": operation,
                "paths": changed_paths(txn, self.subtree.unwrap_or("/")),
            });
            return writeln!(self.out, "{}", zk_types::Printable::json(&line.to_string()));
        }
        let (session, cxid, zxid) = (header.session, header.cxid, header.zxid);
        let date = date.log();
        write!(
            self.out,
            "{date} session {session} cxid {cxid:#x} zxid {zxid} {operation}"
        )?;
        if self.subtree.is_some() {
            write!(self.out, " previous {previous}")?;
        }
        writeln!(self.out)
    }
}

fn is_shown(txn: &Txn, subtree: Option<&str>) -> bool {
    subtree.is_none_or(|subtree| !changed_paths(txn, subtree).is_empty())
}

/// The paths within `subtree` that a transaction creates, changes or deletes.
fn changed_paths<'t>(txn: &'t Txn, subtree: &str) -> Vec<&'t str> {
    let paths = match txn {
        Txn::Multi(parts) => {
            return parts
                .iter()
                .flat_map(|part| changed_paths(part, subtree))
                .collect();
        }
        Txn::Create(CreateTxn { path, .. })
        | Txn::Delete { path }
        | Txn::DeleteContainer { path }
        | Txn::SetData { path, .. }
        | Txn::SetAcl { path, .. }
        | Txn::Keeper(
            KeeperTxn::Create(CreateTxn { path, .. })
            | KeeperTxn::TryDelete {
                path,
                deletes: true,
            },
        ) => std::slice::from_ref(path),
        Txn::CloseSession { paths } | Txn::Keeper(KeeperTxn::DeleteRecursive { paths }) => {
            &paths[..]
        }
        Txn::CreateSession { .. } | Txn::Check { .. } | Txn::Error(_) | Txn::Keeper(_) => &[],
    };
    let paths = paths.iter().map(|path| &**path);
    paths.filter(|path| is_within(path, subtree)).collect()
}

/// Formats a transaction. For a multi, it includes only the operations that change the subtree.
fn format_txn(txn: &Txn, printer: &Printer<'_>) -> String {
    match txn {
        Txn::CreateSession { timeout_ms } => format!("createSession timeout {timeout_ms}"),
        Txn::CloseSession { paths } if paths.is_empty() => "closeSession".to_owned(),
        Txn::CloseSession { paths } => format!("closeSession {}", format_paths(paths)),
        Txn::Create(create) => format_create(create, printer),
        Txn::Delete { path } => format!("delete {}", escape_controls(path)),
        Txn::DeleteContainer { path } => format!("deleteContainer {}", escape_controls(path)),
        Txn::SetData {
            path,
            data,
            version,
        } => format!(
            "setData {} version {version} dataLength {}{}",
            escape_controls(path),
            data.as_ref().map_or(0, |data| data.len()),
            printer.value(data.as_deref())
        ),
        Txn::SetAcl { path, acl, version } => {
            format!(
                "setACL {} version {version} acl {}",
                escape_controls(path),
                format_acl(acl)
            )
        }
        Txn::Check { path, version } => {
            format!("check {} version {version}", escape_controls(path))
        }
        Txn::Multi(parts) => {
            let parts = parts.iter().filter(|part| is_shown(part, printer.subtree));
            let parts: Vec<String> = parts.map(|part| format_txn(part, printer)).collect();
            format!("multi [{}]", parts.join("; "))
        }
        Txn::Error(code) => format!("error {}", code.code()),
        Txn::Keeper(txn) => format_keeper_txn(txn, printer),
    }
}

fn format_create(create: &CreateTxn, printer: &Printer<'_>) -> String {
    let kind = match create.kind {
        NodeKind::Persistent => String::new(),
        NodeKind::Ephemeral(_) => " ephemeral".to_owned(),
        NodeKind::Container => " container".to_owned(),
        NodeKind::Ttl(ttl_ms) => format!(" ttl {ttl_ms}"),
    };
    format!(
        "create {}{kind} acl {} dataLength {}{}",
        escape_controls(&create.path),
        format_acl(&create.acl),
        create.data.as_ref().map_or(0, |data| data.len()),
        printer.value(create.data.as_deref())
    )
}

/// Formats a transaction from ClickHouse Keeper's protocol extensions.
fn format_keeper_txn(txn: &KeeperTxn, printer: &Printer<'_>) -> String {
    match txn {
        KeeperTxn::CheckNotExists { path, .. } => {
            format!("checkNotExists {}", escape_controls(path))
        }
        KeeperTxn::CheckStat { path, .. } => format!("checkStat {}", escape_controls(path)),
        KeeperTxn::Create(create) => format_create(create, printer),
        KeeperTxn::Exists { path } => format!("exists {}", escape_controls(path)),
        KeeperTxn::TryDelete { path, deletes } => {
            let found = if *deletes { "" } else { " not found" };
            format!("tryDelete {}{found}", escape_controls(path))
        }
        KeeperTxn::DeleteRecursive { paths } => format!("deleteRecursive {}", format_paths(paths)),
    }
}

fn format_paths(paths: &[Box<str>]) -> String {
    let paths: Vec<String> = paths.iter().map(|path| escape_controls(path)).collect();
    paths.join(" ")
}

fn format_acl(acl: &[Acl]) -> String {
    let entry = |acl: &Acl| {
        let (scheme, id) = (escape_controls(&acl.scheme), escape_controls(&acl.id));
        format!("{scheme}:{id}:{}", acl.perms.letters())
    };
    let entries: Vec<String> = acl.iter().map(entry).collect();
    entries.join(",")
}

fn escape_controls(text: &str) -> String {
    zk_types::Printable::new(text).to_string()
}

/// Escapes backslashes, control characters and bytes that are not UTF-8.
fn escape_data(data: &[u8]) -> String {
    let chunks = data.utf8_chunks().map(|chunk| {
        let text = escape_controls(&chunk.valid().replace('\\', "\\\\"));
        text + &chunk.invalid().escape_ascii().to_string()
    });
    chunks.collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_value_is_escaped_without_loss() {
        let escaped = super::escape_data(b"\xc3\xa9\n\\n\x1b\xff");
        assert_eq!(escaped, r"é\n\\n\u{1b}\xff");
    }
}
