//! The way to the servers of an ensemble, or of two during a migration: in plain text, or by TLS.

use crate::client::connect_by;
use crate::four_letter;
use crate::options::SessionOptions;
use std::io;
use std::time::Duration;
use vivarium_client::tls::Connector;
use vivarium_client::{Auth, BlockingClient, Tls};

/// How long a server may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Plain text, or TLS first: some of the servers may take plain text alone.
#[derive(Clone, Default)]
pub struct Transport {
    connector: Option<Connector>,
    tls: Option<Tls>,
    login: Option<Auth>,
}

impl Transport {
    /// The way that the options of the command ask for.
    ///
    /// # Errors
    /// A sentence about a setting that cannot be kept.
    pub fn of(options: &SessionOptions) -> Result<Transport, String> {
        let login = options.explicit_login()?;
        let Some(options) = options.tls_options()? else {
            return Ok(Transport {
                login,
                ..Transport::default()
            });
        };
        let connector = Connector::new(&options).map_err(|error| error.to_string())?;
        let tls = Tls::new(options).map_err(|error| error.to_string())?;
        Ok(Transport {
            connector: Some(connector),
            tls: Some(tls),
            login,
        })
    }

    /// The answer of a server to a four-letter word.
    pub fn ask(&self, server: &str, word: &str) -> io::Result<String> {
        let in_plain_text = || four_letter::ask(server, word, ANSWER_WITHIN);
        let Some(connector) = &self.connector else {
            return in_plain_text();
        };
        let by_tls = four_letter::ask_by(Some(connector), server, word, ANSWER_WITHIN);
        by_tls.or_else(|why| in_plain_text().map_err(|_| why))
    }

    /// A client of one of `servers`, by TLS alone if the options ask for TLS.
    pub fn connect(&self, servers: &str, identities: &[String]) -> Result<BlockingClient, String> {
        connect_by(self.tls.clone(), self.login.clone(), servers, identities)
    }

    /// The same during a migration, when one of the two ensembles may take plain text alone. A password that was to go by
    /// TLS is never sent in plain text.
    pub fn connect_to_either(
        &self,
        servers: &str,
        identities: &[String],
    ) -> Result<BlockingClient, String> {
        let client = self.connect(servers, identities);
        if self.tls.is_none() || self.login.is_some() || !identities.is_empty() {
            return client;
        }
        client.or_else(|why| connect_by(None, None, servers, identities).map_err(|_| why))
    }
}
