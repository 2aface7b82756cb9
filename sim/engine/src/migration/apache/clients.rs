//! The client port of the simulated Apache servers: four-letter words, sessions, simple writes and
//! `getData`.

use super::{Apache, Phase};
use crate::host::Context;
use crate::migration::apache::pipeline::Work;
use crate::migration::apache::state::Logged;
use crate::migration::is_classic;
use client_core::ClientRequest;
use sim_environment::{ConnNumber, Micros, Side};
use sim_model::evidence::FEATURES;
use sim_script::names::Machine;
use sim_script::settings::migration::{Release, VOTERS};
use zk_proto::{
    ConnectRequest, ConnectResponse, FRAME_BYTES_MAX_DEFAULT, FourLetterWord, FrameDecoder,
    Incoming, Request, RequestHeader, Xid, reply,
};
use zk_types::{Op, SessionId, Txn};
use znode_tree::Applied;

#[derive(Clone)]
pub(super) struct Connection {
    pub(super) server: usize,
    /// The client's index, or `None` for the operator.
    client: Option<usize>,
    frames: FrameDecoder,
    /// The session that the handshake asked for, and its timeout.
    session: Option<(SessionId, i32)>,
    granted_at: Option<Micros>,
    last_seen: Micros,
}

impl Apache {
    /// Whether the model implements a request.
    pub(crate) fn serves(request: &ClientRequest) -> bool {
        matches!(request, ClientRequest::Create(create) if is_classic(create.mode))
            || matches!(request, ClientRequest::GetData { path, watch: None } if path != FEATURES)
            || matches!(
                request,
                ClientRequest::Delete { .. } | ClientRequest::SetData { .. }
            )
    }

    /// A client that has been served without interruption since before `time`, and its server.
    pub(crate) fn client_since(&self, time: Micros) -> Option<(usize, usize)> {
        let served = self.connections.values();
        let mut served = served.filter(|open| open.granted_at.is_some_and(|at| at < time));
        served.find_map(|open| Some((open.client?, open.server)))
    }

    pub(super) fn accept_client(&mut self, conn: ConnNumber, server: usize, cx: &mut Context<'_>) {
        let from = cx.net.name(conn).map(|name| name.from);
        let connection = Connection {
            server,
            client: if let Some(Machine::Client(client)) = from {
                Some(client)
            } else {
                None
            },
            frames: FrameDecoder::for_requests(FRAME_BYTES_MAX_DEFAULT),
            session: None,
            granted_at: None,
            last_seen: cx.queue.now(),
        };
        self.connections.insert(conn, connection);
    }

    pub(super) fn close_idle_connections(&mut self, cx: &mut Context<'_>) {
        let since = cx.queue.now().saturating_sub(cx.settings.session_timeout.1);
        self.close_connections(|open| open.last_seen < since, cx);
    }

    fn close_connections(&mut self, matches: impl Fn(&Connection) -> bool, cx: &mut Context<'_>) {
        let matching = self.connections.iter().filter(|(_, open)| matches(open));
        for conn in matching.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.close(conn, cx);
        }
    }

    pub(super) fn on_client_bytes(
        &mut self,
        conn: ConnNumber,
        mut bytes: &[u8],
        cx: &mut Context<'_>,
    ) {
        while let Some(open) = self.connections.get_mut(&conn) {
            open.last_seen = cx.queue.now();
            let (server, session) = (open.server, open.session);
            let frame = match open.frames.next(&mut bytes).expect("clients send frames") {
                None => return,
                Some(Incoming::Word(word)) => {
                    let response = self.four_letter_response(server, word);
                    cx.net.send(conn, Side::Accepter, response.into_bytes());
                    return self.close(conn, cx);
                }
                Some(Incoming::Frame(frame)) => frame.to_vec(),
            };
            match session {
                _ if self.phase != Phase::Serving => self.close(conn, cx),
                None => self.on_handshake(conn, &frame, cx),
                Some((session, timeout_ms)) => {
                    self.on_request(conn, session, timeout_ms, &frame, cx);
                }
            }
        }
    }

    fn on_handshake(&mut self, conn: ConnNumber, frame: &[u8], cx: &mut Context<'_>) {
        let request = ConnectRequest::decode(frame).expect("clients send a handshake");
        let ms = |time: Micros| i32::try_from(time / 1_000).expect("some seconds");
        let (min, max) = cx.settings.session_timeout;
        let timeout_ms = request.timeout_ms.clamp(ms(min), ms(max));
        let open = self.connections.get_mut(&conn).expect("it is connected");
        if request.session != SessionId::NONE {
            open.session = Some((request.session, timeout_ms));
            return self.resume(conn, request.session, timeout_ms, cx);
        }
        self.sessions_opened += 1;
        let id = i64::try_from(open.server + 1).expect("few servers");
        let session = SessionId(id << 56 | self.sessions_opened);
        open.session = Some((session, timeout_ms));
        let op = Op::CreateSession { timeout_ms };
        self.propose(Some(conn), session, 0, &op, cx);
    }

    fn on_request(
        &mut self,
        conn: ConnNumber,
        session: SessionId,
        timeout_ms: i32,
        frame: &[u8],
        cx: &mut Context<'_>,
    ) {
        self.touch(session, timeout_ms, cx.queue.now());
        let (header, body) = RequestHeader::decode(frame).expect("clients send requests");
        let request =
            Request::decode(header.opcode, body, usize::MAX).expect("clients send requests");
        if let Request::Write(op) = &request {
            self.propose(Some(conn), session, header.xid.0, op, cx);
        } else if let Request::GetData { path, .. } = &request {
            let path = path.as_deref().unwrap_or_default().to_owned();
            self.enqueue(Work::Read(conn, header.xid, Some(path)), cx);
        } else {
            assert_eq!(request, Request::Ping, "the model implements nothing else");
            self.enqueue(Work::Read(conn, header.xid, None), cx);
        }
    }

    pub(super) fn grant_session(
        &mut self,
        conn: ConnNumber,
        session: SessionId,
        cx: &mut Context<'_>,
    ) {
        let Some(open) = self.connections.get_mut(&conn) else {
            return;
        };
        let mut bytes = Vec::new();
        let is_open = self.committed.sessions.contains_key(&session);
        if let Some((_, timeout_ms)) = open.session.filter(|_| is_open) {
            open.granted_at = Some(cx.queue.now());
            let (password, read_only) = (&session::password(session)[..], Some(false));
            ConnectResponse {
                timeout_ms,
                session,
                password,
                read_only,
            }
            .encode(&mut bytes);
        } else {
            ConnectResponse::refusal(Some(false)).encode(&mut bytes);
        }
        cx.net.send(conn, Side::Accepter, bytes);
        if !is_open {
            self.close(conn, cx);
        }
    }

    pub(super) fn reply_to_write(
        &mut self,
        from: Option<ConnNumber>,
        logged: &Logged,
        applied: &Applied<'_>,
        cx: &mut Context<'_>,
    ) {
        let Logged { header, txn, .. } = logged;
        if let Some(conn) = from.filter(|conn| self.connections.contains_key(conn)) {
            if let Txn::CreateSession { .. } = txn {
                return self.grant_session(conn, header.session, cx);
            }
            let (xid, zxid, mut bytes) = (Xid(header.cxid), header.zxid, Vec::new());
            let out = &mut bytes;
            match applied {
                Applied::Created {
                    path,
                    stat,
                    with_stat: true,
                } => reply::path_stat(out, xid, zxid, path, stat),
                Applied::Created { path, .. } => reply::path(out, xid, zxid, path),
                Applied::DataSet(stat) | Applied::AclSet(stat) => reply::stat(out, xid, zxid, stat),
                Applied::Done | Applied::Multi(_) => reply::void(out, xid, zxid),
                Applied::Error(code) => reply::error(out, xid, zxid, *code),
            }
            cx.net.send(conn, Side::Accepter, bytes);
        }
        if let Txn::CloseSession { .. } = txn {
            let has_session =
                |open: &Connection| open.session.is_some_and(|(id, _)| id == header.session);
            self.close_connections(|open| has_session(open) && open.granted_at.is_some(), cx);
        }
    }

    pub(super) fn reply_to_read(
        &self,
        conn: ConnNumber,
        xid: Xid,
        path: Option<&str>,
        cx: &mut Context<'_>,
    ) {
        let (tree, mut bytes) = (&self.committed.tree, Vec::new());
        let zxid = tree.last_zxid();
        match path.map(|path| tree.get_data(path, &[])) {
            None => reply::void(&mut bytes, xid, zxid),
            Some(Ok((data, stat))) => {
                reply::data(&mut bytes, xid, zxid, data.map(|data| &**data), &stat);
            }
            Some(Err(code)) => reply::error(&mut bytes, xid, zxid, code),
        }
        cx.net.send(conn, Side::Accepter, bytes);
    }

    fn four_letter_response(&self, server: usize, word: FourLetterWord) -> String {
        if word != FourLetterWord::Srvr && !self.setup.allows_all_words {
            return "The command is not executed because it is not in the whitelist.\n".to_owned();
        }
        if self.phase != Phase::Serving {
            return "This ZooKeeper instance is not currently serving requests\n".to_owned();
        }
        let connections = self.connections.iter();
        let own = connections.filter(|(_, open)| open.server == server);
        if word == FourLetterWord::Cons {
            let line = |(conn, open): (&ConnNumber, &Connection)| {
                let session = open.session.filter(|_| open.granted_at.is_some());
                let session = session.map_or_default(|(id, _)| format!(",sid={:#x}", id.0));
                format!(" /10.0.1.1:{conn}[1](queued=0{session})\n")
            };
            return own.map(line).collect();
        }
        let (version, learners_key) = match self.setup.release {
            Release::V3_4 => ("3.4.14", "zk_followers"),
            Release::V3_9 => ("3.9.5", "zk_learners"),
        };
        if word == FourLetterWord::Mntr {
            let others = |servers: &[bool]| servers.iter().filter(|is_up| **is_up).count() - 1;
            let learners = others(&self.is_up) + self.learners.len();
            let followers = others(&self.is_up[..VOTERS]);
            let counts = format!("{learners_key}\t{learners}\nzk_synced_followers\t{followers}\n");
            let counts = if server == self.leader { &counts } else { "" };
            return format!("zk_version\t{version}\n{counts}");
        }
        let mode = match server {
            _ if server == self.leader => "leader",
            0..VOTERS => "follower",
            _ => "observer",
        };
        let (connections, zxid) = (own.count(), self.committed.tree.last_zxid().0);
        format!(
            "Zookeeper version: {version}\nConnections: {connections}\nZxid: {zxid:#x}\nMode: {mode}\n"
        )
    }
}
