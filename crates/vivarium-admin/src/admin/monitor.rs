//! Converts metrics to the JSON of `monitor` and `server_stats`.

use super::json::{Json, Members, member};
use replica::{Distribution, Metric, MetricValue};

/// The metrics of `mntr` without the prefix `zk_`, as members of `monitor`.
pub(super) fn members(metrics: &[Metric]) -> Members {
    let mut members = Members::new();
    let mut put = |name: String, value: Json| members.push((name, value));
    for Metric { name, value, .. } in metrics {
        let name = (*name).to_owned();
        match value {
            MetricValue::Text(text) => put(name, text.as_str().into()),
            MetricValue::Gauge(number) => put(name, (*number).into()),
            MetricValue::Decimal(number, digits) => put(name, decimal(*number, *digits)),
            MetricValue::Counter(count) => put(name, (*count).into()),
            MetricValue::Distribution(of) => distribution(&name, of, &mut put),
            MetricValue::DistributionByKey(all) => {
                for (key, of) in all {
                    distribution(&format!("{key}_{name}"), of, &mut put);
                }
            }
            MetricValue::GaugeByNode(numbers) => {
                for (node, number) in numbers {
                    put(format!("{node}_{name}"), (*number).into());
                }
            }
            MetricValue::CounterByNode(counts) => {
                for (node, count) in counts {
                    put(format!("{node}_{name}"), (*count).into());
                }
            }
            // Apache has no such metric.
            MetricValue::Durations(_) | _ => {}
        }
    }
    members
}

fn distribution(name: &str, of: &Distribution, put: &mut dyn FnMut(String, Json)) {
    let mean = of.sum.saturating_mul(10_000).checked_div(of.count);
    put(format!("avg_{name}"), decimal(mean.unwrap_or(0), 4));
    for (part, number) in [
        ("min", of.min),
        ("max", of.max),
        ("cnt", of.count),
        ("sum", of.sum),
    ] {
        put(format!("{part}_{name}"), number.into());
    }
    for (permille, number) in &of.permilles {
        let share = permille.to_string();
        let share = share.strip_suffix('0').unwrap_or(&share);
        put(format!("p{share}_{name}"), (*number).into());
    }
}

/// The answer to `server_stats`, with which the answer to `stats` begins.
pub(super) fn server_stats(
    metrics: &[Metric],
    slow_syncs: u64,
    log_bytes: u64,
    data_bytes: u64,
) -> Members {
    let find = |name: &str| {
        let known = members(metrics)
            .into_iter()
            .find(|(known, _)| known == name);
        known.map_or(Json::Null, |(_, value)| value)
    };
    let sizes = |last: &str, min: &str, max: &str| {
        vec![
            member("last_buffer_size", find(last)),
            member("min_buffer_size", find(min)),
            member("max_buffer_size", find(max)),
        ]
    };
    let responses = || {
        sizes(
            "last_client_response_size",
            "min_client_response_size",
            "max_client_response_size",
        )
    };
    let stats = vec![
        member("packets_sent", find("packets_sent")),
        member("packets_received", find("packets_received")),
        member("fsync_threshold_exceed_count", slow_syncs),
        member("client_response_stats", responses()),
        member("provider_null", false),
        member("server_state", find("server_state")),
        member("outstanding_requests", find("outstanding_requests")),
        member("min_latency", find("min_latency")),
        member("avg_latency", find("avg_latency")),
        member("max_latency", find("max_latency")),
        member("data_dir_size", data_bytes),
        member("log_dir_size", log_bytes),
        member("last_processed_zxid", find("last_processed_zxid")),
        member(
            "num_alive_client_connections",
            find("num_alive_connections"),
        ),
        member("uptime", find("uptime")),
        member("auth_failed_count", find("auth_failed_count")),
        // Apache's serializer splits the name this way.
        member(
            "non_mtlsremote_conn_count",
            find("non_mtls_remote_conn_count"),
        ),
        member(
            "non_mtlslocal_conn_count",
            find("non_mtls_local_conn_count"),
        ),
    ];
    let is_read_only = find("server_state") == Json::from("read-only");
    let mut all = vec![
        member("version", find("version")),
        member("read_only", is_read_only),
        member("server_stats", stats),
        member("client_response", responses()),
    ];
    if find("last_proposal_size") != Json::Null {
        let proposals = sizes(
            "last_proposal_size",
            "min_proposal_size",
            "max_proposal_size",
        );
        all.push(member("proposal_stats", proposals));
    }
    all.push(member("node_count", find("znode_count")));
    all
}

/// How many syncs took longer than a second, from the histogram of their durations.
pub(super) fn slow_syncs(durations: &[Metric]) -> u64 {
    let syncs = durations
        .iter()
        .find(|metric| metric.name == "vivarium_log_sync_seconds");
    match syncs.map(|syncs| &syncs.value) {
        Some(MetricValue::Durations(syncs)) => {
            let quick = syncs.buckets.iter().find(|(bound, _)| *bound == 1_000_000);
            quick.map_or(0, |(_, quick)| syncs.count - quick)
        }
        _ => 0,
    }
}

fn decimal(number: u64, digits: u32) -> Json {
    Json::Decimal(server_metrics::decimal(number, digits))
}
