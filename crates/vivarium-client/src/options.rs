//! The settings of a client.

use crate::Tls;
use client_core::{Auth, ClientConfig, ReadOnlyServers, SavedSession, Unreachable};
use std::time::Duration;
use zk_types::Acl;

/// The settings of a client. Start from the default, and change what you need:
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
    /// The session timeout to ask for; the server may grant another. Default ten seconds.
    pub session_timeout: Duration,
    /// How long [`crate::Client::open`] looks for a server. Default thirty seconds.
    pub connect_within: Duration,
    /// Whether to accept a read-only server. Default no.
    pub read_only_servers: ReadOnlyServers,
    /// The behaviour when no server can be reached. Default [`Unreachable::GiveUp`].
    pub unreachable: Unreachable,
    /// Credentials to send on every connection, such as [`Auth::sasl`]. Default none.
    pub auths: Vec<Auth>,
    /// A session to resume in place of a new one. Default none.
    pub session: Option<SavedSession>,
    /// The most requests in flight. Default 10,000. Further requests wait while there is a
    /// connection. Without one, or if you lower this limit, they fail with
    /// [`crate::ClientError::TooManyRequests`].
    pub requests_max: usize,
    /// The longest request, in bytes (`jute.maxbuffer`). Default 1,048,575. Replies may be 64 times
    /// as long. If the servers' limit is below 256 KiB, set theirs here, or a client with many
    /// watches cannot reconnect.
    pub frame_bytes_max: usize,
    /// TLS to the servers. Default plain text.
    pub tls: Option<Tls>,
    /// Where the list of servers comes from. Default [`ServerList::Given`].
    pub server_list: ServerList,
    /// The ACL of the znodes that recipes create, unless the recipe has its own. By default they
    /// [inherit](crate#acls) that of their nearest existing ancestor.
    pub recipe_acl: Option<Vec<Acl>>,
}

/// Where a client's list of servers comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ServerList {
    /// From the connection string and [`crate::Client::set_servers`].
    Given,
    /// Also from `/zookeeper/config`, which the client watches, so that a session survives the
    /// replacement of every server. Only members with a client port in their `server.N` line are
    /// used. The given servers remain as a fallback.
    Members,
}

pub(crate) const REQUESTS_MAX_DEFAULT: usize = 10_000;

impl Default for ConnectSettings {
    fn default() -> Self {
        let config = ClientConfig::new(1);
        ConnectSettings {
            session_timeout: config.session_timeout,
            connect_within: Duration::from_secs(30),
            read_only_servers: config.read_only_servers,
            unreachable: config.unreachable,
            auths: config.auths,
            session: config.session,
            requests_max: REQUESTS_MAX_DEFAULT,
            frame_bytes_max: config.frame_bytes_max,
            tls: None,
            server_list: ServerList::Given,
            recipe_acl: None,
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
