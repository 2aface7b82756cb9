//! The settings of a standalone server.

use replica::{Config, FourLetterWords};
use shell_core::ServerSettings;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use wal_fs::{DataDirectories, WhenMissing};
use zk_types::ServerId;

/// After this, a test that is still waiting has failed.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn standalone(home: &Path) -> ServerSettings {
    // The tests share one process, and some open thousands of connections.
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let directories = DataDirectories::open(home, home, WhenMissing::Create).unwrap();
    let mut settings = ServerSettings::new(config(), directories);
    settings.client_address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    settings.io_threads = 0;
    settings
}

fn config() -> Config {
    Config {
        tick: Duration::from_millis(500),
        session_timeout_min: Duration::from_secs(1),
        connections_per_ip_max: 0,
        segment_bytes: 1 << 20,
        four_letter_words: FourLetterWords::All,
        ..Config::new(ServerId(1))
    }
}
