//! Which requests wait for which pauses.

use super::*;
use crate::http::tests::{get, request};
use crate::server_handle::tests::{pause_brief_queries, pause_reports, pause_scrapes, start};
use vivarium_log::Level;

const PROBES: [&str; 10] = [
    "/livez",
    "/readyz",
    "/commands/ruok",
    "/commands/isro",
    "/commands/is_read_only",
    "/commands/srvr",
    "/commands/server_stats",
    "/commands/lead",
    "/commands/leader",
    "/commands/zabstate",
];

#[tokio::test]
async fn a_request_waits_only_for_the_pauses_of_its_own_kind() {
    let (server, hosted, _home) = start().await;
    let (process, log) = (ProcessInfo::default(), Log::new(Level::Error));
    let admin = Arc::new(Admin::new(
        AdminPort::local(0),
        process,
        server.clone(),
        log,
    ));
    pause_reports(&server).await;
    assert!(
        get(&admin, "/commands/monitor")
            .await
            .contains("znode_count")
    );
    pause_scrapes(&server).await;
    for path in [
        "/commands/wchs",
        "/commands/conf",
        "/console/status",
        "/console/ensemble",
    ] {
        assert!(get(&admin, path).await.contains(" 200 OK"), "{path}");
        assert!(!admin.is_probe(&request(path)), "{path}");
    }
    pause_brief_queries(&server).await;
    for path in PROBES {
        assert!(get(&admin, path).await.contains(" 200 OK"), "{path}");
        let resolves_a_name = path.starts_with("/commands/lead");
        assert_eq!(admin.is_probe(&request(path)), !resolves_a_name, "{path}");
    }
    hosted.stop().await.unwrap();
}
