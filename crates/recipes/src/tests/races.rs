//! Another client, or the user, acts between two steps of a recipe.

use super::run::{LOST_REQUEST, Plan, Run};
use super::server::{OWN, RIVAL};
use super::*;
use core::assert_matches;

fn participant(size: usize) -> Run<Participant> {
    let participant = Participant::new("/job", size, "me", Vec::new(), Acl::open().to_vec());
    Run::new(participant, Plan::default())
}

#[test]
fn a_participant_does_not_enter_because_its_watch_ends() {
    let mut run = participant(2);
    run.settle();
    run.expire();
    let failed = Attendance::Failed(ClientError::SessionExpired);
    assert_eq!(run.end().attendance(), failed);
}

#[test]
fn a_participant_drops_its_watch_if_the_previous_round_has_just_ended() {
    for gone in ["/job/ready", "/job/old"] {
        let mut run = participant(3);
        run.server.put("/job/ready", b"");
        run.server.put_as(RIVAL, "/job/old", b"");
        run.run_until(|it| matches!(it, ClientRequest::GetChildren { watch: Some(_), .. }));
        run.server.remove(gone);
        run.run_until(|it| matches!(it, ClientRequest::Multi(_)));
        assert_eq!(run.server.watched(), [""; 0]);
        run.settle();
        assert_eq!(run.server.ephemerals(OWN), ["/job/_c_me_of_3"]);
    }
}

#[test]
fn an_addition_that_is_given_up_is_not_tried_again() {
    let addition = Addition::new("/count", Form::Text, 1, "me", Acl::open().to_vec());
    let mut run = Run::new(addition, Plan::default());
    run.server.put("/count", b"1");
    run.run_until(|it| matches!(it, ClientRequest::Multi(_)));
    run.plan.faults.push((run.served.len(), LOST_REQUEST));
    run.driver.update(Addition::give_up);
    assert_eq!(run.end().sum(), Some(Sum::Failed(ClientError::Closed)));
    assert_eq!(run.server.data("/count").unwrap(), b"1");
}

#[test]
fn a_chroot_whose_parent_is_missing_ends_the_recipe() {
    let mut producer = Producer::new("/", 0, "me", Vec::new(), Vec::new());
    let missing = ClientError::Server(ErrorCode::NoNode);
    for _ in ["the item", "/entries", "/"] {
        answer(&mut producer, Err(missing));
    }
    assert_eq!(producer.outcome(), Some(&Err(missing)));
}

#[test]
fn a_consumer_lists_again_if_the_queue_changes_between_its_two_listings() {
    let consumer = Consumer::new("/queue", "me", Acl::open().to_vec());
    let mut run = Run::new(consumer, Plan::default());
    run.run_until(|it| {
        matches!(it, ClientRequest::GetChildren { path, watch: Some(_) } if path == "/queue/taken")
    });
    run.server.put("/queue/entries/a", b"");
    run.server.remove("/queue/entries/a");
    run.settle();
    assert_eq!(run.server.watched(), ["/queue/entries", "/queue/taken"]);
}

#[test]
fn a_recipe_that_is_left_creates_no_directory() {
    let mut lock = Run::new(contender(), Plan::default());
    lock.driver.update(Contender::release);
    lock.end();
    assert_eq!(lock.server.children("/"), [""; 0]);
    let mut barrier = participant(2);
    barrier.driver.update(Participant::leave);
    barrier.end();
    assert_eq!(barrier.server.children("/"), [""; 0]);
}

#[test]
fn new_data_for_an_occupied_node_adds_no_watch() {
    let member = Presence::new("/me", Vec::new(), Acl::open().to_vec(), OWN);
    let mut run = Run::new(member, Plan::default());
    run.server.put_as(RIVAL, "/me", b"");
    run.settle();
    run.driver.update(|it| it.set_data(b"new".to_vec()));
    run.settle();
    assert_eq!(run.server.watched(), ["/me"]);
}

#[test]
fn a_lost_write_is_repeated_only_on_an_own_node_that_stays() {
    for (owner, leaves) in [(OWN, false), (OWN, true), (RIVAL, false)] {
        let mut member = member();
        member.set_data(b"new".to_vec());
        answer(&mut member, Ok(Response::Exists(Some(STAT))));
        answer(&mut member, Err(ClientError::ConnectionLoss));
        if leaves {
            member.leave();
        }
        answer(&mut member, Ok(Response::Done));
        let (data, mut stat) = (Some(b"old".to_vec()), STAT);
        stat.ephemeral_owner = owner;
        answer(&mut member, Ok(Response::Data { data, stat }));
        let writes = matches!(next_request(&mut member).1, ClientRequest::SetData { .. });
        assert_eq!(writes, owner == OWN && !leaves);
    }
}

#[test]
fn a_lease_does_not_delete_a_node_that_cannot_exist() {
    let expired = Err(ClientError::SessionExpired);
    for results in [
        vec![Err(ClientError::Server(ErrorCode::NoAuth))],
        vec![Err(ClientError::ConnectionLoss), expired.clone()],
        vec![node_created(), expired],
    ] {
        let mut lease = unknown_codes::first_in_the_queue();
        for result in results {
            answer(&mut lease, result);
        }
        let (_, request) = next_request(&mut lease);
        let leaves_the_queue = matches!(request, ClientRequest::Multi(_));
        assert!(leaves_the_queue, "{request:?}");
    }
}

#[test]
fn a_returned_lease_does_not_count_again_if_its_directory_is_gone() {
    let mut lease = unknown_codes::first_in_the_queue();
    lease.give_back();
    answer(&mut lease, Err(ClientError::Server(ErrorCode::NoNode)));
    answer(&mut lease, Ok(Response::Multi(Vec::new())));
    assert!(lease.is_over());
}

#[test]
fn a_producer_that_is_given_up_ends_with_an_unknown_outcome() {
    let mut producer = Producer::new("/queue", 0, "me", Vec::new(), Vec::new());
    producer.give_up();
    assert_eq!(producer.outcome(), Some(&Err(ClientError::ConnectionLoss)));
}

#[test]
fn a_contender_that_is_released_while_it_makes_its_directory_ends_at_once() {
    let mut run = Run::new(contender(), Plan::default());
    run.run_until(|it| matches!(it, ClientRequest::Create(_)));
    run.driver.update(Contender::release);
    assert!(run.driver.is_over());
}

#[test]
fn an_unreadable_holder_may_leave_before_the_directory_is_watched() {
    const HOLDER: &str = "/lock/a__lock__0000000000";
    let mut run = Run::new(contender(), Plan::default());
    run.server.put_as(RIVAL, HOLDER, b"");
    run.server.unreadable = &[HOLDER];
    run.run_until(|it| matches!(it, ClientRequest::GetChildren { watch: Some(_), .. }));
    run.server.remove(HOLDER);
    assert_matches!(run.settle().standing(), Standing::Held { .. });
}
