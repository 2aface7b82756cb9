//! Several kinds of watch on one path, against a model of each generation of servers.

use super::harness::*;
use crate::*;
use core::assert_matches;
use proptest::prelude::*;
use std::collections::VecDeque;
use std::vec::Vec;
use zk_proto::{ReplyHeader, Request, WatcherEvent, reply};

const PATH: &str = "/p";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Release {
    /// One mode per table, and recursive watches get `NodeChildrenChanged`.
    Apache36,
    /// One mode per table.
    Apache38,
    Current,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mode {
    Once,
    Persistent,
    Recursive,
}

const DATA: usize = 0;
const CHILD: usize = 1;

/// A client, and a server's two tables of watches on [`PATH`].
struct Model {
    harness: Harness,
    release: Release,
    tables: [Vec<Mode>; 2],
    unanswered: VecDeque<Sent>,
    /// Each event for a listener, and the result of each request.
    events: Vec<(Ticket, EventKind)>,
    results: Vec<(Ticket, Result<Response, ClientError>)>,
}

impl Model {
    fn new(release: Release) -> Self {
        Model {
            harness: Harness::connected(config()),
            release,
            tables: Default::default(),
            unanswered: VecDeque::new(),
            events: Vec::new(),
            results: Vec::new(),
        }
    }

    fn take(&mut self, outputs: &[Output]) {
        self.unanswered.extend(sent(outputs));
        self.results.extend(replies(outputs));
        for output in outputs {
            if let Output::Event { event, watchers } = output {
                self.events
                    .extend(watchers.iter().map(|ticket| (*ticket, event.kind)));
            }
        }
    }

    fn set(&mut self, tables: &[usize], mode: Mode) {
        for &table in tables {
            self.tables[table].retain(|old| self.release == Release::Current && *old != mode);
            self.tables[table].push(mode);
        }
    }

    fn remove(&mut self, kind: WatcherType, is_check: bool) -> Result<(), ErrorCode> {
        let is_old = self.release != Release::Current;
        let (tables, mode): (&[usize], _) = match kind {
            WatcherType::Data => (&[DATA], Some(Mode::Once)),
            WatcherType::Children => (&[CHILD], Some(Mode::Once)),
            WatcherType::Any => (&[DATA, CHILD], None),
            WatcherType::Persistent | WatcherType::PersistentRecursive if is_old => {
                return Err(ErrorCode::MarshallingError);
            }
            WatcherType::Persistent => (&[DATA, CHILD], Some(Mode::Persistent)),
            WatcherType::PersistentRecursive => (&[DATA, CHILD], Some(Mode::Recursive)),
        };
        let mut left = self.tables.clone();
        for &table in tables {
            left[table].retain(|held| !is_old && mode.is_some_and(|mode| mode != *held));
        }
        let result = (left != self.tables).ok_or(ErrorCode::NoWatcher);
        if !is_check {
            self.tables = left;
        }
        result
    }

    fn answer_all(&mut self) {
        let mut rounds = 0..10_000;
        while let Some(sent) = self.unanswered.pop_front() {
            assert!(rounds.next().is_some(), "the client never stops sending");
            let (mut wire, xid, request) = (Vec::new(), sent.xid(), sent.request());
            if let Request::GetData { watch, .. } = request {
                self.set(if watch { &[DATA] } else { &[] }, Mode::Once);
                reply_data("x")(&mut wire, xid);
            } else if let Request::GetChildren2 { watch, .. } = request {
                self.set(if watch { &[CHILD] } else { &[] }, Mode::Once);
                reply::names_stat(&mut wire, xid, Zxid(40), ["c"], &STAT);
            } else {
                match self.apply(&request) {
                    Ok(()) => reply::void(&mut wire, xid, Zxid(40)),
                    Err(code) => reply::error(&mut wire, xid, Zxid(40), code),
                }
            }
            let outputs = self.harness.receive(&wire);
            self.take(&outputs);
        }
    }

    fn apply(&mut self, request: &Request<'_>) -> Result<(), ErrorCode> {
        if let Request::RemoveWatches { kind, .. } | Request::CheckWatches { kind, .. } = request {
            return self.remove(*kind, matches!(request, Request::CheckWatches { .. }));
        } else if let Request::AddWatch { mode, .. } = request {
            let is_plain = *mode == AddWatchMode::Persistent;
            self.set(
                &[DATA, CHILD],
                if is_plain {
                    Mode::Persistent
                } else {
                    Mode::Recursive
                },
            );
        } else if let Request::SetWatches(all) = request {
            for (paths, tables, mode) in [
                (&all.data, &[DATA][..], Mode::Once),
                (&all.child, &[CHILD], Mode::Once),
                (&all.persistent, &[DATA, CHILD], Mode::Persistent),
                (&all.persistent_recursive, &[DATA, CHILD], Mode::Recursive),
            ] {
                if paths.iter().any(|path| path == PATH) {
                    self.set(tables, mode);
                }
            }
        }
        Ok(())
    }

    fn trigger(&mut self, table: usize, kind: EventKind, path: &str) {
        let fires = |mode: &Mode| match mode {
            Mode::Recursive => table == DATA || self.release == Release::Apache36,
            Mode::Once | Mode::Persistent => path == PATH,
        };
        if self.tables[table].iter().any(fires) {
            self.tables[table].retain(|mode| *mode != Mode::Once || path != PATH);
            let is_current = self.release == Release::Current;
            let zxid = if is_current {
                Zxid(41)
            } else {
                ReplyHeader::NO_ZXID
            };
            let (mut wire, state, path) = (Vec::new(), KeeperState::SyncConnected, path.into());
            WatcherEvent { kind, state, path }.encode(zxid, &mut wire);
            let outputs = self.harness.receive(&wire);
            self.take(&outputs);
        }
    }

    /// Requests are pipelined until the next action of another kind.
    fn act(&mut self, action: &Action, may_be_old: bool) {
        if !matches!(action, Action::Request(_) | Action::Unwatch(_)) {
            self.answer_all();
        }
        match action {
            Action::Request(request) => {
                let (_, outputs) = self.harness.request(request.clone());
                self.take(&outputs);
            }
            Action::Unwatch(ticket) => {
                let outputs = self.harness.step(Input::Unwatch {
                    ticket: Ticket(*ticket),
                });
                self.take(&outputs);
            }
            Action::SetData => self.trigger(DATA, EventKind::NodeDataChanged, PATH),
            Action::CreateChild => {
                self.trigger(DATA, EventKind::NodeCreated, "/p/c");
                self.trigger(CHILD, EventKind::NodeChildrenChanged, PATH);
            }
            Action::MoveTo(release) => {
                self.release = if may_be_old {
                    *release
                } else {
                    Release::Current
                };
                self.tables = Default::default();
                self.unanswered.extend(self.harness.reconnect());
            }
        }
    }
}

#[derive(Clone, Debug)]
enum Action {
    Request(ClientRequest),
    Unwatch(u64),
    SetData,
    CreateChild,
    MoveTo(Release),
}

fn read() -> ClientRequest {
    ClientRequest::GetData {
        path: PATH.into(),
        watch: Some(Watcher::Own),
    }
}

fn add(mode: AddWatchMode) -> ClientRequest {
    ClientRequest::AddWatch {
        path: PATH.into(),
        mode,
        watcher: Watcher::Own,
    }
}

fn release() -> impl Strategy<Value = Release> {
    prop::sample::select(&[Release::Apache36, Release::Apache38, Release::Current][..])
}

fn action() -> impl Strategy<Value = Action> {
    use WatcherType::{Any, Children, Data, Persistent, PersistentRecursive};
    let list = ClientRequest::GetChildren {
        path: PATH.into(),
        watch: Some(Watcher::Own),
    };
    let modes = [AddWatchMode::Persistent, AddWatchMode::PersistentRecursive];
    let watches = std::vec![read(), list, add(modes[0]), add(modes[1])];
    let kinds = std::vec![Any, Children, Data, Persistent, PersistentRecursive];
    let remove = |kind| {
        Action::Request(ClientRequest::RemoveWatches {
            path: PATH.into(),
            kind,
        })
    };
    prop_oneof![
        6 => prop::sample::select(watches).prop_map(Action::Request),
        2 => prop::sample::select(kinds).prop_map(remove),
        3 => (0_u64..8).prop_map(Action::Unwatch),
        2 => Just(Action::SetData),
        2 => Just(Action::CreateChild),
        1 => release().prop_map(Action::MoveTo),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]

    #[test]
    fn listeners_get_the_same_events_from_every_release(
        first in release(), actions in prop::collection::vec(action(), 0..25)
    ) {
        let (mut mixed, mut current) = (Model::new(first), Model::new(Release::Current));
        for action in actions.iter().chain(&[Action::CreateChild, Action::SetData]) {
            mixed.act(action, true);
            current.act(action, false);
        }
        prop_assert_eq!(mixed.events, current.events);
    }
}

#[test]
fn a_watch_that_served_others_leaves_the_server_with_the_last_of_them() {
    let mut model = Model::new(Release::Apache38);
    model.act(&Action::Request(add(AddWatchMode::Persistent)), true);
    model.act(&Action::Request(read()), true);
    model.answer_all();
    model.act(&Action::Unwatch(0), true);
    model.act(&Action::SetData, true);
    model.answer_all();
    assert_eq!(model.events, [(Ticket(1), EventKind::NodeDataChanged)]);
    assert!(model.tables.iter().all(Vec::is_empty));
}

#[test]
fn a_current_server_is_asked_once_and_gets_the_requests_unchanged_and_in_order() {
    let mut model = Model::new(Release::Current);
    for request in [add(AddWatchMode::Persistent), read(), get(PATH)] {
        model.act(&Action::Request(request), true);
    }
    model.answer_all();
    assert!(model.results.iter().map(|(ticket, _)| ticket.0).eq(0..3));
    assert_eq!(model.tables[DATA], [Mode::Persistent, Mode::Once]);
    let (_, sent) = model.harness.send_request(read());
    assert_matches!(sent.request(), Request::GetData { watch: true, .. });
}

#[test]
fn a_question_that_ends_the_connection_is_not_repeated() {
    let mut harness = Harness::connected(config());
    harness.exchange(add(AddWatchMode::Persistent), void_at(40));
    let (ticket, _) = harness.send_request(read());
    assert_eq!(
        replies(&harness.step(Input::Closed)),
        [connection_loss(ticket)]
    );
}

#[test]
fn a_watch_does_not_rely_on_one_that_was_rejected() {
    let mut harness = Harness::connected(config());
    let (_, rejected) = harness.send_request(add(AddWatchMode::Persistent));
    let (_, question) = harness.send_request(read());
    harness.reply_err(rejected.xid(), ErrorCode::ThrottledOp);
    let sent = sent(&harness.reply_err(question.xid(), ErrorCode::MarshallingError));
    assert_matches!(sent[0].request(), Request::GetData { watch: true, .. });
}
