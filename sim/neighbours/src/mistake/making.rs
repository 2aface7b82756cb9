//! Turns a fault of a script into the first stage of a mistake.

use super::edits::list_for;
use super::{Mistake, Stage, stale_files};
use crate::site::{Site, Volume};
use sim_environment::{Micros, Port};
use sim_oracles::rule::Rule;
use sim_script::fault::{Crash, CrashKind, Fault, MemberRole};
use sim_script::members::members_of;
use wal::Wal;
use zk_types::Membership;

impl Mistake {
    /// Whether the fault only edits member lists, which is safe in any state of an ensemble.
    pub(crate) fn is_edit(fault: &Fault) -> bool {
        matches!(
            fault,
            Fault::EditList { .. } | Fault::StandaloneEnsemble { .. }
        )
    }

    /// Whether the fault can become a part of this mistake.
    pub(crate) fn can_add(&self, fault: &Fault) -> bool {
        self.stage == Stage::Edited
            && Mistake::is_edit(fault)
            && fault.servers().iter().all(|it| self.involved.contains(it))
    }

    /// Whether the fault leaves each ensemble a majority, and can be detected. `is_calm` means that
    /// no fault was recent.
    pub(crate) fn is_possible(fault: &Fault, is_calm: bool, site: &mut Site) -> bool {
        let machines = &site.machines;
        let voters = machines.settings.voters();
        let is_member = fault
            .servers()
            .first()
            .is_none_or(|server| machines.members().contains(server));
        let is_healthy = Mistake::is_edit(fault) || site.first_not_serving(&[]).is_none();
        if voters < 3 || !is_member || !is_healthy {
            return false;
        }
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the other mistakes are always possible"
        )]
        match *fault {
            Fault::SwapDisks { server, with, .. } => {
                let (own, other) = (site.servers[server].history, site.servers[with].history);
                // A fork looks like a continuation of an idle ensemble. Only a leader that stays in
                // office can tell that it is none.
                let keeps_leader = is_calm
                    && machines.spares().contains(&with)
                    && !site.servers[server].is_leading();
                machines.position(server) == machines.position(with)
                    && site.has_diverged(with, own)
                    && (keeps_leader
                        || site.has_diverged(server, other)
                            && site.have_peers_diverged(server, other))
            }
            Fault::VolumeWithoutId { server, .. } => {
                let from = machines.neighbour_of(server);
                let (own, other) = (site.servers[server].history, site.servers[from].history);
                // An observer may be upgraded last, and a member's own volume may date from before
                // the id's epoch.
                machines.position(server) < voters
                    && site.has_diverged(from, own)
                    && site.have_peers_diverged(server, other)
                    && site.histories.first_epoch(other) >= site.histories.first_epoch(own)
            }
            Fault::Misaddress { server, line, .. } => {
                line != server && machines.group_of(server).contains(&line)
            }
            Fault::ShrinkTo { server, .. } | Fault::UpgradeAndShrinkTo { server, .. } => {
                machines.position(server) < voters
            }
            Fault::Refound { server, .. } => {
                machines.position(server) < voters && !site.servers[server].has_versioned_members()
            }
            Fault::EditList {
                server,
                groups,
                ref roles,
                ..
            } => list_for(server, roles, groups, site).is_some() && have_all_joined(server, site),
            Fault::StandaloneEnsemble { server, .. } | Fault::Unmount { server, .. } => {
                have_all_joined(server, site)
            }
            Fault::Grow { count, .. } => count <= voters,
            // A copy from after an election has an epoch that the earlier ones cannot verify.
            Fault::RestoreVolumes { .. } => is_calm,
            Fault::StaleFiles { server, .. } => {
                is_calm && !site.servers[server].has_versioned_members()
            }
            _ => true,
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other faults are no mistakes"
    )]
    pub(crate) fn make(fault: &Fault, earlier: Option<Mistake>, site: &mut Site) -> Mistake {
        match *fault {
            Fault::EditList {
                server,
                groups,
                ref roles,
                duration,
                crash,
            } => {
                let mut mistake = earlier.unwrap_or_else(|| Mistake::begin_edits(server, site));
                let list = list_for(server, roles, groups, site).expect("the edit is possible");
                let downtime = crash.map_or(0, |crash| stop(server, crash, site));
                mistake.edit((server, list), duration, downtime, site);
                mistake
            }
            Fault::StandaloneEnsemble { server, duration } => {
                let mut mistake = earlier.unwrap_or_else(|| Mistake::begin_edits(server, site));
                for member in site.machines.group_of(server) {
                    mistake.edit((member, Membership::default()), duration, 0, site);
                }
                mistake
            }
            Fault::Unmount {
                server,
                duration,
                crash,
                ..
            } => Mistake::unmount(server, duration, stop(server, crash, site), site),
            Fault::Refound { server, duration } => {
                let group = site.machines.group_of(server);
                let mut roles = vec![MemberRole::Observer; group.len()];
                roles[site.machines.position(server)] = MemberRole::Voter(1);
                group.for_each(|member| site.stop(member));
                start_standalone(server, site);
                site.servers[server].set_members(&members_of(&roles), &site.machines);
                Mistake::new(Stage::Refounded { server }, vec![server], duration, site)
            }
            Fault::SwapDisks {
                server,
                with,
                duration,
                crash,
            } => {
                let downtime = crash.and_then(|crash| crash.restart_after).unwrap_or(0);
                swap_volumes(server, with, downtime, site);
                let mut involved = vec![server, with];
                involved.retain(|server| site.servers[*server].is_enabled);
                Mistake::new(Stage::Swapped { server, with }, involved, duration, site)
            }
            Fault::Misaddress {
                server,
                line,
                instead,
                duration,
            } => {
                site.restart(server, 0);
                site.servers[server].edit_line(
                    site.machines.position(line),
                    instead,
                    &site.machines,
                );
                Mistake::new(Stage::Misaddressed { server }, vec![server], duration, site)
            }
            Fault::VolumeWithoutId { server, duration } => {
                let parent = site.servers[server].history;
                let volume = site.copy_volume(site.machines.neighbour_of(server));
                site.restart(server, 0);
                site.mount(server, volume);
                remove_history(server, site);
                Mistake::new(
                    Stage::Returned { server, parent },
                    vec![server],
                    duration,
                    site,
                )
            }
            Fault::Unreachable { server, duration } => {
                block_dials(server, &Port::ALL, duration, site)
            }
            Fault::UnreachablePort {
                server,
                port,
                duration,
            } => block_dials(server, &[port], duration, site),
            Fault::CloneServer {
                server,
                unedited,
                duration,
            } => {
                let clone = start_clone(server, site);
                if !unedited {
                    site.servers[clone].edit_line(
                        site.machines.position(clone),
                        clone,
                        &site.machines,
                    );
                }
                Rule::OneProcessPerId.checked();
                Mistake::new(
                    Stage::Cloned { original: server },
                    vec![clone],
                    duration,
                    site,
                )
            }
            Fault::CloneEnsemble {
                server,
                unedited,
                duration,
            } => {
                let involved = clone_ensemble(server, unedited, site);
                Mistake::new(Stage::Cloned { original: server }, involved, duration, site)
            }
            Fault::Standalone { server, duration } => {
                let parent = site.servers[server].history;
                start_standalone(server, site);
                Mistake::new(
                    Stage::Standalone { server, parent },
                    vec![server],
                    duration,
                    site,
                )
            }
            Fault::ShrinkTo { server, duration } => shrink(server, false, duration, site),
            Fault::UpgradeAndShrinkTo { server, duration } => shrink(server, true, duration, site),
            Fault::RestoreVolumes {
                server,
                duration,
                gap,
            } => {
                let stage = Stage::Copying { first: server, gap };
                Mistake::new(stage, Vec::new(), duration, site).copy_or_restore(server, gap, site)
            }
            Fault::StaleFiles { server, duration } => {
                stale_files::add_versions(server, duration, site)
            }
            Fault::Grow { count, duration } => {
                for spare in site.machines.spares() {
                    let history = site.histories.add();
                    site.mount(spare, Volume::empty(history));
                    site.servers[spare].file = site.machines.member_list(spare);
                    site.servers[spare].correct_lines(&site.machines);
                }
                let involved: Vec<usize> = site.machines.spares().take(count).collect();
                for spare in &involved {
                    start_standalone(*spare, site);
                }
                Mistake::new(Stage::Separate, involved, duration, site)
            }
            _ => unreachable!("`{fault}` cannot be played with neighbours"),
        }
    }
}

/// An empty disk with a list of its own is a new installation, which no system can tell.
fn have_all_joined(server: usize, site: &mut Site) -> bool {
    let mut group = site.machines.group_of(server);
    group.all(|member| site.image(member).last() > 0)
}

/// Returns the downtime.
fn stop(server: usize, crash: Crash, site: &mut Site) -> Micros {
    if matches!(crash.kind, CrashKind::Power(_)) {
        site.machines
            .env
            .inflict(sim_environment::Fault::PowerLoss(server));
    }
    crash.restart_after.unwrap_or(0)
}

pub(super) fn swap_volumes(server: usize, with: usize, downtime: Micros, site: &mut Site) {
    let [own, other] = [server, with].map(|server| {
        if site.servers[server].is_enabled {
            site.restart(server, downtime);
        }
        site.copy_volume(server)
    });
    site.mount(server, other);
    site.mount(with, own);
}

/// Open connections stay, so the server can still win the election that follows.
fn block_dials(server: usize, ports: &[Port], duration: Micros, site: &mut Site) -> Mistake {
    site.machines.unreachable = ports.iter().map(|port| (server, *port)).collect();
    for member in site.machines.group_of(server) {
        if site.servers[member].is_leading() {
            site.restart(member, site.machines.settings.tick);
        }
    }
    Mistake::new(Stage::Unreachable, vec![server], duration, site)
}

fn start_clone(original: usize, site: &mut Site) -> usize {
    let clone = site.machines.spares().start + site.machines.position(original);
    let volume = site.copy_volume(original);
    site.mount(clone, volume);
    site.servers[clone].file = site.servers[original].file.clone();
    site.restart(clone, 0);
    clone
}

/// Returns the clones that still have the addresses of the original ensemble.
fn clone_ensemble(server: usize, unedited: bool, site: &mut Site) -> Vec<usize> {
    let originals = site.machines.group_of(server);
    let clones: Vec<usize> = originals
        .map(|original| start_clone(original, site))
        .collect();
    if unedited {
        Rule::OneProcessPerId.checked();
        return clones;
    }
    let fork = site.histories.fork(site.servers[server].history, u64::MAX);
    for clone in clones {
        site.servers[clone].history = fork;
        site.servers[clone].correct_lines(&site.machines);
    }
    Vec::new()
}

fn shrink(server: usize, draws_id: bool, duration: Micros, site: &mut Site) -> Mistake {
    let parent = site.servers[server].history;
    for member in site.machines.group_of(server) {
        site.stop(member);
        if draws_id {
            remove_history(member, site);
        }
    }
    start_standalone(server, site);
    let stage = Stage::Shrunk { server, parent };
    Mistake::new(stage, vec![server], duration, site)
}

fn start_standalone(server: usize, site: &mut Site) {
    site.restart(server, 0);
    let last = site.image(server).last();
    let server = &mut site.servers[server];
    server.history = site.histories.fork(server.history, last);
    server.is_standalone = true;
}

/// Makes a volume look as if a release without history ids had written it.
fn remove_history(server: usize, site: &mut Site) {
    let disk = site.machines.env.disk(server);
    if let Ok(Some(identity)) = Wal::identity(disk) {
        Wal::remove_history(disk, identity).expect("this profile has no disk errors");
    }
}
