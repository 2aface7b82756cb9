use super::*;

#[test]
fn a_clog_delays_even_the_first_packet() {
    let (mut pair, conn) = Pair::connected(knobs());
    pair.net.clog(0, 1, Port::Client, 5_000_000);
    let sent_at = pair.queue.now();
    pair.net.send(conn, Side::Dialler, b"x".to_vec());
    pair.settle();
    assert_eq!(pair.bytes_at(1), b"x");
    assert!(pair.queue.now() >= sent_at + 5_000_000);
}

#[test]
fn a_bandwidth_limit_delays_bytes() {
    let (mut pair, conn) = Pair::connected(knobs());
    pair.net.cap(0, 1, Port::Client, 1_000);
    let sent_at = pair.queue.now();
    for _ in 0..4 {
        pair.net.send(conn, Side::Dialler, vec![1; 500]);
    }
    pair.settle();
    assert_eq!(pair.bytes_at(1).len(), 2_000);
    let took = pair.queue.now() - sent_at;
    assert!((2_000_000..2_002_000).contains(&took), "{took}");
    pair.net.cap(0, 1, Port::Client, 0);
    let sent_at = pair.queue.now();
    pair.net.send(conn, Side::Dialler, vec![1; 500]);
    pair.settle();
    assert!(pair.queue.now() <= sent_at + 1_000);
}

#[test]
fn a_long_message_trickles_in_and_its_socket_takes_more_by_thirds() {
    let (mut pair, conn) = Pair::connected(knobs());
    pair.net.cap(0, 1, Port::Client, 10_000);
    pair.net.send(conn, Side::Dialler, vec![1; 200_000]);
    pair.settle();
    let (mut arrived, mut taken) = (Vec::new(), Vec::new());
    for event in &pair.events {
        if let SocketIo::Bytes(bytes) = &event.io {
            arrived.push(bytes.len());
        } else if let SocketIo::Sent(bytes) = event.io
            && !arrived.is_empty()
        {
            taken.push(bytes);
        }
    }
    assert_eq!(arrived.iter().sum::<usize>(), 200_000);
    assert_eq!(arrived.iter().max(), Some(&1_460));
    taken.pop();
    let least = taken.iter().min().unwrap();
    assert!(*least >= knobs().socket_bytes / 3, "{taken:?}");
}

#[test]
fn a_one_way_cut_leaves_the_other_direction_open() {
    let (mut pair, conn) = Pair::connected(knobs());
    pair.net.lose_after(conn, Side::Dialler, 3);
    pair.net.send(conn, Side::Dialler, b"abcdef".to_vec());
    pair.settle();
    pair.net.send(conn, Side::Dialler, b"ghi".to_vec());
    pair.net.send(conn, Side::Accepter, b"other way".to_vec());
    pair.settle();
    assert_eq!(pair.bytes_at(1), b"abc");
    assert_eq!(pair.bytes_at(0), b"other way");
    assert!(!pair.was_notified(0, &SocketIo::Closed) && !pair.was_notified(1, &SocketIo::Closed));
}

#[test]
fn a_black_hole_goes_unnoticed_until_faults_stop() {
    let (mut pair, conn) = Pair::connected(knobs());
    pair.net.blackhole(conn);
    pair.net.send(conn, Side::Dialler, b"anybody?".to_vec());
    pair.settle();
    assert!(pair.bytes_at(1).is_empty() && !pair.was_notified(0, &SocketIo::Closed));
    pair.net.stop_faults();
    pair.settle();
    assert!(pair.was_notified(0, &SocketIo::Closed) && !pair.was_notified(1, &SocketIo::Closed));
    pair.net.send(conn, Side::Accepter, b"and here?".to_vec());
    pair.settle();
    assert!(pair.was_notified(1, &SocketIo::Closed));
    assert!(pair.net.open().is_empty());
}

#[test]
fn both_ends_receive_earlier_bytes_before_a_graceful_close() {
    let (mut pair, conn) = Pair::connected(knobs());
    pair.net
        .send(conn, Side::Dialler, b"to the accepter".to_vec());
    pair.net
        .send(conn, Side::Accepter, b"to the dialler".to_vec());
    pair.net.finish(conn);
    pair.settle();
    assert_eq!(pair.bytes_at(1), b"to the accepter");
    assert_eq!(pair.bytes_at(0), b"to the dialler");
    assert!(pair.was_notified(0, &SocketIo::Closed) && pair.was_notified(1, &SocketIo::Closed));
    assert!(pair.net.open().is_empty());
}

#[test]
fn a_stalled_reader_receives_nothing() {
    let (mut pair, conn) = Pair::connected(NetKnobs {
        socket_bytes: 10,
        ..knobs()
    });
    pair.net.stall_reader(conn, Side::Accepter, true);
    pair.net.set_reading(conn, Side::Accepter, true);
    pair.net.send(conn, Side::Dialler, vec![7; 25]);
    pair.settle();
    assert!(pair.bytes_at(1).is_empty());
    assert!(!pair.was_notified(0, &SocketIo::Sent(15)));
    pair.net.stall_reader(conn, Side::Accepter, false);
    pair.settle();
    assert_eq!(pair.bytes_at(1).len(), 25);
}

#[test]
fn dials_are_refused_or_ignored_until_the_fault_ends() {
    let mut pair = Pair::new(knobs());
    pair.net.dials(0, 1, Port::Client, Dials::Refused);
    pair.net.dial(0, 1, Port::Client);
    pair.settle();
    assert!(pair.was_notified(0, &SocketIo::Closed) && pair.queue.now() < SYN_RETRY);
    pair.net.dials(0, 1, Port::Client, Dials::Ignored);
    pair.net.dial(0, 1, Port::Client);
    pair.settle();
    assert!(pair.queue.now() > SYN_RETRY << (SYN_ATTEMPTS - 1));
    assert!(!pair.was_notified(0, &SocketIo::Connected));
    pair.net.dials(0, 1, Port::Client, Dials::Accepted);
    pair.net.dial(0, 1, Port::Client);
    pair.settle();
    assert!(pair.was_notified(0, &SocketIo::Connected));
}

#[test]
fn a_full_backlog_ignores_dials_until_the_process_takes_one() {
    let mut pair = Pair::new(NetKnobs {
        backlog: 2,
        ..knobs()
    });
    for _ in 0..3 {
        pair.net.dial(0, 1, Port::Client);
    }
    pair.settle();
    let connected = |pair: &Pair| {
        let event = pair.events.iter();
        event
            .filter(|event| event.io == SocketIo::Connected)
            .count()
    };
    assert_eq!(connected(&pair), 2);
    pair.net.accepted(1, Port::Client);
    pair.net.dial(0, 1, Port::Client);
    pair.settle();
    assert_eq!(connected(&pair), 3);
    assert!(pair.net.counters()["accept backlog full"] > 0);
}

#[test]
fn names_resolve_to_nothing_or_to_another_machine() {
    let mut pair = Pair::new(knobs());
    let third = pair.net.add_node(1);
    pair.net.up(third, 1);
    pair.net.resolve_to(0, 1, Resolution::Unknown);
    pair.net.dial(0, 1, Port::Client);
    pair.settle();
    assert!(pair.was_notified(0, &SocketIo::Closed));
    pair.net.resolve_to(0, 1, Resolution::To(2));
    let conn = pair.net.dial(0, 1, Port::Client);
    pair.settle();
    assert!(pair.was_notified(2, &SocketIo::Accepted(Port::Client)));
    assert!(!pair.was_notified(1, &SocketIo::Accepted(Port::Client)));
    assert_eq!(pair.net.ends(conn), Some((0, 2, Port::Client)));
}

#[test]
fn every_latency_model_is_counted() {
    for model in LatencyModel::ALL {
        let (mut pair, conn) = Pair::connected(NetKnobs {
            latency_model: model,
            ..knobs()
        });
        pair.net.send(conn, Side::Dialler, b"x".to_vec());
        pair.settle();
        assert_eq!(pair.net.counters(), [(model.name(), 1)].into());
    }
    let knobs = NetKnobs {
        is_mixed: true,
        ..knobs()
    };
    let models = [(0, 1), (1, 0), (0, 2), (2, 0)].map(|(from, to)| knobs.latency_model(from, to));
    assert!(models.iter().any(|model| *model != models[0]));
}

#[test]
fn bytes_of_a_connection_that_was_replaced_still_arrive() {
    let (mut pair, old) = Pair::connected(knobs());
    pair.net.clog(0, 1, Port::Client, 1_000_000);
    pair.net.send(old, Side::Dialler, b"old".to_vec());
    pair.net.close(old, Side::Dialler);
    pair.net.clog(0, 1, Port::Client, 0);
    let new = pair.net.dial(0, 1, Port::Client);
    pair.settle();
    pair.net.send(new, Side::Dialler, b"new".to_vec());
    pair.settle();
    let late = pair.net.counters()["bytes of a closed end"];
    assert_eq!(late, 1);
}

#[test]
fn with_back_off_a_healed_path_waits_for_the_next_retransmission() {
    for (backs_off, arrival_ms) in [(false, 5_000), (true, 6_200)] {
        let (mut pair, conn) = Pair::connected(NetKnobs {
            backs_off,
            ..knobs()
        });
        // The second time, the back-off begins again.
        for _ in 0..2 {
            pair.net.block(0, 1, Port::Client);
            pair.net.send(conn, Side::Dialler, b"x".to_vec());
            pair.settle();
            let blocked_at = pair.queue.now();
            pair.net.set_now(blocked_at + 5_000_000);
            pair.net.unblock(0, 1, Port::Client);
            pair.settle();
            let took_ms = (pair.queue.now() - blocked_at) / 1_000;
            assert!(took_ms.abs_diff(arrival_ms) <= 1, "{took_ms}");
        }
        assert_eq!(pair.bytes_at(1), b"xx");
    }
}
