//! The released paths of items that now live in other crates.

/// Import, export and inspection of Apache ZooKeeper's data.
pub mod apache {
    pub use apache_convert::{MoveError, Unusable, export, how_to_import, import};

    /// `vivarium inspect`.
    pub mod inspect {
        pub use apache_convert::InspectError;
        #[expect(deprecated, reason = "released names stay")]
        pub use apache_convert::inspect;
    }
}

/// `vivarium backup` and `vivarium restore`.
pub mod backup {
    #[expect(deprecated, reason = "released names stay")]
    pub use crate::compat::{backup, restore};
    pub use vivarium_backup::BackupError;
}

/// Date formats.
pub mod calendar {
    pub use vivarium_log::Date;
}

/// The TLS options of client commands.
pub mod client_tls {
    pub use vivarium_shell::TlsFlags;
}

/// `zoo.cfg` and the other config files.
pub mod config {
    pub use replica::{ClientAddress, PeerRole, ServerLine, ServerLineError};
    pub use zoo_cfg::{
        AdminPort, AuditFormat, AuditSettings, BACKLOG, Class, ClientTls, ConfigError, Define,
        EncryptionSettings, KEYS, KerberosSettings, Key, KeyGroup, MetricsPort, Origin,
        PeerKerberosSettings, PeerListenOn, PeerTls, Place, PortTls, PropertiesError, Property,
        ReadFile, Reads, ServerConfig, Settings, TOPICS, TicketSource, Topic, Warning, find_key,
        parse_properties,
    };
}

/// Dynamic config files.
pub mod dynamic_config {
    #[expect(deprecated, reason = "released names stay")]
    pub use zoo_cfg::DynamicConfig;
}

/// What the four-letter word `envi` prints.
pub mod facts {
    pub use shell_core::version::environment;
}

/// The client of four-letter words.
pub mod four_letter {
    pub use vivarium_shell::four_letter::{ask, ask_by, servers};
}

/// Servers inside this process.
pub mod hosted {
    pub use vivarium_server::Hosted;
}

/// The log on standard error.
pub mod log {
    pub use vivarium_log::{Format, Level, Log};
}

/// `vivarium shell`.
pub mod shell {
    #[expect(deprecated, reason = "released names stay")]
    pub use crate::compat::{shell, shell_with};
    pub use vivarium_shell::acl;
    pub use vivarium_shell::zkcli::{answer, commands, failure, words};

    /// Connection options.
    pub mod options {
        pub use vivarium_shell::SessionOptions;
    }
}

/// `vivarium status`.
pub mod status {
    #[expect(deprecated, reason = "released names stay")]
    pub use crate::compat::{status, status_with};
}
