//! Converts metrics to the JSON of `monitor` and `server_stats`.

use super::json::{Fields, Json, field};
use replica::{Distribution, Metric, MetricValue};

/// The metrics of `mntr` without the prefix `zk_`, as members of `monitor`.
pub(super) fn fields(metrics: &[Metric]) -> Fields {
    let mut fields = Fields::new();
    let mut put = |name: String, value: Json| fields.push((name, value));
    for Metric { name, value, .. } in metrics {
        let name = (*name).to_owned();
        match value {
            MetricValue::Text(text) => put(name, text.as_str().into()),
            MetricValue::Gauge(number) => put(name, (*number).into()),
            MetricValue::Decimal(number, digits) => put(name, decimal(*number, *digits)),
            MetricValue::Counter(count) => put(name, (*count).into()),
            MetricValue::Distribution(summary) => distribution(&name, summary, &mut put),
            MetricValue::DistributionByKey(all) => {
                for (key, summary) in all {
                    distribution(&format!("{key}_{name}"), summary, &mut put);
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
    fields
}

fn distribution(name: &str, summary: &Distribution, put: &mut dyn FnMut(String, Json)) {
    let mean = summary
        .sum
        .saturating_mul(10_000)
        .checked_div(summary.count);
    put(format!("avg_{name}"), decimal(mean.unwrap_or(0), 4));
    for (part, number) in [
        ("min", summary.min),
        ("max", summary.max),
        ("cnt", summary.count),
        ("sum", summary.sum),
    ] {
        put(format!("{part}_{name}"), number.into());
    }
    for (permille, number) in &summary.permilles {
        // Apache's names are `p50`, `p99` and `p999`.
        let percentile = permille.to_string();
        let percentile = percentile.trim_suffix('0');
        put(format!("p{percentile}_{name}"), (*number).into());
    }
}

/// The response to `server_stats`. The response to `stats` starts with the same fields.
pub(super) fn server_stats(
    metrics: &[Metric],
    slow_syncs: u64,
    log_bytes: u64,
    data_bytes: u64,
) -> Fields {
    let known = fields(metrics);
    let find = |name: &str| {
        let found = known.iter().find(|(known, _)| known == name);
        found.map_or(Json::Null, |(_, value)| value.clone())
    };
    let sizes = |last: &str, min: &str, max: &str| {
        vec![
            field("last_buffer_size", find(last)),
            field("min_buffer_size", find(min)),
            field("max_buffer_size", find(max)),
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
        field("packets_sent", find("packets_sent")),
        field("packets_received", find("packets_received")),
        field("fsync_threshold_exceed_count", slow_syncs),
        field("client_response_stats", responses()),
        field("provider_null", false),
        field("server_state", find("server_state")),
        field("outstanding_requests", find("outstanding_requests")),
        field("min_latency", find("min_latency")),
        field("avg_latency", find("avg_latency")),
        field("max_latency", find("max_latency")),
        field("data_dir_size", data_bytes),
        field("log_dir_size", log_bytes),
        field("last_processed_zxid", find("last_processed_zxid")),
        field(
            "num_alive_client_connections",
            find("num_alive_connections"),
        ),
        field("uptime", find("uptime")),
        field("auth_failed_count", find("auth_failed_count")),
        // Apache's serializer splits the name this way.
        field(
            "non_mtlsremote_conn_count",
            find("non_mtls_remote_conn_count"),
        ),
        field(
            "non_mtlslocal_conn_count",
            find("non_mtls_local_conn_count"),
        ),
    ];
    let is_read_only = find("server_state") == Json::from("read-only");
    let mut all = vec![
        field("version", find("version")),
        field("read_only", is_read_only),
        field("server_stats", stats),
        field("client_response", responses()),
    ];
    if find("last_proposal_size") != Json::Null {
        let proposals = sizes(
            "last_proposal_size",
            "min_proposal_size",
            "max_proposal_size",
        );
        all.push(field("proposal_stats", proposals));
    }
    all.push(field("node_count", find("znode_count")));
    all
}

/// How many syncs took longer than a second, from the histogram of their durations.
pub(super) fn slow_syncs(durations: &[Metric]) -> u64 {
    let syncs = durations
        .iter()
        .find(|metric| metric.name == "vivarium_log_sync_seconds");
    match syncs.map(|syncs| &syncs.value) {
        Some(MetricValue::Durations(syncs)) => {
            let quick = syncs
                .buckets
                .iter()
                .find(|(bound_us, _)| *bound_us == 1_000_000);
            quick.map_or(0, |(_, quick)| syncs.count - quick)
        }
        _ => 0,
    }
}

fn decimal(number: u64, digits: u32) -> Json {
    Json::Decimal(server_metrics::decimal(number, digits))
}
