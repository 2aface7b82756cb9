//! Records backups, restores and other operations of the super user in the log and the audit log.

use super::Admin;
use crate::http::Request;
use crate::server_handle::ServerHandle;
use replica::{AuditEntry, AuditResult};
use std::fmt::{self, Display};
use std::net::IpAddr;
use vivarium_log::Log;

/// An operation, with the user who requested it.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) name: &'static str,
    /// The subtree that it changes.
    pub(super) path: Option<String>,
    user: String,
    ip: IpAddr,
    server: ServerHandle,
    log: Log,
}

impl Operation {
    /// Without a `user`, the address identifies the client, as on the client port.
    pub(super) fn new(
        admin: &Admin,
        request: &Request,
        name: &'static str,
        user: Option<String>,
    ) -> Operation {
        let ip = request.peer.to_canonical();
        Operation {
            name,
            path: None,
            user: user.unwrap_or_else(|| ip.to_string()),
            ip,
            server: admin.server.clone(),
            log: admin.log,
        }
    }

    /// Records the start, so that there is a trace even if the server crashes during the operation.
    pub(super) fn log_start(&self, details: impl Display) {
        self.log.info(format_args!("{self} started: {details}"));
        self.audit(AuditResult::Invoked);
    }

    pub(super) fn log_success(&self, details: impl Display) {
        self.log.info(format_args!("{self} completed: {details}"));
        self.audit(AuditResult::Success);
    }

    pub(super) fn log_failure(&self, why: impl Display) {
        self.log.warn(format_args!("{self} failed: {why}"));
        self.audit(AuditResult::Failure);
    }

    /// Records a denied request in the audit log only, so that unauthenticated clients cannot fill
    /// the server log.
    pub(super) fn log_denial(&self) {
        self.audit(AuditResult::Failure);
    }

    fn audit(&self, result: AuditResult) {
        let (user, path) = (self.user.clone(), self.path.clone());
        let entry = AuditEntry::of_admin(user, self.ip, self.name, path, result);
        self.server.audit(entry);
    }
}

impl Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)?;
        if let Some(path) = &self.path {
            write!(f, " of {path}")?;
        }
        write!(f, " by {} from {}", self.user, self.ip)
    }
}
