//! Builds a server's core configuration from the settings, validating them and applying defaults.

use crate::auth::auth_rules;
use crate::files::password_path_warnings;
use crate::library::broken_rule;
use crate::limits::limits;
use crate::listen_host::{
    empty_host_warning, empty_host_warnings, has_empty_host, kept_host_warnings, listed_host,
    listen_host,
};
use crate::members::{ensemble_or_none, my_id, server_lines};
use crate::secure_port::secure_address;
use crate::settings::{ConfigError, Settings, Warning};
use crate::sole_voter::{self, is_sole_voter};
use crate::storage::{segment_bytes, snapshot_log_bytes, snapshots_kept};
use crate::values::{INT, ReadFile, config_error, millis, non_negative, number, strict_boolean};
use replica::{
    Config, FourLetterWords, LocalSessions, PeerRole, ReadOnlyMode, ReaperRules, ReconfigRules,
    ServerLine, SessionRules,
};
use std::io;
use std::net::ToSocketAddrs;
use std::path::PathBuf;
use std::time::Duration;
use wal_fs::WhenMissing;
use zk_types::ServerId;
use zk_types::is_wildcard_host;

/// The configuration of a server.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The configuration of the server's state machine. The caller fills in `facts` and `seed`.
    pub replica: Config,
    /// The servers of the ensemble, observers included, each with its first address; empty for a
    /// standalone server.
    pub servers: Vec<ServerLine>,
    /// `dataDir`.
    pub data_dir: PathBuf,
    /// `dataLogDir`, or `dataDir` again.
    pub data_log_dir: PathBuf,
    /// Name or address for client connections; `None` for any address.
    pub client_host: Option<String>,
    /// The client port, 0 for any free one.
    pub client_port: u16,
    /// Addresses for connections of other servers.
    pub peer_listen: PeerListenOn,
    /// Client connections that may wait to be accepted.
    pub backlog: i32,
    /// Whether missing directories are created.
    pub when_missing: WhenMissing,
}

/// Addresses on which the other servers of an ensemble connect (`quorumListenOnAllIPs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerListenOn {
    /// The address in the server's own line.
    OwnAddress,
    /// All addresses of the machine.
    AllAddresses,
}

impl ServerConfig {
    /// Checks the settings and adds the defaults.
    ///
    /// # Errors
    /// For the first invalid setting. The message includes the remedy.
    pub fn build(
        settings: &Settings,
        read: ReadFile<'_>,
    ) -> Result<(ServerConfig, Vec<Warning>), ConfigError> {
        let mut warnings = Vec::new();
        let directory = |key| {
            let value = settings.value(key).filter(|value| !value.is_empty());
            value.map(PathBuf::from)
        };
        let data_dir = directory("dataDir").ok_or_else(|| {
            config_error("dataDir is not set; set it to the directory for this server's data")
        })?;
        let data_log_dir = directory("dataLogDir").unwrap_or_else(|| data_dir.clone());
        let entries = server_lines(settings, read)?;
        warnings.extend(empty_host_warnings(settings));
        for entry in entries.iter().filter(|entry| entry.has_empty_host) {
            let subject = format!("the client host of server.{}", entry.line.id);
            warnings.push(empty_host_warning(&subject));
        }
        warnings.extend(password_path_warnings(settings, read));
        let listed: Vec<ServerLine> = entries.iter().map(|listed| listed.line.clone()).collect();
        let standalone = strict_boolean(settings, "standaloneEnabled")?;
        let reconfigures = strict_boolean(settings, "reconfigEnabled")? == Some(true);
        let servers = ensemble_or_none(listed.clone(), standalone, reconfigures, &mut warnings)?;
        let has_myid = || match read(&data_dir.join("myid")) {
            Ok(_) => true,
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        };
        // A single-member ensemble that can grow must check `myid`. Otherwise a server with another
        // ID would bootstrap a second ensemble as the listed server, and serve clients.
        let me = if listed.len() < 2 && (servers.is_empty() || !has_myid()) {
            // A standalone server's data also records its ID.
            listed.first().map_or(ServerId(1), |line| line.id)
        } else {
            my_id(&data_dir, &listed, read)?
        };
        let own = listed.iter().find(|line| line.id == me);
        let (client_host, client_port) = client_address(settings, own)?;
        if let Some(own) = entries.iter().find(|entry| entry.line.id == me) {
            warnings.extend(kept_host_warnings(settings, &own.member));
        }
        let mut replica = replica_config(settings, read, me, &servers, &mut warnings)?;
        let voters = servers
            .iter()
            .filter(|line| line.role == PeerRole::Participant);
        // With a dynamic file, the data decides: see `Configured::check_sole_voter`.
        let is_static = settings.get("dynamicConfigFile").is_none();
        if is_static && standalone != Some(false) && is_sole_voter(&servers, me) {
            return Err(sole_voter::refusal(&format!(
                "server {me} is listed as the only voter, but a standalone server cannot have observers"
            )));
        }
        let voters = voters.filter_map(|voter| entries.iter().find(|one| one.line.id == voter.id));
        replica.members = voters
            .map(|voter| (voter.line.id, voter.member.to_string()))
            .collect();
        let when_missing = match settings.is_on("datadir.autocreate") {
            Some(false) => WhenMissing::Refuse,
            Some(true) | None => WhenMissing::Create,
        };
        let peer_listen = match strict_boolean(settings, "quorumListenOnAllIPs")? {
            Some(true) => PeerListenOn::AllAddresses,
            Some(false) | None => PeerListenOn::OwnAddress,
        };
        let backlog = number(settings, "clientPortListenBacklog", INT)?;
        let backlog = backlog.filter(|backlog| *backlog > 0).unwrap_or(BACKLOG);
        let config = ServerConfig {
            replica,
            servers,
            data_dir,
            data_log_dir,
            client_host,
            client_port,
            peer_listen,
            backlog: i32::try_from(backlog).expect("it is in range"),
            when_missing,
        };
        Ok((config, warnings))
    }

    /// The server's own line; `None` for a standalone server.
    pub fn own_line(&self) -> Option<&ServerLine> {
        self.servers.iter().find(|line| line.id == self.replica.me)
    }
}

/// The client port's host and number, from `clientPort`, this server's `server.N` line or
/// `secureClientPort`.
pub(super) fn client_address(
    settings: &Settings,
    own: Option<&ServerLine>,
) -> Result<(Option<String>, u16), ConfigError> {
    let port = number(settings, "clientPort", 0..=65_535)?;
    let port = port.map(|port| u16::try_from(port).expect("it is at most 65535"));
    let key = "clientPortAddress";
    let from_line = own.and_then(|line| line.client.as_ref());
    // An empty address contradicts nothing. Nor does one that a reconfiguration has left, without
    // `clientPort`, beside a line without a host.
    let applies = match from_line {
        Some(line) => {
            !has_empty_host(settings, key) && (port.is_some() || !is_wildcard_host(&line.host))
        }
        None => !has_empty_host(settings, key) || port.is_some(),
    };
    let host = listen_host(settings, key)
        .filter(|_| applies)
        .map(str::to_owned);
    let of_line = |host: &str| Some(listed_host(settings, key, host).to_owned());
    match (port, from_line) {
        (None, _) if host.is_some() => Err(config_error(
            "clientPortAddress is set but clientPort is not; set both or neither",
        )),
        (None, None) => secure_address(settings)?.ok_or_else(|| {
            config_error("clientPort is not set; set it to the client port, usually 2181")
        }),
        // A joining member needs a client port in its line. If that is the TLS port, no plaintext
        // port may open.
        (None, Some(line)) => Ok(secure_address(settings)?
            .filter(|(_, port)| *port == line.port)
            .unwrap_or_else(|| (of_line(&line.host), line.port))),
        (Some(port), None) => Ok((host, port)),
        (Some(port), Some(line)) => {
            let agrees = line.port == port
                && host
                    .as_ref()
                    .is_none_or(|host| is_same_host(host, &line.host));
            if agrees {
                Ok((of_line(&line.host), port))
            } else {
                Err(config_error(format!(
                    "the client address is {} in clientPort but {}:{} in this server's server.N line; \
                     remove one of them",
                    host.map_or_else(|| port.to_string(), |host| format!("{host}:{port}")),
                    line.host,
                    line.port
                )))
            }
        }
    }
}

/// Whether two names or addresses belong to one machine. Equal texts need no look-up.
pub(super) fn is_same_host(one: &str, two: &str) -> bool {
    let addresses = |host: &str| {
        let found = (zk_types::without_needless_zone(host), 0)
            .to_socket_addrs()
            .into_iter()
            .flatten();
        found.map(|address| address.ip()).collect::<Vec<_>>()
    };
    one.eq_ignore_ascii_case(two) || {
        let known = addresses(two);
        addresses(one).iter().any(|ip| known.contains(ip))
    }
}

fn replica_config(
    settings: &Settings,
    read: ReadFile<'_>,
    me: ServerId,
    servers: &[ServerLine],
    warnings: &mut Vec<Warning>,
) -> Result<Config, ConfigError> {
    let defaults = Config::new(me);
    let tick = number(settings, "tickTime", 1..=3_600_000)?.map_or(defaults.tick, millis);
    let (session_timeout_min, session_timeout_max) = session_timeouts(settings, tick, &defaults)?;
    if number(settings, "electionAlg", 0..=3)?.is_some_and(|algorithm| algorithm != 3) {
        return Err(config_error(
            "electionAlg must be 3, the only supported algorithm; remove the line",
        ));
    }
    let requires_limits = servers.len() > 1 && settings.get("dynamicConfigFile").is_none();
    let limit = |key: &str, default| match (number(settings, key, INT)?, requires_limits) {
        (Some(..=0) | None, true) => Err(config_error(format!(
            "{key} is not set to a positive number, which an ensemble requires; 10 is a typical value"
        ))),
        (Some(..=0) | None, false) => Ok(default),
        (Some(ticks), _) => {
            Ok(u32::try_from(ticks.min(1_000_000)).expect("it is at most a million"))
        }
    };
    let snap_count = settings.count("snapCount");
    let extended_types = settings
        .is_on("extendedTypesEnabled")
        .unwrap_or(defaults.extended_types);
    if broken_rule(|it| (it.config.me, it.config.extended_types) = (me, extended_types)).is_some() {
        return Err(config_error(format!(
            "extendedTypesEnabled=true requires a server ID of at most 254, but this server's is {me}; \
             change the ID, or remove the line"
        )));
    }
    Ok(Config {
        tick,
        init_limit: limit("initLimit", defaults.init_limit)?,
        sync_limit: limit("syncLimit", defaults.sync_limit)?,
        session_timeout_min,
        session_timeout_max,
        connections_per_ip_max: non_negative(settings, "maxClientCnxns")?
            .unwrap_or(defaults.connections_per_ip_max),
        connections_max: settings
            .count("maxCnxns")
            .unwrap_or(defaults.connections_max),
        outstanding_max: settings
            .count("globalOutstandingLimit")
            .unwrap_or(defaults.outstanding_max)
            .max(1),
        frame_bytes_max: frame_bytes_max(settings, defaults.frame_bytes_max, warnings),
        snapshot_txns: snap_count.unwrap_or(defaults.snapshot_txns).max(2),
        snapshot_nodes_per_txn: if snap_count.is_some() {
            0
        } else {
            defaults.snapshot_nodes_per_txn
        },
        snapshot_log_bytes: snapshot_log_bytes(settings, defaults.snapshot_log_bytes, warnings),
        snapshots_kept: snapshots_kept(settings, defaults.snapshots_kept, warnings)?,
        segment_bytes: segment_bytes(settings, warnings).unwrap_or(defaults.segment_bytes),
        four_letter_words: four_letter_words(settings).unwrap_or(defaults.four_letter_words),
        extended_types,
        enforce_quota: settings
            .is_on("enforceQuota")
            .unwrap_or(defaults.enforce_quota),
        skip_acl: settings.is_on("skipACL").unwrap_or(defaults.skip_acl),
        sessions: session_rules(settings)?,
        reaper: reaper_rules(settings),
        reconfig: reconfig_rules(settings)?,
        auth: auth_rules(settings, read, warnings)?,
        limits: limits(settings)?,
        ..defaults
    })
}

fn session_timeouts(
    settings: &Settings,
    tick: Duration,
    defaults: &Config,
) -> Result<(Duration, Duration), ConfigError> {
    // The defaults are multiples of the tick.
    let limit = |key, default: Duration| {
        let ticks = u32::try_from(default.as_millis() / defaults.tick.as_millis());
        let given = number(settings, key, INT)?.filter(|ms| *ms >= 0);
        Ok(given.map_or(tick * ticks.expect("they are few"), millis))
    };
    let min = limit("minSessionTimeout", defaults.session_timeout_min)?;
    let max = limit("maxSessionTimeout", defaults.session_timeout_max)?;
    match broken_rule(|it| {
        (it.config.session_timeout_min, it.config.session_timeout_max) = (min, max);
    }) {
        None => Ok((min, max)),
        Some(_) => Err(config_error(format!(
            "minSessionTimeout ({} ms) must not be larger than maxSessionTimeout ({} ms)",
            min.as_millis(),
            max.as_millis()
        ))),
    }
}

pub(super) fn session_rules(settings: &Settings) -> Result<SessionRules, ConfigError> {
    let is_on = |key| Ok(strict_boolean(settings, key)?.unwrap_or(false));
    let local = match (
        is_on("localSessionsEnabled")?,
        is_on("localSessionsUpgradingEnabled")?,
    ) {
        (false, _) => LocalSessions::Never,
        (true, false) => LocalSessions::Always,
        (true, true) => LocalSessions::UntilEphemeral,
    };
    let read_only = if settings.is_on("readonlymode.enabled") == Some(true) {
        ReadOnlyMode::On
    } else {
        ReadOnlyMode::Off
    };
    Ok(SessionRules { local, read_only })
}

fn reaper_rules(settings: &Settings) -> ReaperRules {
    let positive = |key| settings.number(key).filter(|number| *number > 0);
    let defaults = ReaperRules::default();
    let interval = positive("znode.container.checkIntervalMs");
    let per_minute = positive("znode.container.maxPerMinute");
    ReaperRules {
        interval: interval.map_or(defaults.interval, millis),
        per_minute_max: per_minute
            .and_then(|nodes| u32::try_from(nodes).ok())
            .unwrap_or(defaults.per_minute_max),
        never_used: positive("znode.container.maxNeverUsedIntervalMs").map(millis),
    }
}

fn reconfig_rules(settings: &Settings) -> Result<ReconfigRules, ConfigError> {
    if strict_boolean(settings, "reconfigEnabled")? != Some(true) {
        return Ok(ReconfigRules::Disabled);
    }
    let voters_min = match strict_boolean(settings, "standaloneEnabled")? {
        Some(false) => 1,
        Some(true) | None => 2,
    };
    Ok(ReconfigRules::Checked { voters_min })
}

fn frame_bytes_max(settings: &Settings, default: usize, warnings: &mut Vec<Warning>) -> usize {
    let default = i64::try_from(default).expect("it is small");
    let requested = settings.number("jute.maxbuffer").unwrap_or(default);
    let bytes = if requested > 0 {
        requested.min(FRAME_BYTES_MAX)
    } else {
        default
    };
    if bytes != requested {
        warnings.push(Warning::actionable(format!(
            "jute.maxbuffer={requested} is out of range; using {bytes} (the request size limit must be from 1 \
             to {FRAME_BYTES_MAX} bytes)"
        )));
    }
    usize::try_from(bytes).expect("it is small")
}

fn four_letter_words(settings: &Settings) -> Option<FourLetterWords> {
    let (list, _) = settings.get("4lw.commands.whitelist")?;
    let words: Vec<String> = list.split(',').map(|word| word.trim().to_owned()).collect();
    if words.iter().any(|word| word == "*") {
        Some(FourLetterWords::All)
    } else {
        Some(FourLetterWords::Only(words))
    }
}

/// The default of `clientPortListenBacklog`.
pub const BACKLOG: i64 = shell_core::ServerSettings::BACKLOG as i64;
/// The longest request that can be configured: memory has to hold many of them.
const FRAME_BYTES_MAX: i64 = 256 << 20;
