//! A new voter's statement that it cannot reach another. The first election needs all of them.

use alloc::format;
use alloc::string::String;
use zk_types::ServerId;

/// Starts the line in a response to `srvr`. `Migration cannot reach: 3 login` (or `election-port`,
/// `quorum-port`) prevents the cutover.
pub(super) const LABEL: &str = "Migration cannot reach: ";

/// How a new voter's latest completed attempt to reach another has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unreached {
    /// That server did not answer at its election port.
    #[error("cannot reach server {0} at its election port; {CHECK}")]
    ElectionPort(ServerId),
    /// That server did not answer at its quorum port.
    #[error("cannot reach server {0} at its quorum port; {CHECK}")]
    QuorumPort(ServerId),
    /// The connection ended during quorum authentication.
    #[error(
        "cannot authenticate to server {0}; check both servers' logs, JAAS files, quorum.auth settings and \
         certificates. It tries again within a minute"
    )]
    Login(ServerId),
}

const CHECK: &str = "check the firewall, and both servers' logs, server.N lines, certificates and quorum.auth settings";

impl Unreached {
    /// The line that the server adds to its response to `srvr`, before `Mode:`.
    pub fn srvr_line(self) -> String {
        match self {
            Unreached::ElectionPort(id) => format!("{LABEL}{id} election-port\n"),
            Unreached::QuorumPort(id) => format!("{LABEL}{id} quorum-port\n"),
            Unreached::Login(id) => format!("{LABEL}{id} login\n"),
        }
    }

    pub(super) fn parse(text: &str) -> Option<Unreached> {
        let mut words = text.split(' ');
        let id = ServerId(words.next()?.parse().ok()?);
        match words.next()? {
            "election-port" => Some(Unreached::ElectionPort(id)),
            "quorum-port" => Some(Unreached::QuorumPort(id)),
            "login" => Some(Unreached::Login(id)),
            _ => None,
        }
    }
}
