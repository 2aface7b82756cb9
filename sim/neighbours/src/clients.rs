//! Clients that open a session, create at most one znode, and close the session.

use crate::histories::{HistoryId, Write};
use crate::machines::Machines;
use crate::mistake::Mistake;
use crate::site::Site;
use client_core::{ClientError, ClientRequest, Create};
use sim_engine::playback::{Playback, settle};
use sim_engine::{Message, reply_text};
use sim_environment::{Event, Micros, Port, SocketId};
use sim_model::bytes::Bytes;
use sim_model::wire::opcode;
use sim_oracles::violation::Violation;
use sim_script::names::{client_name, server_name, zxid_name};
use sim_script::script::{Ask, Line, Op};
use std::collections::BTreeMap;
use zk_types::{ErrorCode, SessionId};

const TIMEOUT_TICKS: u64 = 3;
const ALL_PERMISSIONS: i32 = 31;

#[derive(Default)]
pub(crate) struct Clients {
    calls: BTreeMap<SocketId, Call>,
    dialled: u64,
    pub(crate) answered: u64,
    /// By server: when the last write that it acknowledged was sent.
    pub(crate) last_write: BTreeMap<usize, Micros>,
    pub(crate) playback: Playback,
}

struct Call {
    server: usize,
    /// The process and the history of the server when the call began.
    start: u64,
    history: HistoryId,
    began: Micros,
    create: Option<Create>,
    /// The script's request, until it has an outcome.
    op: Option<Op>,
    received: Vec<u8>,
    replies: usize,
}

impl Call {
    fn settle(&mut self, outcome: &str, machines: &mut Machines) {
        if let Some(op) = self.op.take() {
            let now = machines.now();
            settle(&mut machines.notes.transcript, now, &op, outcome);
        }
    }

    fn on_handshake(&self, reply: &[u8], machines: &mut Machines) {
        // The session follows the protocol version and the timeout.
        let session = reply.get(8..).and_then(|it| Bytes(it).long().ok());
        if let (Some(op), Some(session)) = (&self.op, session) {
            let (now, transcript) = (machines.now(), &mut machines.notes.transcript);
            transcript.on_session(SessionId(session), op.client);
            let text = format!("is connected to {}", server_name(self.server));
            transcript.add(now, &client_name(op.client), text);
        }
    }
}

impl Clients {
    /// Ends the calls that are still open.
    pub(crate) fn into_playback(mut self, machines: &mut Machines) -> Playback {
        for call in self.calls.values_mut() {
            call.settle("no reply", machines);
        }
        self.playback
    }

    pub(crate) fn skip(&mut self, line: &Line, why: &str, machines: &mut Machines) {
        let now = machines.now();
        self.playback
            .skip(&mut machines.notes.transcript, now, line, why);
    }

    pub(crate) fn is_calling(&self, server: usize) -> bool {
        self.calls.values().any(|call| call.server == server)
    }

    /// `op` is the script's request that the call carries out.
    pub(crate) fn submit(&mut self, server: usize, ask: &Ask, op: Option<&Op>, site: &mut Site) {
        let Some(target) = site.servers.get(server).filter(|it| it.is_serving()) else {
            if let Some(op) = op {
                self.skip(
                    &op.line,
                    "the client's server was not serving",
                    &mut site.machines,
                );
            }
            return;
        };
        let create = match ask {
            Ask::Request(ClientRequest::Create(create)) => Some(create.clone()),
            Ask::Request(_) | Ask::Close | Ask::Auth(_) => None,
        };
        self.dialled += 1;
        let socket = SocketId::Client(self.dialled);
        let call = Call {
            server,
            start: target.starts,
            history: target.history,
            began: site.machines.now(),
            create,
            op: op.cloned(),
            received: Vec::new(),
            replies: 0,
        };
        self.calls.insert(socket, call);
        let client = site.machines.client_of(server);
        site.machines.env.dial(client, socket, server, Port::Client);
    }

    pub(crate) fn time_out(&mut self, site: &mut Site) {
        let machines = &mut site.machines;
        self.calls.retain(|socket, call| {
            let is_late = machines.now() > call.began + TIMEOUT_TICKS * machines.settings.tick;
            if is_late {
                machines.env.close(machines.client_of(call.server), *socket);
                call.settle("no reply", machines);
            }
            !is_late
        });
    }

    pub(crate) fn handle(
        &mut self,
        client: usize,
        event: Event,
        mistake: Option<&Mistake>,
        site: &mut Site,
    ) -> Result<(), Violation> {
        match event {
            Event::Connected(socket) => {
                let timeout_ms = i32::try_from(TIMEOUT_TICKS * site.machines.settings.tick / 1_000)
                    .unwrap_or(i32::MAX);
                let handshake = Message::handshake(0)
                    .int(timeout_ms)
                    .long(0)
                    .buffer(&[0; 16]);
                site.machines
                    .send(client, socket, handshake.flag(false).into_bare_frame());
            }
            Event::Bytes(socket, bytes) => self.receive(socket, &bytes, mistake, site)?,
            Event::Closed(socket) => {
                if let Some(mut call) = self.calls.remove(&socket) {
                    let outcome = format!("error: {}", ClientError::ConnectionLoss);
                    call.settle(&outcome, &mut site.machines);
                }
            }
            Event::Start
            | Event::Stop
            | Event::Accepted(_)
            | Event::Sent(..)
            | Event::DiskFull(_)
            | Event::DiskDone { .. }
            | Event::Timeout
            | Event::BatchEnd => {}
        }
        Ok(())
    }

    fn receive(
        &mut self,
        socket: SocketId,
        bytes: &[u8],
        mistake: Option<&Mistake>,
        site: &mut Site,
    ) -> Result<(), Violation> {
        let call = self
            .calls
            .get_mut(&socket)
            .expect("an open socket has a call");
        let client = site.machines.client_of(call.server);
        // A later process may run on another volume.
        let is_same_process = site.servers[call.server].starts == call.start
            && site.servers[call.server].replica.is_some();
        call.received.extend_from_slice(bytes);
        while let Some(frame) = take_frame(&mut call.received) {
            call.replies += 1;
            if call.replies == 1 {
                call.on_handshake(&frame, &mut site.machines);
            }
            let request = match (&call.create, call.replies) {
                (Some(create), 1) if is_same_process => {
                    site.histories.on_sent(call.history, &create.path);
                    Message::new(opcode::CREATE)
                        .text(&create.path)
                        .buffer(create.data.as_deref().unwrap_or_default())
                        .acl(&[(ALL_PERMISSIONS, "world", "anyone".to_owned())])
                        .int(0)
                        .into_frame(1)
                }
                (_, 1) => {
                    let now = site.machines.now();
                    if call.create.take().is_none() {
                        call.settle("closing", &mut site.machines);
                    } else if let Some(op) = call.op.take() {
                        let transcript = &mut site.machines.notes.transcript;
                        self.playback.skip(
                            transcript,
                            now,
                            &op.line,
                            "the client's server had stopped",
                        );
                    }
                    Message::new(opcode::CLOSE_SESSION).into_frame(1)
                }
                (Some(create), 2) => {
                    self.answered += 1;
                    let zxid = zxid_of_success(&frame);
                    if let Some(op) = call.op.take() {
                        let outcome = zxid.map_or("error: the server refused it", |_| "ok");
                        let now = site.machines.now();
                        let transcript = &mut site.machines.notes.transcript;
                        settle(transcript, now, &op, outcome);
                        if let Some(code) = error_of(&frame) {
                            let reply = reply_text(&Err(ClientError::Server(code)));
                            self.playback.check_set_up(transcript, &op.line, &reply);
                        }
                    }
                    if let Some(zxid) = zxid {
                        let text = format!("created {} at {}", create.path, zxid_name(zxid));
                        site.machines.note(&client_name(call.server), text);
                        let write = Write {
                            path: create.path.clone(),
                            zxid,
                            at: site.machines.now(),
                        };
                        site.histories.on_acknowledged(call.history, write);
                        self.last_write.insert(call.server, call.began);
                        if let Some(mistake) = mistake {
                            mistake.on_acknowledged(call.server, (&create.path, zxid), site)?;
                        }
                        if is_same_process {
                            site.check_tree(call.server, |write| write.at < call.began)?;
                        }
                    }
                    Message::new(opcode::CLOSE_SESSION).into_frame(2)
                }
                _ => continue,
            };
            site.machines.send(client, socket, request);
        }
        Ok(())
    }
}

fn take_frame(received: &mut Vec<u8>) -> Option<Vec<u8>> {
    let end = 4 + usize::try_from(Bytes(received).int().ok()?).ok()?;
    (received.len() >= end).then(|| received.drain(..end).skip(4).collect())
}

fn error_of(reply: &[u8]) -> Option<ErrorCode> {
    // It follows the xid and the zxid.
    ErrorCode::from_code(Bytes(reply.get(12..)?).int().ok()?)
}

fn zxid_of_success(reply: &[u8]) -> Option<u64> {
    let mut after_xid = Bytes(reply.get(4..)?);
    let zxid = after_xid.long().ok()?.cast_unsigned();
    (after_xid.int().ok()? == 0).then_some(zxid)
}
