//! Commands that are hard or impossible to decode.

use crate::cluster::{Cluster, run};
use serde::{Deserialize, Serialize};
use std::assert_matches;
use zab_tokio::{Change, Error, RequestError, StateMachine};

#[derive(Default, Serialize, Deserialize)]
struct Sink;

#[derive(Clone, Serialize, Deserialize)]
enum Command {
    End,
    Link {
        next: Box<Command>,
    },
    #[serde(skip_deserializing)]
    Unreadable,
}

impl StateMachine for Sink {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, _: Command) {}
}

#[test]
fn a_refusal_gives_the_reason_of_serde() {
    run(async {
        let cluster = Cluster::new(1);
        let node = cluster.builder(0).start::<Sink>().await.unwrap();
        let error = node.submit(Command::Unreadable).await.unwrap_err();
        assert_matches!(error, Error::Encoding { .. });
        assert!(
            error.to_string().contains("unknown variant `Unreadable`"),
            "{error}"
        );
        node.submit(Command::End).await.unwrap();
    });
}

#[test]
fn a_subscriber_with_a_small_stack_gets_the_deepest_command() {
    let test = async {
        let cluster = Cluster::new(1);
        let node = cluster.builder(0).start::<Sink>().await.unwrap();
        let mut changes = node.changes();
        let nested =
            |levels| (0..levels).fold(Command::End, |next, _| Command::Link { next: next.into() });
        let refusal = node.submit(nested(2_049)).await;
        assert_matches!(refusal, Err(Error::Request(RequestError::TooDeep)));
        node.submit(nested(2_048)).await.unwrap();
        let Ok(Change::Applied { mut command, .. }) = changes.recv().await else {
            panic!("the command is missing");
        };
        let mut depth = 0;
        while let Command::Link { next } = command {
            (command, depth) = (*next, depth + 1);
        }
        assert_eq!(depth, 2_048);
        node.shutdown().await.unwrap();
        let node = cluster.builder(0).start::<Sink>().await.unwrap();
        node.submit(Command::End).await.unwrap();
    };
    let thread = std::thread::Builder::new().stack_size(512 << 10);
    thread.spawn(|| run(test)).unwrap().join().unwrap();
}
