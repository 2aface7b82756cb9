//! A client that sends random requests, and records what it saw and when.

use crate::model::{PATHS, Znode};
use crate::shell::{Datagram, PORT, host, now};
use porcupine_rs::Operation;
use session::{ErrorCode, Instant, SessionId};
use std::time::Duration;
use store::{Reply, Request, SESSION_TIMEOUT_MS, VOTERS, encode};
use tokio::time::{sleep, timeout};
use turmoil::net::UdpSocket;

pub struct Client {
    udp: UdpSocket,
    /// The presumed leader.
    server: usize,
    number: u64,
    pub history: Vec<Operation<Znode>>,
}

impl Client {
    pub async fn bind(port: u16) -> std::io::Result<Client> {
        let udp = UdpSocket::bind(("0.0.0.0", port)).await?;
        Ok(Client {
            udp,
            server: 0,
            number: 0,
            history: Vec::new(),
        })
    }

    /// Works in a session for a while, and then closes it or lets it expire.
    pub async fn use_a_session(&mut self) {
        let mut touched = now();
        let Some(Reply::Session(session)) = self.call(SessionId::NONE, Request::OpenSession).await
        else {
            return;
        };
        for _ in 0..fastrand::u8(5..60) {
            let (request, began) = (random_request(), now());
            match self.call(session, request).await {
                Some(Reply::Done) => touched = began,
                Some(Reply::Refused(ErrorCode::SessionExpired)) => break,
                _ => {}
            }
        }
        if fastrand::bool() {
            self.call(session, Request::CloseSession).await;
        }
        let earliest_expiry = touched + Duration::from_millis(SESSION_TIMEOUT_MS as u64);
        self.record(earliest_expiry, session, Request::CloseSession, None);
    }

    /// Returns `None` if no reply comes in time.
    pub async fn call(&mut self, session: SessionId, request: Request) -> Option<Reply> {
        sleep(Duration::from_millis(fastrand::u64(1..60))).await;
        let is_read = matches!(request, Request::Get { .. });
        let server = if is_read {
            fastrand::usize(..3)
        } else {
            self.server
        };
        self.number += 1;
        let (began, datagram) = (
            now(),
            Datagram::Client(self.number, session, request.clone()),
        );
        let _ = self
            .udp
            .send_to(&encode(&datagram), (host(VOTERS[server]), PORT))
            .await;
        let reply = timeout(Duration::from_millis(600), self.receive())
            .await
            .ok();
        if !is_read && matches!(reply, None | Some(Reply::TryAnotherServer)) {
            self.server = fastrand::usize(..3);
        }
        match &reply {
            Some(Reply::TryAnotherServer) => {}
            None if is_read => {}
            _ => self.record(began, session, request, reply.clone()),
        }
        reply
    }

    async fn receive(&self) -> Reply {
        let mut buffer = [0; 512];
        loop {
            let (length, _) = self.udp.recv_from(&mut buffer).await.expect("a datagram");
            let (number, reply): (u64, _) =
                postcard::from_bytes(&buffer[..length]).expect("a reply");
            if number == self.number {
                return reply;
            }
        }
    }

    fn record(
        &mut self,
        began: Instant,
        session: SessionId,
        request: Request,
        reply: Option<Reply>,
    ) {
        let micros = |at: Instant| at.as_micros().cast_signed();
        self.history.push(Operation {
            client_id: None,
            call_time: micros(began),
            return_time: reply.as_ref().map_or(i64::MAX, |_| micros(now())),
            op: (session, request, reply),
            metadata: None,
        });
    }
}

fn random_request() -> Request {
    let path = PATHS[fastrand::usize(..PATHS.len())].into();
    let (data, ephemeral) = (encode(&fastrand::u32(..)), fastrand::bool());
    match fastrand::u8(..6) {
        0 | 1 => Request::Create {
            path,
            data,
            ephemeral,
        },
        2 => Request::Set { path, data },
        3 => Request::Delete { path },
        _ => Request::Get { path },
    }
}
