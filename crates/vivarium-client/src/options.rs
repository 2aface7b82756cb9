//! The settings of a client.

use crate::Tls;
use client_core::{Auth, ClientConfig, ReadOnlyServers, SavedSession, Unreachable};
use std::time::Duration;

/// The settings of a client.
#[derive(Clone, Debug)]
pub struct ConnectOptions {
    /// Session timeout to ask for; the server has the last word. Default ten seconds.
    pub session_timeout: Duration,
    /// How long [`crate::Client::connect`] and [`crate::Client::open`] look for a server. Default thirty seconds.
    pub connect_within: Duration,
    /// Whether a read-only server will do. Default no.
    pub read_only_servers: ReadOnlyServers,
    /// What to do when no server is found for long. Default to give the session up.
    pub unreachable: Unreachable,
    /// Identities to prove on every connection, for instance [`Auth::sasl`]. Default none.
    pub auths: Vec<Auth>,
    /// A session to take up instead of beginning one. Default none.
    pub session: Option<SavedSession>,
    /// Most requests without an answer. Default ten thousand.
    pub requests_max: usize,
    /// Longest request, in bytes (`jute.maxbuffer`). Default 1 048 575. Replies may be 64 times as long.
    pub frame_bytes_max: usize,
}

impl Default for ConnectOptions {
    fn default() -> Self {
        let config = ClientConfig::new(1);
        ConnectOptions {
            session_timeout: config.session_timeout,
            connect_within: Duration::from_secs(30),
            read_only_servers: config.read_only_servers,
            unreachable: config.unreachable,
            auths: config.auths,
            session: config.session,
            requests_max: config.requests_max,
            frame_bytes_max: config.frame_bytes_max,
        }
    }
}

/// The settings of a client: those of [`ConnectOptions`], and newer settings. [`crate::Client::open`] and
/// [`crate::Client::start`] take either type. Later settings become fields here.
///
/// ```no_run
/// use vivarium_client::tls::{Store, TlsOptions};
/// use vivarium_client::{Client, ConnectSettings, Tls};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let mut tls = TlsOptions::default();
/// tls.trust_store = Some(Store::new("/etc/app/authority.pem"));
/// tls.key_store = Some(Store::new("/etc/app/certificate-and-key.pem"));
/// let mut settings = ConnectSettings::default();
/// settings.tls = Some(Tls::new(tls)?);
/// let client = Client::open("zk1:2281,zk2:2281", settings).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConnectSettings {
    /// As [`ConnectOptions::session_timeout`].
    pub session_timeout: Duration,
    /// How long [`crate::Client::open`] looks for a server. Default thirty seconds.
    pub connect_within: Duration,
    /// As [`ConnectOptions::read_only_servers`].
    pub read_only_servers: ReadOnlyServers,
    /// As [`ConnectOptions::unreachable`].
    pub unreachable: Unreachable,
    /// As [`ConnectOptions::auths`].
    pub auths: Vec<Auth>,
    /// As [`ConnectOptions::session`].
    pub session: Option<SavedSession>,
    /// As [`ConnectOptions::requests_max`].
    pub requests_max: usize,
    /// As [`ConnectOptions::frame_bytes_max`].
    pub frame_bytes_max: usize,
    /// TLS to the servers. Default plain text.
    pub tls: Option<Tls>,
    /// Where the list of servers comes from. Default the program alone.
    pub server_list: ServerList,
}

/// Where a client's list of servers comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ServerList {
    /// From the connection string and [`crate::Client::set_servers`].
    Given,
    /// Also from `/zookeeper/config`, which the client follows, so that a session outlasts the replacement of every server.
    /// Members count whose `server.N` line has a port for clients. The given servers are tried when no member serves.
    Members,
}

impl Default for ConnectSettings {
    fn default() -> Self {
        ConnectOptions::default().into()
    }
}

impl From<ConnectOptions> for ConnectSettings {
    fn from(options: ConnectOptions) -> Self {
        ConnectSettings {
            session_timeout: options.session_timeout,
            connect_within: options.connect_within,
            read_only_servers: options.read_only_servers,
            unreachable: options.unreachable,
            auths: options.auths,
            session: options.session,
            requests_max: options.requests_max,
            frame_bytes_max: options.frame_bytes_max,
            tls: None,
            server_list: ServerList::Given,
        }
    }
}

impl ConnectSettings {
    pub(crate) fn into_config(self, addresses: &crate::Addresses) -> ClientConfig {
        ClientConfig {
            session_timeout: self.session_timeout,
            chroot: addresses.chroot.clone(),
            read_only_servers: self.read_only_servers,
            unreachable: self.unreachable,
            auths: self.auths,
            session: self.session,
            requests_max: self.requests_max,
            frame_bytes_max: self.frame_bytes_max,
            ..ClientConfig::new(addresses.servers.len())
        }
    }
}
