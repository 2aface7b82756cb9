//! Helpers that several test modules share.

use sim::{ConnName, Machine, Options, Port, Profile, Report, Stage};

/// How often the named fault or effect occurred in the run.
pub(crate) fn counter(report: &Report, name: &str) -> u64 {
    report.faults.get(name).copied().unwrap_or_default()
}

/// A follower's connection to its leader.
pub(crate) fn follower_conn(stage: &mut Stage) -> ConnName {
    ConnName {
        from: Machine::Server(stage.follower()),
        to: Machine::Server(stage.leader()),
        port: Port::Quorum,
        nth: 0,
    }
}

pub(crate) fn options(seed: u64, profile: Profile) -> Options {
    Options {
        profile,
        ..Options::seed(seed)
    }
}
