//! What each recipe does from its start to its end, beside other clients.
//!
//! Each story is told many times: with lost requests and replies at every step, which must change
//! nothing, and with a user who leaves at every step.

mod coordination;
mod data;

use super::run::{Fault, LOST_REPLY, LOST_REQUEST, Plan, Run};
use super::server::{OWN, RIVAL};
use super::*;

type Story<R> = fn(Plan) -> Run<R>;

/// Makes two tests of each story.
macro_rules! stories {
    ($($story:ident),* $(,)?) => {
        $(mod $story {
            #[test]
            fn despite_lost_requests_and_replies() {
                crate::tests::stories::with_faults(super::$story);
            }

            #[test]
            fn or_ends_whenever_it_is_left() {
                crate::tests::stories::with_endings(super::$story);
            }
        })*
    };
}
use stories;

fn with_faults<R>(story: Story<R>) {
    let throttled = Fault::Before(ClientError::Server(ErrorCode::ThrottledOp));
    for at in 0..story(Plan::default()).served.len() {
        for faults in [
            vec![(at, throttled)],
            vec![(at, LOST_REPLY)],
            vec![(at, LOST_REQUEST), (at + 1, LOST_REPLY)],
            vec![(at, LOST_REPLY), (at + 2, LOST_REQUEST)],
        ] {
            let endings = 0..0;
            story(Plan { faults, endings });
        }
    }
}

fn with_endings<R>(story: Story<R>) {
    let (faults, endings) = (Vec::new(), 0..usize::MAX);
    let served = story(Plan { faults, endings }).served;
    // The search for a write's outcome has steps of its own.
    for at in (0..served.len()).filter(|at| served[*at]) {
        let (faults, endings) = (vec![(at, LOST_REPLY)], at + 1..at + 4);
        story(Plan { faults, endings });
    }
}

fn acl() -> Vec<Acl> {
    Acl::open().to_vec()
}

fn is_multi(request: &ClientRequest) -> bool {
    matches!(request, ClientRequest::Multi(_))
}
