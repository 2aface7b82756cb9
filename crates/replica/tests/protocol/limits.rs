//! Throttling, and the limits on a client's requests and unread replies.

use crate::refusals::assert_explained;
use crate::support::*;
use replica::io::Input;
use replica::{Config, ConnectLimits, LargeRequestLimits, Limits, Notice, WhenStale};
use std::time::Duration;
use zk_proto::{AuthPacket, ReadOp, Request, Response, SetWatches};

#[test]
fn a_small_request_for_gigabytes_is_refused() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let data = vec![7; 1_000_000];
    server.ask(&mut client, &create("/big", &data, 0));
    let parts = (0..3_000)
        .map(|_| ReadOp::GetData {
            path: Some("/big".into()),
            watch: false,
        })
        .collect();
    server.assert_code(&mut client, &Request::MultiRead(parts), MARSHALLING_ERROR);
    assert_explained(&mut server.notices, "the reply would be longer than");
}

#[test]
fn replies_after_a_write_wait_for_a_slow_reader() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let data = vec![7; 1_000_000];
    server.ask(&mut client, &create("/big", &data, 0));
    server.report_sent(client.conn, usize::MAX);
    let mut bytes = client.encode(&create("/small", b"", 0));
    for _ in 0..200 {
        bytes.extend(client.encode(&get("/big", false)));
    }
    server.deliver(client.conn, &bytes);
    server.run();
    let mut received = 0;
    for _ in 0..200 {
        let batch = server.receive(&mut client);
        assert!(batch.len() < 10, "{} replies at once", batch.len());
        received += batch.len();
        server.report_sent(client.conn, 8_000_000);
        server.run();
    }
    assert_eq!(received, 201);
}

#[test]
fn a_slow_reader_keeps_its_session_while_it_pings() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let data = vec![7; 1_000_000];
    server.ask(&mut client, &create("/big", &data, 0));
    let requests: Vec<Request<'_>> = (0..10).map(|_| get("/big", false)).collect();
    send(&mut server, &mut client, &requests);
    for _ in 0..20 {
        server.advance(Duration::from_secs(2));
        send(&mut server, &mut client, &[Request::Ping]);
    }
    assert_eq!(server.closed, []);
    for _ in 0..20 {
        server.advance(Duration::from_secs(2));
        server.report_sent(client.conn, 10_000);
        server.run();
    }
    assert_eq!(server.closed, [client.conn]);
}

/// Creates `/p` with `count` children.
fn with_children(server: &mut Standalone, client: &mut Client, count: usize) {
    server.ask(client, &create("/p", b"", 0));
    let paths: Vec<String> = (0..count).map(|at| format!("/p/{at}")).collect();
    let creations: Vec<Request<'_>> = paths.iter().map(|path| create(path, b"", 0)).collect();
    for some in creations.chunks(500) {
        send(server, client, some);
        server.run();
    }
    server.receive(client);
}

fn count_children() -> Request<'static> {
    Request::GetAllChildrenNumber {
        path: Some("/p".into()),
    }
}

#[test]
fn expensive_reads_yield_to_other_clients() {
    let mut server = Standalone::start();
    let (mut many, mut other) = (server.connect(), server.connect());
    with_children(&mut server, &mut many, 2_000);
    send(&mut server, &mut many, &vec![count_children(); 400]);
    send(&mut server, &mut other, &[get("/p", false)]);
    server.input(Input::BatchEnd);
    assert_eq!(server.receive_codes(&mut other), [0]);
    let mut answered = server.receive(&mut many).len();
    while answered < 400 {
        server.input(Input::Timeout);
        server.input(Input::BatchEnd);
        let more = server.receive(&mut many).len();
        assert!((1..200).contains(&more), "{more} at once");
        answered += more;
    }
}

#[test]
fn expensive_reads_do_not_see_later_writes() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    with_children(&mut server, &mut client, 2_000);
    let mut requests = vec![create("/before", b"", 0)];
    requests.extend(vec![count_children(); 400]);
    requests.extend([create("/p/more", b"", 0), count_children()]);
    send(&mut server, &mut client, &requests);
    server.run();
    server.advance(Duration::ZERO);
    let received = server.receive(&mut client);
    let counts: Vec<i32> = received
        .iter()
        .filter_map(|received| {
            if let Response::Number(number) = received.response() {
                Some(number)
            } else {
                None
            }
        })
        .collect();
    let expected: Vec<i32> = [vec![2_000; 400], vec![2_001]].concat();
    assert_eq!(counts, expected);
}

#[test]
fn reads_that_become_too_expensive_before_a_write_close_the_connection() {
    let mut settings = replica::Settings::from(config());
    // With the default, the reads would not be admitted behind so long a multi.
    settings.turn_budget = 1 << 30;
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let mut client = server.connect();
    let Request::Write(ephemeral) = create("/", b"", 3) else {
        panic!("a write")
    };
    let mut requests = vec![Request::Write(zk_types::Op::Multi(vec![ephemeral; 20_000]))];
    let prefix = Some("/none".into());
    requests.extend(vec![Request::GetEphemerals { prefix }; 900]);
    requests.push(create("/behind", b"", 0));
    send(&mut server, &mut client, &requests);
    server.run();
    server.advance(Duration::ZERO);
    assert_eq!(server.closed, [client.conn]);
}

#[test]
fn more_identities_than_a_request_may_carry_are_refused() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let credentials = vec![b'u'; 70_000];
    let received = server.ask(
        &mut client,
        &Request::Auth(AuthPacket {
            scheme: Some("digest".into()),
            auth: Some(credentials.into()),
        }),
    );
    assert_eq!(received[0].err(), AUTH_FAILED);
}

fn limited(limits: Limits) -> Standalone {
    let config = Config { limits, ..config() };
    Standalone::start_on(MemoryDisk::default(), config)
}

/// Sends pipelined requests, without ending the batch or running the disk.
fn send(server: &mut Standalone, client: &mut Client, requests: &[Request<'_>]) {
    let encoded = requests.iter().map(|request| client.encode(request));
    let bytes: Vec<u8> = encoded.flatten().collect();
    server.deliver(client.conn, &bytes);
}

#[test]
fn a_rate_limited_handshake_is_closed_without_a_reply() {
    let mut server = limited(Limits {
        connects: Some(ConnectLimits {
            tokens_max: 6,
            fill_interval: Duration::from_secs(1),
            fill_tokens: 2,
            opening_takes: 3,
            opening_locally_takes: 1,
            resuming_takes: 2,
            drops: None,
        }),
        ..Limits::default()
    });
    let first = server.connect();
    server.connect();
    let (refused, sent) = server.handshake(first.session, &first.password);
    assert!(sent.is_empty());
    assert_eq!(server.closed, [refused]);
    assert_explained(&mut server.notices, "connection_throttle_tokens");
    server.advance(Duration::from_millis(1_100));
    assert!(server.connect_as(first.session, &first.password).is_some());
    let metrics = server.four_letters("mntr");
    assert!(metrics.contains("zk_connection_rejected\t1\n"), "{metrics}");
}

#[test]
fn requests_above_the_limit_wait_and_are_carried_out_in_their_order() {
    let mut server = limited(Limits {
        requests_max: 1,
        ..Limits::default()
    });
    let (mut one, mut two) = (server.connect(), server.connect());
    let requests = [create("/a", b"", 0), create("/b", b"", 0), get("/b", false)];
    send(&mut server, &mut one, &requests);
    send(
        &mut server,
        &mut two,
        &[get("/a", false), create("/b/c", b"", 0)],
    );
    let metrics = server.four_letters("mntr");
    assert!(metrics.contains("zk_request_throttle_wait_count\t4\n"));
    server.run();
    assert_eq!(server.receive_codes(&mut one), [0, 0, 0]);
    assert_eq!(server.receive_codes(&mut two), [0, 0]);
    let metrics = server.four_letters("mntr");
    assert!(metrics.contains("zk_request_throttle_queue_size\t0\n"));
}

#[test]
fn requests_throttled_too_long_fail_except_ping_and_close() {
    let mut server = limited(Limits {
        requests_max: 1,
        throttled_wait_max: Duration::from_millis(100),
        ..Limits::default()
    });
    let mut client = server.connect();
    let close = Request::Write(zk_types::Op::CloseSession);
    let requests = [
        create("/a", b"", 0),
        get("/a", false),
        Request::Ping,
        create("/b", b"", 0),
        close,
    ];
    send(&mut server, &mut client, &requests);
    server.now += Duration::from_millis(101);
    server.run();
    assert_eq!(
        server.receive_codes(&mut client),
        [0, THROTTLED, 0, THROTTLED, 0]
    );
    assert_eq!(server.closed, [client.conn]);
    let metrics = server.four_letters("mntr");
    assert!(metrics.contains("zk_throttled_ops\t2\n"));
    assert_explained(&mut server.notices, "which is 100 ms");
}

#[test]
fn a_request_throttled_beyond_the_session_timeout_closes_its_connection() {
    let mut server = limited(Limits {
        requests_max: 1,
        when_stale: WhenStale::Close,
        ..Limits::default()
    });
    let mut client = server.connect();
    let requests = [create("/a", b"", 0), get("/a", false), get("/a", false)];
    send(&mut server, &mut client, &requests);
    server.now += Duration::from_millis(10_001);
    server.run();
    assert_explained(&mut server.notices, "request_stale_latency_check");
    assert_eq!(server.receive_codes(&mut client), [0]);
    assert_eq!(server.closed, [client.conn]);
}

#[test]
fn closing_a_connection_drops_its_throttled_requests() {
    let mut server = limited(Limits {
        requests_max: 1,
        ..Limits::default()
    });
    let (mut one, mut two) = (server.connect(), server.connect());
    send(
        &mut server,
        &mut one,
        &[create("/a", b"", 0), create("/b", b"", 0)],
    );
    send(&mut server, &mut two, &[create("/c", b"", 0)]);
    server.input(Input::ClientClosed { conn: one.conn });
    server.run();
    assert_eq!(server.receive_codes(&mut two), [0]);
    server.assert_code(&mut two, &get("/b", false), NO_NODE);
}

#[test]
fn a_throttled_write_does_not_overtake_a_read() {
    let mut server = limited(Limits {
        requests_max: 1,
        ..Limits::default()
    });
    let (mut slow, mut other) = (server.connect(), server.connect());
    let data = vec![7; 1 << 19];
    server.ask(&mut slow, &create("/large", &data, 0));
    let mut requests: Vec<Request<'_>> = (0..20).map(|_| get("/large", false)).collect();
    requests.push(set("/large", b"small", -1));
    send(&mut server, &mut other, &[create("/a", b"", 0)]);
    send(&mut server, &mut slow, &requests);
    let mut lengths = Vec::new();
    let mut rounds = 0..10_000;
    loop {
        assert!(rounds.next().is_some(), "the replies never end");
        server.run();
        let Some(sent) = server.sent.remove(&slow.conn) else {
            break;
        };
        for received in slow.decode(&sent) {
            if let Response::Data { data, .. } = received.response() {
                lengths.push(data.map(|data| data.len()));
            }
        }
        server.report_sent(slow.conn, sent.len());
    }
    assert_eq!(lengths, [Some(1 << 19); 20]);
}

#[test]
fn a_stalled_client_does_not_block_others() {
    let mut server = limited(Limits {
        requests_max: 1,
        ..Limits::default()
    });
    let data = vec![7; 1 << 19];
    let (mut stalled, mut other) = (server.connect(), server.connect());
    send(&mut server, &mut stalled, &[create("/large", &data, 0)]);
    server.run();
    let reads: Vec<_> = std::iter::repeat_with(|| get("/large", false))
        .take(50)
        .collect();
    send(&mut server, &mut other, &[create("/a", b"", 0)]);
    send(&mut server, &mut stalled, &reads);
    server.run();
    assert_eq!(server.receive_codes(&mut other), [0]);
    let metrics = server.four_letters("mntr");
    assert!(metrics.contains("zk_request_throttle_queue_size\t0\n"));
    let mut answers = 0;
    let mut rounds = 0..10_000;
    while let Some(sent) = server.sent.remove(&stalled.conn) {
        assert!(rounds.next().is_some(), "the replies never end");
        answers += stalled.decode(&sent).len();
        server.report_sent(stalled.conn, sent.len());
        server.run();
    }
    assert_eq!(answers, 51);
}

#[test]
fn exceeding_the_large_request_limit_closes_the_connection() {
    let mut server = limited(Limits {
        large_requests: Some(LargeRequestLimits {
            above_bytes: 1_000,
            bytes_max: 2_500,
        }),
        ..Limits::default()
    });
    let data = [7; 1_500];
    let mut client = server.connect();
    send(
        &mut server,
        &mut client,
        &[create("/a", &data, 0), create("/s", b"", 0)],
    );
    server.run();
    assert_eq!(server.receive_codes(&mut client), [0, 0]);
    send(
        &mut server,
        &mut client,
        &[create("/b", &data, 0), create("/c", &data, 0)],
    );
    server.run();
    assert_eq!(server.receive_codes(&mut client), [0]);
    assert_eq!(server.closed, [client.conn]);
    let metrics = server.four_letters("mntr");
    assert!(metrics.contains("zk_large_requests_rejected\t1\n"));
    assert_explained(&mut server.notices, "largeRequestMaxBytes, which is 2500");
}

#[test]
fn the_handshake_timeout_is_configurable() {
    let mut server = limited(Limits {
        greeting: Duration::from_millis(300),
        ..Limits::default()
    });
    let conn = server.connect_raw();
    server.advance(Duration::from_millis(299));
    assert!(server.closed.is_empty());
    server.advance(Duration::from_millis(1));
    assert_eq!(server.closed, [conn]);
    assert_explained(&mut server.notices, "which is 300 ms");
}

#[test]
fn the_large_request_limit_keeps_no_client_from_restoring_its_watches() {
    // A persistent watch makes it a `setWatches2`.
    for persistent in [vec![], vec!["/".into()]] {
        let mut server = limited(Limits {
            large_requests: Some(LargeRequestLimits {
                above_bytes: 1_000,
                bytes_max: 2_500,
            }),
            ..Limits::default()
        });
        let mut client = server.connect();
        let watches = Request::SetWatches(SetWatches {
            relative_zxid: 0,
            data: vec![],
            exist: Vec::from_iter((0..30).map(|it| format!("/{it:0100}").into())),
            child: vec![],
            persistent,
            persistent_recursive: vec![],
        });
        send(&mut server, &mut client, &[watches]);
        server.run();
        assert_eq!(server.receive_codes(&mut client), [0]);
        assert_eq!(server.closed, []);
    }
}

#[test]
fn the_largest_writable_data_fits_in_a_reply() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"", 0));
    let bytes_max = config().frame_bytes_max;
    let data = vec![7; bytes_max - 87];
    server.assert_code(&mut client, &set("/a", &data, -1), BAD_ARGUMENTS);
    server.assert_code(&mut client, &create("/b", &data[..], 0), BAD_ARGUMENTS);
    server.assert_ok(&mut client, &set("/a", &data[1..], -1));
    let conn = client.conn;
    let request = client.encode(&get("/a", false));
    server.deliver(conn, &request);
    server.run();
    let frame_bytes = server.sent[&conn].len() - 4;
    assert_eq!(frame_bytes, bytes_max);
}

#[test]
fn a_list_that_clients_in_java_cannot_read_is_reported() {
    let config = Config {
        frame_bytes_max: 1_000,
        ..config()
    };
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let mut client = server.connect();
    server.ask(&mut client, &create("/many", b"", 0));
    let list = get_children("/many", false);
    for child in 0..100 {
        let path = format!("/many/child-{child:03}");
        server.assert_ok(&mut client, &create(&path, b"", 0));
        if child == 50 {
            server.assert_ok(&mut client, &list);
            assert_eq!(server.next_notice(), None);
        }
    }
    server.assert_ok(&mut client, &list);
    let Some(Notice::LongAnswer { path, bytes, .. }) = server.next_notice() else {
        panic!("nothing was reported");
    };
    assert_eq!(path, "/many");
    assert!(bytes > 1_000, "{bytes}");
}
