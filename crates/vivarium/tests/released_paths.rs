//! Released items that moved to other crates keep their paths. cargo-semver-checks cannot see this.
#![expect(
    deprecated,
    unused_imports,
    reason = "the test is that these imports compile"
)]

use std::process::ExitCode;
use vivarium::apache::inspect::{InspectError, inspect};
use vivarium::apache::{MoveError, Unusable, export, how_to_import, import};
use vivarium::backup::{BackupError, backup, restore};
use vivarium::calendar::Date;
use vivarium::cli::{
    AdminArguments, BackupArguments, ExportArguments, ImportArguments, InspectArguments,
    RestoreArguments, ShellArguments, StatusArguments,
};
use vivarium::client_tls::TlsFlags;
use vivarium::config::{
    AdminPort, AuditFormat, AuditSettings, BACKLOG, Class, ClientAddress, ClientTls, ConfigError,
    Define, EncryptionSettings, KEYS, KerberosSettings, Key, KeyGroup, MetricsPort, Origin,
    PeerKerberosSettings, PeerListenOn, PeerRole, PeerTls, Place, PortTls, PropertiesError,
    Property, ReadFile, Reads, ServerConfig, ServerLine, ServerLineError, Settings, TOPICS,
    TicketSource, Topic, Warning, find_key, parse_properties,
};
use vivarium::dynamic_config::DynamicConfig;
use vivarium::facts::environment;
use vivarium::four_letter::{ask, ask_by, servers};
use vivarium::hosted::Hosted;
use vivarium::log::{Format, Level, Log};
use vivarium::outcome::ServeError;
use vivarium::serve::{Configured, configure, configure_all};
use vivarium::shell::acl::{AclError, letters, parse, show};
use vivarium::shell::answer::{
    Answer, acl_json, data_json, hex_dump, list_text, stat_json, stat_text,
};
use vivarium::shell::commands::{COMMANDS, Call, CallError, Spec, Verb, find};
use vivarium::shell::failure::Failure;
use vivarium::shell::options::SessionOptions;
use vivarium::shell::words::split;
use vivarium::shell::{shell, shell_with};
use vivarium::status::{status, status_with};

const _: fn(&ShellArguments) -> ExitCode = shell;
const _: fn(&ShellArguments, &SessionOptions) -> ExitCode = shell_with;
const _: fn(&StatusArguments) -> ExitCode = status;
const _: fn(&StatusArguments, &SessionOptions) -> ExitCode = status_with;
const _: fn(&ImportArguments, Log) -> Result<(), MoveError> = import;
const _: fn(&ExportArguments, Log) -> Result<(), MoveError> = export;
const _: fn(&[String], &[String]) -> Result<Configured, ServeError> = configure_all;
const _: fn(&BackupArguments, Log) -> Result<(), BackupError> = backup;
const _: fn(&RestoreArguments, Log) -> Result<(), BackupError> = restore;
const _: fn(&Warning) -> Level = Warning::level;

mod moved_from_replica {
    use replica::{
        ClientAddress, Need, PeerKerberosToken, PeerPort, PeerRole, ServerLine, ServerLineError,
        accepted_link,
    };
}

// These moved from `replica` to `server-metrics`.
const _: fn(&replica::Metric) -> &replica::MetricValue = |metric| &metric.value;
const _: fn(replica::Distribution, replica::Durations, replica::Facts) = |_, _, _| {};
