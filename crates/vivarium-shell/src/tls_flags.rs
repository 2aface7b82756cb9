//! TLS settings of client commands, from command-line flags and Java client properties.

use clap::{Args, ValueHint};
use std::path::PathBuf;
use vivarium_client::tls::{Store, StoreKind, TlsOptions};

/// The TLS flags. Any of them enables TLS.
#[derive(Clone, Debug, Default, Args)]
pub struct TlsFlags {
    /// Use TLS and trust the system CAs
    #[arg(long = "tls", global = true, help_heading = "TLS")]
    pub on: bool,
    /// Use TLS and trust the CAs in FILE
    #[arg(long, global = true, help_heading = "TLS", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub ca: Option<PathBuf>,
    /// Client certificate
    #[arg(long, global = true, help_heading = "TLS", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub cert: Option<PathBuf>,
    /// Private key for --cert, if it is in a separate file
    #[arg(long, global = true, help_heading = "TLS", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub key: Option<PathBuf>,
}

impl TlsFlags {
    /// The TLS settings; `None` for plain text. `property` looks up Java client properties, such as
    /// `zookeeper.ssl.keyStore.location`. Flags override them.
    ///
    /// # Errors
    /// If a setting is invalid or unsupported.
    pub fn options<'a>(
        &self,
        property: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Option<TlsOptions>, String> {
        let is_secure = property("zookeeper.client.secure");
        let is_secure = is_secure.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let has_flag = self.on || self.cert.is_some() || self.key.is_some() || self.ca.is_some();
        if !is_secure && !has_flag {
            return Ok(None);
        }
        let get = |key: &str| {
            let store = key.split_once('.').map(|(store, _)| store);
            let is_replaced = match store {
                Some("keyStore") => self.cert.is_some(),
                Some("trustStore") => self.ca.is_some(),
                Some(_) | None => false,
            };
            let value = property(&format!("zookeeper.ssl.{key}"));
            value.filter(|_| !is_replaced).map(str::to_owned)
        };
        let options = TlsOptions::read(get);
        let mut options = options.map_err(|error| format!("zookeeper.ssl.{error}"))?;
        if let Some(cert) = &self.cert {
            let mut store = store(cert);
            store.key_path.clone_from(&self.key);
            options.key_store = Some(store);
        } else if self.key.is_some() {
            return Err("--key needs --cert, the certificate of the key".to_owned());
        }
        if let Some(ca) = &self.ca {
            options.trust_store = Some(store(ca));
        }
        Ok(Some(options))
    }
}

/// A file is PEM unless its name says otherwise.
fn store(path: &std::path::Path) -> Store {
    let mut store = Store::new(path);
    if store.kind().is_none() {
        store.kind = Some(StoreKind::Pem);
    }
    store
}

#[cfg(test)]
mod tests {
    use super::*;

    const JAVA: [(&str, &str); 4] = [
        ("zookeeper.client.secure", "true"),
        ("zookeeper.ssl.keyStore.location", "/java/client.jks"),
        ("zookeeper.ssl.keyStore.type", "JKS"),
        ("zookeeper.ssl.trustStore.location", "/java/trust.jks"),
    ];

    fn options(flags: &TlsFlags, properties: &[(&str, &'static str)]) -> Option<TlsOptions> {
        let property = |wanted: &str| {
            let found = properties.iter().find(|(key, _)| *key == wanted);
            found.map(|(_, value)| *value)
        };
        flags.options(property).unwrap()
    }

    #[test]
    fn tls_is_off_unless_a_flag_or_a_java_property_enables_it() {
        let none = TlsFlags::default();
        assert!(options(&none, &JAVA[1..]).is_none());
        let java = options(&none, &JAVA).unwrap();
        assert_eq!(
            java.trust_store.unwrap().path,
            PathBuf::from("/java/trust.jks")
        );
        let on = TlsFlags {
            on: true,
            ..TlsFlags::default()
        };
        let on = options(&on, &[]).unwrap();
        assert!(on.check_server_name && on.trust_store.is_none());
    }

    #[test]
    fn a_flag_overrides_all_java_properties_of_its_store() {
        let flags = TlsFlags {
            cert: Some("tls.crt".into()),
            key: Some("tls.key".into()),
            ..TlsFlags::default()
        };
        let both = options(&flags, &JAVA).unwrap();
        let own = both.key_store.unwrap();
        assert_eq!(
            (own.path, own.key_path),
            ("tls.crt".into(), Some("tls.key".into()))
        );
        assert_eq!(own.kind, None);
        assert_eq!(
            both.trust_store.unwrap().path,
            PathBuf::from("/java/trust.jks")
        );
        let key_alone = TlsFlags {
            key: Some("tls.key".into()),
            ..TlsFlags::default()
        };
        assert!(key_alone.options(|_| None).unwrap_err().contains("--cert"));
    }
}
