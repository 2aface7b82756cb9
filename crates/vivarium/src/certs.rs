//! `vivarium certs`: creates a CA and issues certificates for servers and clients.

use crate::cli::CertsArguments;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use shell_core::durable;
use shell_std::Clock;
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use text_file::{decode, read_file};
use time::{Duration, OffsetDateTime};

/// Why a certificate could not be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CertsError {
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The CA's private key cannot be parsed.
    #[error("{}: {source}", path.display())]
    Authority {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: rcgen::Error,
    },
    /// An invalid host name or address.
    #[error("`{0}` is not a valid host name or address")]
    Name(String),
    /// Two certificates would have the same file.
    #[error(
        "the name `{0}` is used twice if case is ignored, as on macOS, so one certificate could overwrite another; choose another name"
    )]
    NameTaken(String),
}

/// Makes the certificates that the arguments ask for, and prints how to use them.
///
/// # Errors
/// When a file cannot be read or written, or a name is invalid.
pub fn certs(arguments: &CertsArguments) -> Result<(), CertsError> {
    let clients = match arguments.clients.as_slice() {
        [] => &["client".to_owned()],
        clients => clients,
    };
    let servers = arguments.servers.iter();
    let servers: Vec<Vec<&str>> = servers
        .map(|it| it.split(',').map(str::trim).collect())
        .collect();
    check_names(&arguments.directory, &servers, clients)?;
    let authority = Authority::open(&arguments.directory)?;
    let mut made = Vec::new();
    for names in &servers {
        made.push(authority.issue(names, arguments.days)?);
    }
    let mut client = PathBuf::new();
    for name in clients {
        client = authority.issue_to_client(name, arguments.days)?;
        made.push(client.clone());
    }
    let server = made.first().expect("there is a server at least");
    let text = next_steps(&made, server, &client, &authority.certificate_path());
    // The certificates exist even if this cannot be printed.
    let _ = io::stdout().write_all(text.as_bytes());
    Ok(())
}

/// Runs before the first write, so that a refusal does not leave some certificates renewed.
fn check_names(
    directory: &Path,
    servers: &[Vec<&str>],
    clients: &[String],
) -> Result<(), CertsError> {
    // Each certificate's file, common name and hosts.
    let mut planned = Vec::new();
    for names in servers {
        check_hosts(names)?;
        planned.push((server_file(names[0]), names[0], names.as_slice()));
    }
    for name in clients {
        planned.push((client_file(name), name.as_str(), &[]));
    }
    // A directory that cannot be listed is new, or fails later.
    let existing = fs::read_dir(directory).into_iter().flatten().flatten();
    let existing = Vec::from_iter(existing.filter_map(|it| it.file_name().into_string().ok()));
    for own @ (file, name, _) in &planned {
        // Some file systems ignore case, and the files may be copied to one.
        let is_same_file = |other: &str| without_case(other) == without_case(file);
        // Asking for the same certificate twice loses nothing, and neither does renewing one.
        let is_shared = planned
            .iter()
            .any(|other| is_same_file(&other.0) && other != own)
            || !existing.contains(file) && existing.iter().any(|other| is_same_file(other));
        if is_shared || is_same_file(AUTHORITY_FILE) {
            return Err(CertsError::NameTaken((*name).to_owned()));
        }
        let path = directory.join(file);
        for path in [durable::temporary_of(&path), path] {
            check_file(&path).map_err(|source| CertsError::File { path, source })?;
        }
    }
    Ok(())
}

/// Goes through upper case, because some letters have two lower-case forms.
fn without_case(name: &str) -> String {
    name.to_uppercase().to_lowercase()
}

fn check_hosts(names: &[&str]) -> Result<(), CertsError> {
    for name in names {
        let is_valid = |char: char| char.is_ascii_alphanumeric() || "-._:*".contains(char);
        if name.is_empty() || !name.chars().all(is_valid) {
            return Err(CertsError::Name((*name).to_owned()));
        }
    }
    Ok(())
}

fn check_file(path: &Path) -> io::Result<()> {
    let why = if durable::is_special(path) {
        "it is not a regular file; remove it, or choose another directory"
    } else if path.file_name().is_some_and(|it| it.len() > FILE_NAME_MAX) {
        "the file name is too long; choose a shorter name"
    } else {
        return Ok(());
    };
    Err(io::Error::other(why))
}

fn server_file(name: &str) -> String {
    name.replace('*', "any") + ".pem"
}

fn client_file(name: &str) -> String {
    name.replace('/', "-") + ".pem"
}

fn next_steps(made: &[PathBuf], server: &Path, client: &Path, authority: &Path) -> String {
    let made: Vec<String> = made.iter().map(|path| path.display().to_string()).collect();
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let (own, trusted) = (absolute(server), absolute(authority));
    let (own, trusted) = (own.display(), trusted.display());
    format!(
        "made {}\n\n\
         Each server needs its own file and {}, and these lines in zoo.cfg:\n\n\
         secureClientPort=2281\n\
         ssl.keyStore.location={own}\n\
         ssl.trustStore.location={trusted}\n\
         sslQuorum=true\n\
         ssl.quorum.keyStore.location={own}\n\
         ssl.quorum.trustStore.location={trusted}\n\
         ssl.quorum.hostnameVerification=true\n\n\
         To accept only TLS, remove clientPort, and end each server.N line with `;2281`.\n\n\
         A client connects with:\n\n\
         vivarium shell -s HOST:2281 --ca {} --cert {}\n",
        made.join(", "),
        authority.display(),
        authority.display(),
        client.display()
    )
}

/// A certificate authority and its key, in a directory.
pub struct Authority {
    directory: PathBuf,
    key: KeyPair,
    params: CertificateParams,
}

impl Authority {
    /// Opens the authority in the directory, or makes a new authority.
    ///
    /// # Errors
    /// When its files cannot be read or written.
    pub fn open(directory: &Path) -> Result<Authority, CertsError> {
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| CertsError::File { path, source }
        };
        fs::create_dir_all(directory).map_err(failed(directory))?;
        let path = directory.join("authority.key");
        let key = match read_file(&path).map(|bytes| decode(&bytes)) {
            Ok(text) => KeyPair::from_pem(&text).map_err(|source| CertsError::Authority {
                path: path.clone(),
                source,
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let key = new_key();
                write_file(&path, &key.serialize_pem(), SECRET).map_err(failed(&path))?;
                key
            }
            Err(error) => return Err(failed(&path)(error)),
        };
        let mut params = params("Vivarium authority", AUTHORITY_DAYS);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let authority = Authority {
            directory: directory.to_owned(),
            key,
            params,
        };
        let path = authority.certificate_path();
        if !path.exists() {
            let certificate = authority.params.self_signed(&authority.key);
            let certificate = certificate.expect("its own settings make a certificate");
            write_file(&path, &certificate.pem(), PUBLIC).map_err(failed(&path))?;
        }
        Ok(authority)
    }

    /// The certificate of the authority, for trust stores.
    pub fn certificate_path(&self) -> PathBuf {
        self.directory.join(AUTHORITY_FILE)
    }

    /// A certificate for a server with these names and addresses, in one file with its key.
    ///
    /// # Errors
    /// For an invalid name, and when the file cannot be written.
    pub fn issue(&self, names: &[&str], days: u32) -> Result<PathBuf, CertsError> {
        check_hosts(names)?;
        let alternatives: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let own = alternatives[0].clone();
        let alternatives = CertificateParams::new(alternatives);
        let alternatives = alternatives.map_err(|_| CertsError::Name(own.clone()))?;
        let mut params = params(&own, days);
        params.subject_alt_names = alternatives.subject_alt_names;
        // Servers also dial other servers.
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        self.sign(params, &server_file(&own))
    }

    /// A certificate for a client, whose identity in ACLs is `x509:CN=NAME`. It lacks the usage
    /// `serverAuth`, so no server accepts it from a peer, whatever its name.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn issue_to_client(&self, name: &str, days: u32) -> Result<PathBuf, CertsError> {
        let mut params = params(name, days);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, &client_file(name))
    }

    fn sign(&self, mut params: CertificateParams, file: &str) -> Result<PathBuf, CertsError> {
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        let key = new_key();
        let issuer = Issuer::from_params(&self.params, &self.key);
        let certificate = params.signed_by(&key, &issuer);
        let certificate = certificate.expect("its names were checked");
        let path = self.directory.join(file);
        let text = key.serialize_pem() + &certificate.pem();
        match write_file(&path, &text, SECRET) {
            Ok(()) => Ok(path),
            Err(source) => Err(CertsError::File { path, source }),
        }
    }
}

/// Signing with the library's default, P-384, would take a server a millisecond for each
/// connection.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("the system has random numbers")
}

fn params(name: &str, days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    let now = Clock::start().wall().0 / 1_000;
    let now = OffsetDateTime::from_unix_timestamp(now).expect("the clock shows a date");
    // Allow for clock skew.
    params.not_before = now - Duration::DAY;
    params.not_after = now + Duration::days(days.into());
    params
}

/// A running server never reads half a certificate, and a power cut leaves no empty key.
fn write_file(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    check_file(path)?;
    durable::replace(path, text.as_bytes(), &Permissions::from_mode(mode))
}

/// The mode of a file with a private key.
const SECRET: u32 = 0o600;
const PUBLIC: u32 = 0o644;
const AUTHORITY_DAYS: u32 = 3_650;
const AUTHORITY_FILE: &str = "authority.pem";
/// The limit of common file systems, in bytes.
const FILE_NAME_MAX: usize = 255;
