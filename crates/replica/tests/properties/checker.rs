//! Runs clients against an ensemble, and checks the results against the model.
//!
//! Each step runs until the ensemble is idle. The replies' zxids then order the writes, and the
//! model applies them. Every read and every error must match a model state that its client could
//! have seen.

use crate::answers::{refused_part, response_of};
use crate::calls::Call;
use crate::events::{Event, record_events};
use crate::reference::{Model, RequestContext, check_permission};
use crate::support::{Client, Ensemble, Received, Storage, TICK, wall};
use replica::LocalSessions;
use std::collections::BTreeMap;
use std::time::Duration;
use zk_proto::{AddWatchMode, AuthPacket, OpResult, Request, Response};
use zk_types::{ErrorCode, Identity, Instant, NodeKind, Op, Perms, SessionId, Zxid};
use znode_tree::{Refusal, Tree};

/// The digest identity that the generated ACLs name.
const USER: &str = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";

/// The clients are a digest user, an anonymous user and the super user.
pub(crate) const CLIENTS: usize = 3;

/// One step of a test. The ensemble is idle before and after it.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Clients send requests back to back, without waiting for answers.
    Burst(Vec<(usize, Vec<Call>)>),
    /// Milliseconds pass.
    Wait(u64),
    /// A client is silent until its session is over.
    Expire(usize),
    /// A client goes to another server with its session.
    Move(usize, usize),
    /// A server crashes and restarts.
    Restart(usize),
    /// Starts the stopped server. If all are running, stops one, provided that a quorum remains.
    StopOrStart(usize),
}

pub(crate) struct Checker {
    ensemble: Ensemble,
    clients: Vec<User>,
    model: Model,
    /// The open sessions, and their granted timeouts.
    sessions: BTreeMap<SessionId, i32>,
    stopped: Option<usize>,
    /// Whether new sessions are local.
    local: bool,
}

/// A client with its server and its identity.
struct User {
    client: Client,
    server: usize,
    identities: Vec<Identity>,
    /// The highest zxid that it has seen.
    seen: Zxid,
    /// Whether the client watches the whole tree.
    watches: bool,
    is_global: bool,
}

struct Answered<'a> {
    id: usize,
    call: &'a Call,
    received: Received,
    /// Whether it closes a local session, which takes no zxid.
    is_local: bool,
}

/// Each server fills this znode itself, so the model does not cover it.
pub(crate) const CONFIG: &str = "/zookeeper/config";

const GRANTED_MS: i32 = 4_000;

/// Steps that advance time are skipped after this, so that the container scan at one minute never
/// runs.
const CLOCK_MS_MAX: u64 = 40_000;

impl Checker {
    pub(crate) fn new(servers: usize, storage: Storage, seed: u64, local: bool) -> Self {
        let mut ensemble = Ensemble::start_with(servers, storage, seed, |config| {
            if local {
                config.sessions.local = LocalSessions::UntilEphemeral;
            }
        });
        // The first leader's container scan runs as soon as the clock moves.
        ensemble.advance(Duration::from_millis(1));
        let mut sessions = BTreeMap::new();
        let mut clients = Vec::new();
        for id in 0..CLIENTS {
            let server = id % servers;
            let client = open_session(&mut ensemble, server, SessionId::NONE, &[0; 16]);
            if !local {
                sessions.insert(client.session, GRANTED_MS);
            }
            let mut user = User {
                client,
                server,
                identities: identities(id),
                seen: Zxid::ZERO,
                watches: id < 2,
                is_global: !local,
            };
            user.set_up(id, &mut ensemble);
            clients.push(user);
        }
        Checker {
            ensemble,
            clients,
            model: Model::new(),
            sessions,
            stopped: None,
            local,
        }
    }

    pub(crate) fn run(&mut self, steps: Vec<Step>) {
        for step in steps {
            let passes_time = !matches!(step, Step::Burst(_) | Step::Move(_, _));
            if passes_time && self.ensemble.now.as_millis() > CLOCK_MS_MAX {
                continue;
            }
            self.step(step);
            self.assert_matches_model();
        }
        if let Some(index) = self.stopped.take() {
            self.ensemble.start_server(index);
            self.reconnect_all();
        }
        for index in 0..self.ensemble.len() {
            self.ensemble.stop_server(index);
        }
        for index in 0..self.ensemble.len() {
            self.ensemble.start_server(index);
        }
        self.reconnect_all();
        self.assert_matches_model();
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Burst(parts) => self.burst(&parts),
            Step::Wait(ms) => {
                self.ensemble.advance(Duration::from_millis(ms));
                self.ping(None);
            }
            Step::Expire(id) => self.expire(id),
            Step::Move(id, to) => {
                let running = self.running();
                self.reconnect(id, running[to % running.len()]);
            }
            Step::Restart(index) => {
                let running = self.running();
                let index = running[index % running.len()];
                self.ensemble.stop_server(index);
                self.ensemble.start_server(index);
                self.reconnect_all();
            }
            Step::StopOrStart(index) => {
                if let Some(stopped) = self.stopped.take() {
                    self.ensemble.start_server(stopped);
                } else if self.ensemble.len() > 1 {
                    let index = index % self.ensemble.len();
                    self.ensemble.stop_server(index);
                    self.stopped = Some(index);
                }
                self.reconnect_all();
            }
        }
    }

    fn running(&self) -> Vec<usize> {
        (0..self.ensemble.len())
            .filter(|&index| self.ensemble.is_running(index))
            .collect()
    }

    /// Waits for a quorum. Clients that lost their server connect to another server.
    fn reconnect_all(&mut self) {
        self.ensemble.wait_until_all_serve();
        self.model_container_scan();
        let running = self.running();
        for id in 0..CLIENTS {
            let User { client, server, .. } = &self.clients[id];
            if !self.ensemble.is_open(*server, client.conn) {
                self.reconnect(id, running[id % running.len()]);
            }
        }
        self.ping(None);
    }

    /// A new leader deletes emptied containers at once, in an order of its own.
    fn model_container_scan(&mut self) {
        self.ensemble.advance(Duration::from_millis(1));
        let time = wall(self.ensemble.now);
        let tree = self.ensemble.replicas().next().unwrap().tree();
        for path in self.model.due(time.0, i64::MAX) {
            if tree.stat(&path).is_none() && self.model.nodes[&path].kind == NodeKind::Container {
                let parent = &path[..path.rfind('/').unwrap().max(1)];
                let context = RequestContext {
                    session: SessionId::NONE,
                    identities: &[],
                    zxid: tree.stat(parent).unwrap().pzxid,
                    time,
                    in_multi: false,
                };
                let path = Some(path.into());
                self.model
                    .request(context, &Op::DeleteContainer { path })
                    .unwrap();
            }
        }
    }

    /// Connects a client again, with the session it has.
    fn reconnect(&mut self, id: usize, server: usize) {
        let user = &mut self.clients[id];
        self.ensemble.disconnect(user.server, user.client.conn);
        if !user.is_global {
            user.server = server;
            return self.reopen(id);
        }
        let Client {
            session, password, ..
        } = &user.client;
        user.client = open_session(&mut self.ensemble, server, *session, password);
        user.server = server;
        user.set_up(id, &mut self.ensemble);
    }

    /// Opens a new session for a client.
    fn reopen(&mut self, id: usize) {
        let applied = self.ensemble.applied();
        let user = &mut self.clients[id];
        user.client = open_session(&mut self.ensemble, user.server, SessionId::NONE, &[0; 16]);
        user.is_global = !self.local;
        let session = user.client.session;
        assert!(!self.model.closed.contains(&session), "a session is new");
        let expected = if self.local {
            applied
        } else {
            assert!(self.sessions.insert(session, GRANTED_MS).is_none());
            applied.successor().unwrap()
        };
        user.set_up(id, &mut self.ensemble);
        assert_eq!(self.ensemble.applied(), expected);
    }

    fn ping(&mut self, except: Option<usize>) {
        for id in (0..CLIENTS).filter(|id| Some(*id) != except) {
            let User { client, server, .. } = &mut self.clients[id];
            let bytes = client.encode(&Request::Ping);
            self.ensemble.send(*server, client.conn, &bytes);
            self.ensemble.run();
            let received = self.ensemble.receive(*server, client);
            let replies = received.iter().filter(|one| !one.is_event());
            assert_eq!(replies.count(), 1, "a ping is answered");
        }
    }

    fn expire(&mut self, id: usize) {
        if !self.clients[id].is_global {
            return;
        }
        let before = self.ensemble.applied();
        let session = self.clients[id].client.session;
        let granted = Duration::from_millis(4_000);
        let mut passed = Duration::ZERO;
        while self.ensemble.applied() == before {
            assert!(passed < granted + TICK * 4, "a silent session ends");
            self.ensemble.advance(TICK);
            passed += TICK;
            self.ping(Some(id));
        }
        assert!(passed > granted - TICK, "no session ends before its time");
        let time = self.ensemble.now;
        let context = RequestContext {
            session,
            identities: &[],
            zxid: before.successor().unwrap(),
            time: wall(time),
            in_multi: false,
        };
        self.model.request(context, &Op::CloseSession).unwrap();
        self.sessions.remove(&session);
        assert_eq!(self.ensemble.applied(), context.zxid);
        let User { client, server, .. } = &self.clients[id];
        assert!(!self.ensemble.is_open(*server, client.conn));
        self.reopen(id);
    }

    fn burst(&mut self, parts: &[(usize, Vec<Call>)]) {
        let before = self.ensemble.applied();
        let mut sent: Vec<Vec<&Call>> = vec![Vec::new(); CLIENTS];
        for (id, calls) in parts {
            let User { client, server, .. } = &mut self.clients[*id];
            let mut bytes = Vec::new();
            for call in calls {
                bytes.extend(client.encode(&call.request()));
                sent[*id].push(call);
            }
            self.ensemble.send(*server, client.conn, &bytes);
        }
        let mut upgrades = 0;
        for (id, calls) in sent.iter().enumerate() {
            let user = &mut self.clients[id];
            let mut open = calls.iter().take_while(|call| !call.ends_the_session());
            if !user.is_global && open.any(|call| call.wants_ephemeral()) {
                user.is_global = true;
                upgrades += 1;
                self.sessions.insert(user.client.session, GRANTED_MS);
            }
        }
        self.ensemble.run();
        let mut answered = Vec::new();
        let mut streams = Vec::new();
        let mut closed = Vec::new();
        for (id, calls) in sent.iter().enumerate() {
            let end = calls.iter().position(|call| call.ends_the_session());
            let answers = end.map_or(calls.len(), |end| end + 1);
            let is_global = self.clients[id].is_global;
            let User { client, server, .. } = &mut self.clients[id];
            let stream = self.ensemble.receive(*server, client);
            let replies = stream.iter().filter(|one| !one.is_event()).cloned();
            let before = answered.len();
            for (call, received) in calls.iter().zip(replies) {
                let is_local = call.ends_the_session() && !is_global;
                answered.push(Answered {
                    id,
                    call,
                    received,
                    is_local,
                });
            }
            let missing = answers - (answered.len() - before);
            assert_eq!(missing, 0, "every request is answered: {calls:?}");
            if end.is_some() {
                closed.push(id);
                assert!(!self.ensemble.is_open(*server, client.conn));
            }
            streams.push(stream);
        }
        let events = self.check_replies(before, upgrades, &answered);
        for (id, stream) in streams.iter().enumerate() {
            self.check_events(id, stream, closed.contains(&id), &events);
        }
        for id in closed {
            self.sessions.remove(&self.clients[id].client.session);
            self.reopen(id);
        }
    }

    /// A watching client must receive every event that it may read, once, in order, and before any
    /// reply that shows the change. A closing session may miss the events from its own close
    /// onwards.
    fn check_events(&self, id: usize, stream: &[Received], has_ended: bool, events: &[Event]) {
        assert!(
            stream.is_sorted_by_key(|one| (one.zxid(), !one.is_event())),
            "{stream:?}"
        );
        let user = &self.clients[id];
        let context = user.context(Zxid::ZERO, self.ensemble.now);
        let expected = events
            .iter()
            .filter(|one| user.watches && check_permission(&one.acl, Perms::READ, context).is_ok());
        let mut received = stream.iter().filter(|one| one.is_event());
        let last = stream.last().map(Received::zxid);
        for one in expected {
            match received.next() {
                Some(Received::Event { event, zxid }) => {
                    assert_eq!((event, *zxid), (&one.event, one.zxid));
                }
                _ => assert!(has_ended && Some(one.zxid) >= last, "{one:?} was missed"),
            }
        }
        assert!(received.next().is_none(), "nothing else happened");
    }

    fn check_replies(
        &mut self,
        before: Zxid,
        upgrades: usize,
        answered: &[Answered<'_>],
    ) -> Vec<Event> {
        let (states, events) = self.replay(before, answered);
        assert_eq!(
            states.len() - 1,
            answered.iter().filter(|one| one.took_a_zxid()).count() + upgrades,
            "only successful writes and session upgrades take a zxid"
        );
        let position = |zxid: Zxid| usize::try_from(zxid.0 - before.0).unwrap();
        for id in 0..CLIENTS {
            let own_replies: Vec<_> = answered.iter().filter(|one| one.id == id).collect();
            let mut seen = self.clients[id].seen;
            for (index, one) in own_replies.iter().enumerate() {
                let zxid = one.received.zxid();
                assert!(zxid >= seen, "the zxid that a client sees never decreases");
                seen = zxid;
                if one.is_refusal() {
                    let succeeded = |one: &&Answered<'_>| one.took_a_zxid();
                    let earlier = own_replies[..index].iter().rfind(|one| succeeded(one));
                    let later = own_replies[index..].iter().find(|one| succeeded(one));
                    let from = earlier.map_or(0, |one| position(one.received.zxid()));
                    let to = later.map_or(states.len(), |one| position(one.received.zxid()));
                    let candidates = &states[from..to];
                    assert!(
                        candidates.iter().any(|state| self.refuses(state, one)),
                        "{:?} was refused with {:?}",
                        one.call,
                        one.received
                    );
                } else if one.is_local {
                    assert_eq!(one.received.err(), 0, "a local session ends");
                } else if !one.took_a_zxid() {
                    self.check_read(&states[position(zxid)], one);
                }
            }
            self.clients[id].seen = seen;
        }
        events
    }

    /// Repeats the successful writes in order; returns the states before and after each write, and
    /// the expected events.
    fn replay(&mut self, before: Zxid, answered: &[Answered<'_>]) -> (Vec<Model>, Vec<Event>) {
        let mut written: Vec<_> = answered.iter().filter(|one| one.took_a_zxid()).collect();
        written.sort_by_key(|one| one.received.zxid());
        let mut states = vec![self.model.clone()];
        let mut events = Vec::new();
        let position = |zxid: Zxid| usize::try_from(zxid.0 - before.0).unwrap();
        for one in written {
            let Call::Write(op) = one.call else {
                unreachable!("only writes take a zxid")
            };
            let zxid = one.received.zxid();
            assert!(
                position(zxid) >= states.len(),
                "each takes a zxid of its own"
            );
            states.resize(position(zxid), self.model.clone());
            let user = &self.clients[one.id];
            let context = user.context(zxid, self.ensemble.now);
            let expected = self.model.request(context, op);
            let expected =
                expected.unwrap_or_else(|refusal| panic!("{op:?} should be {refusal:?}"));
            assert_eq!(
                one.received.response(),
                response_of(op, &expected),
                "{op:?}"
            );
            record_events(&mut events, states.last().unwrap().clone(), context, op);
            states.push(self.model.clone());
        }
        states.resize(position(self.ensemble.applied()) + 1, self.model.clone());
        (states, events)
    }

    fn refuses(&self, state: &Model, one: &Answered<'_>) -> bool {
        let Call::Write(op) = one.call else {
            unreachable!("only writes are refused")
        };
        let user = &self.clients[one.id];
        let mut state = state.clone();
        let context = user.context(Zxid(u64::MAX >> 1), self.ensemble.now);
        match state.request(context, op) {
            Err(Refusal::Error(code)) => one.received.err() == code.code(),
            Err(Refusal::Multi(codes)) => {
                one.received.err() == 0
                    && one.received.response()
                        == Response::Multi(codes.iter().map(refused_part).collect())
            }
            Ok(_) => false,
        }
    }

    fn check_read(&self, state: &Model, one: &Answered<'_>) {
        let user = &self.clients[one.id];
        let context = user.context(Zxid::ZERO, self.ensemble.now);
        let readable = |path: &str| match state.nodes.get(path) {
            None => Err(ErrorCode::NoNode),
            Some(node) => check_permission(&node.acl, Perms::READ, context).map(|()| node),
        };
        let expected = match one.call {
            Call::Exists(path) => readable(path).map(|_| Response::Stat(state.stat(path))),
            Call::GetData(path) => readable(path).map(|node| Response::Data {
                data: node.data.as_deref().map(Into::into),
                stat: state.stat(path),
            }),
            Call::GetChildren2(path) => readable(path).map(|_| Response::NamesStat {
                names: state.children(path).into_iter().map(Into::into).collect(),
                stat: state.stat(path),
            }),
            Call::Sync => Ok(Response::Path(Some("/".into()))),
            Call::Write(_) => unreachable!("a write is no read"),
        };
        match expected {
            Err(code) => assert_eq!(one.received.err(), code.code(), "{:?}", one.call),
            Ok(expected) => {
                assert_eq!(one.received.err(), 0, "{:?}", one.call);
                let mut seen = one.received.response();
                if let Response::NamesStat { names, .. } = &mut seen {
                    names.sort();
                }
                assert_eq!(seen, expected, "{:?}", one.call);
            }
        }
    }

    /// Every running server has the model's tree and sessions.
    fn assert_matches_model(&self) {
        let applied = self.ensemble.applied();
        for replica in self.ensemble.replicas() {
            assert_eq!(replica.tree().digest(), self.model.digest(), "{applied:?}");
            let sessions: BTreeMap<_, _> = replica.sessions().iter().collect();
            assert_eq!(sessions, self.sessions);
            self.compare_tree(replica.tree());
        }
    }

    fn compare_tree(&self, tree: &Tree) {
        let model = &self.model;
        let super_user = [Identity {
            scheme: "super".into(),
            id: String::new(),
        }];
        for (path, node) in &model.nodes {
            let (data, stat) = tree.get_data(path, &super_user).expect(path);
            if path == CONFIG && self.ensemble.len() > 1 {
                continue;
            }
            assert_eq!(data.map(|data| &**data), node.data.as_deref(), "{path}");
            assert_eq!(stat, model.stat(path), "{path}");
            assert_eq!(
                tree.acl_of(path).map(|acl| &**acl),
                Some(&node.acl[..]),
                "{path}"
            );
        }
        assert_eq!(tree.node_count(), model.nodes.len());
        let mut ephemerals = 0;
        for node in model.nodes.values() {
            ephemerals += usize::from(matches!(node.kind, NodeKind::Ephemeral(_)));
        }
        assert_eq!(tree.ephemeral_count(), ephemerals);
    }
}

impl User {
    /// Authenticates a new connection, sets its watch, and enables the Keeper extensions.
    fn set_up(&mut self, id: usize, ensemble: &mut Ensemble) {
        let credentials: Option<&[u8]> = match id {
            0 => Some(b"u:p"),
            1 => None,
            _ => Some(b"super:secret"),
        };
        let auth = credentials.map(|credentials| {
            Request::Auth(AuthPacket {
                scheme: Some("digest".into()),
                auth: Some(credentials.into()),
            })
        });
        let watch = self.watches.then_some(Request::AddWatch {
            path: Some("/".into()),
            mode: AddWatchMode::PersistentRecursive,
        });
        let flags = Some(Request::GetData {
            path: Some("/keeper/feature_flags".into()),
            watch: false,
        });
        for request in auth.iter().chain(&watch).chain(&flags) {
            let received = ensemble.ask(self.server, &mut self.client, request);
            assert_eq!(received[0].err(), 0);
        }
    }

    fn context(&self, zxid: Zxid, now: Instant) -> RequestContext<'_> {
        RequestContext {
            session: self.client.session,
            identities: &self.identities,
            zxid,
            time: wall(now),
            in_multi: false,
        }
    }
}

impl Answered<'_> {
    /// A failed write, or a multi with a failed part.
    fn is_refusal(&self) -> bool {
        matches!(self.call, Call::Write(_)) && !self.is_local && !self.took_a_zxid()
    }

    fn took_a_zxid(&self) -> bool {
        let Call::Write(op) = self.call else {
            return false;
        };
        if self.is_local || self.received.err() != 0 {
            return false;
        }
        let failed =
            |result: &OpResult<'_>| matches!(result, OpResult::Failed(_) | OpResult::RolledBack);
        let response = self.received.response();
        let is_multi = matches!(op, Op::Multi(_));
        !matches!(response, Response::Multi(results) if is_multi && results.iter().any(failed))
    }
}

fn open_session(
    ensemble: &mut Ensemble,
    server: usize,
    session: SessionId,
    password: &[u8],
) -> Client {
    let client = ensemble.connect(server, session, password);
    client.expect("a session that is open, or new, is granted")
}

fn identities(id: usize) -> Vec<Identity> {
    let identity = |scheme: &str, id: &str| Identity {
        scheme: scheme.into(),
        id: id.into(),
    };
    let address = identity("ip", "127.0.0.1");
    match id {
        0 => vec![identity("digest", USER), address],
        1 => vec![address],
        _ => vec![
            identity("super", ""),
            identity("digest", "super:lK75jTNcA+U9vtVEw5vB51mj/w4="),
            address,
        ],
    }
}
