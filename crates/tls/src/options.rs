//! TLS settings, under Apache's names.

use crate::expiry::Expiry;
use std::fmt;
use std::path::PathBuf;

/// The settings of a port or a client: certificate, trust and checks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsOptions {
    /// This side's certificate and private key (`keyStore.*`).
    pub key_store: Option<Store>,
    /// The authorities, and single certificates, that are trusted (`trustStore.*`).
    pub trust_store: Option<Store>,
    /// Whether the system's CAs vouch for servers when there is no trust store; true by default.
    /// They issue certificates to any domain owner, so they never vouch for clients. If they
    /// should, name their bundle as the trust store.
    pub trusts_system: bool,
    /// Versions, such as `TLSv1.3` (`enabledProtocols`, or else `protocol`). Empty means 1.2 and
    /// 1.3.
    pub protocols: Vec<String>,
    /// IANA cipher suite names (`ciphersuites`). Empty means all safe suites.
    pub cipher_suites: Vec<String>,
    /// Whether clients must present a certificate (`clientAuth`).
    pub client_auth: ClientAuth,
    /// A server's certificate has to name the host that was dialled (`hostnameVerification`).
    pub check_server_name: bool,
    /// A client's certificate has to name the address that it connects from
    /// (`clientHostnameVerification`).
    pub check_client_address: bool,
    /// A file of certificate revocation lists (`crl.location`), PEM or DER.
    pub revocation_lists: Option<PathBuf>,
    /// The certificate of a server that dials must name its host; see
    /// [`crate::Acceptor::check_host`]. It is false if `clientHostnameVerification`, or else
    /// `hostnameVerification`, is set to false.
    pub check_peer_host: bool,
    /// A server that dials need not be a member yet, if its certificate names the address that it
    /// connects from. True by default, but a server clears it unless it allows reconfiguration
    /// and has a trust store.
    pub admits_new_peers: bool,
    /// An address also matches the name that reverse DNS gives for it (`allowReverseDnsLookup`). If
    /// it is not set, this holds between servers only. If it is false, the names in a certificate
    /// are not resolved either.
    pub reverse_lookup: Option<bool>,
    /// Where an acceptor with these options, or with a clone of them, records when its certificate
    /// expires.
    pub expiry: Expiry,
}

/// Whether a server asks clients for a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// A client without a trusted certificate is refused.
    #[default]
    Need,
    /// A certificate is checked if the client has one.
    Want,
    /// No certificate is asked for.
    None,
}

/// A file with keys or certificates.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Store {
    /// The file's path.
    pub path: PathBuf,
    /// The private key's PEM file, if it is separate.
    pub key_path: Option<PathBuf>,
    /// The format. If `None`, the file extension decides.
    pub kind: Option<StoreKind>,
    /// The password that decrypts the store.
    pub password: Password,
}

/// Where the password of a store comes from.
#[derive(Clone, PartialEq, Eq, Default)]
pub enum Password {
    /// There is none.
    #[default]
    None,
    /// The password is in the settings.
    Given(String),
    /// The password is the content of a file without its line end; read again with the store.
    File(PathBuf),
}

/// A store's file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    /// Base64 blocks between `BEGIN` and `END` lines.
    Pem,
    /// `.p12` and `.pfx`.
    Pkcs12,
    /// Java's own format.
    Jks,
}

/// An invalid or unsupported setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {why}")]
pub struct OptionError {
    /// Its name without the prefix.
    pub key: &'static str,
    /// The problem and the remedy.
    pub why: String,
}

impl Store {
    /// A store without a password, whose file extension gives its format.
    pub fn new(path: impl Into<PathBuf>) -> Store {
        Store {
            path: path.into(),
            key_path: None,
            kind: None,
            password: Password::None,
        }
    }

    /// The configured format, or else the one that the file extension implies.
    pub fn kind(&self) -> Option<StoreKind> {
        self.kind.or_else(|| {
            let extension = self.path.extension()?.to_str()?.to_ascii_lowercase();
            match extension.as_str() {
                "pem" | "crt" | "cer" | "key" => Some(StoreKind::Pem),
                "p12" | "pfx" => Some(StoreKind::Pkcs12),
                "jks" => Some(StoreKind::Jks),
                _ => None,
            }
        })
    }
}

/// Shows no password.
impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Store {
            path,
            key_path: _,
            kind,
            password: _,
        } = self;
        write!(f, "Store({}, {kind:?})", path.display())
    }
}

/// The same as [`TlsOptions::read`] with no settings.
impl Default for TlsOptions {
    fn default() -> TlsOptions {
        TlsOptions {
            key_store: None,
            trust_store: None,
            trusts_system: true,
            protocols: Vec::new(),
            cipher_suites: Vec::new(),
            client_auth: ClientAuth::Need,
            check_server_name: true,
            check_client_address: false,
            revocation_lists: None,
            check_peer_host: true,
            admits_new_peers: true,
            reverse_lookup: None,
            expiry: Expiry::default(),
        }
    }
}

impl TlsOptions {
    /// Reads the settings of one prefix: `get` is asked for names such as `keyStore.location`.
    ///
    /// # Errors
    /// On the first invalid or unsupported value.
    pub fn read(get: impl Fn(&str) -> Option<String>) -> Result<TlsOptions, OptionError> {
        let get = |key: &str| {
            let value = get(key)?;
            let value = value.trim();
            (!value.is_empty()).then(|| value.to_owned())
        };
        for (key, why) in UNSUPPORTED_SETTINGS {
            if get(key).is_some_and(|value| !value.eq_ignore_ascii_case("false")) {
                let why = (*why).to_owned();
                return Err(OptionError { key, why });
            }
        }
        let revocation_lists = get("crl.location").map(PathBuf::from);
        if revocation_lists.is_none() && get("crl").is_some_and(|value| is_true(&value)) {
            return Err(OptionError {
                key: "crl",
                why: "revocation lists are only read from a file; set crl.location".to_owned(),
            });
        }
        let listed = |key| get(key).map(|value| list(&value));
        let flag = |key| get(key).map(|value| is_true(&value));
        let (of_server, of_client) = (
            flag("hostnameVerification"),
            flag("clientHostnameVerification"),
        );
        // Java's name for all versions.
        let protocol = listed("protocol")
            .filter(|names| !names.iter().any(|name| name.eq_ignore_ascii_case("TLS")));
        Ok(TlsOptions {
            key_store: read_store(&get, "keyStore")?,
            trust_store: read_store(&get, "trustStore")?,
            protocols: listed("enabledProtocols").or(protocol).unwrap_or_default(),
            cipher_suites: listed("ciphersuites").unwrap_or_default(),
            client_auth: read_client_auth(get("clientAuth"))?,
            check_server_name: of_server.unwrap_or(true),
            check_client_address: of_client.unwrap_or(false),
            revocation_lists,
            check_peer_host: of_client.or(of_server).unwrap_or(true),
            reverse_lookup: flag("allowReverseDnsLookup"),
            ..TlsOptions::default()
        })
    }
}

fn read_store(
    get: &impl Fn(&str) -> Option<String>,
    which: &'static str,
) -> Result<Option<Store>, OptionError> {
    let Some(path) = get(&format!("{which}.location")) else {
        return Ok(None);
    };
    let kind = match get(&format!("{which}.type")) {
        None => None,
        Some(name) => Some(read_kind(which, &name)?),
    };
    let from_file = get(&format!("{which}.passwordPath")).map(|path| Password::File(path.into()));
    let given = get(&format!("{which}.password")).map(Password::Given);
    let store = Store {
        kind,
        password: from_file.or(given).unwrap_or_default(),
        ..Store::new(path)
    };
    if store.kind().is_none() {
        let path = store.path.display();
        return Err(OptionError {
            key: which,
            why: format!(
                "{path} does not end in .jks, .p12 or .pem; set {which}.type to its format"
            ),
        });
    }
    Ok(Some(store))
}

fn read_kind(which: &'static str, name: &str) -> Result<StoreKind, OptionError> {
    match name.to_ascii_uppercase().as_str() {
        "PEM" => Ok(StoreKind::Pem),
        "PKCS12" => Ok(StoreKind::Pkcs12),
        "JKS" => Ok(StoreKind::Jks),
        _ => Err(OptionError {
            key: which,
            why: format!("the store type {name} is not supported; use JKS, PKCS12 or PEM"),
        }),
    }
}

fn read_client_auth(value: Option<String>) -> Result<ClientAuth, OptionError> {
    match value.map(|value| value.to_ascii_lowercase()).as_deref() {
        None | Some("need") => Ok(ClientAuth::Need),
        Some("want") => Ok(ClientAuth::Want),
        Some("none") => Ok(ClientAuth::None),
        Some(other) => Err(OptionError {
            key: "clientAuth",
            why: format!("{other} is not valid; use need, want or none"),
        }),
    }
}

fn list(value: &str) -> Vec<String> {
    let parts = value.split(',').map(str::trim);
    parts
        .filter(|part| !part.is_empty())
        .map(str::to_owned)
        .collect()
}

/// As Java reads a boolean.
fn is_true(value: &str) -> bool {
    value.eq_ignore_ascii_case("true")
}

/// Unsupported security settings, which must not be silently ignored.
const UNSUPPORTED_SETTINGS: &[(&str, &str)] = &[
    (
        "ocsp",
        "OCSP is not supported; use revocation lists in crl.location",
    ),
    (
        "context.supplier.class",
        "Java classes cannot be loaded; set keyStore.location and trustStore.location",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn read(settings: &[(&str, &str)]) -> Result<TlsOptions, OptionError> {
        TlsOptions::read(|key| {
            let found = settings.iter().find(|(name, _)| *name == key);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn without_settings_clients_need_a_certificate_and_servers_the_right_name() {
        let options = read(&[]).unwrap();
        assert_eq!(options.client_auth, ClientAuth::Need);
        assert!(options.check_server_name);
        assert!(options.key_store.is_none() && options.trust_store.is_none());
    }

    #[test]
    fn a_password_file_overrides_a_password_and_debug_hides_both() {
        let options = read(&[
            ("keyStore.location", "/a/server.jks"),
            ("keyStore.password", "secret"),
            ("keyStore.passwordPath", "/a/password"),
            ("trustStore.location", "/a/trust"),
            ("trustStore.type", "pkcs12"),
            ("trustStore.password", "secret"),
        ])
        .unwrap();
        let key_store = options.key_store.clone().unwrap();
        assert!(key_store.password == Password::File("/a/password".into()));
        assert_eq!(key_store.kind(), Some(StoreKind::Jks));
        let trust_store = options.trust_store.clone().unwrap();
        assert_eq!(trust_store.kind(), Some(StoreKind::Pkcs12));
        assert!(!format!("{options:?}").contains("secret"));
    }

    #[test]
    fn a_protocol_is_the_only_version_unless_others_are_enabled() {
        let versions = |settings: &[(&str, &str)]| read(settings).unwrap().protocols;
        assert_eq!(versions(&[("protocol", "TLS")]), [""; 0]);
        for version in ["TLSv1.2", "TLSv1.3"] {
            assert_eq!(versions(&[("protocol", version)]), [version]);
            let both = [
                ("protocol", version),
                ("enabledProtocols", "TLSv1.2,TLSv1.3"),
            ];
            assert_eq!(versions(&both), ["TLSv1.2", "TLSv1.3"]);
        }
    }

    #[test]
    fn the_host_of_a_dialling_server_is_checked_unless_that_is_turned_off() {
        let (server, client) = ("hostnameVerification", "clientHostnameVerification");
        let checks = |settings: &[(&str, &str)]| read(settings).unwrap().check_peer_host;
        assert!(checks(&[]) && checks(&[(server, "true")]));
        assert!(checks(&[(server, "false"), (client, "true")]));
        assert!(!checks(&[(server, "false")]));
        assert!(!checks(&[(server, "true"), (client, "false")]));
    }

    #[test]
    fn unsupported_settings_are_rejected() {
        for (key, value) in [
            ("ocsp", "true"),
            ("crl", "true"),
            ("context.supplier.class", "org.example.Supplier"),
            ("clientAuth", "maybe"),
            ("keyStore.location", "/a/store"),
            ("trustStore.location", "/a/store.bcfks"),
        ] {
            assert!(read(&[(key, value)]).is_err(), "{key}={value}");
        }
        let lists = read(&[("crl", "true"), ("crl.location", "/a/lists.pem")]).unwrap();
        assert_eq!(lists.revocation_lists, Some("/a/lists.pem".into()));
        assert!(read(&[("ocsp", "false")]).is_ok());
    }
}
