//! The tree keeps its pending changes within an epoch, and no longer.

use crate::support::*;
use zk_types::{Epoch, ErrorCode, Op, Txn, Zxid};
use znode_tree::Refusal;

fn begin_epoch(server: &mut Server, epoch: u32) {
    server.next = Zxid::new(Epoch(epoch), 1).0;
}

#[test]
fn only_one_of_two_prepared_writes_gets_a_version() {
    let (mut server, me) = (Server::new(), Sender::new(ME, &[]));
    server.make("/a");
    server.prepare(&me, &set("/a", "first", 0)).unwrap();
    let second = server.prepare(&me, &set("/a", "second", 0));
    assert_eq!(second, Err(Refusal::Error(ErrorCode::BadVersion)));
}

#[test]
fn a_later_epoch_does_not_build_on_writes_that_never_committed() {
    let (mut server, me) = (Server::new(), Sender::new(ME, &[]));
    begin_epoch(&mut server, 1);
    server.prepare(&me, &create("/a", PERSISTENT)).unwrap();
    server.prepare(&me, &create("/e", EPHEMERAL)).unwrap();
    assert!(server.tree.collect_ephemerals(ME, usize::MAX));
    server.queue.clear();

    begin_epoch(&mut server, 3);
    server.prepare(&me, &Op::CloseSession).unwrap();
    assert_eq!(server.queue[0].1, Txn::CloseSession { paths: vec![] });
    let other = Sender::new(OTHER, &[]);
    server.rejects_as(&other, &create("/a/b", PERSISTENT), ErrorCode::NoNode);
}

#[test]
#[should_panic(expected = "must apply its whole log before it prepares")]
fn a_leader_that_prepares_before_it_has_applied_its_log_is_stopped() {
    let (mut old, mut new, me) = (Server::new(), Server::new(), Sender::new(ME, &[]));
    old.make("/a");
    new.make("/a");
    old.prepare(&me, &set("/a", "old", 0)).unwrap();
    new.queue = old.queue;
    begin_epoch(&mut new, 1);
    new.prepare(&me, &set("/a", "new", 0)).unwrap();
    new.apply();
}

#[test]
fn a_plain_count_keeps_its_pending_changes_beyond_a_multiple_of_2_to_the_32() {
    let (mut server, me) = (Server::new(), Sender::new(ME, &[]));
    server.next = u32::MAX.into();
    let opening = Op::CreateSession { timeout_ms: 1 };
    for op in [
        create("/a", PERSISTENT),
        opening,
        create("/a/b", PERSISTENT),
    ] {
        server.prepare(&me, &op).unwrap();
    }
    server.apply_all();
    assert_eq!(server.names("/a"), ["b"]);
}
