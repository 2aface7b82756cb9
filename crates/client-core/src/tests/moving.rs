//! Servers that change.

use super::bench::{
    Bench, SESSION, Sent, config, connection_loss, event, get, replies, reply_data, sent,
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

fn use_servers(bench: &mut Bench, roster: &Roster) -> Vec<Output> {
    bench.client.use_servers(bench.now, roster);
    core::iter::from_fn(|| bench.client.poll_output()).collect()
}

/// Fails the next `count` connection attempts, and returns their servers.
fn attempts<'r>(bench: &mut Bench, roster: &'r Roster, count: usize) -> Vec<&'r str> {
    let attempt = |_| {
        let [Output::Connect { server }] = bench.wait()[..] else {
            panic!("the client dials")
        };
        bench.step(Input::ConnectFailed);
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

fn following(config: ClientConfig) -> (Bench, Sent) {
    let mut bench = Bench::new(config);
    bench.client = bench.client.following_members();
    bench.connect();
    let read = read_of_members(&bench.accept());
    (bench, read)
}

fn answer(bench: &mut Bench, read: &Sent, text: &'static str) {
    let mut wire = Vec::new();
    reply_data(text)(&mut wire, read.xid());
    assert_eq!(bench.bytes(&wire), []);
}

#[test]
fn a_session_leaves_a_server_that_is_not_listed_any_more() {
    let mut bench = Bench::served(config());
    let mut roster = Roster::new(&list("a,b,c"));
    let (ticket, _) = bench.ask(get("/a"));
    roster.replace(&list("d,e"));
    let outputs = use_servers(&mut bench, &roster);
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(replies(&outputs), [connection_loss(ticket)]);
    let mut tried = attempts(&mut bench, &roster, 4);
    tried.sort_unstable();
    assert_eq!(tried, ["d", "d", "e", "e"]);
    bench.connect();
    bench.accept();
    assert_eq!(bench.client.session_id(), SESSION);
}

#[test]
fn a_session_stays_with_a_server_that_is_still_listed() {
    let mut bench = Bench::served(config());
    let mut roster = Roster::new(&list("a,b,c"));
    let present = String::from(roster.name(bench.client.server().unwrap()));
    roster.replace(&[present.clone(), "d".into()]);
    assert_eq!(use_servers(&mut bench, &roster), []);
    bench.step(Input::Closed);
    assert_eq!(attempts(&mut bench, &roster, 2), ["d", &*present]);
}

#[test]
fn members_are_read_again_when_the_program_replaces_the_servers() {
    let (mut bench, read) = following(config());
    answer(&mut bench, &read, "server.1=a:1:2;3");
    let roster = Roster::new(&list("a,b,c"));
    read_of_members(&use_servers(&mut bench, &roster));
}

#[test]
fn members_are_tried_before_the_servers_of_the_program() {
    let (mut bench, read) = following(ClientConfig {
        servers: 1,
        ..config()
    });
    let mut roster = Roster::new(&list("given"));
    answer(&mut bench, &read, "server.1=a:1:2;3\nserver.2=b:1:2;3");
    roster.follow(&bench.client.take_members().unwrap(), Transport::Plain);
    assert_eq!(bench.client.take_members(), None);
    assert_eq!(use_servers(&mut bench, &roster), []);
    for _ in 0..3 {
        assert_eq!(bench.reconnect().len(), 1, "the members are read again");
        assert_ne!(roster.name(bench.client.server().unwrap()), "given");
    }
    bench.step(Input::Closed);
    assert_eq!(attempts(&mut bench, &roster, 3)[2], "given");
}

#[test]
fn members_are_read_again_without_an_event_and_outside_the_chroot() {
    let chroot = Some(ZnodePath::parse("/app").unwrap());
    let (mut bench, read) = following(ClientConfig { chroot, ..config() });
    answer(&mut bench, &read, "no list of members");
    assert_eq!(bench.client.take_members(), None);
    let outputs = bench.event(EventKind::NodeDataChanged, CONFIG);
    assert_eq!(outputs.len(), 1, "{outputs:?}");
    let read = read_of_members(&outputs);
    let read = read_of_members(&bench.refuse(read.xid(), ErrorCode::ThrottledOp));
    assert_eq!(bench.refuse(read.xid(), ErrorCode::NoAuth), []);
}

#[test]
fn the_caller_shares_the_watch_on_the_members() {
    let (mut bench, read) = following(config());
    answer(&mut bench, &read, "");
    let (path, watch) = (String::from(CONFIG), Some(Watcher::Own));
    let (ticket, _) = bench.exchange(ClientRequest::GetData { path, watch }, reply_data(""));
    let outputs = bench.event(EventKind::NodeDataChanged, CONFIG);
    assert_eq!(event(&outputs).1, [ticket]);
    answer(&mut bench, &read_of_members(&outputs), "");
    let (path, kind) = (String::from(CONFIG), WatcherType::Any);
    let (_, removal) = bench.ask(ClientRequest::RemoveWatches { path, kind });
    read_of_members(&bench.void(removal.xid()));
}
