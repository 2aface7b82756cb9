use super::*;
use crate::http::tests::get;
use crate::server_handle::tests::{pause_brief_queries, pause_reports, start};
use replica::{Config, Replica};
use shell_core::Clock;
use std::collections::BTreeMap;
use wal_fs::{DataDirectories, FileDisk, WhenMissing};
use zk_types::ServerId;

/// The metrics page of a server that has just started.
fn page(format: Format, names: &[&str]) -> String {
    let home = tempfile::tempdir().unwrap();
    let directories = DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
    let (mut disk, clock) = (FileDisk::new(directories), Clock::start());
    let mut config = Config::new(ServerId(1));
    config.seed = [7; 32];
    let server = Replica::start(config, &mut disk, clock.now(), clock.wall()).unwrap();
    let mut page = Page::new(format, names);
    for metric in server.metrics().iter().chain(&server.durations()) {
        page.metric(metric);
    }
    page.total("process_cpu_seconds_total", "Help.", 0.5);
    page.finish()
}

/// The type of each metric. A metric is described once, and its samples follow.
fn types(page: &str) -> BTreeMap<String, String> {
    let mut types = BTreeMap::new();
    let mut current = "";
    for line in page.lines() {
        if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').unwrap();
            let known = types.insert(name.to_owned(), kind.to_owned());
            assert_eq!(known, None, "{name}");
            current = name;
        } else if !line.starts_with('#') {
            let name = line.split(['{', ' ']).next().unwrap();
            let suffix = name.strip_prefix(current);
            let known = ["", "_count", "_sum", "_bucket", "_total"].map(Some);
            assert!(known.contains(&suffix), "{line} is below {current}");
            let (_, value) = line.rsplit_once(' ').unwrap();
            value.parse::<f64>().unwrap();
        }
    }
    types
}

/// The metrics of the alert rules that Apache publishes, and of its usual dashboards.
const WATCHED: [(&str, &str); 24] = [
    ("approximate_data_size", "gauge"),
    ("avg_latency", "gauge"),
    ("commit_count", "counter"),
    ("connection_drop_count", "counter"),
    ("connection_rejected", "counter"),
    ("connection_request_count", "counter"),
    ("election_time", "summary"),
    ("ephemerals_count", "gauge"),
    ("fsynctime", "summary"),
    ("global_sessions", "gauge"),
    ("looking_count", "counter"),
    ("max_file_descriptor_count", "gauge"),
    ("max_latency", "gauge"),
    ("node_changed_watch_count", "summary"),
    ("num_alive_connections", "gauge"),
    ("open_file_descriptor_count", "gauge"),
    ("outstanding_requests", "gauge"),
    ("readlatency", "summary"),
    ("snapshottime", "summary"),
    ("stale_sessions_expired", "counter"),
    ("updatelatency", "summary"),
    ("uptime", "gauge"),
    ("watch_count", "gauge"),
    ("znode_count", "gauge"),
];

#[test]
fn dashboards_of_apache_find_their_metrics() {
    let types = types(&page(Format::Text, &[]));
    for (name, kind) in WATCHED {
        assert_eq!(types.get(name).map(String::as_str), Some(kind), "{name}");
    }
    assert_eq!(types["vivarium_read_seconds"], "histogram");
    assert_eq!(types["process_cpu_seconds_total"], "counter");
}

#[test]
fn open_metrics_has_the_same_names() {
    let page = page(Format::OpenMetrics, &[]);
    let types = types(page.strip_suffix("# EOF\n").unwrap());
    for (name, kind) in WATCHED {
        let kind = if kind == "counter" { "unknown" } else { kind };
        assert_eq!(types.get(name).map(String::as_str), Some(kind), "{name}");
    }
    assert_eq!(types["process_cpu_seconds"], "counter");
    assert!(page.contains("\nprocess_cpu_seconds_total 0.5\n"), "{page}");
}

#[test]
fn a_scrape_may_ask_for_single_metrics() {
    let types = types(&page(Format::Text, &["znode_count", "fsynctime_sum"]));
    assert_eq!(
        types.into_keys().collect::<Vec<_>>(),
        ["fsynctime", "znode_count"]
    );
}

#[tokio::test]
async fn a_scrape_shares_no_queue_with_reports_or_brief_queries() {
    let (server, hosted, _home) = start().await;
    pause_reports(&server).await;
    pause_brief_queries(&server).await;
    let port = Metrics {
        server,
        certificates: Certificates::default(),
        requires_client_tls: false,
        with_process: false,
    };
    assert!(
        get(&port.into(), "/metrics")
            .await
            .contains("vivarium_serving 1")
    );
    hosted.stop().await.unwrap();
}
