//! Duties towards the log that the random faults do not exercise.

use crate::client::Client;
use crate::shell::{SIZES, host};
use crate::start;
use session::{Instant, SessionId};
use std::ops::Range;
use store::{Reply, Request, Server, VOTERS};
use wal::{Directory, Disk, DiskOp};

#[test]
fn a_snapshot_arrives_under_steady_writes() -> turmoil::Result {
    let (mut sim, machines) = start(0, Server::on_request);
    create(&mut sim, 0..10)?;
    sim.crash(host(VOTERS[0]));
    create(&mut sim, 10..600)?;
    let missed = machines[1].borrow().summary.0;
    sim.bounce(host(VOTERS[0]));
    create(&mut sim, 600..1_400)?;
    assert!(machines[0].borrow().summary.0 > missed);
    Ok(())
}

#[test]
#[should_panic(expected = "files that were lost are back")]
fn a_volume_that_is_mounted_late_is_noticed_without_a_leader() {
    let (mut sim, machines) = start(0, Server::on_request);
    create(&mut sim, 0..10).unwrap();
    let mut mounted = machines[0].borrow().disk.clone();
    let mut unmounted = mounted.clone();
    for (file, _) in unmounted.list().unwrap() {
        if file.directory == Directory::Log {
            unmounted.run(&DiskOp::Remove { file }).unwrap();
        }
    }
    let mut server =
        Server::start_with(VOTERS[0], &mut unmounted, 0, Instant::ZERO, SIZES).unwrap();
    for _ in 0..10 {
        let now = server.next_deadline().unwrap();
        server.on_timeout(now);
        while let Some(task) = server.poll_task() {
            let bytes = task.run(&mut mounted).unwrap();
            if let Some(id) = task.id {
                server.on_task_done(now, id, bytes);
            }
        }
    }
}

/// Runs until a new client has created these znodes, one at a time.
fn create(sim: &mut turmoil::Sim, names: Range<u32>) -> turmoil::Result {
    sim.client(format!("client-{}", names.start), async move {
        let mut client = Client::bind(1).await?;
        let session = loop {
            match client.call(SessionId::NONE, Request::OpenSession).await {
                Some(Reply::Session(session)) => break session,
                _ => assert!(turmoil::elapsed().as_secs() < 60, "nobody leads"),
            }
        };
        for name in names {
            let request = Request::Create {
                path: format!("/{name}"),
                data: vec![0; 400],
                ephemeral: false,
            };
            client.call(session, request).await;
        }
        Ok(())
    });
    sim.run()
}
