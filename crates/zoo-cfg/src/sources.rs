//! Where settings come from: the command line, the environment, and the files of the machine.

use crate::env_scripts::UnreadFlags;
use crate::failover::failover_timeout;
use crate::latin_1_directories::adopt_latin_1_directories;
use crate::library;
use crate::linearizable::linearizable_reads;
use crate::listed_secure_port::adopt_listed_secure_port;
use crate::local_client::local_client;
use crate::members::listed_members;
use crate::memory::memory_limit;
use crate::migration::migrate_from;
use crate::observer_port::observer_port;
use crate::peer_auth::peer_auth_rules;
use crate::session_secrets::session_secrets;
use crate::settings::redacted;
use crate::text::path_syntax_hint;
use crate::unused_tls::key_store_warnings;
use crate::values::strict_boolean;
use crate::{
    AdminPort, AuditSettings, ConfigError, Define, EncryptionSettings, KerberosSettings,
    MetricsPort, PeerKerberosSettings, PropertiesError, Property, ServerConfig, Settings, Warning,
    parse_properties,
};
use replica::SessionSecrets;
use replica::auth::PeerAuthRules;
use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use text_file::{read_at_most, read_file, trim};
use tls::TlsOptions;
use zk_types::Membership;

const CONFIG_MIB_MAX: u64 = 1;

/// A server's complete configuration, from its arguments, environment and files.
// Exhaustive, so that the binary does not compile unless it passes every field on.
#[derive(Clone, Debug)]
pub struct Configured {
    /// The core settings: directories, addresses and the replica's configuration.
    pub server: ServerConfig,
    /// The members with their roles, groups and weights; empty for plain voters with one address
    /// each.
    pub members: Membership,
    /// Which ports speak TLS.
    pub encryption: EncryptionSettings,
    /// Attempts to bind the election port; `None` retries forever (`electionPortBindRetry`).
    pub election_port_tries: Option<u32>,
    /// Passwords and Kerberos tickets between servers (`quorum.auth.*`).
    pub peer_auth: PeerAuthRules,
    /// The keys for such tickets.
    pub peer_kerberos: PeerKerberosSettings,
    /// The secrets for session passwords (`vivarium.sessionSecretsFile`).
    pub session_secrets: SessionSecrets,
    /// The quorum addresses of the Apache ensemble to migrate from (`migrate.from`).
    pub migrate_from: Vec<(String, u16)>,
    /// The port at which observers may follow this server; `None` if only leaders have observers
    /// (`observerMasterPort`).
    pub observer_port: Option<u16>,
    /// How many observers are sent a snapshot at once; `None` for the default
    /// (`leader.maxConcurrentSnapSyncs`).
    pub observer_snapshots_max: Option<u32>,
    /// The silence after which a leader is replaced; `None` if only `syncLimit` applies
    /// (`vivarium.failoverTimeout`).
    pub failover_timeout: Option<Duration>,
    /// Whether client connections stay open through an election (`vivarium.holdConnections`).
    pub holds_connections: bool,
    /// Whether no read returns stale data (`vivarium.linearizableReads`).
    pub linearizable_reads: bool,
    /// Whether the server compares tree digests with the others (`digest.enabled`).
    pub compares_digests: bool,
    /// Seconds between scrubs, 0 for none; `None` for the default (`vivarium.scrubInterval`).
    pub scrub_interval_seconds: Option<u32>,
    /// Seconds for which the log is kept; `None` for the default (`vivarium.undoWindow`).
    pub undo_window_seconds: Option<u32>,
    /// The server's Kerberos key, for authenticating clients.
    pub kerberos: Option<KerberosSettings>,
    /// Where the audit log goes; `None` without one.
    pub audit: Option<AuditSettings>,
    /// Client I/O threads; `None` to choose by CPU count (`vivarium.ioThreads`).
    pub io_threads: Option<u32>,
    /// Memory for replaying events to persistent watches; `None` for the default
    /// (`vivarium.watchHistorySizeInKb`).
    pub watch_history_kib: Option<u32>,
    /// The bytes of memory that the process should stay below; `None` for no limit
    /// (`vivarium.memoryLimit`).
    pub memory_limit: Option<u64>,
    /// Whether writes at the memory limit fail with a code that old clients know
    /// (`vivarium.legacyErrorCodes`).
    pub legacy_error_codes: bool,
    /// The ports for Prometheus.
    pub metrics: Vec<MetricsPort>,
    /// The admin port.
    pub admin: Option<AdminPort>,
    /// The keys and values of the configuration file, in its order and without secrets.
    pub file: Vec<(String, String)>,
    /// The system properties of Java with the same effect as the settings, without secrets.
    pub system_properties: BTreeMap<String, String>,
    /// The configuration file, if there is one.
    pub path: Option<PathBuf>,
    /// Log lines about the settings.
    pub warnings: Vec<Warning>,
    /// Why a server must not start with this configuration. Other commands can use it.
    pub refusal: Option<String>,
}

/// Why the configuration cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The config file cannot be read.
    #[error("cannot read the configuration file {path}: {1}", path = .0.display())]
    Unreadable(PathBuf, #[source] io::Error),
    /// The config file is not a valid properties file.
    #[error("{path}: {1}", path = .0.display())]
    Properties(PathBuf, #[source] PropertiesError),
    /// The settings in this file, or in the arguments, break a rule.
    #[error("{0}: {1}")]
    Config(String, #[source] ConfigError),
    /// The arguments are invalid.
    #[error("{0}")]
    Arguments(String),
}

/// Loads the configuration from the arguments of `serve`, the `-D` flags in `given`, and the
/// environment.
///
/// # Errors
/// For an unreadable file, and for invalid settings.
pub fn load(arguments: &[String], given: &[String]) -> Result<Configured, LoadError> {
    let (defines, mut warnings) = defines(given)?;
    let Source {
        name,
        properties,
        bytes,
    } = source(arguments)?;
    let (mut settings, about_keys) = Settings::resolve(&properties, &defines)
        .map_err(|error| LoadError::Config(name.clone(), error))?;
    let invalid = |error| LoadError::Config(name.clone(), with_misspellings(error, &about_keys));
    let mut refusal = None;
    if let [file] = arguments {
        let unread = UnreadFlags::beside(Path::new(file), &settings);
        warnings.extend(unread.warnings());
        refusal = unread.refusal();
    }
    warnings.extend_from_slice(&about_keys);
    warnings.extend(directory_warnings(&settings));
    warnings.extend(adopt_latin_1_directories(&mut settings, &bytes));
    let read = read_file;
    let built = adopt_listed_secure_port(&mut settings, &read)
        .and_then(|()| ServerConfig::build(&settings, &read));
    let (server, more) = built.map_err(invalid)?;
    warnings.extend(more);
    let members = if server.servers.is_empty() {
        Membership::default()
    } else {
        listed_members(&settings, &read, &mut warnings).map_err(invalid)?
    };
    let encryption = EncryptionSettings::build(&settings, &server).map_err(invalid)?;
    warnings.extend(encryption.plaintext_warning(&settings, server.client_port));
    warnings.extend(encryption.trust_store_warning());
    warnings.extend(encryption.peer_trust_warning());
    let (peer_auth, peer_kerberos) = peer_auth_rules(&settings, &read).map_err(invalid)?;
    let migrate_from = migrate_from(&settings).map_err(invalid)?;
    let session_secrets = session_secrets(&settings, &read, &mut warnings).map_err(invalid)?;
    let observer_port = observer_port(&settings).map_err(invalid)?;
    let kerberos = KerberosSettings::build(&settings, &read).map_err(invalid)?;
    let audit = AuditSettings::build(&settings).map_err(invalid)?;
    let holds_connections =
        strict_boolean(&settings, "vivarium.holdConnections").map_err(invalid)?;
    let tries = settings.count("electionPortBindRetry");
    let metrics = MetricsPort::build(&settings, &mut warnings).map_err(invalid)?;
    let admin = AdminPort::build(&settings, &mut warnings).map_err(invalid)?;
    let unused = key_store_warnings(&settings, &encryption, admin.as_ref(), &metrics);
    warnings.extend(unused);
    let file = properties.into_iter().map(|Property { key, value, .. }| {
        let value = redacted(trim(&key), &value);
        (key, value)
    });
    let defaults = library::defaults();
    Ok(Configured {
        server,
        members,
        encryption,
        peer_auth,
        peer_kerberos,
        session_secrets,
        migrate_from,
        observer_port,
        observer_snapshots_max: settings.count("leader.maxConcurrentSnapSyncs"),
        failover_timeout: failover_timeout(&settings).map_err(invalid)?,
        holds_connections: holds_connections.unwrap_or(defaults.holds_connections),
        linearizable_reads: linearizable_reads(&settings).map_err(invalid)?,
        compares_digests: settings
            .is_on("digest.enabled")
            .unwrap_or(defaults.compares_digests),
        scrub_interval_seconds: settings.count("vivarium.scrubInterval"),
        undo_window_seconds: settings.count("vivarium.undoWindow"),
        watch_history_kib: settings.count("vivarium.watchHistorySizeInKb"),
        kerberos,
        audit,
        path: match arguments {
            [file] => Some(PathBuf::from(file)),
            _ => None,
        },
        election_port_tries: Some(tries.unwrap_or(3)).filter(|tries| *tries > 0),
        io_threads: settings.count("vivarium.ioThreads"),
        legacy_error_codes: strict_boolean(&settings, "vivarium.legacyErrorCodes")
            .map_err(invalid)?
            .unwrap_or(defaults.legacy_error_codes),
        memory_limit: memory_limit(&settings, &read, &mut warnings).map_err(invalid)?,
        metrics,
        admin,
        file: file.collect(),
        system_properties: settings.system_properties(),
        refusal,
        warnings,
    })
}

/// The client port of the server that a config file describes, with TLS settings if it has no
/// plaintext port.
///
/// # Errors
/// When the file cannot be read, or names no client port.
pub fn client_port_of(file: &str) -> Result<(String, Option<TlsOptions>), LoadError> {
    let (defines, _) = defines(&[])?;
    let Source {
        name,
        properties,
        bytes,
    } = source(&[file.to_owned()])?;
    let found = Settings::resolve(&properties, &defines).and_then(|(mut settings, _)| {
        let read = read_file;
        adopt_latin_1_directories(&mut settings, &bytes);
        adopt_listed_secure_port(&mut settings, &read)?;
        local_client(&settings, &read)
    });
    found.map_err(|source| LoadError::Config(name, source))
}

/// Adds the warnings about misspelt keys that the error names, since a server that fails to start
/// logs no warnings.
fn with_misspellings(error: ConfigError, warnings: &[Warning]) -> ConfigError {
    let text = error.to_string();
    let explains = |warning: &&Warning| {
        let meant = warning
            .text
            .strip_suffix("`?")
            .and_then(|text| text.rsplit_once('`'))
            .or_else(|| warning.text.rsplit_once("prefix; write "));
        meant.is_some_and(|(_, meant)| text.contains(meant))
    };
    match warnings.iter().find(explains) {
        Some(warning) => ConfigError::Rule(format!("{text} ({})", warning.text)),
        None => error,
    }
}

/// Warns about directory names that probably do not mean what their author intended.
fn directory_warnings(settings: &Settings) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for key in ["dataDir", "dataLogDir"] {
        let Some((value, place)) = settings.get(key) else {
            continue;
        };
        let path = Path::new(value);
        let name = redacted(key, value);
        if let Some(why) = path_syntax_hint(value) {
            warnings.push(Warning::actionable(format!(
                "{place}: {key} is read literally as the directory `{name}`: {why}"
            )));
        } else if path.is_relative() && !value.is_empty() && !value.starts_with('.') {
            let whole = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
            warnings.push(Warning::actionable(format!(
                "{place}: {key}={name} is relative to the working directory and resolves to {}; use an absolute path",
                whole.display()
            )));
        }
    }
    warnings
}

/// The properties of the config file, or of the arguments in its place.
struct Source {
    /// The name for errors.
    name: String,
    properties: Vec<Property>,
    /// The content of the file, if there is one.
    bytes: Vec<u8>,
}

/// Reads the config file, or converts `PORT DATADIR ...` to properties.
fn source(arguments: &[String]) -> Result<Source, LoadError> {
    if let [port, data_dir, rest @ ..] = arguments {
        if port.parse::<u16>().is_err() {
            return Err(LoadError::Arguments(format!(
                "`{port}` is not a port number; pass one config file, or PORT DATADIR [TICKTIME] \
                 [MAXCNXNS]"
            )));
        }
        // Apache ZooKeeper has no limit on connections in this form.
        let connections_max = rest.get(1).map_or("0", String::as_str);
        let mut pairs = vec![
            ("clientPort", port.as_str()),
            ("dataDir", data_dir),
            ("maxClientCnxns", connections_max),
        ];
        pairs.extend(rest.first().map(|ticks| ("tickTime", ticks.as_str())));
        let properties = pairs.into_iter().map(|(key, value)| Property {
            line: 1,
            key: key.to_owned(),
            value: value.to_owned(),
        });
        return Ok(Source {
            name: "the arguments".to_owned(),
            properties: properties.collect(),
            bytes: Vec::new(),
        });
    }
    let path = PathBuf::from(arguments.first().expect("clap wants at least one"));
    let bytes = read_at_most(&path, CONFIG_MIB_MAX)
        .map_err(|source| LoadError::Unreadable(path.clone(), source))?;
    let properties =
        parse_properties(&bytes).map_err(|source| LoadError::Properties(path.clone(), source))?;
    let name = path.display().to_string();
    match why_no_config(&properties) {
        Some(why) => {
            let why = format!("{why}; check that this is the config file");
            Err(LoadError::Config(name, ConfigError::Rule(why)))
        }
        None => Ok(Source {
            name,
            properties,
            bytes,
        }),
    }
}

/// Recognises some other file at once. Looking for a misspelt key in each line would take minutes.
fn why_no_config(properties: &[Property]) -> Option<String> {
    const LINES_MAX_WITHOUT_DATA_DIR: usize = 200;
    const KEYS_MAX: usize = 5_000;
    let keys: BTreeSet<&str> = properties.iter().map(|it| trim(&it.key)).collect();
    let lines = properties.len();
    if lines > LINES_MAX_WITHOUT_DATA_DIR && !keys.contains("dataDir") {
        return Some(format!("none of its {lines} lines sets dataDir"));
    }
    (keys.len() > KEYS_MAX).then(|| format!("it has more than {KEYS_MAX} different keys"))
}

/// The `-D` arguments of the environment, and then of the command line: the last value counts.
fn defines(given: &[String]) -> Result<(Vec<Define>, Vec<Warning>), LoadError> {
    let mut defines = Vec::new();
    let mut warnings = Vec::new();
    for variable in ["SERVER_JVMFLAGS", "JVMFLAGS"] {
        let flags = env::var_os(variable).unwrap_or_default();
        let flags = flags.to_string_lossy();
        let (properties, others): (Vec<&str>, Vec<&str>) = flags
            .split_whitespace()
            .partition(|flag| flag.starts_with("-D"));
        defines.extend(properties.iter().map(|flag| parse_define(&flag[2..])));
        if !others.is_empty() {
            warnings.push(Warning::note(format!(
                "{variable}: ignoring {}; only -D flags have an effect",
                flag_names(&others)
            )));
        }
    }
    for define in given {
        if !define.contains('=') {
            return Err(LoadError::Arguments(format!(
                "-D{define} must be -D<key>=<value>"
            )));
        }
        defines.push(parse_define(define));
    }
    Ok((defines, warnings))
}

/// The flags without their values. A word that is not a flag may be part of a password.
fn flag_names(words: &[&str]) -> String {
    let names = words
        .iter()
        .map(|word| match word.split(['=', ':']).next() {
            Some(name) if name.starts_with('-') => name,
            _ => "…",
        });
    names.collect::<Vec<_>>().join(" ")
}

fn parse_define(text: &str) -> Define {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    Define {
        name: name.to_owned(),
        value: value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Place;

    fn check(value: &str) -> Vec<Warning> {
        let mut settings = Settings::default();
        settings.set("dataDir", value, Place::Line(1));
        directory_warnings(&settings)
    }

    #[test]
    fn a_suspicious_directory_name_is_a_warning() {
        for value in [
            "/x/data # the disk",
            "\"/x/data\"",
            "'/x/data'",
            "~/zk",
            "${HOME}/zk",
            "$HOME/zk",
            "C:zk",
            "C:\\zk",
        ] {
            let warnings = check(value);
            assert!(warnings[0].matters && warnings[0].text.contains(value));
        }
        for plain in ["/x/data", "./data", "/x/#1", "/x/a b"] {
            assert_eq!(check(plain), [], "{plain}");
        }
        assert!(check("data")[0].text.contains("/data;"));
    }

    #[test]
    fn a_port_and_a_directory_are_a_server_without_a_limit_on_connections() {
        let connections_max = |arguments: &[&str]| {
            let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
            let config = load(&arguments, &[]).unwrap().server;
            config.replica.connections_per_ip_max
        };
        assert_eq!(connections_max(&["2181", "/d"]), 0);
        assert_eq!(connections_max(&["2181", "/d", "500"]), 0);
        assert_eq!(connections_max(&["2181", "/d", "500", "7"]), 7);
    }

    /// `FILE` in the config stands for a file with the contents `named`.
    fn load_text(config: &str, named: &str) -> Result<Configured, String> {
        let home = tempfile::tempdir().unwrap();
        let path = |name| home.path().join(name).display().to_string();
        let config = config
            .replace("FILE", &path("myid"))
            .replace("HOME", &path(""));
        std::fs::write(path("zoo.cfg"), config).unwrap();
        std::fs::write(path("myid"), named).unwrap();
        load(&[path("zoo.cfg")], &[]).map_err(|error| error.to_string())
    }

    #[test]
    fn no_file_of_settings_may_exceed_the_limit() {
        let basic = "dataDir=/d\nclientPort=0\n";
        let padded = |length: usize| format!("{basic}{}", "#".repeat(length - basic.len()));
        assert!(load_text(&padded(1 << 20), "").is_ok());
        let error = load_text(&padded((1 << 20) + 1), "").unwrap_err();
        assert!(error.contains("larger than 1 MiB"), "{error}");
        let users = format!("bob:pw\n{}", "#".repeat(2 << 20));
        assert!(load_text(&format!("{basic}sasl.usersFile=FILE"), &users).is_ok());
        let large = "#".repeat((32 << 20) + 1);
        for config in [
            "dynamicConfigFile=FILE",
            "java.security.auth.login.config=FILE",
            "sasl.usersFile=FILE",
            "vivarium.sessionSecretsFile=FILE",
            "dataDir=HOME\ninitLimit=5\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2",
        ] {
            let error = load_text(&format!("{basic}{config}"), &large).unwrap_err();
            assert!(error.contains("larger than 32 MiB"), "{error}");
        }
    }

    #[test]
    fn a_long_file_is_refused_unchecked_if_it_lacks_a_data_directory() {
        let lines = "/app/items/item\n".repeat(300);
        let error = load_text(&lines, "").unwrap_err();
        assert!(error.contains("none of its 300 lines"), "{error}");
        assert!(load_text(&format!("{lines}dataDir=/d\nclientPort=0"), "").is_ok());
        let error = load_text("datadir=/d\nclientPort=0", "").unwrap_err();
        assert!(error.contains("did you mean `dataDir`"), "{error}");
    }

    #[test]
    fn a_file_with_thousands_of_keys_is_refused_unchecked() {
        let keys: Vec<String> = (0..5_000).map(|at| format!("key{at}=1")).collect();
        let error = load_text(&format!("dataDir=/d\n{}", keys.join("\n")), "").unwrap_err();
        assert!(error.contains("more than 5000 different keys"), "{error}");
    }

    #[test]
    fn a_named_x509_provider_enables_its_scheme_without_tls() {
        let is_offered = |class| {
            let provider =
                format!("org.apache.zookeeper.server.auth.{class}AuthenticationProvider");
            let config = format!("dataDir=/d\nclientPort=0\nauthProvider.1={provider}");
            load_text(&config, "")
                .unwrap()
                .encryption
                .certificates
                .offered
        };
        assert!(is_offered("X509") && !is_offered("IP"));
    }

    #[test]
    fn ignored_flags_are_named_without_their_values() {
        let words = [
            "-server",
            "-javaagent:a.jar=password=Zx9",
            "--pin=Zx9",
            "--pin",
            "Zx9",
        ];
        assert_eq!(flag_names(&words), "-server -javaagent --pin --pin …");
    }
}
