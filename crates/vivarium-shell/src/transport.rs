//! How `members` and `migrate` reach servers: in plain text or by TLS, and with which credentials.

use crate::four_letter;
use crate::options::{SessionOptions, parse_auth};
use server_metrics::status::EnsembleView;
use std::io;
use std::time::Duration;
use vivarium_client::tls::Connector;
use vivarium_client::{Auth, BlockingClient, ConnectSettings, Tls};

const WORD_TIMEOUT: Duration = Duration::from_secs(2);

/// The TLS settings and the SASL login of a command.
#[derive(Clone, Default)]
pub struct Transport {
    connector: Option<Connector>,
    tls: Option<Tls>,
    login: Option<Auth>,
}

impl Transport {
    /// Reads the files that the options name.
    ///
    /// # Errors
    /// If a file or a setting cannot be used.
    pub fn of(options: &SessionOptions) -> Result<Transport, String> {
        let login = options.explicit_login()?;
        let tls = options.tls_options()?;
        let connector = tls.as_ref().map(Connector::new).transpose();
        Ok(Transport {
            connector: connector.map_err(|error| error.to_string())?,
            tls: tls
                .map(Tls::new)
                .transpose()
                .map_err(|error| error.to_string())?,
            login,
        })
    }

    /// The same TLS settings without the SASL login, or `None` if there is no login.
    pub fn without_login(&self) -> Option<Transport> {
        let mut transport = self.clone();
        transport.login.take().map(|_| transport)
    }

    /// Sends a four-letter word. If TLS fails, it tries plain text, which is all that some servers
    /// may accept.
    pub fn ask(&self, server: &str, word: &str) -> io::Result<String> {
        let in_plain_text = || four_letter::ask(server, word, WORD_TIMEOUT);
        let Some(connector) = &self.connector else {
            return in_plain_text();
        };
        let by_tls = four_letter::ask_by(Some(connector), server, word, WORD_TIMEOUT);
        by_tls.or_else(|why| in_plain_text().map_err(|_| why))
    }

    /// Asks a server what it knows about all members.
    pub fn ask_ensemble(&self, server: &str) -> io::Result<EnsembleView> {
        four_letter::ask_ensemble(self.connector.as_ref(), server, WORD_TIMEOUT)
            .map(|report| report.view)
    }

    /// Opens a session on one of `servers`, with the SASL login and the values of `--auth`.
    pub fn connect(&self, servers: &str, auth: &[String]) -> Result<BlockingClient, String> {
        let mut settings = ConnectSettings::default();
        settings.tls.clone_from(&self.tls);
        settings.auths.extend(self.login.clone());
        for text in auth {
            settings.auths.push(parse_auth(text)?);
        }
        BlockingClient::open(servers, settings).map_err(|error| error.to_string())
    }

    /// As [`Transport::connect`], but falls back to plain text if there are no credentials to
    /// protect. During a migration, only one of the two ensembles may have TLS.
    pub fn connect_to_either(
        &self,
        servers: &str,
        auth: &[String],
    ) -> Result<BlockingClient, String> {
        let client = self.connect(servers, auth);
        if self.tls.is_none() || self.login.is_some() || !auth.is_empty() {
            return client;
        }
        client.or_else(|why| Transport::default().connect(servers, auth).map_err(|_| why))
    }
}
