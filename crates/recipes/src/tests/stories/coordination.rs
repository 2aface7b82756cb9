//! Locks, semaphores, barriers and group members.

use super::*;
use core::assert_matches;

stories!(
    a_lock_is_taken_in_turn,
    a_lock_is_lost_with_its_node,
    a_waiter_whose_node_is_deleted_queues_again,
    a_lock_waits_for_a_holder_that_it_may_not_read,
    a_lease_waits_for_its_turn_and_for_room,
    a_lease_is_lost_with_its_node,
    a_lease_is_not_taken_without_the_lock,
    a_barrier_holds_until_it_is_removed,
    the_last_participant_lets_all_in,
    a_participant_waits_for_the_previous_round_and_for_the_others,
    a_participant_clears_an_abandoned_round,
    a_member_is_updated_and_recreated,
    a_member_waits_for_an_earlier_session,
);

const FIRST: &str = "/lock/a__lock__0000000000";

fn a_lock_is_taken_in_turn(plan: Plan) -> Run<Contender> {
    let mut run = Run::new(contender(), plan);
    let second = "/lock/_c_b-lock-0000000001";
    run.server.put_as(RIVAL, FIRST, b"");
    run.server.put_as(RIVAL, second, b"");
    for predecessor in [second, FIRST] {
        let lock = run.settle();
        assert_eq!((lock.standing(), lock.node()), (Standing::Waiting, None));
        assert!(lock.is_blocked());
        assert_eq!(run.server.watched(), [predecessor]);
        run.server.remove(predecessor);
    }
    let node = "/lock/_c_me-lock-0000000002";
    assert_eq!(run.settle().node(), Some(node));
    assert_eq!(run.server.ephemerals(OWN).len(), 2);
    let fence = run.server.stat(node).unwrap().czxid;
    for (data, is_revoked) in [(&b"other"[..], false), (REVOKE, true)] {
        run.server.put(node, data);
        let lock = run.settle();
        assert_eq!(lock.standing(), Standing::Held { fence, is_revoked });
        assert!(!lock.is_blocked());
    }
    run.driver.update(Contender::release);
    assert_eq!(run.end().standing(), Standing::Released);
    run
}

fn a_lock_is_lost_with_its_node(plan: Plan) -> Run<Contender> {
    let mut run = Run::new(contender(), plan);
    let node = run.settle().node().unwrap().to_owned();
    run.server.remove(&node);
    assert_eq!(run.end().standing(), Standing::Lost);
    run
}

fn a_waiter_whose_node_is_deleted_queues_again(plan: Plan) -> Run<Contender> {
    let mut run = Run::new(contender(), plan);
    run.server.put_as(RIVAL, FIRST, b"");
    run.settle();
    run.server.remove("/lock/_c_me-lock-0000000001");
    run.server.remove(FIRST);
    assert_eq!(run.settle().node(), Some("/lock/_c_me-lock-0000000003"));
    assert_eq!(run.server.ephemerals(OWN).len(), 2);
    run
}

fn a_lock_waits_for_a_holder_that_it_may_not_read(plan: Plan) -> Run<Contender> {
    let mut run = Run::new(contender(), plan);
    run.server.put_as(RIVAL, FIRST, b"");
    run.server.unreadable = &[FIRST];
    assert!(run.settle().is_blocked());
    assert_eq!(run.server.watched(), ["/lock"]);
    run.server.remove(FIRST);
    assert_matches!(run.settle().standing(), Standing::Held { .. });
    run
}

fn lease(pool: &Pool, plan: Plan) -> Run<Lease> {
    Run::new(Lease::new(pool, "me", b"data".to_vec(), acl()), plan)
}

fn a_lease_waits_for_its_turn_and_for_room(plan: Plan) -> Run<Lease> {
    let mut run = lease(&Pool::new("/pool", 2), plan);
    let ahead = "/pool-__lock__/a__lock__0000000000";
    for path in [ahead, "/pool/a", "/pool/b", "/pool/c"] {
        run.server.put_as(RIVAL, path, b"");
    }
    for obstacle in [ahead, "/pool/a", "/pool/b"] {
        let lease = run.settle();
        assert_eq!(
            (lease.tenure(), lease.is_blocked()),
            (Tenure::Waiting, true)
        );
        run.server.remove(obstacle);
    }
    let lease = run.settle();
    assert_eq!((lease.tenure(), lease.is_blocked()), (Tenure::Held, false));
    assert_eq!(run.server.ephemerals(OWN), ["/pool/_c_me"]);
    assert_eq!(run.server.watched(), ["/pool/_c_me"]);
    assert_eq!(run.server.data("/pool/_c_me").unwrap(), b"data");
    run.driver.update(Lease::give_back);
    assert_eq!(run.end().tenure(), Tenure::Returned);
    run
}

fn a_lease_is_lost_with_its_node(plan: Plan) -> Run<Lease> {
    let pool = Pool::of_curator("/pool", 1);
    assert_eq!(pool.directory(), "/pool/leases");
    let mut run = lease(&pool, plan);
    // The server deletes Curator's empty container just before the lease is taken.
    run.run_until(|it| matches!(it, ClientRequest::Create(it) if it.path.ends_with("_c_me")));
    run.server.remove("/pool/leases");
    assert_eq!(run.settle().tenure(), Tenure::Held);
    assert_eq!(run.server.children("/pool"), ["leases", "locks"]);
    run.server.remove("/pool/leases/_c_me");
    assert_eq!(run.end().tenure(), Tenure::Lost);
    run
}

fn a_lease_is_not_taken_without_the_lock(plan: Plan) -> Run<Lease> {
    let mut run = lease(&Pool::new("/", 1), plan);
    run.server.put_as(RIVAL, "/a", b"");
    assert_eq!(run.settle().tenure(), Tenure::Waiting);
    run.server.remove("/-__lock__/_c_me-lock-0000000000");
    // The lock reads its node again, and the lease does not depend on that request.
    let endings = core::mem::take(&mut run.plan.endings);
    run.settle();
    run.plan.endings = endings;
    run.server.remove("/a");
    assert_eq!(run.end().tenure(), Tenure::Lost);
    run
}

fn a_barrier_holds_until_it_is_removed(plan: Plan) -> Run<Gate> {
    let mut run = Run::new(Gate::new("/barrier"), plan);
    for data in [b"a", b"b"] {
        run.server.put("/barrier", data);
        assert_eq!(run.settle().outcome(), None);
    }
    run.server.remove("/barrier");
    assert_eq!(run.end().outcome(), Some(Ok(())));
    run
}

fn participant(size: usize, plan: Plan) -> Run<Participant> {
    let participant = Participant::new("/job", size, "me", Vec::new(), acl());
    Run::new(participant, plan)
}

fn the_last_participant_lets_all_in(plan: Plan) -> Run<Participant> {
    let mut run = participant(2, plan);
    run.server.put("/job", b"orders");
    run.server.put_as(RIVAL, "/job/a", b"");
    assert_eq!(run.settle().attendance(), Attendance::Inside);
    assert_eq!(run.server.children("/job"), ["_c_me_of_2", "a", "ready"]);
    assert_eq!(run.server.data("/job").unwrap(), b"orders");
    run.driver.update(Participant::leave);
    assert_eq!(run.settle().attendance(), Attendance::Leaving);
    assert_eq!(run.server.children("/job"), ["a", "ready"]);
    run.server.remove("/job/a");
    assert_eq!(run.end().attendance(), Attendance::Left);
    assert_eq!(run.server.children("/job"), [""; 0]);
    run
}

fn a_participant_waits_for_the_previous_round_and_for_the_others(plan: Plan) -> Run<Participant> {
    let mut run = participant(3, plan);
    run.server.put("/job/ready", b"");
    run.server.put_as(RIVAL, "/job/old", b"");
    assert_eq!(run.settle().attendance(), Attendance::Waiting);
    assert_eq!(run.server.children("/job"), ["old", "ready"]);
    run.server.remove("/job/old");
    run.server.remove("/job/ready");
    run.server.put_as(RIVAL, "/job/a", b"");
    assert_eq!(run.settle().attendance(), Attendance::Waiting);
    assert_eq!(run.server.watched(), ["/job/ready"]);
    // kazoo deletes `ready` as soon as one participant leaves.
    run.server.put("/job/ready", b"");
    run.server.remove("/job/ready");
    assert_eq!(run.settle().attendance(), Attendance::Inside);
    run.driver.update(Participant::leave);
    assert_eq!(run.settle().attendance(), Attendance::Leaving);
    run.server.put_as(RIVAL, "/job/next", b"");
    run.server.remove("/job/a");
    assert_eq!(run.end().attendance(), Attendance::Left);
    run
}

fn a_participant_clears_an_abandoned_round(plan: Plan) -> Run<Participant> {
    let mut run = participant(2, plan);
    run.run_until(is_multi);
    run.server.put("/job", b"");
    run.server.put("/job/ready", b"");
    assert_eq!(run.settle().attendance(), Attendance::Waiting);
    assert_eq!(run.server.children("/job"), ["_c_me_of_2"]);
    run.driver.update(Participant::leave);
    assert_eq!(run.end().attendance(), Attendance::Left);
    run
}

const MEMBER: &str = "/a/group/me";

fn presence(plan: Plan) -> Run<Presence> {
    Run::new(Presence::new(MEMBER, b"old".to_vec(), acl(), OWN), plan)
}

fn a_member_is_updated_and_recreated(plan: Plan) -> Run<Presence> {
    let mut run = presence(plan);
    assert_eq!(run.settle().seat(), Seat::Present);
    run.driver.update(|it| it.set_data(b"new".to_vec()));
    assert!(!run.driver.recipe().is_up_to_date());
    let member = run.settle();
    assert!(member.is_up_to_date());
    assert_eq!(member.accepted().unwrap(), b"new");
    assert_eq!(run.server.stat(MEMBER).unwrap().version, 1);
    assert_eq!(run.server.watched(), [MEMBER]);
    run.server.remove(MEMBER);
    assert_eq!(run.settle().seat(), Seat::Present);
    assert_eq!(run.server.data(MEMBER).unwrap(), b"new");
    assert_eq!(run.server.stat(MEMBER).unwrap().version, 0);
    run.driver.update(Presence::leave);
    assert_eq!(run.end().seat(), Seat::Left);
    run
}

fn a_member_waits_for_an_earlier_session(plan: Plan) -> Run<Presence> {
    let mut run = presence(plan);
    run.server.put_as(RIVAL, MEMBER, b"theirs");
    assert_eq!(run.settle().seat(), Seat::Occupied);
    let mut leaving = run.clone();
    leaving.driver.update(Presence::leave);
    assert_eq!(leaving.end().seat(), Seat::Left);
    assert_eq!(leaving.server.data(MEMBER).unwrap(), b"theirs");
    run.server.end_session(RIVAL);
    assert_eq!(run.settle().seat(), Seat::Present);
    assert_eq!(run.server.data(MEMBER).unwrap(), b"old");
    run
}
