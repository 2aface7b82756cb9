//! The event loop: it waits for sockets and other threads, and passes all ready events to the
//! server as one batch.

use crate::batch::Batch;
use crate::inbox::{Event, Inbox};
use crate::queue;
use crate::sockets::Sockets;
use crate::tokens::{FIRST_LISTENER, WAKER, decode};
use mio::{Events, Poll};
use shell_core::{Running, ServerFailure};
use std::io;
use std::mem;
use std::ops::ControlFlow;
use std::time::Duration;

pub(crate) struct Reactor {
    poll: Poll,
    events: Events,
    inbox: Inbox,
    /// An empty buffer, to exchange for the inbox's.
    spare: Vec<Event>,
    server: Running<Sockets>,
}

impl Reactor {
    pub(crate) fn new(poll: Poll, inbox: Inbox, server: Running<Sockets>) -> Reactor {
        Reactor {
            poll,
            events: Events::with_capacity(EVENTS_MAX),
            inbox,
            spare: queue::buffer(),
            server,
        }
    }

    pub(crate) fn io(&mut self) -> &mut Sockets {
        self.server.io()
    }

    /// Waits for events, and runs one batch. Breaks when the server stops.
    pub(crate) fn turn(&mut self) -> ControlFlow<Result<(), ServerFailure>> {
        self.wait();
        self.server.begin_batch();
        self.handle_sockets();
        let mut events = self.inbox.take(mem::take(&mut self.spare));
        let had_events = !events.is_empty();
        self.handle_events(&mut events)?;
        self.spare = events;
        // A server that is stopped during a pause must not serve what has arrived meanwhile.
        if had_events && self.inbox.holds(|event| matches!(event, Event::Stop)) {
            let mut last = self.inbox.take(Vec::new());
            last.retain(|event| matches!(event, Event::Message(_) | Event::Stop));
            return self.handle_events(&mut last);
        }
        self.server.end_batch();
        self.io().io_threads.wake();
        ControlFlow::Continue(())
    }

    fn handle_events(&mut self, events: &mut Vec<Event>) -> ControlFlow<Result<(), ServerFailure>> {
        for event in events.drain(..) {
            match event {
                Event::Message(message) => {
                    if let Err(failure) = self.server.handle(message) {
                        return ControlFlow::Break(Err(failure));
                    }
                }
                Event::Established(connection) => connection.pass_to(&mut self.server),
                Event::Clients(thread, batch) => {
                    self.handle_clients(&batch);
                    self.io().io_threads.reuse(thread, batch);
                }
                Event::Lost(id) => self.server.gone(id),
                Event::PeerFilter(filter) => {
                    self.io().peer_filter = filter;
                    if filter.is_some_and(|allows| allows().is_err()) {
                        self.server.lose_peers();
                    }
                }
                Event::Stop => {
                    self.server.end(Ok(()));
                    return ControlFlow::Break(Ok(()));
                }
            }
        }
        ControlFlow::Continue(())
    }

    /// Closes all ports and connections.
    pub(crate) fn hang_up(&mut self) {
        self.server.hang_up();
        self.io().hang_up();
    }

    fn wait(&mut self) {
        let server_due = self.server.next_deadline();
        let io = self.io();
        let now = io.clock.now();
        let others = [
            server_due,
            io.listeners.next_deadline(),
            io.closing.expire(now),
        ];
        let due = others
            .into_iter()
            .flatten()
            .fold(io.workers.run_due(now), Ord::min);
        let mut timeout = due.since(now);
        if !timeout.is_zero() && !self.inbox.prepare_to_sleep() {
            timeout = Duration::ZERO;
        }
        if let Err(error) = self.poll.poll(&mut self.events, Some(timeout)) {
            // A signal only causes one more turn.
            assert_eq!(error.kind(), io::ErrorKind::Interrupted, "{error}");
        }
    }

    fn handle_sockets(&mut self) {
        let server = &mut *self.server;
        for event in &self.events {
            let token = event.token();
            if token == WAKER || server.io().listeners.set_ready(FIRST_LISTENER - token.0) {
                continue;
            }
            let (id, readiness) = decode(event);
            if !server.set_ready(id, readiness) {
                let io = server.io();
                io.closing.set_ready(io.clock.now(), id, readiness);
            }
        }
        for incoming in server.io().listeners.accept() {
            if let Some(connection) = server.io().handshaker.accept(incoming) {
                connection.pass_to(server);
            }
        }
        server.read_sockets();
    }

    fn handle_clients(&mut self, batch: &Batch) {
        for (update, bytes) in batch.updates() {
            if update.sent > 0 {
                self.server.sent(update.id, update.sent);
            }
            if !bytes.is_empty() {
                self.server.bytes(update.id, bytes);
            }
            if update.ended {
                self.server.gone(update.id);
            }
        }
    }
}

const EVENTS_MAX: usize = 1024;
