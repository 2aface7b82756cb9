//! Another client, or the user, acts between two steps of a recipe.

use super::run::{LOST_REQUEST, Plan, Run};
use super::server::{OWN, RIVAL};
use super::*;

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
        assert_eq!(run.server.ephemerals(OWN), ["/job/_c_me"]);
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
    let mut producer = Producer::new("/", 0, Vec::new(), Vec::new());
    let missing = ClientError::Server(ErrorCode::NoNode);
    for _ in ["the item", "/entries", "/"] {
        answer(&mut producer, Err(missing));
    }
    assert_eq!(producer.outcome(), Some(&Err(missing)));
}
