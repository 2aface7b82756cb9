//! A fake server that handles framing and handshakes, and passes requests to the test's handler.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use zk_proto::{
    ConnectResponse, FrameDecoder, Incoming, OpCode, Request, RequestHeader, Xid, reply,
};
use zk_types::{SessionId, Stat, WallTime, Zxid};

pub(super) const STAT: Stat = Stat {
    czxid: Zxid(1),
    mzxid: Zxid(1),
    ctime: WallTime(1),
    mtime: WallTime(1),
    version: 0,
    cversion: 0,
    aversion: 0,
    ephemeral_owner: SessionId::NONE,
    data_length: 1,
    num_children: 0,
    pzxid: Zxid(1),
};

/// A request that the server received.
pub(super) struct Received<'a> {
    pub(super) xid: Xid,
    opcode: i32,
    body: &'a [u8],
}

impl Received<'_> {
    pub(super) fn request(&self) -> Request<'_> {
        Request::decode(self.opcode, self.body, usize::MAX).unwrap()
    }
}

/// What the server does after a request.
pub(super) enum Reaction {
    Continue,
    HangUp,
}

type Handler = fn(&Received<'_>, &mut Vec<u8>) -> Reaction;

pub(super) struct FakeServer {
    port: u16,
    seen: mpsc::UnboundedReceiver<OpCode>,
}

impl FakeServer {
    /// A server that grants sessions and has `handler` answer requests.
    pub(super) async fn start(handler: Handler) -> Self {
        FakeServer::serve(Some(handler)).await
    }

    /// A server that rejects every session.
    pub(super) async fn refusing() -> Self {
        FakeServer::serve(None).await
    }

    /// An address on which nothing listens.
    pub(super) async fn unused_address() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        listener.local_addr().unwrap().to_string()
    }

    /// As [`FakeServer::start`], at an address that is free.
    pub(super) async fn start_at(address: &str, handler: Handler) -> Self {
        FakeServer::listen(address, Some(handler)).await
    }

    /// The address of a server that sends `banner`, answers `srvr`, and closes the connection.
    pub(super) async fn without_sessions(banner: &'static str, srvr: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                stream.write_all(banner.as_bytes()).await.unwrap();
                let mut asked = [0; 4_096];
                let count = stream.read(&mut asked).await.unwrap();
                if &asked[..count] == b"srvr" {
                    stream.write_all(srvr.as_bytes()).await.unwrap();
                }
            }
        });
        address
    }

    pub(super) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The next request that reached the server, pings aside.
    pub(super) async fn next_opcode(&mut self) -> OpCode {
        self.seen.recv().await.unwrap()
    }

    async fn serve(handler: Option<Handler>) -> Self {
        FakeServer::listen("127.0.0.1:0", handler).await
    }

    async fn listen(address: &str, handler: Option<Handler>) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (sender, seen) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(connection(stream, handler, sender.clone()));
            }
        });
        FakeServer { port, seen }
    }
}

async fn connection(
    mut stream: TcpStream,
    handler: Option<Handler>,
    seen: mpsc::UnboundedSender<OpCode>,
) {
    let mut decoder = FrameDecoder::for_requests(0xfffff);
    let mut read = vec![0; 4096];
    let mut has_session = false;
    while let Ok(count @ 1..) = stream.read(&mut read).await {
        let mut bytes = &read[..count];
        let mut out = Vec::new();
        let mut reaction = Reaction::Continue;
        while let Some(Incoming::Frame(frame)) = decoder.next(&mut bytes).unwrap() {
            match handler {
                Some(handler) if has_session => reaction = answer(frame, handler, &seen, &mut out),
                Some(_) => grant(&mut out),
                None => ConnectResponse::refusal(Some(false)).encode(&mut out),
            }
            has_session = true;
        }
        match reaction {
            Reaction::Continue => stream.write_all(&out).await.unwrap(),
            Reaction::HangUp => return,
        }
    }
}

fn grant(out: &mut Vec<u8>) {
    ConnectResponse {
        timeout_ms: 10_000,
        session: SessionId(7),
        password: &[7; 16],
        read_only: Some(false),
    }
    .encode(out);
}

fn answer(
    frame: &[u8],
    handler: Handler,
    seen: &mpsc::UnboundedSender<OpCode>,
    out: &mut Vec<u8>,
) -> Reaction {
    let (header, body) = RequestHeader::decode(frame).unwrap();
    if header.xid == Xid::PING {
        reply::void(out, Xid::PING, Zxid(1));
        return Reaction::Continue;
    }
    // The test may have dropped the receiver.
    let _ = seen.send(OpCode::from_code(header.opcode).unwrap());
    handler(
        &Received {
            xid: header.xid,
            opcode: header.opcode,
            body,
        },
        out,
    )
}
