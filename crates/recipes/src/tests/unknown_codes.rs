//! A request that fails with an unknown error code may still have been applied.

use super::*;
use core::assert_matches;

const UNKNOWN: ClientError = ClientError::UnknownCode(-999);
pub(super) const QUEUED: [&str; 2] = ["_c_me-lock-0000000001", "_c_me__lock__0000000002"];
const ITEM: &str = "entry-100-0000000000";
const CLAIM: &str = "/queue/taken/entry-100-0000000000";

fn deletion(path: &str) -> ClientRequest {
    let (path, version) = (path.to_owned(), None);
    ClientRequest::Delete { path, version }
}

/// Answers a contender's sync and listing, and expects it to delete its nodes.
fn finds_and_deletes(contender: &mut Contender) {
    answer(contender, Ok(Response::Done));
    answer(contender, children(&QUEUED));
    let deleted = Ok(Response::Multi(vec![Ok(PartResponse::Done); 2]));
    let both = QUEUED.map(|name| MultiOp::Delete {
        path: ["/lock/", name].concat(),
        version: None,
    });
    assert_eq!(
        answer(contender, deleted),
        ClientRequest::Multi(both.into())
    );
    assert!(contender.is_over());
}

/// A lease whose next request creates its node.
pub(super) fn first_in_the_queue() -> Lease {
    let pool = Pool::new("/pool", 1);
    let mut lease = Lease::new(&pool, "me", Vec::new(), Acl::open().to_vec());
    answer(&mut lease, created(SUFFIXES));
    answer(&mut lease, data(b"1"));
    answer(&mut lease, children(&QUEUED));
    answer(&mut lease, data(b""));
    answer(&mut lease, children(&[]));
    lease
}

/// A consumer whose next request claims an item.
fn taker() -> Consumer {
    let free = [ITEM.to_owned()].into();
    Consumer::with_free("/queue", "me", Acl::open().to_vec(), free)
}

fn new_member() -> Presence {
    let acl = Acl::open().to_vec();
    Presence::new("/group/me", Vec::new(), acl, STAT.ephemeral_owner)
}

#[test]
fn a_contender_deletes_nodes_that_may_have_been_created() {
    let mut contender = contender();
    answer(&mut contender, Err(UNKNOWN));
    finds_and_deletes(&mut contender);
    assert_eq!(contender.standing(), Standing::Failed(UNKNOWN));
}

#[test]
fn a_contender_deletes_nodes_that_may_have_outlasted_the_release() {
    let mut contender = contender();
    contender.release();
    answer(&mut contender, created(SUFFIXES));
    answer(&mut contender, Err(UNKNOWN));
    finds_and_deletes(&mut contender);
    assert_eq!(contender.standing(), Standing::Released);
}

#[test]
fn a_contender_keeps_its_place_through_timeouts_between_servers() {
    let mut contender = contender();
    for code in [-4, -7].repeat(10) {
        answer(&mut contender, Err(ClientError::UnknownCode(code)));
    }
    answer(&mut contender, Ok(Response::Done));
    answer(&mut contender, children(&QUEUED));
    answer(&mut contender, data(b""));
    assert_matches!(contender.standing(), Standing::Held { .. });
}

#[test]
fn a_lease_that_may_have_been_taken_is_returned() {
    let mut lease = first_in_the_queue();
    answer(&mut lease, Err(UNKNOWN));
    assert_eq!(answer(&mut lease, Err(UNKNOWN)), deletion("/pool/_c_me"));
    let again = answer(&mut lease, Ok(Response::Done));
    assert_eq!(again, deletion("/pool/_c_me"));
    let left = Ok(Response::Multi(vec![Ok(PartResponse::Done); 2]));
    answer(&mut lease, left);
    assert!(lease.is_over());
    assert_eq!(lease.tenure(), Tenure::Failed(UNKNOWN));
}

#[test]
fn a_consumer_deletes_only_its_own_claim() {
    for (claim, is_own) in [(&b"me"[..], true), (b"other", false)] {
        let mut returning = holder();
        returning.give_back();
        let failed = Delivery::Failed(UNKNOWN);
        for (mut consumer, end) in [(taker(), failed), (returning, Delivery::Returned)] {
            answer(&mut consumer, Err(UNKNOWN));
            answer(&mut consumer, Ok(Response::Done));
            answer(&mut consumer, data(claim));
            if is_own {
                assert_eq!(answer(&mut consumer, Ok(Response::Done)), deletion(CLAIM));
            }
            assert_eq!(consumer.poll_output(), None);
            assert_eq!(consumer.delivery(), end);
        }
    }
}

#[test]
fn an_applied_acknowledgement_succeeds_despite_the_error() {
    let mut consumer = holder();
    consumer.acknowledge();
    answer(&mut consumer, Err(UNKNOWN));
    answer(&mut consumer, Ok(Response::Done));
    answer(&mut consumer, Ok(Response::Exists(None)));
    assert_eq!(consumer.delivery(), Delivery::Acknowledged);
}

#[test]
fn a_member_deletes_a_node_that_may_have_been_created() {
    let mut member = new_member();
    answer(&mut member, Err(UNKNOWN));
    answer(&mut member, Ok(Response::Done));
    answer(&mut member, Ok(Response::Exists(Some(STAT))));
    let last = answer(&mut member, Ok(Response::Done));
    assert_eq!(last, deletion("/group/me"));
    assert!(member.is_over());
    assert_eq!(member.seat(), Seat::Failed(UNKNOWN));
}

#[test]
fn a_participant_retries_deleting_its_node() {
    let mut participant = Participant::new("/job", 2, "me", Vec::new(), Acl::open().to_vec());
    answer(&mut participant, children(&[]));
    answer(&mut participant, Err(UNKNOWN));
    answer(&mut participant, Err(UNKNOWN));
    let again = answer(&mut participant, Ok(Response::Done));
    assert_eq!(again, deletion("/job/_c_me_of_2"));
    assert!(participant.is_over());
}

#[test]
fn a_permanent_unknown_error_ends_every_recipe() {
    fn ends(mut machine: impl Recipe) -> bool {
        (0..20).any(|_| {
            answer(&mut machine, Err(UNKNOWN));
            machine.is_over()
        })
    }
    assert!(ends(contender()));
    assert!(ends(first_in_the_queue()));
    assert!(ends(taker()));
    assert!(ends(new_member()));
    let acl = Acl::open().to_vec();
    assert!(ends(Participant::new("/job", 2, "me", Vec::new(), acl)));
}

#[test]
fn a_refused_retry_neither_denies_nor_forgets_the_first_attempt() {
    let (lost, refused) = (ClientError::ConnectionLoss, crate::machine::NO_AUTH);
    let mut lease = first_in_the_queue();
    answer(&mut lease, Err(lost));
    answer(&mut lease, Err(refused));
    assert_eq!(
        answer(&mut lease, Ok(Response::Done)),
        deletion("/pool/_c_me")
    );

    for error in [refused, ClientError::SessionExpired] {
        let mut producer = Producer::new("/queue", 1, "me", Vec::new(), Vec::new());
        answer(&mut producer, Err(lost));
        answer(&mut producer, Err(error));
        assert_eq!(producer.outcome(), Some(&Err(lost)));

        let mut consumer = holder();
        consumer.acknowledge();
        answer(&mut consumer, Err(lost));
        let mut rounds = 0..10_000;
        while !consumer.is_over() {
            assert!(rounds.next().is_some(), "the consumer never ends");
            answer(&mut consumer, Err(error));
        }
        assert_eq!(consumer.delivery(), Delivery::Failed(lost));
    }
}

#[test]
fn a_transaction_that_always_gets_an_unknown_code_ends() {
    let mut transaction = Transaction::new("/marks", "me", Vec::new(), Vec::new());
    for _ in 0..5 {
        for result in [Err(UNKNOWN), Ok(Response::Done), Ok(Response::Exists(None))] {
            answer(&mut transaction, result);
        }
    }
    assert_eq!(transaction.verdict(), Some(&Verdict::Failed(UNKNOWN)));
}

#[test]
fn a_known_refusal_needs_no_check() {
    let refusal = ClientError::Server(ErrorCode::NoAuth);
    let mut transaction = Transaction::new("/marks", "me", Vec::new(), Vec::new());
    answer(&mut transaction, Err(refusal));
    assert_eq!(transaction.verdict(), Some(&Verdict::Failed(refusal)));
    let mut consumer = holder();
    consumer.give_back();
    answer(&mut consumer, Err(refusal));
    assert_eq!(consumer.delivery(), Delivery::Failed(refusal));
    let mut addition = Addition::new("/count", Form::Text, 1, "me", Vec::new());
    let refusal = ClientError::Server(ErrorCode::QuotaExceeded);
    answer(&mut addition, Err(refusal));
    assert_eq!(addition.sum(), Some(Sum::Failed(refusal)));
}
