//! Tests the deprecated `replica::finish`, which decides when a migration may cut over from the old
//! ensemble to the new one. `Step::Mark` requests the cutover, and `Step::CallOff` aborts it.
#![expect(deprecated, reason = "this is the adapter's test")]

use replica::finish::{Answer, Finish, Old, Stage, Step};

fn following(zxid: u64) -> Stage {
    Stage::Following {
        zxid,
        servers: 2,
        differs: false,
        called_off: None,
    }
}

fn servers<T: Clone>(stages: [T; 2]) -> Vec<Answer<T>> {
    ["n1:2181", "n2:2181"]
        .map(String::from)
        .into_iter()
        .zip(stages)
        .collect()
}

fn old(clients: u64, zxid: u64) -> Vec<Answer<Result<Old, String>>> {
    let srvr = format!(
        "Connections: {}\nZxid: {zxid:#x}\nMode: follower\n",
        clients + 1
    );
    [("o1:2181".to_string(), Old::read(&srvr, None))].into()
}

/// The next step where the old servers do not matter.
fn next(finish: &mut Finish, new: &[Answer<Stage>]) -> Step {
    finish.next(new, || panic!("the old servers are asked"))
}

fn refusal(step: Step) -> String {
    let Step::Refuse(why) = step else {
        panic!("{step:?} is no refusal")
    };
    why
}

#[test]
fn stages_round_trip_through_srvr() {
    let called_off = Stage::Following {
        zxid: 0x5_0000_0007,
        servers: 3,
        differs: true,
        called_off: Some(3),
    };
    for stage in [
        Stage::Apart,
        following(0x5_0000_0007),
        called_off,
        Stage::Late {
            mark: 2,
            servers: 3,
        },
        Stage::Beginning,
        Stage::Moved { left_behind: 12 },
    ] {
        let answer = format!("Zxid: 0x5\nMigration: {stage}\nMode: observer\nNode count: 5\n");
        assert_eq!(Stage::read(&answer), stage, "{answer}");
    }
    let silent = "Zxid: 0x5\nMode: follower\n";
    let silent = servers([Stage::read(silent), Stage::read(silent)]);
    let why = refusal(next(&mut Finish::new(), &silent));
    assert!(why.contains("no new server states a migration"), "{why}");
    let refusal = "This ZooKeeper instance is not currently serving requests";
    assert_eq!(Stage::read(refusal), Stage::Away(refusal.into()));
    assert_eq!(Old::read(refusal, None), Err(refusal.into()));
}

#[test]
fn old_servers_clients_are_listed_without_the_querying_connection() {
    let srvr = "Connections: 2\nZxid: 0x5\nMode: follower\n";
    let cons = " /10.0.0.7:4711[1](queued=0,recved=9,sent=9,sid=0x1,lop=PING)\n \
                /10.0.0.8:5[0](queued=0,recved=1,sent=0)\n\n";
    let known = Old::read(srvr, Some(cons)).unwrap();
    assert_eq!(
        (known.clients, &known.addresses[..]),
        (1, &["10.0.0.7:4711".into()][..])
    );
    let refused = "cons is not executed because it is not in the whitelist.";
    assert_eq!(Old::read(srvr, Some(refused)).unwrap().clients, 1);
    // `cons` omits TLS clients.
    let srvr = srvr.replace("Connections: 2", "Connections: 5");
    assert_eq!(Old::read(&srvr, Some(cons)).unwrap().clients, 4);
    let new = servers([following(5), following(5)]);
    let step = Finish::new().next(&new, || [("o1:2181".into(), Ok(known))].into());
    let why = refusal(step);
    assert!(
        why.contains("10.0.0.7:4711") && why.contains("o1:2181"),
        "{why}"
    );
}

#[test]
fn the_cutover_needs_current_new_servers_and_no_old_clients() {
    let new = servers([following(0x5_0000_0007), following(0x5_0000_0009)]);
    let mark = Step::Mark { over: None };
    let mut finish = Finish::new();
    refusal(finish.next(&new, || old(1, 0x5_0000_0009)));
    refusal(finish.next(&new, Vec::new));
    let why = refusal(finish.next(&new, || old(0, 0x5_0000_1009)));
    assert!(why.contains("n1:2181 lags"), "{why}");
    let no_write_yet = || old(0, 0x6_0000_0000);
    assert_eq!(finish.next(&new, no_write_yet), mark);
    let came_back = finish.next(&new, || old(1, 0x6_0000_0000));
    assert!(matches!(came_back, Step::Wait(_)), "{came_back:?}");
    assert_eq!(
        finish.next(&new, no_write_yet),
        mark,
        "the request was lost"
    );
    let half = servers([following(0x5_0000_0007), Stage::Beginning]);
    assert!(matches!(next(&mut finish, &half), Step::Wait(_)));
    let moved = || Stage::Moved { left_behind: 0 };
    let all = servers([moved(), moved()]);
    assert_eq!(next(&mut finish, &all), Step::Done);
}

#[test]
fn the_cutover_is_refused_if_a_new_server_is_not_ready() {
    let differs = Stage::Following {
        zxid: 5,
        servers: 2,
        differs: true,
        called_off: None,
    };
    for stage in [Stage::Away("refused".into()), Stage::Apart, differs] {
        let new = servers([following(5), stage]);
        let why = refusal(next(&mut Finish::new(), &new));
        assert!(why.contains("n2:2181"), "{why}");
    }
    let one_of_two = &servers([following(5), following(5)])[..1];
    refusal(next(&mut Finish::new(), one_of_two));
    refusal(next(&mut Finish::new(), &[]));
}

#[test]
fn a_cutover_that_every_new_server_missed_is_aborted() {
    let late = |mark| Stage::Late { mark, servers: 2 };
    let mut finish = Finish::new();
    let all = servers([late(2), late(2)]);
    assert_eq!(next(&mut finish, &all), Step::CallOff { mark: 2 });
    // The other one may have the data.
    refusal(next(&mut Finish::new(), &all[..1]));
    let one_lags = servers([late(0), late(2)]);
    assert!(matches!(next(&mut finish, &one_lags), Step::Wait(_)));
    let back = Stage::Following {
        zxid: 9,
        servers: 2,
        differs: false,
        called_off: Some(3),
    };
    let half = servers([back.clone(), late(2)]);
    assert!(matches!(next(&mut finish, &half), Step::Wait(_)));
    let all = servers([back.clone(), back]);
    let mark = Step::Mark { over: Some(3) };
    assert_eq!(finish.next(&all, || old(0, 9)), mark);
}
