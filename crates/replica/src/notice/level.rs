//! How serious each notice is.

use super::{Notice, protocol};

/// The severity of a [`Notice`], from the lowest to the highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Level {
    /// A detail for debugging.
    Debug,
    /// Normal operation.
    Info,
    /// A problem that an operator should look at.
    Warn,
    /// A failure.
    Error,
}

impl Notice {
    /// The level at which to log this notice. Clients can cause some warnings at will, so throttle
    /// those that repeat.
    pub fn level(&self) -> Level {
        match self {
            Notice::Audit(_) | Notice::AuditLost { .. } => Level::Debug,
            // Only Java clients refuse a long answer.
            Notice::LongAnswer { .. }
            | Notice::Members(_)
            | Notice::Admitted
            | Notice::AwaitingCopy { .. }
            | Notice::SessionsExpired { .. }
            | Notice::SessionEvicted { .. }
            | Notice::ConnectionsKept { .. }
            | Notice::Role(_)
            | Notice::SnapshotTaken { .. }
            | Notice::RestartNeeded => Level::Info,
            Notice::Waiting { .. }
            | Notice::MembersDiffer { .. }
            | Notice::Removed
            | Notice::ConnectionRefused { .. }
            | Notice::Refused { .. }
            | Notice::ClientClosed { .. }
            | Notice::WatchGap { .. }
            | Notice::ConnectionsClosed { .. }
            | Notice::TimeoutLengthened { .. }
            | Notice::AddressesEdited { .. }
            | Notice::ConfigFileOverridden { .. }
            | Notice::PortsNeedRestart { .. }
            | Notice::FileNotUpdated { .. }
            | Notice::MembersNotStored { .. }
            | Notice::NoAddressHistory
            | Notice::LearnerDiverged { .. }
            | Notice::FilesSetAside { .. }
            | Notice::FileCorrupt(_)
            | Notice::SlowSync { .. }
            | Notice::QuotaPassed(_)
            | Notice::HighSequence(_)
            | Notice::ClientAuthFailed { .. }
            | Notice::PeerRejected { .. }
            | Notice::ReplacedFilesKept { .. }
            | Notice::NotWhole(_)
            | Notice::SaslUnavailable { .. }
            | Notice::ShellMistake(_)
            | Notice::UnsafeSetting(_) => Level::Warn,
            Notice::Diverged { .. }
            | Notice::DigestMismatch { .. }
            | Notice::SnapshotRefused(_) => Level::Error,
            Notice::Migration(event) => event.level(),
            Notice::Memory(pressure) => pressure.level(),
            Notice::Note(note) => protocol::level(note),
        }
    }

    /// Whether something is wrong that may need an operator: the level is [`Level::Warn`] or above.
    pub fn is_warning(&self) -> bool {
        self.level() >= Level::Warn
    }
}
