//! Updates of the server list.

use super::harness::{
    Harness, SESSION, Sent, config, connection_loss, event, get, replies, reply_data, sent,
};
use crate::{ClientConfig, ClientRequest, Input, Output, Roster, Transport, Watcher, WatcherType};
use std::string::String;
use std::vec::Vec;
use zk_proto::{EventKind, Request};
use zk_types::{ErrorCode, ZnodePath};

const CONFIG: &str = "/zookeeper/config";

fn list(names: &str) -> Vec<String> {
    names.split(',').map(String::from).collect()
}

fn use_servers(harness: &mut Harness, roster: &Roster) -> Vec<Output> {
    harness.client.use_servers(harness.now, roster);
    core::iter::from_fn(|| harness.client.poll_output()).collect()
}

/// Fails the next `count` connection attempts, and returns their servers.
fn attempts<'r>(harness: &mut Harness, roster: &'r Roster, count: usize) -> Vec<&'r str> {
    let attempt = |_| {
        let [Output::Connect { server }] = harness.wait()[..] else {
            panic!("the client dials")
        };
        harness.step(Input::ConnectFailed);
        roster.name(server)
    };
    (0..count).map(attempt).collect()
}

fn read_of_members(outputs: &[Output]) -> Sent {
    let [read] = <[Sent; 1]>::try_from(sent(outputs)).unwrap();
    let path = Some(CONFIG.into());
    assert_eq!(read.request(), Request::GetData { path, watch: true });
    read
}

fn following(config: ClientConfig) -> (Harness, Sent) {
    let mut harness = Harness::new(config);
    harness.client = harness.client.following_members();
    harness.connect();
    let read = read_of_members(&harness.accept());
    (harness, read)
}

fn answer(harness: &mut Harness, read: &Sent, text: &'static str) {
    let mut wire = Vec::new();
    reply_data(text)(&mut wire, read.xid());
    assert_eq!(harness.receive(&wire), []);
}

#[test]
fn a_session_leaves_a_server_that_is_not_listed_any_more() {
    let mut harness = Harness::connected(config());
    let mut roster = Roster::new(&list("a,b,c"));
    let (ticket, _) = harness.send_request(get("/a"));
    roster.replace(&list("d,e"));
    let outputs = use_servers(&mut harness, &roster);
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(replies(&outputs), [connection_loss(ticket)]);
    let mut tried = attempts(&mut harness, &roster, 4);
    tried.sort_unstable();
    assert_eq!(tried, ["d", "d", "e", "e"]);
    harness.connect();
    harness.accept();
    assert_eq!(harness.client.session_id(), SESSION);
}

#[test]
fn a_session_stays_with_a_server_that_is_still_listed() {
    let mut harness = Harness::connected(config());
    let mut roster = Roster::new(&list("a,b,c"));
    let present = String::from(roster.name(harness.client.server().unwrap()));
    roster.replace(&[present.clone(), "d".into()]);
    assert_eq!(use_servers(&mut harness, &roster), []);
    harness.step(Input::Closed);
    assert_eq!(attempts(&mut harness, &roster, 2), ["d", &*present]);
}

#[test]
fn members_are_read_again_when_the_program_replaces_the_servers() {
    let (mut harness, read) = following(config());
    answer(&mut harness, &read, "server.1=a:1:2;3");
    let roster = Roster::new(&list("a,b,c"));
    read_of_members(&use_servers(&mut harness, &roster));
}

#[test]
fn members_are_tried_before_the_configured_servers() {
    let (mut harness, read) = following(ClientConfig {
        servers: 1,
        ..config()
    });
    let mut roster = Roster::new(&list("given"));
    answer(&mut harness, &read, "server.1=a:1:2;3\nserver.2=b:1:2;3");
    roster.follow(&harness.client.take_members().unwrap(), Transport::Plain);
    assert_eq!(harness.client.take_members(), None);
    assert_eq!(use_servers(&mut harness, &roster), []);
    for _ in 0..3 {
        assert_eq!(harness.reconnect().len(), 1, "the members are read again");
        assert_ne!(roster.name(harness.client.server().unwrap()), "given");
    }
    harness.step(Input::Closed);
    assert_eq!(attempts(&mut harness, &roster, 3)[2], "given");
}

#[test]
fn members_are_read_again_without_an_event_and_outside_the_chroot() {
    let chroot = Some(ZnodePath::parse("/app").unwrap());
    let (mut harness, read) = following(ClientConfig { chroot, ..config() });
    answer(&mut harness, &read, "no list of members");
    assert_eq!(harness.client.take_members(), None);
    let outputs = harness.send_event(EventKind::NodeDataChanged, CONFIG);
    assert_eq!(outputs.len(), 1, "{outputs:?}");
    let read = read_of_members(&outputs);
    let read = read_of_members(&harness.reply_err(read.xid(), ErrorCode::ThrottledOp));
    assert_eq!(harness.reply_err(read.xid(), ErrorCode::NoAuth), []);
}

#[test]
fn the_caller_shares_the_watch_on_the_members() {
    let (mut harness, read) = following(config());
    answer(&mut harness, &read, "");
    let (path, watch) = (String::from(CONFIG), Some(Watcher::Own));
    let (ticket, _) = harness.exchange(ClientRequest::GetData { path, watch }, reply_data(""));
    let outputs = harness.send_event(EventKind::NodeDataChanged, CONFIG);
    assert_eq!(event(&outputs).1, [ticket]);
    answer(&mut harness, &read_of_members(&outputs), "");
    let (path, kind) = (String::from(CONFIG), WatcherType::Any);
    let (_, removal) = harness.send_request(ClientRequest::RemoveWatches { path, kind });
    read_of_members(&harness.reply_ok(removal.xid()));
}
