//! Member lists and membership changes.

use crate::cluster::{Cluster, Command, Notices, id, leader, run, values};
use std::assert_matches;
use zab_tokio::{Error, Members, Notice, ParseError, RequestError};

#[test]
fn a_new_node_replaces_the_leader() {
    run(async {
        let cluster = Cluster::new(3);
        let nodes = cluster.start_all(|it| it).await;
        nodes[0].submit(Command::Push(1)).await.unwrap();
        let new = cluster.builder(3).listen(cluster.address(3));
        let mut notices = Notices::new();
        let new = notices.watch(new).start().await.unwrap();
        assert_eq!(values(&new).await, [1]);
        new.add_member(id(3), cluster.address(3)).await.unwrap();
        assert_eq!(new.status().borrow().members.len(), 4);
        let notice = notices
            .wait_for(|it| matches!(it, Notice::MembersChanged(_)))
            .await;
        let members: Members = (0..4)
            .map(|node| (id(node), cluster.address(node)))
            .collect();
        assert!(notice.is_warning());
        assert_eq!(
            notice.to_string(),
            format!("the members are now {members}; use this list for the node's next start")
        );

        let old = leader(&new).await;
        while let Err(error) = new.remove_member(id(old)).await {
            assert_matches!(
                error,
                Error::Request(RequestError::OutcomeUnknown),
                "{error}"
            );
        }
        assert!(!new.status().borrow().members.contains_key(&id(old)));
        // The two nodes that remain are a majority only with the new one's vote.
        nodes[old].shutdown().await.unwrap();
        nodes[(old + 1) % 3].shutdown().await.unwrap();
        assert_eq!(new.submit(Command::Push(2)).await.unwrap(), 2);

        let clash = new.add_member(id(9), cluster.address(3)).await;
        assert_matches!(clash, Err(Error::Request(RequestError::InvalidMembers)));
    });
}

#[test]
fn a_member_list_survives_a_round_trip_through_text() {
    let text = "1=a.example:2888:3888,2=[::1]:2889:3889,255=127.0.0.1:1:2";
    assert_eq!(text.parse::<Members>().unwrap().to_string(), text);
}

#[test]
fn a_malformed_member_list_is_refused() {
    let member = |text: &str| ParseError::Member(text.into());
    let address = |text: &str| ParseError::Address(text.into());
    let malformed = [
        ("", ParseError::Empty),
        ("a:1:2", member("a:1:2")),
        ("1=a:1", address("a:1")),
        ("1=a:1:1", address("a:1:1")),
        ("256=a:1:2", member("256=a:1:2")),
        ("1=a:1:2,", ParseError::ExtraComma),
        ("1=a:1:2,1=b:1:2", ParseError::Duplicate(id(1))),
        ("1=a:1:2;3", address("a:1:2;3")),
        ("1=a:1:2:observer", address("a:1:2:observer")),
        ("1=a:1:2|b:1:2", address("a:1:2|b:1:2")),
    ];
    for (text, error) in malformed {
        assert_eq!(text.parse::<Members>(), Err(error), "{text}");
    }
}
