//! Fills a server with znodes or watches as fast as it accepts them.

use super::connection::{BUFFER_BYTES, Connection};
use super::drive::SESSION_MS;
use super::processes::resident;
use super::shape::Shape;
use super::work::{self, Kind};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use mio::{Events, Poll, Token};
use serde_json::json;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use xtask::codec::{self, Frame, opcode};

/// Larger multis are hardly faster, and would delay other clients by themselves.
const CREATES_PER_MULTI: usize = 200;
const MULTIS_IN_FLIGHT: usize = 16;
const WRITES_IN_FLIGHT: usize = 500;
const WATCHERS: usize = 100;
const WATCHES_IN_FLIGHT: usize = 32;
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

const OK: i32 = 0;
const NO_NODE: i32 = -101;

/// What to fill, and with what.
#[derive(Args)]
pub(crate) struct Options {
    /// Client addresses, comma-separated; only the first is used.
    #[arg(long, value_delimiter = ',', required = true)]
    servers: Vec<SocketAddr>,
    /// The servers' process IDs.
    #[arg(long, value_delimiter = ',', required = true)]
    pids: Vec<u32>,
    #[arg(long, value_enum)]
    shape: Shape,
    /// The number of the first znode; those before it must exist.
    #[arg(long, default_value_t = 0)]
    from: u32,
    /// The number after the last znode.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    to: u32,
    /// Then write to the last znode this many times, each in its own transaction.
    #[arg(long, default_value_t = 0)]
    writes: usize,
}

/// Creates the znodes, and prints the last one and the zxid that created it.
pub(crate) fn znodes(options: &Options) -> Result<()> {
    let shape = options.shape;
    let value = work::value(shape.value_bytes());
    let mut pipeline = Pipeline::connect(options.servers[0], 1)?;
    let mut paths = (options.from..options.to)
        .flat_map(|number| {
            shape
                .parents(number)
                .into_iter()
                .chain([shape.path(number)])
        })
        .peekable();
    pipeline.run(MULTIS_IN_FLIGHT, OK, |buffer, xid| {
        paths.peek()?;
        let mut multi = Frame::request(buffer, xid, opcode::MULTI);
        for path in paths.by_ref().take(CREATES_PER_MULTI) {
            multi = multi.multi_op(opcode::CREATE).create(&path, &value, 0);
        }
        multi.multi_done().end();
        Some(())
    })?;
    let (last, zxid) = (shape.path(options.to - 1), pipeline.zxid);
    let mut writes = 0..options.writes;
    pipeline.run(WRITES_IN_FLIGHT, OK, |buffer, xid| {
        writes.next()?;
        work::write(buffer, xid, Kind::Set, &last, &value);
        Some(())
    })?;
    println!("{}", json!({"last": last, "zxid": zxid}));
    Ok(())
}

/// Sets a watch on each of the znodes, which must not exist, and prints the server's memory. All
/// watchers then disconnect at once.
pub(crate) fn watches(options: &Options) -> Result<()> {
    let mut pipeline = Pipeline::connect(options.servers[0], WATCHERS)?;
    let mut numbers = options.from..options.to;
    pipeline.run(WATCHES_IN_FLIGHT, NO_NODE, |buffer, xid| {
        let path = options.shape.path(numbers.next()?);
        let exists = Frame::request(buffer, xid, opcode::EXISTS);
        exists.bytes(path.as_bytes()).bool(true).end();
        Some(())
    })?;
    println!("{}", json!({"resident": resident(options.pids[0])?}));
    Ok(())
}

/// Sessions that keep a number of requests in flight.
struct Pipeline {
    poll: Poll,
    sessions: Vec<Session>,
    xid: i32,
    /// From the latest reply.
    zxid: i64,
}

struct Session {
    connection: Connection,
    has_session: bool,
    in_flight: usize,
}

impl Pipeline {
    fn connect(address: SocketAddr, sessions: usize) -> Result<Self> {
        let poll = Poll::new()?;
        let open = |index| {
            let mut connection =
                Connection::dial(address, None, BUFFER_BYTES, poll.registry(), Token(index))?;
            codec::handshake(&mut connection.to_send, SESSION_MS);
            Ok(Session {
                connection,
                has_session: false,
                in_flight: 1,
            })
        };
        let sessions = (0..sessions).map(open).collect::<Result<_>>()?;
        Ok(Pipeline {
            poll,
            sessions,
            xid: 0,
            zxid: 0,
        })
    }

    /// Sends what `next` writes until it returns `None`, and waits for the replies. Each must have
    /// the `expected` code.
    fn run(
        &mut self,
        depth: usize,
        expected: i32,
        mut next: impl FnMut(&mut Vec<u8>, i32) -> Option<()>,
    ) -> Result<()> {
        let mut events = Events::with_capacity(self.sessions.len());
        loop {
            for session in &mut self.sessions {
                while session.has_session && session.in_flight < depth {
                    self.xid += 1;
                    if next(&mut session.connection.to_send, self.xid).is_none() {
                        break;
                    }
                    session.in_flight += 1;
                }
                session.connection.flush()?;
            }
            if self.sessions.iter().all(|session| session.in_flight == 0) {
                return Ok(());
            }
            let start = Instant::now();
            match self.poll.poll(&mut events, Some(REPLY_TIMEOUT)) {
                Err(error) if error.kind() != ErrorKind::Interrupted => bail!(error),
                _ => ensure!(
                    start.elapsed() < REPLY_TIMEOUT,
                    "the server does not answer"
                ),
            }
            for event in &events {
                self.receive(event.token().0, expected)?;
            }
        }
    }

    fn receive(&mut self, index: usize, expected: i32) -> Result<()> {
        let session = &mut self.sessions[index];
        loop {
            let more = session.connection.fill()?;
            while let Some(body) = session.connection.next_frame() {
                session.in_flight -= 1;
                if session.has_session {
                    let code = error_code(body).context("a reply is too short")?;
                    ensure!(code == expected, "a request failed with error {code}");
                    self.zxid = codec::long(body, 4).expect("the zxid precedes the code");
                } else {
                    let timeout = codec::int(body, codec::TIMEOUT_OFFSET).unwrap_or(0);
                    ensure!(timeout > 0, "the server refused a session");
                    session.has_session = true;
                }
            }
            if !more {
                return Ok(());
            }
        }
    }
}

/// The code of a reply; for a multi that failed, the code of the operation that caused it.
fn error_code(reply: &[u8]) -> Option<i32> {
    const HEADER_BYTES: usize = 16;
    const FAILED_OPERATION_BYTES: usize = 13;
    let code = codec::int(reply, codec::ERROR_OFFSET)?;
    if code != OK || codec::int(reply, HEADER_BYTES) != Some(-1) {
        return Some(code);
    }
    // The operations before the one that failed report success.
    let operations = reply[HEADER_BYTES..].chunks(FAILED_OPERATION_BYTES);
    let mut codes = operations.filter_map(|operation| codec::int(operation, 5));
    codes.find(|code| *code != OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(code: i32, operations: &[(i32, i32)]) -> Vec<u8> {
        let mut buffer = Vec::new();
        let mut frame = Frame::begin(&mut buffer).int(1).long(7).int(code);
        for (kind, code) in operations {
            frame = frame.int(*kind).bool(false).int(*code).int(*code);
        }
        frame.end();
        buffer.split_off(4)
    }

    #[test]
    fn a_failed_multi_is_an_error_although_its_header_is_not() {
        let failed = reply(OK, &[(-1, OK), (-1, -125), (-1, -2)]);
        assert_eq!(error_code(&failed), Some(-125));
        assert_eq!(error_code(&reply(OK, &[(opcode::CREATE, OK)])), Some(OK));
        assert_eq!(error_code(&reply(NO_NODE, &[])), Some(NO_NODE));
    }
}
