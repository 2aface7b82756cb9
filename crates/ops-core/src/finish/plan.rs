//! Decides the next step of a migration's cutover, from the state of the old (Apache) and new
//! (Vivarium) servers.

use super::Answer;
use super::error::Obstacle;
use super::new_server::{NewServer, Stage};
use super::old_server::OldServer;
use alloc::collections::BTreeSet;
use alloc::string::String;
use zk_types::mutant;

/// The number of transactions by which a new server may lag at the cutover.
const LAG_MAX: u64 = 1_000;

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// Write the cutover znode through any new server.
    Cutover {
        /// The expected version, left by an aborted cutover; `None` to create the znode.
        version: Option<i32>,
    },
    /// No new server has the data as of the cutover: write the znode through an old server, so that
    /// the old history continues.
    Abort {
        /// The expected version.
        version: i32,
    },
    /// Ask again after a pause.
    Wait(Obstacle),
    /// Fail without requesting the cutover.
    Refuse(Obstacle),
    /// A new server states that it was migrated, and that the new ensemble accepts writes.
    Done,
}

/// The decision logic of one run. [`super::Finish`] queries the servers, and checks that no old
/// server was left out.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    requested_cutover: bool,
}

impl Plan {
    /// The next step, or `None` if it depends on the old servers: see [`Plan::with_old_servers`].
    pub fn with_new_servers(&mut self, new: &[Answer<NewServer>]) -> Option<Step> {
        if new.is_empty() {
            return Some(Step::Refuse(Obstacle::NoNewServers));
        }
        if let Some(migrated) = find(new, |stage| matches!(stage, Stage::Migrated { .. })) {
            return Some(self.after_cutover(new, migrated));
        }
        let is_bootstrapping = stages(new).any(|stage| stage == Stage::Bootstrapping);
        if !is_bootstrapping && let Some(own) = find(new, |stage| stage == Stage::Unknown) {
            return Some(self.without_evidence(new, own));
        }
        if let Some(version) = missed_cutover(new) {
            // A server that was not named may have the data.
            let all_named = check_named(new);
            mutant!("cutover-aborted-without-all", all_named = Ok(()));
            if let Err(obstacle) = all_named {
                return Some(Step::Refuse(obstacle));
            }
            self.requested_cutover = false;
            return Some(Step::Abort { version });
        }
        if stages(new).any(|stage| !matches!(stage, Stage::Disconnected | Stage::Following { .. }))
        {
            return Some(Step::Wait(Obstacle::Bootstrapping));
        }
        let ready = check_ready(new).and_then(|()| check_named(new));
        let ready = ready.and_then(|()| check_reached(new));
        ready.err().map(|obstacle| self.on_obstacle(obstacle))
    }

    /// The next step when all new servers are ready.
    pub fn with_old_servers(
        &mut self,
        new: &[Answer<NewServer>],
        old: &[Answer<OldServer>],
    ) -> Step {
        // Checked before a repeated request too: new servers drop their clients while the old
        // ensemble has no leader, and the clients may return to old servers.
        if let Err(obstacle) = check_drained(new, old) {
            return self.on_obstacle(obstacle);
        }
        self.requested_cutover = true;
        let aborted = stages(new).filter_map(|stage| {
            if let Stage::Following { aborted, .. } = stage {
                aborted
            } else {
                None
            }
        });
        Step::Cutover {
            version: aborted.max(),
        }
    }

    /// The next step once a server states that it was migrated. Only that statement shows success:
    /// an ensemble that never migrated can have any epoch and any data.
    fn after_cutover(&self, new: &[Answer<NewServer>], migrated: String) -> Step {
        let is_earlier = |stage| !matches!(stage, Stage::Migrated { .. } | Stage::Unknown);
        if let Some(server) = find(new, is_earlier) {
            return Step::Wait(Obstacle::NotJoined(server));
        }
        let mut answers = new.iter().flat_map(|(_, new)| new);
        if !answers.any(|new| new.stage != Stage::Unknown && new.has_leader) {
            return Step::Wait(Obstacle::NoLeader(migrated));
        }
        // An observer does not serve for a moment after the cutover. A later run does not wait,
        // because the server may be gone for good, and a quorum has the data.
        let unavailable = unavailable(new).filter(|_| self.requested_cutover);
        unavailable.map_or(Step::Done, Step::Wait)
    }

    /// The next step if a server serves its own data, and none states that it was migrated.
    fn without_evidence(&self, new: &[Answer<NewServer>], own: String) -> Step {
        if let Some(migrating) = find(new, |stage| stage != Stage::Unknown) {
            return self.on_obstacle(Obstacle::Mixed { own, migrating });
        }
        match unavailable(new) {
            Some(obstacle) => self.on_obstacle(obstacle),
            // No wait can bring the evidence back.
            None => Step::Refuse(Obstacle::NotMigrating(own)),
        }
    }

    /// A request for the cutover may still take effect, so after one the command can no longer
    /// refuse.
    pub(super) fn on_obstacle(&self, obstacle: Obstacle) -> Step {
        if self.requested_cutover {
            Step::Wait(obstacle)
        } else {
            Step::Refuse(obstacle)
        }
    }
}

fn stages(new: &[Answer<NewServer>]) -> impl Iterator<Item = Stage> {
    new.iter().flat_map(|(_, new)| new).map(|new| new.stage)
}

/// The address of the first server at a matching stage.
fn find(new: &[Answer<NewServer>], matches: impl Fn(Stage) -> bool) -> Option<String> {
    let mut servers = new.iter();
    let found = servers.find(|(_, new)| new.as_ref().is_ok_and(|new| matches(new.stage)));
    found.map(|(server, _)| server.clone())
}

fn unavailable(new: &[Answer<NewServer>]) -> Option<Obstacle> {
    new.iter().find_map(|(server, answer)| {
        let (server, why) = (server.clone(), answer.clone().err()?);
        Some(Obstacle::NewServerUnavailable { server, why })
    })
}

/// Whether the answers leave open if the new ensemble has the old one's data.
pub(super) fn is_undecided(new: &[Answer<NewServer>]) -> bool {
    let shows_cutover = |stage| matches!(stage, Stage::Bootstrapping | Stage::Migrated { .. });
    let is_silent = stages(new).next().is_none() || stages(new).any(|it| it == Stage::Unknown);
    !new.is_empty() && is_silent && !stages(new).any(shows_cutover)
}

/// The version of the cutover znode, if every new server missed that cutover.
fn missed_cutover(new: &[Answer<NewServer>]) -> Option<i32> {
    let Stage::Late { version, .. } = stages(new).next()? else {
        return None;
    };
    let missed = |stage: &Stage| matches!(stage, Stage::Late { version: at, .. } if *at == version);
    (stages(new).filter(missed).count() == new.len()).then_some(version)
}

/// Checks that the operator listed every new server. Two addresses of one server count once.
fn check_named(new: &[Answer<NewServer>]) -> Result<(), Obstacle> {
    let mut seen = BTreeSet::new();
    let ids = new.iter().flat_map(|(_, new)| new).filter_map(|new| new.id);
    let named = new.len() - ids.filter(|id| !seen.insert(*id)).count();
    for stage in stages(new) {
        if let Stage::Following { servers, .. } | Stage::Late { servers, .. } = stage
            && servers != named
        {
            return Err(Obstacle::NewServersNotNamed { named, servers });
        }
    }
    Ok(())
}

fn check_ready(new: &[Answer<NewServer>]) -> Result<(), Obstacle> {
    new.iter().try_for_each(|(server, answer)| {
        let server = server.clone();
        match answer.clone().map(|new| new.stage) {
            Err(why) => Err(Obstacle::NewServerUnavailable { server, why }),
            Ok(Stage::Disconnected) => Err(Obstacle::Disconnected(server)),
            Ok(Stage::Following { diverged: true, .. }) => Err(Obstacle::Diverged(server)),
            Ok(_) => Ok(()),
        }
    })
}

/// A cutover cannot be aborted once a voter has stored it, and nobody serves until all have met.
fn check_reached(new: &[Answer<NewServer>]) -> Result<(), Obstacle> {
    mutant!("cutover-before-voters-have-met", return Ok(()));
    let obstacle = new.iter().find_map(|(server, new)| {
        let unreached = new.as_ref().ok()?.unreached?;
        Some(Obstacle::Unreached(server.clone(), unreached))
    });
    obstacle.map_or(Ok(()), Err)
}

/// Checks that the old servers have no clients, and that the new servers have caught up with them.
fn check_drained(new: &[Answer<NewServer>], old: &[Answer<OldServer>]) -> Result<(), Obstacle> {
    if old.is_empty() {
        return Err(Obstacle::NoOldServers);
    }
    let mut newest = 0;
    for (server, old) in old {
        let old = old.clone().map_err(|why| Obstacle::OldServerUnavailable {
            server: server.clone(),
            why,
        })?;
        if old.clients > 0 {
            return Err(Obstacle::OldClients {
                server: server.clone(),
                clients: old.clients,
                addresses: old.addresses,
            });
        }
        // A new leader reports the start of its epoch, which is not a transaction.
        if old.zxid & 0xffff_ffff > 0 {
            newest = newest.max(old.zxid);
        }
    }
    for (server, new) in new {
        if let Ok(Stage::Following { zxid, .. }) = new.as_ref().map(|new| new.stage)
            && zxid.saturating_add(LAG_MAX) < newest
        {
            return Err(Obstacle::Lagging(server.clone()));
        }
    }
    Ok(())
}
