//! The checks of a healthy ensemble whose clients send no requests.

use crate::ensemble::Ensemble;
use crate::host::Host;
use replica::{Metric, MetricValue};
use sim_environment::Micros;
use sim_oracles::checks::views::check_complete_views;
use sim_oracles::liveness::{Activity, check_no_leaks, check_quiescence};
use sim_oracles::quorum_model::is_quorum_of;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::members::id;
use sim_script::names::server_name;
use sim_script::settings::Settings;

pub(super) fn activity(ensemble: &Ensemble, time: Micros) -> Activity {
    let replicas = ensemble.hosts.iter().filter_map(Host::replica);
    Activity {
        time,
        committed: ensemble.oracles.ledger.last().0,
        logged: replicas
            .map(|replica| replica.summary().last.0)
            .max()
            .unwrap_or_default(),
        writes: ensemble
            .hosts
            .iter()
            .map(|host| host.disk.last_write())
            .sum(),
        messages: ensemble.oracles.messages(),
    }
}

/// Checks an interval in which nothing was proposed or committed.
pub(super) fn check(
    ensemble: &Ensemble,
    settings: &Settings,
    before: Activity,
    now: Activity,
) -> Result<(), Violation> {
    check_quiescence(before, now, settings, ensemble.oracles.has_wrong_tree())?;
    for (server, host) in ensemble.hosts.iter().enumerate() {
        check_no_leaks(
            server,
            &host.replica().expect("all servers run").left_over(),
        )?;
        ensemble.oracles.check_idle_server(server, host)?;
        host.check_member_file()?;
    }
    // Other servers' statistics take seconds to arrive, so only runs that simulate `top` wait for
    // them.
    check_complete_views(&ensemble.hosts, settings.has_console)?;
    check_data_limit(ensemble, settings)
}

/// The leader applies the largest limit that a quorum of the voters has.
fn check_data_limit(ensemble: &Ensemble, settings: &Settings) -> Result<(), Violation> {
    let has_limit = |leader: &usize| settings.data_limit(*leader).is_some();
    let Some(leader) = ensemble.leader().filter(has_limit) else {
        return Ok(());
    };
    let replica = ensemble.hosts[leader].replica().expect("a leader runs");
    let limit_of = |server: usize| {
        let raised = ensemble.hosts[server].raised_memory_limit;
        raised.map_or(settings.data_limit(server), |limit| {
            usize::try_from(limit / 2).ok()
        })
    };
    let has_quorum = |limit: &usize| {
        let large_enough = (0..settings.servers).filter(|server| limit_of(*server) >= Some(*limit));
        is_quorum_of(large_enough.map(id), replica.known_members().0)
    };
    let limits = (0..settings.servers).filter_map(limit_of);
    let largest = limits.filter(has_quorum).max();
    // A standalone server lists no voters.
    let expected = largest.or(limit_of(leader)).unwrap_or_default();
    let is_right = |metric: &Metric| {
        metric.name == "memory_data_limit_bytes"
            && metric.value == MetricValue::Gauge(expected as i128)
    };
    Rule::MemoryLimit.checked();
    if replica.metrics().iter().any(is_right) {
        return Ok(());
    }
    let seen = format!(
        "{} does not apply the limit of {expected} bytes",
        server_name(leader)
    );
    Err(Rule::MemoryLimit.violated(seen).server(leader))
}
