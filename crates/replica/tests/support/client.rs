//! A minimal client that encodes requests and decodes replies.

use replica::ConnId;
use std::collections::VecDeque;
use zk_proto::{
    ConnectRequest, ConnectResponse, FrameDecoder, Incoming, OpCode, ReplyHeader, Request,
    Response, WatcherEvent, Xid,
};
use zk_types::{SessionId, Zxid};

/// One connection's session and codec state.
pub(crate) struct Client {
    pub(crate) conn: ConnId,
    pub(crate) session: SessionId,
    pub(crate) password: Vec<u8>,
    decoder: FrameDecoder,
    opcodes: VecDeque<i32>,
    xid: i32,
}

/// A partly decoded frame from the server.
#[derive(Clone, Debug)]
pub(crate) enum Received {
    Reply {
        header: ReplyHeader,
        body: Vec<u8>,
        opcode: i32,
    },
    Event {
        event: String,
        zxid: Zxid,
    },
}

/// Encodes a connect request. `SessionId::NONE` asks for a new session.
pub(crate) fn connect_request(session: SessionId, password: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    ConnectRequest {
        last_zxid_seen: Zxid::ZERO,
        timeout_ms: 10_000,
        session,
        password: Some(password),
        read_only: Some(false),
    }
    .encode(&mut bytes);
    bytes
}

impl Client {
    pub(crate) fn encode(&mut self, request: &Request<'_>) -> Vec<u8> {
        self.xid += 1;
        self.opcodes.push_back(request.opcode().code());
        let mut bytes = Vec::new();
        request.encode(Xid(self.xid), &mut bytes);
        bytes
    }

    /// A ping with the xid that real clients use.
    pub(crate) fn encode_ping(&mut self) -> Vec<u8> {
        self.opcodes.push_back(Request::Ping.opcode().code());
        let mut bytes = Vec::new();
        Request::Ping.encode(Xid::PING, &mut bytes);
        bytes
    }

    /// Builds a client from a connect response; `None` if the session was rejected.
    pub(crate) fn from_response(conn: ConnId, answer: &[u8]) -> Option<Client> {
        let response = ConnectResponse::decode(&answer[4..]).expect("a connect response");
        (!response.is_refusal()).then(|| Client {
            conn,
            session: response.session,
            password: response.password.to_vec(),
            decoder: FrameDecoder::for_replies(1 << 28),
            opcodes: VecDeque::new(),
            xid: 0,
        })
    }

    pub(crate) fn decode(&mut self, mut bytes: &[u8]) -> Vec<Received> {
        let mut received = Vec::new();
        while let Some(Incoming::Frame(frame)) = self.decoder.next(&mut bytes).expect("frames") {
            let (header, body) = ReplyHeader::decode(frame).expect("a reply");
            received.push(if header.xid == Xid::NOTIFICATION {
                let event = WatcherEvent::decode(body).expect("an event");
                Received::Event {
                    event: format!("{:?} {}", event.kind, event.path),
                    zxid: header.zxid,
                }
            } else {
                let opcode = self.opcodes.pop_front().expect("a reply has a request");
                Received::Reply {
                    header,
                    body: body.to_vec(),
                    opcode,
                }
            });
        }
        received
    }
}

impl Received {
    pub(crate) fn err(&self) -> i32 {
        match self {
            Received::Reply { header, .. } => header.err,
            Received::Event { event, .. } => panic!("an event is no reply: {event}"),
        }
    }

    pub(crate) fn zxid(&self) -> Zxid {
        match self {
            Received::Reply { header, .. } => header.zxid,
            Received::Event { zxid, .. } => *zxid,
        }
    }

    pub(crate) fn is_event(&self) -> bool {
        matches!(self, Received::Event { .. })
    }

    /// The decoded body of a successful reply.
    pub(crate) fn response(&self) -> Response<'_> {
        match self {
            Received::Reply { body, opcode, .. } => {
                let opcode = OpCode::from_code(*opcode).expect("a known operation");
                Response::decode(opcode, body).expect("a body of that operation")
            }
            Received::Event { event, .. } => panic!("an event is no reply: {event}"),
        }
    }
}
