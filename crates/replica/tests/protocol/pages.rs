//! Children a page at a time. Source: `docs/formats/client-extensions.md`.

use crate::support::*;
use zk_proto::{PageRequest, ReplyHeader, Request, Response};

#[test]
fn a_directory_is_listed_in_pages_with_a_watch() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let features = server.ask(&mut client, &get("/vivarium/features", false));
    let Response::Data { data, .. } = features[0].response() else {
        panic!("data")
    };
    assert_eq!(data.as_deref(), Some(&b"children-pages\n"[..]));
    server.ask(&mut client, &create("/d", b"", 0));
    for at in 0..10 {
        server.ask(&mut client, &create(&format!("/d/{at}"), b"", 0));
    }
    let mut listed = Vec::new();
    let (mut before, mut after) = (0, None);
    let mut rounds = 0..100;
    loop {
        assert!(rounds.next().is_some(), "the listing never ends");
        let request = Request::GetChildrenPage(PageRequest {
            path: Some("/d".into()),
            watch: before == 0,
            names_max: 4,
            before,
            after: after.map(|name: String| name.into()),
        });
        let received = server.ask(&mut client, &request);
        let Response::Page(page) = received[0].response() else {
            panic!("a page")
        };
        assert_eq!(page.stat.num_children, 10);
        listed.extend(page.names.iter().map(ToString::to_string));
        if page.next == 0 {
            break;
        }
        (before, after) = (page.next, listed.last().cloned());
    }
    let latest_first: Vec<String> = (0..10).rev().map(|at| at.to_string()).collect();
    assert_eq!(listed, latest_first);
    let received = server.ask(&mut client, &create("/d/new", b"", 0));
    assert_eq!(event_of(&received[0]), "NodeChildrenChanged /d");
}

#[test]
fn paging_is_unknown_until_the_features_znode_is_read() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &get("/keeper/feature_flags", false));
    let request = Request::GetChildrenPage(PageRequest {
        path: Some("/".into()),
        watch: false,
        names_max: 4,
        before: 0,
        after: None,
    });
    let received = server.ask(&mut client, &request);
    assert_eq!(received[0].err(), UNIMPLEMENTED);
    assert_eq!(received[0].zxid(), ReplyHeader::NO_ZXID);
    assert!(server.closed.contains(&client.conn));
}
