//! The deprecated API of `vivarium migrate finish`, which performs the *cutover*: the switch of
//! writes from the old Apache ensemble to the new one. It wraps `ops_core::finish`, but cannot
//! check that all old servers are listed.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use ops_core::finish::{self as new, NewServer, OldServer, Plan};

/// The znode that ends the old ensemble's history while its version is even.
#[deprecated(note = "use `ops_core::finish::CUTOVER_ZNODE`")]
#[doc(hidden)]
pub const MARK: &str = new::CUTOVER_ZNODE;

/// The address of a server, and its answer.
#[deprecated(note = "use `ops_core::finish::Answer`")]
#[doc(hidden)]
pub type Answer<T> = (String, T);

/// The next step of `vivarium migrate finish`.
#[deprecated(note = "use `ops_core::finish::Output`")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// Request the cutover through any new server: create [`MARK`], or write it with this expected
    /// version.
    Mark {
        /// The version that an aborted cutover left.
        over: Option<i32>,
    },
    /// Abort the cutover: write [`MARK`] through an old server with this expected version.
    CallOff {
        /// The expected version.
        mark: i32,
    },
    /// Ask the new servers again after a pause.
    Wait(&'static str),
    /// End with an error. This run changed nothing.
    Refuse(String),
    /// The new ensemble accepts writes.
    Done,
}

/// A run of `vivarium migrate finish`.
#[deprecated(note = "use `ops_core::finish::Finish`")]
#[derive(Clone, Debug, Default)]
pub struct Finish {
    plan: Plan,
}

impl Finish {
    /// A run that has not asked any server.
    pub fn new() -> Finish {
        Finish::default()
    }

    /// The next step, given the stage of every new server. `old` asks every old server for its
    /// clients, and is called only if they matter.
    pub fn next(
        &mut self,
        new: &[Answer<Stage>],
        old: impl FnOnce() -> Vec<Answer<Result<Old, String>>>,
    ) -> Step {
        let convert =
            |(server, stage): &Answer<Stage>| (server.clone(), stage.to_new().map(NewServer::from));
        let new: Vec<_> = new.iter().map(convert).collect();
        let step = self.plan.with_new_servers(&new).unwrap_or_else(|| {
            let convert =
                |(server, old): Answer<Result<Old, String>>| (server, old.map(Old::into_new));
            let old: Vec<_> = old().into_iter().map(convert).collect();
            self.plan.with_old_servers(&new, &old)
        });
        match step {
            new::Step::Cutover { version } => Step::Mark { over: version },
            new::Step::Abort { version } => Step::CallOff { mark: version },
            new::Step::Refuse(obstacle) => Step::Refuse(obstacle.to_string()),
            new::Step::Done => Step::Done,
            new::Step::Wait(_) | _ => Step::Wait("the new ensemble does not accept writes yet"),
        }
    }
}

/// A new server's progress in the migration.
#[deprecated(note = "use `ops_core::finish::Stage`")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// It does not respond, or does not serve.
    Away(String),
    /// It is not connected to the old leader.
    Apart,
    /// It serves clients with the old ensemble's data.
    Following {
        /// Its last transaction.
        zxid: u64,
        /// The size of the new ensemble.
        servers: usize,
        /// Whether its tree's digest differs from the old leader's.
        differs: bool,
        /// The version of the cutover znode, if a cutover was aborted.
        called_off: Option<i32>,
    },
    /// It missed the cutover, and waits for a new server that has the data.
    Late {
        /// The version of the cutover znode.
        mark: i32,
        /// The size of the new ensemble.
        servers: usize,
    },
    /// It has applied the cutover, and waits for the new ensemble's first leader.
    Beginning,
    /// It serves as a member of the new ensemble.
    Moved {
        /// Writes that the old ensemble accepted after the cutover.
        left_behind: u64,
    },
    /// It serves its own data, and states nothing about a migration.
    Unknown,
}

impl Stage {
    /// Reads a new server's response to `srvr`.
    pub fn read(answer: &str) -> Stage {
        match NewServer::parse(answer).map(|server| server.stage) {
            Err(why) => Stage::Away(why),
            Ok(new::Stage::Following {
                zxid,
                servers,
                diverged,
                aborted,
            }) => Stage::Following {
                zxid,
                servers,
                differs: diverged,
                called_off: aborted,
            },
            Ok(new::Stage::Late { version, servers }) => Stage::Late {
                mark: version,
                servers,
            },
            Ok(new::Stage::Bootstrapping) => Stage::Beginning,
            Ok(new::Stage::Migrated { lost_writes }) => Stage::Moved {
                left_behind: lost_writes,
            },
            Ok(new::Stage::Unknown) => Stage::Unknown,
            Ok(_) => Stage::Apart,
        }
    }

    fn to_new(&self) -> Result<new::Stage, String> {
        Ok(match *self {
            Stage::Away(ref why) => return Err(why.clone()),
            Stage::Apart => new::Stage::Disconnected,
            Stage::Following {
                zxid,
                servers,
                differs,
                called_off,
            } => new::Stage::Following {
                zxid,
                servers,
                diverged: differs,
                aborted: called_off,
            },
            Stage::Late { mark, servers } => new::Stage::Late {
                version: mark,
                servers,
            },
            Stage::Beginning => new::Stage::Bootstrapping,
            Stage::Unknown => new::Stage::Unknown,
            Stage::Moved { left_behind } => new::Stage::Migrated {
                lost_writes: left_behind,
            },
        })
    }
}

/// The phrase in a response to `srvr`.
impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_new().map_or_else(|why| why, new::Stage::phrase))
    }
}

/// An old server and its clients.
#[deprecated(note = "use `ops_core::finish::OldServer`")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Old {
    /// Its last transaction.
    pub zxid: u64,
    /// The number of connected clients, not counting the one that asks.
    pub clients: u64,
    /// Their addresses, if the server lists them. It never lists TLS clients.
    pub addresses: Vec<String>,
}

impl Old {
    /// Reads an old server's responses to `srvr` and to `cons`, which it may refuse.
    ///
    /// # Errors
    /// The first line of `srvr`, if the server does not serve.
    pub fn read(srvr: &str, cons: Option<&str>) -> Result<Old, String> {
        let OldServer {
            zxid,
            clients,
            addresses,
            ..
        } = OldServer::parse(srvr, cons)?;
        Ok(Old {
            zxid,
            clients,
            addresses,
        })
    }

    fn into_new(self) -> OldServer {
        let mut old = OldServer::default();
        (old.zxid, old.clients, old.addresses) = (self.zxid, self.clients, self.addresses);
        old
    }
}
