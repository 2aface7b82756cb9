//! One connection of `vivarium migrate finish`: a four-letter word, or a session with one or two
//! requests.

use crate::handle::Handle;
use ops_core::finish::{CUTOVER_ZNODE, Identity, Input, Output, Write, WriteError};
use sim_environment::{Micros, Side, SocketEvent, SocketIo};
use sim_model::wire::Tap;
use zk_proto::{
    ConnectRequest, ConnectResponse, FRAME_BYTES_MAX_DEFAULT, FrameDecoder, Incoming, OpCode,
    ReplyHeader, Request, Response, Xid,
};
use zk_types::{CreateCall, CreateOp, ErrorCode, Op, Perms, RawAcl, SessionId, Zxid};

const TIMEOUT: Micros = 2_000_000;

#[derive(Clone)]
pub(super) struct Call {
    request: Output,
    /// The deadline, or the time at which the connection closed.
    pub(super) ends_at: Micros,
    /// The response to a four-letter word, or the data that was read.
    received: Vec<u8>,
    /// The reply to the read of the cutover znode: its version, or the error code.
    cutover: Option<Result<i32, i32>>,
    frames: FrameDecoder,
    session: Option<SessionId>,
    /// The index of this connection's recording for the oracles. It has the handshake and the
    /// requests, which explain transactions. It omits the replies, which may show Apache's history
    /// after the new ensemble has taken over.
    tap: Option<usize>,
}

impl Call {
    pub(super) fn new(request: Output, now: Micros) -> Call {
        Call {
            request,
            ends_at: now + TIMEOUT,
            received: Vec::new(),
            cutover: None,
            frames: FrameDecoder::for_replies(FRAME_BYTES_MAX_DEFAULT),
            session: None,
            tap: None,
        }
    }

    pub(super) fn receive(&mut self, event: SocketEvent, cx: &mut Handle<'_>) {
        let mut out = Vec::new();
        match (event.io, &self.request) {
            (SocketIo::Closed, _) => self.ends_at = cx.env.queue.now(),
            (SocketIo::Connected, Output::Ask { word, .. }) => out.extend(word.bytes()),
            (SocketIo::Bytes(bytes), Output::Ask { .. }) => self.received.extend(bytes),
            (SocketIo::Connected, _) => {
                let server = cx.env.net.ends(event.conn).map_or(0, |(_, to, _)| to);
                self.tap = Some(cx.env.taps.len());
                let tap = Tap::hand_written(cx.env.settings.clients, server);
                cx.env.taps.push(tap);
                ConnectRequest {
                    last_zxid_seen: Zxid::ZERO,
                    timeout_ms: 1_000,
                    session: SessionId::NONE,
                    password: Some(&[0; 16]),
                    read_only: Some(false),
                }
                .encode(&mut out);
            }
            (SocketIo::Bytes(bytes), _) => self.on_bytes(&bytes, &mut out, cx),
            (SocketIo::Accepted(_) | SocketIo::Sent(_), _) => {}
        }
        if let Some(tap) = self.tap {
            let when = (cx.env.trace_hash.events(), cx.env.queue.now());
            cx.env.taps[tap]
                .up(when, &out)
                .expect("the operator sends frames");
        }
        cx.env.net.send(event.conn, Side::Dialler, out);
    }

    fn on_bytes(&mut self, mut bytes: &[u8], out: &mut Vec<u8>, cx: &mut Handle<'_>) {
        while let Some(Incoming::Frame(frame)) =
            self.frames.next(&mut bytes).expect("servers send frames")
        {
            if self.session.is_some() {
                let (header, body) = ReplyHeader::decode(frame).expect("servers send replies");
                if matches!(self.request, Output::Identify { .. }) {
                    match (header.xid, read_node(header.err, body)) {
                        (Xid(1), Ok((data, _))) => self.received = data,
                        (Xid(2), node) => self.cutover = Some(node.map(|(_, version)| version)),
                        _ => {}
                    }
                }
                continue;
            }
            let response = ConnectResponse::decode(frame).expect("servers answer handshakes");
            let mut framed = Vec::new();
            response.encode(&mut framed);
            let tap = &mut cx.env.taps[self.tap.expect("the connection is up")];
            let when = (cx.env.trace_hash.events(), cx.env.queue.now());
            tap.down(when, &framed).expect("it was just encoded");
            if !response.is_refusal() {
                self.session = Some(response.session);
                request_for(&self.request).encode(Xid(1), out);
                let mut xid = Xid(2);
                if matches!(self.request, Output::Identify { .. }) {
                    let (path, watch) = (Some(CUTOVER_ZNODE.into()), false);
                    Request::GetData { path, watch }.encode(xid, out);
                    xid = Xid(3);
                }
                Request::Write(Op::CloseSession).encode(xid, out);
            }
        }
    }

    /// Converts the result into an input for the command.
    pub(super) fn into_input(self) -> Input {
        let no_session = || "the server granted no session".to_owned();
        if let Output::Ask { server, .. } = self.request {
            let text = String::from_utf8_lossy(&self.received).into_owned();
            let response = Some(text).filter(|text| !text.is_empty());
            return Input::Response((server, response.ok_or_else(|| "no response".to_owned())));
        }
        let session = self.session.ok_or_else(no_session);
        if let Output::Identify { server } = self.request {
            let identity = session.map(|session| Identity::new(session, &self.received));
            let identity = identity.map(|identity| match self.cutover {
                Some(Ok(version)) => identity.with_cutover_version(Some(version)),
                Some(Err(code)) if code == ErrorCode::NoNode.code() => {
                    identity.with_cutover_version(None)
                }
                Some(Err(_)) | None => identity,
            });
            return Input::Identified((server, identity));
        }
        Input::Written(session.map(drop).map_err(WriteError::NoSession))
    }
}

/// The data and version in a reply to `getData`, or its error code.
fn read_node(err: i32, body: &[u8]) -> Result<(Vec<u8>, i32), i32> {
    match Response::decode(OpCode::GetData, body) {
        Ok(Response::Data { data, stat }) if err == 0 => {
            Ok((data.unwrap_or_default().into_owned(), stat.version))
        }
        Ok(_) | Err(_) => Err(err),
    }
}

fn request_for(output: &Output) -> Request<'static> {
    let Output::Write { write, .. } = output else {
        let (path, watch) = (Some("/zookeeper/config".into()), false);
        return Request::GetData { path, watch };
    };
    let (path, data) = (Some(CUTOVER_ZNODE.into()), Some(b""[..].into()));
    Request::Write(match *write {
        Write::Create => Op::Create(CreateOp {
            call: CreateCall::Create,
            path,
            data,
            acl: Some(vec![RawAcl {
                perms: Perms::ALL,
                scheme: Some("world".into()),
                id: Some("anyone".into()),
            }]),
            flags: 0,
            ttl_ms: -1,
        }),
        Write::SetData(version) => Op::SetData {
            path,
            data,
            version,
        },
        Write::Delete => Op::Delete { path, version: -1 },
        _ => unreachable!("the machine requests no other write"),
    })
}
