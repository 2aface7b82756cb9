//! Locks, probes and operators while the memory or the file descriptors are used up.

use crate::support::*;
use replica::{ConnId, Settings};
use server_metrics::status::{ENSEMBLE_QUERY, EnsembleReport, MemoryShortage};
use std::time::Duration;
use zk_types::SessionId;

/// Returns the code of the refusal.
fn fill(server: &mut Standalone, conn: ConnId) -> i32 {
    server.create_node(conn, "/app");
    server.create_node(conn, "/app/jobs");
    let record = [text("/app/jobs/n"), text("x"), world_acl(), int(SEQUENTIAL)];
    (0..1_000)
        .map(|_| server.code(conn, CREATE, &record))
        .find(|code| *code != 0)
        .expect("the limit is reached")
}

fn small_server(legacy_error_codes: bool) -> Standalone {
    let mut settings = Settings::from(config());
    settings.memory_limit = Some(100_000);
    settings.legacy_error_codes = legacy_error_codes;
    Standalone::start_on(MemoryDisk::default(), settings)
}

fn shortage(server: &mut Standalone) -> Option<MemoryShortage> {
    let conn = server.connect_raw();
    EnsembleReport::from_frame(&server.send(conn, ENSEMBLE_QUERY))
        .expect("it is a report")
        .memory_shortage
}

#[test]
fn a_full_server_refuses_data_with_the_configured_code_and_grants_locks() {
    for (is_legacy, code) in [(false, QUOTA_EXCEEDED), (true, BAD_ARGUMENTS)] {
        let mut server = small_server(is_legacy);
        let conn = server.connect().conn;
        assert_eq!(fill(&mut server, conn), code);
        let mut client = server.connect();
        server.assert_ok(&mut client, &create("/locks", b"", CONTAINER));
        server.assert_ok(&mut client, &create("/locks/a", b"host", EPHEMERAL));
    }
}

#[test]
fn a_full_server_names_the_largest_subtree_as_far_as_it_is_public() {
    let mut server = small_server(false);
    let conn = server.connect().conn;
    assert_eq!(shortage(&mut server), None);
    fill(&mut server, conn);
    assert_eq!(
        shortage(&mut server).unwrap().largest_subtree.unwrap(),
        "/app/jobs"
    );
    for index in 0..5 {
        server.call_ok(
            conn,
            DELETE,
            &[text(format!("/app/jobs/n{index:010}")), int(-1)],
        );
    }
    server.call_ok(
        conn,
        SET_ACL,
        &[
            text("/app"),
            acl(&[(PERM_ADMIN, "world", "anyone")]),
            int(-1),
        ],
    );
    assert_eq!(
        shortage(&mut server).unwrap().largest_subtree.unwrap(),
        "/app"
    );
}

#[test]
fn only_probes_and_the_super_user_keep_spare_connections() {
    let mut settings = Settings::from(config());
    settings.config.connections_max = 1;
    settings.config.connections_per_ip_max = 0;
    settings.config.auth.super_digest = Some("super:lK75jTNcA+U9vtVEw5vB51mj/w4=".into());
    settings.has_spare_connections = true;
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let (regular, operator) = (server.connect().conn, server.connect().conn);
    server.send(
        operator,
        &frame(
            AUTH_XID,
            AUTH,
            &[int(0), text("digest"), text("super:secret")],
        ),
    );
    let mut others: Vec<_> = (0..100)
        .map(|_| server.handshake(SessionId::NONE, &[0; 16]).0)
        .collect();
    others.extend((0..100).map(|_| server.connect_raw()));
    assert_eq!(
        others
            .iter()
            .filter(|conn| !server.is_closed(**conn))
            .count(),
        49
    );
    assert!(server.four_letters("srvr").contains("Mode: standalone"));
    server.advance(Duration::from_millis(250));
    let latecomer = server.connect().conn;
    assert!(server.is_closed(others[0]) && !server.is_closed(latecomer));
    server.advance(Duration::from_millis(850));
    assert!(others.iter().all(|conn| server.is_closed(*conn)));
    assert!(!server.is_closed(regular) && !server.is_closed(operator));
}

#[test]
pub(crate) fn a_leak_of_ephemerals_leaves_room_for_a_lock() {
    let mut server = small_server(false);
    let (leaker, other) = (server.connect().conn, server.connect().conn);
    let record = create_record("/n", EPHEMERAL_SEQUENTIAL);
    assert!((0..1_000).any(|_| server.code(leaker, CREATE, &record) == QUOTA_EXCEEDED));
    server.call_ok(other, CREATE, &record);
}
