use super::*;
use crate::fault::Fault;
use crate::network::Port;
use wal::{Directory, DiskOp, DiskTask, File, Lane};

const SOCKET: SocketId = SocketId::Peer(1);

/// The events of the next second, without the ends of batches. Accepts every connection as
/// `SOCKET`.
fn run(environment: &mut Environment) -> Vec<(usize, Event)> {
    let until = environment.now() + SECOND;
    let mut events = Vec::new();
    let mut rounds = 0..100_000;
    while let Some((machine, event)) = environment.next(until) {
        rounds.next().expect("the second never ends");
        if let Event::Accepted(incoming) = event {
            environment.accept(machine, incoming, SOCKET);
        } else if event != Event::BatchEnd {
            events.push((machine, event));
        }
    }
    events
}

/// Three servers, of which the first two are connected.
fn connected() -> Environment {
    let mut environment = Environment::new(1, 3);
    assert_eq!(run(&mut environment).len(), 3);
    environment.dial(0, SOCKET, 1, Port::Quorum);
    assert_eq!(run(&mut environment), [(0, Event::Connected(SOCKET))]);
    environment
}

fn write(environment: &mut Environment) {
    let file = File {
        directory: Directory::Log,
        name: "a".to_owned(),
    };
    let ops = [
        DiskOp::Write {
            file: file.clone(),
            offset: 0,
            bytes: vec![7],
        },
        DiskOp::Sync { file },
        DiskOp::SyncDirectory {
            directory: Directory::Log,
        },
    ];
    for op in ops {
        environment.submit_disk(
            0,
            DiskTask {
                lane: Lane::Log,
                id: None,
                op,
            },
        );
    }
}

#[test]
fn pauses_and_partitions_hold_bytes_back_until_they_end() {
    for fault in [Fault::Pause(1), Fault::Isolate(1), Fault::Partition(1, 0)] {
        let mut environment = connected();
        assert!(environment.inflict(fault));
        environment.send(0, SOCKET, vec![7]);
        assert_eq!(run(&mut environment), [], "{fault}");
        environment.inflict(Fault::Heal);
        assert_eq!(run(&mut environment), [(1, Event::Bytes(SOCKET, vec![7]))]);
    }
}

#[test]
fn a_peer_notices_a_crash_but_not_a_power_loss() {
    let mut environment = connected();
    environment.inflict(Fault::Crash(1));
    assert_eq!(
        run(&mut environment),
        [(1, Event::Stop), (0, Event::Closed(SOCKET))]
    );
    let mut environment = connected();
    environment.inflict(Fault::PowerLoss(1));
    assert_eq!(run(&mut environment), [(1, Event::Stop)]);
    environment.inflict(Fault::Restart(1));
    assert_eq!(run(&mut environment), [(1, Event::Start)]);
}

#[test]
fn only_the_last_deadline_counts_and_it_waits_for_a_pause() {
    let mut environment = connected();
    let now = environment.instant(0);
    environment.set_timer(0, Some(now + std::time::Duration::from_millis(500)));
    environment.set_timer(0, Some(now + std::time::Duration::from_millis(1_500)));
    assert_eq!(run(&mut environment), []);
    environment.inflict(Fault::Pause(0));
    assert_eq!(run(&mut environment), []);
    environment.inflict(Fault::Restart(0));
    assert_eq!(run(&mut environment), [(0, Event::Timeout)]);
}

#[test]
fn a_stalled_disk_completes_nothing_and_a_failed_one_stops_the_process() {
    let mut environment = connected();
    environment.inflict(Fault::StallDisk(0));
    write(&mut environment);
    run(&mut environment);
    assert_eq!(environment.disk(0).durable_files().count(), 0);
    environment.inflict(Fault::Heal);
    run(&mut environment);
    assert_eq!(environment.disk(0).durable_files().count(), 1);
    environment.inflict(Fault::DiskError(0));
    write(&mut environment);
    assert_eq!(run(&mut environment)[0], (0, Event::Stop));
}

#[test]
fn a_majority_keeps_its_disks() {
    let mut environment = connected();
    assert!(environment.inflict(Fault::WipeDisk(0)));
    assert!(!environment.inflict(Fault::WipeDisk(1)));
    environment.repaired(0);
    assert!(environment.inflict(Fault::WipeDisk(1)));
    assert!(!Environment::new(1, 2).inflict(Fault::WipeDisk(0)));
}

#[test]
#[should_panic(expected = "there are 3 machines")]
fn a_fault_of_an_unknown_machine_is_rejected() {
    connected().inflict(Fault::Partition(0, 3));
}
