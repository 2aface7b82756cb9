//! Runs an ensemble with dynamic config files that are left from earlier use.

use super::{Mistake, Pending, Stage};
use crate::site::Site;
use sim_environment::Micros;
use sim_oracles::rule::Rule;
use sim_script::members::id;
use zk_types::{Membership, ServerId};

/// Restarts the ensemble with the right members, under a version that comes from a file's name.
pub(super) fn add_versions(server: usize, duration: Micros, site: &mut Site) -> Mistake {
    let group = site.machines.group_of(server);
    for member in group.clone() {
        site.restart(member, 0);
        let file = &mut site.servers[member].file;
        let text = file.to_string().replace("version=0", "version=6300000000");
        *file = Membership::parse(&text).expect("only the version has changed");
    }
    Mistake::new(Stage::Versioned { server }, group.collect(), duration, site)
}

/// Restarts a learner with a file that lacks another follower.
pub(super) fn drop_a_voter(wanted: usize, duration: Micros, site: &mut Site) -> Mistake {
    let group = site.machines.group_of(wanted);
    let is_learner = |server: &usize| !site.servers[*server].is_leading();
    let server = [wanted].into_iter().chain(group.clone()).find(is_learner);
    let server = server.expect("one server leads");
    let dropped = group.filter(is_learner).find(|other| *other != server);
    let dropped = id(site.machines.position(dropped.expect("three servers vote")));
    site.restart(server, 0);
    let file = &mut site.servers[server].file;
    *file = std::mem::take(file).without_member(dropped);
    Mistake::new(Stage::StaleList { server }, vec![server], duration, site)
}

/// The server must follow. Its voters must become those of its peers, or else somebody must warn.
pub(super) fn pending(server: usize, site: &Site) -> Option<Pending> {
    Rule::OneQuorum.checked();
    let voters = |server: usize| -> Option<Vec<ServerId>> {
        let members = site.servers[server].replica.as_ref()?.members();
        Some(members.voters().map(|(id, _)| id).collect())
    };
    let mut group = site.machines.group_of(server);
    let what = if !site.servers[server].is_serving() {
        "does not serve"
    } else if group.clone().all(|peer| voters(peer) == voters(server)) {
        return None;
    } else if site.machines.settings.reconfigures {
        "keeps other voters than its leader"
    } else if group.any(|peer| site.servers[peer].has_reported_other_members) {
        return None;
    } else {
        "has other voters than its leader, and nobody warns"
    };
    Some(Rule::OneQuorum.violated_by(server, what))
}

pub(super) fn correct(server: usize, site: &mut Site) {
    for member in site.machines.group_of(server) {
        site.restart(member, 0);
        site.servers[member].file = site.machines.member_list(member);
        site.servers[member].correct_lines(&site.machines);
    }
}
