//! Superseded ways to connect.
#![expect(deprecated, reason = "this module defines the deprecated API")]

use crate::{AddressError, Client, ConnectSettings, OpenError};
use client_core::{Auth, ConnectionState, End, ReadOnlyServers, SavedSession, Unreachable};
use std::time::Duration;

impl Client {
    /// As [`Client::start`], but waits up to `connect_within` for the first connection.
    ///
    /// # Errors
    /// A malformed address, no server in time, or a rejected session.
    #[deprecated(note = "use `Client::open`, or `Client::start` to keep trying")]
    #[doc(hidden)]
    pub async fn connect(addresses: &str, options: ConnectOptions) -> Result<Self, ConnectError> {
        let connect_within = options.connect_within;
        let client = match Client::start(addresses, options) {
            Ok(client) => client,
            Err(OpenError::Address(error)) => return Err(error.into()),
            Err(_) => return Err(ConnectError::SessionTimeout),
        };
        match client
            .runtime()
            .timeout(
                connect_within,
                client.state_when(|it| it != ConnectionState::Connecting),
            )
            .await
        {
            Some(ConnectionState::Over(end)) => Err(ConnectError::Refused(end)),
            Some(_) => Ok(client),
            None => Err(ConnectError::NoServer),
        }
    }
}

/// Some of the fields of [`ConnectSettings`].
#[deprecated(note = "use `ConnectSettings`")]
#[derive(Clone, Debug)]
pub struct ConnectOptions {
    /// See [`ConnectSettings::session_timeout`].
    pub session_timeout: Duration,
    /// See [`ConnectSettings::connect_within`].
    pub connect_within: Duration,
    /// See [`ConnectSettings::read_only_servers`].
    pub read_only_servers: ReadOnlyServers,
    /// See [`ConnectSettings::unreachable`].
    pub unreachable: Unreachable,
    /// See [`ConnectSettings::auths`].
    pub auths: Vec<Auth>,
    /// See [`ConnectSettings::session`].
    pub session: Option<SavedSession>,
    /// See [`ConnectSettings::requests_max`].
    pub requests_max: usize,
    /// See [`ConnectSettings::frame_bytes_max`].
    pub frame_bytes_max: usize,
}

impl Default for ConnectOptions {
    fn default() -> Self {
        let settings = ConnectSettings::default();
        ConnectOptions {
            session_timeout: settings.session_timeout,
            connect_within: settings.connect_within,
            read_only_servers: settings.read_only_servers,
            unreachable: settings.unreachable,
            auths: settings.auths,
            session: settings.session,
            requests_max: settings.requests_max,
            frame_bytes_max: settings.frame_bytes_max,
        }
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
            ..ConnectSettings::default()
        }
    }
}

/// Why `Client::connect` failed.
#[deprecated(note = "use `OpenError`")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// The connection string is malformed.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The options are out of range.
    #[error("the session timeout must be between 1 and 2147483647 ms")]
    SessionTimeout,
    /// No server was found in time. [`OpenError::Unserved`] names the servers and reasons.
    #[error("timed out before any server accepted the session")]
    NoServer,
    /// A server rejected the session permanently.
    #[error("cannot open a session: {}", refusal(*.0))]
    Refused(End),
}

fn refusal(end: End) -> &'static str {
    match end {
        End::Expired => "the session has expired",
        End::AuthFailed => "authentication failed",
        End::Closed => "the client was closed",
    }
}

impl From<ConnectError> for OpenError {
    fn from(error: ConnectError) -> OpenError {
        match error {
            ConnectError::Address(error) => OpenError::Address(error),
            ConnectError::SessionTimeout => OpenError::SessionTimeout,
            ConnectError::NoServer => OpenError::Unserved(Vec::new()),
            ConnectError::Refused(end) => end.into(),
        }
    }
}
