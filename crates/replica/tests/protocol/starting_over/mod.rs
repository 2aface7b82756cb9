//! A server that replaces its tree, or gives up its log, keeps nothing of what it had: clients and
//! peers cannot tell it from a server that was started from the result.

mod comparison;
mod states;

use crate::operators::restore;
use crate::support::*;
use apache_files::SnapshotWriter;
use apache_peer::{Kind, Packet};
use comparison::{assert_forgotten, take_snapshot, visit};
use ops_core::finish::CUTOVER_ZNODE;
use replica::{Notice, Replica};
use states::*;
use zk_types::{WallTime, Zxid};

/// One test for each way to start over. Each function leaves the subject in the new state.
macro_rules! ways_to_start_over {
    ($($name:ident: $story:expr;)*) => {$(
        #[test]
        fn $name() {
            assert_forgotten(&$story);
        }
    )*};
}

ways_to_start_over! {
    after_a_snapshot_from_the_leader: snapshot_from_the_leader();
    after_a_second_snapshot_from_apache: migration(&[1, 2, SUBJECT]);
    after_a_missed_cutover: migration(&[1, 2]);
    after_a_restore: restored_backup();
    after_a_tree_has_diverged: diverged_tree();
    after_a_log_has_diverged: diverged_log(|story| story.enter(NEW));
    after_a_log_with_the_only_reconfiguration_has_diverged:
        diverged_log(|story| _ = story.enter_without_observer(NEW));
    after_files_were_not_whole: files_not_whole();
}

fn visit_subject(story: &mut Story) -> Caller {
    let caller = Caller::resume(&mut story.ensemble, SUBJECT, &story.visitor);
    let caller = caller.expect("the session is open");
    visit(&mut story.ensemble, caller);
    caller
}

fn assert_set_aside(mut story: Story) -> Story {
    story.ensemble.advance(TICK * 10);
    let notices = story.ensemble.notices(SUBJECT);
    let is_set_aside = |it: &Notice| matches!(it, Notice::FilesSetAside { .. });
    assert!(notices.iter().any(is_set_aside), "{notices:?}");
    story
}

fn snapshot_from_the_leader() -> Story {
    let mut story = Story::begin();
    story.enter(OLD);
    visit_subject(&mut story);
    story.ensemble.set_partitioned(Some(SUBJECT));
    story.enter(NEW);
    let ensemble = &mut story.ensemble;
    take_snapshot(ensemble, ensemble.leader());
    ensemble.set_partitioned(None);
    ensemble.wait_until_all_serve();
    assert_ne!(ensemble.copy_of_disk(SUBJECT).newest_snapshot(), Zxid::ZERO);
    story
}

fn restored_backup() -> Story {
    let mut story = Story::begin();
    story.enter(NEW);
    let backup = story.ensemble.replica(SUBJECT).tree().clone();
    story.enter(OLD);
    let visitor = visit_subject(&mut story);
    // A restore cannot change the kind of a znode that has children.
    for state in [OLD, NEW] {
        let child = text(format!("/container-{state}/child"));
        visitor.call_ok(&mut story.ensemble, DELETE, &[child, int(-1)]);
    }
    restore(&mut story.ensemble, SUBJECT, &backup).expect("it is restored");
    // A restore is a write, so connections and their watches outlive it.
    story.ensemble.disconnect(SUBJECT, visitor.conn);
    story
}

fn diverged_tree() -> Story {
    let mut story = Story::begin();
    story.enter(OLD);
    story.ensemble.advance(TICK * 12);
    visit_subject(&mut story);
    story.enter(NEW);
    let subject = story.ensemble.replica(SUBJECT);
    subject.hooks().misapply_next_write(WallTime(1));
    connect(&mut story.ensemble, 1);
    assert_set_aside(story)
}

/// The other servers return to earlier copies of their disks, while the subject runs.
fn diverged_log(enter_new_state: fn(&mut Story)) -> Story {
    let mut story = Story::begin();
    enter_new_state(&mut story);
    let copies = [1, 2].map(|server| (server, story.ensemble.copy_of_disk(server)));
    story.enter(OLD);
    let ensemble = &mut story.ensemble;
    // A shell stores the members outside the data directories, and starts with them. They apply
    // until the leader's log names others.
    let stored = ensemble.replica(SUBJECT).members().clone();
    ensemble.set_members(SUBJECT, stored);
    ensemble.stop_server(SUBJECT);
    ensemble.start_server(SUBJECT);
    ensemble.wait_until_all_serve();
    visit_subject(&mut story);
    let ensemble = &mut story.ensemble;
    ensemble.set_partitioned(Some(SUBJECT));
    (1..3).for_each(|server| ensemble.stop_server(server));
    for (server, copy) in copies {
        *ensemble.disk(server) = copy;
        ensemble.start_server(server);
    }
    ensemble.advance(TICK * 4);
    ensemble.set_partitioned(None);
    assert_set_aside(story)
}

fn files_not_whole() -> Story {
    let mut story = Story::begin();
    story.enter(OLD);
    take_snapshot(&mut story.ensemble, SUBJECT);
    story.ensemble.stop_server(SUBJECT);
    let files = &mut story.ensemble.disk(SUBJECT).files;
    files.retain(|file, _| file.name != "manifest");
    story.enter(NEW);
    story.ensemble.start_server(SUBJECT);
    story.ensemble.advance(TICK * 10);
    let mut files = story.ensemble.copy_of_disk(SUBJECT).files.into_keys();
    assert!(files.any(|file| file.name.starts_with("replaced-")));
    story
}

fn encode(packets: &[Packet<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    packets.iter().for_each(|packet| packet.write(&mut bytes));
    bytes
}

/// What an Apache leader with the state of `source` sends to a new observer.
pub(crate) fn apache_synchronisation(source: &Replica) -> Vec<u8> {
    let mut acls = Vec::new();
    (source.tree()).each_stored(&mut |node| acls.push((long_of(acls.len()), node.acl.to_vec())));
    let sessions: Vec<_> = source.sessions().iter().collect();
    let lists = acls.iter().map(|(number, acl)| (*number, &acl[..]));
    let mut snapshot = SnapshotWriter::new(sessions.into_iter(), lists);
    let mut numbers = acls.iter().map(|(number, _)| *number);
    source.tree().each_stored(&mut |node| {
        let number = numbers.next().expect("each znode has an ACL");
        snapshot.node(node.path, node.data, number, &node.stat);
    });
    let (epoch, version) = (Zxid::marker(source.applied().epoch()), int(0x1_0000));
    let before = encode(&[
        Packet::new(Kind::LeaderInfo, epoch, Some(&version)),
        Packet::new(Kind::Snap, source.applied(), None),
    ]);
    let after = encode(&[
        Packet::new(Kind::NewLeader, epoch, Some(b"")),
        Packet::new(Kind::UpToDate, epoch, None),
    ]);
    [before, snapshot.finish_for_learner(), after].concat()
}

fn long_of(index: usize) -> i64 {
    i64::try_from(index + 1).expect("few znodes")
}

/// All servers get the old state from Apache. Then `reached` get the new one, and the cutover.
fn migration(reached: &[usize]) -> Story {
    let mut story = Story::begin();
    let [old, new] = [OLD, NEW].map(|state| {
        story.enter(state);
        apache_synchronisation(story.ensemble.replica(1))
    });
    let cutover = Zxid(story.ensemble.applied().0 + 1);
    let ensemble = &mut story.ensemble;
    (0..3).for_each(|server| ensemble.stop_server(server));
    ensemble.set_old_leader_listens(true);
    for server in 0..3 {
        *ensemble.disk(server) = MemoryDisk::default();
        ensemble.set_migrate_from(server);
        ensemble.start_server(server);
        ensemble.advance(TICK / 5);
        ensemble.send_from_old_leader(server, &old);
    }
    // The session is Apache's now.
    story.visitor.password = session::password(story.visitor.session).to_vec();
    let Client {
        session, password, ..
    } = &story.visitor;
    let (conn, _) = ensemble.handshake(SUBJECT, &connect_request(*session, password));
    let valid = [long(session.0), vec![1]].concat();
    let valid = Packet::new(Kind::Revalidate, Zxid(u64::MAX), Some(&valid));
    ensemble.send_from_old_leader(SUBJECT, &encode(&[valid]));
    assert!(Client::from_response(conn, &ensemble.sent(SUBJECT, conn)).is_some());
    let server = SUBJECT;
    visit(ensemble, Caller { server, conn });

    (0..3).for_each(|server| ensemble.close_link_to_old_leader(server));
    ensemble.advance(TICK);
    let txn = crate::migration::created(cutover.0, 0, CUTOVER_ZNODE);
    let cutover = encode(&[Packet::new(Kind::Inform, cutover, Some(&txn))]);
    for server in reached {
        ensemble.send_from_old_leader(*server, &[&new[..], &cutover].concat());
        // The others have a leader before the subject is ready.
        ensemble.advance(TICK);
    }
    ensemble.set_old_leader_listens(false);
    (0..3).for_each(|server| ensemble.close_link_to_old_leader(server));
    ensemble.wait_until_all_serve();
    story
}
