//! Runs a server as a turmoil host: TCP for quorum links, and UDP for elections and clients.

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use session::SessionId;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;
use store::{Caller, Request, Server, Sizes, encode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc::{
    UnboundedReceiver as Receiver, UnboundedSender as Sender, unbounded_channel as channel,
};
use tokio::task::spawn_local;
use tokio::time::sleep;
use turmoil::net::{TcpListener, TcpStream, UdpSocket};
use wal::{DiskTask, MemoryDisk, RecoveryError, TaskId};
use zab_core::io::{Input, Output};
use zab_core::{Instant, LinkId, Notification, ServerId, Zxid};

pub const PORT: u16 = 2181;

/// Tiny, so that a short run fills many log files, and often sends a snapshot of several chunks.
pub const SIZES: Sizes = Sizes {
    segment_bytes: 4_096,
    window_bytes: 4_000,
    chunk_bytes: 128,
    snapshot_txns: 50,
};

#[derive(Serialize, Deserialize)]
pub enum Datagram {
    Election(ServerId, Notification),
    Client(u64, SessionId, Request),
}

/// [`Server::on_request`], unless a test replaces it.
pub type OnRequest = fn(&mut Server, Instant, Caller, SessionId, Request);

/// What outlives a crash.
#[derive(Default)]
pub struct Machine {
    pub disk: MemoryDisk,
    /// The last applied zxid, the tree's digest, and the number of sessions and ephemeral znodes.
    pub summary: (Zxid, u64, usize),
}

enum Event {
    Link(LinkId, Input),
    Disk(TaskId, Vec<u8>),
    DiskFailed,
}

pub fn host(id: ServerId) -> String {
    format!("s{}", id.0)
}

pub fn now() -> Instant {
    Instant::ZERO + turmoil::sim_elapsed().expect("inside a simulation")
}

/// Serves until the disk fails.
pub async fn run(
    me: ServerId,
    machine: Rc<RefCell<Machine>>,
    on_request: OnRequest,
) -> turmoil::Result {
    let udp = UdpSocket::bind(("0.0.0.0", PORT)).await?;
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    let seed = fastrand::u64(..);
    let mut server =
        match Server::start_with(me, &mut machine.borrow_mut().disk, seed, now(), SIZES) {
            Err(RecoveryError::Disk { .. }) => return Ok(()),
            started => started?,
        };
    let (events, mut inbox) = channel();
    let (mut links, mut lanes) = (BTreeMap::new(), BTreeMap::new());
    // The protocol numbers dialled links upwards.
    let mut accepted = LinkId(u64::MAX);
    let mut buffer = [0; 512];
    loop {
        if inbox.is_empty() {
            server.step(now(), Input::BatchEnd);
        }
        while let Some(task) = server.poll_task() {
            let lane = lanes.entry(task.lane).or_insert_with(|| {
                let (lane, tasks) = channel();
                spawn_local(run_lane(tasks, machine.clone(), events.clone()));
                lane
            });
            let _ = lane.send(task);
        }
        for output in std::mem::take(&mut server.network) {
            match output {
                Output::Notify { to, notification } => {
                    let datagram = encode(&Datagram::Election(me, notification));
                    let _ = udp.send_to(&datagram, (host(to), PORT)).await;
                }
                Output::Dial { link, peer } => {
                    let (frames, outbox) = channel();
                    frames.send(encode(&(me, server.handshake())))?;
                    links.insert(link, frames);
                    let dial = async move {
                        let stream = TcpStream::connect((host(peer), PORT)).await?;
                        Ok((stream, Input::Connected { link, peer }))
                    };
                    spawn_local(run_link(link, dial, outbox, events.clone()));
                }
                Output::Send { link, message } => {
                    drop(links.get(&link).map(|to| to.send(encode(&message))))
                }
                Output::Close { link, .. } => drop(links.remove(&link)),
                other => unreachable!("{other:?} is not for the network"),
            }
        }
        for ((client, number), reply) in std::mem::take(&mut server.replies) {
            let _ = udp.send_to(&encode(&(number, reply)), client).await;
        }
        let state = &server.state;
        let temporary = state.sessions.len() + state.tree.ephemeral_count();
        machine.borrow_mut().summary = (state.applied.zxid, state.tree.digest(), temporary);

        let wait = server
            .next_deadline()
            .map_or(Duration::MAX, |at| at.since(now()));
        tokio::select! {
            biased;
            () = sleep(wait) => server.on_timeout(now()),
            Some(event) = inbox.recv() => match event {
                Event::Link(link, input) if links.contains_key(&link) => server.step(now(), input),
                Event::Link(..) => {}
                Event::Disk(id, bytes) => server.on_task_done(now(), id, bytes),
                Event::DiskFailed => return Ok(()),
            },
            Ok((length, sender)) = udp.recv_from(&mut buffer) => {
                match postcard::from_bytes(&buffer[..length])? {
                    Datagram::Election(from, notification) => {
                        server.step(now(), Input::Notification { from, notification });
                    }
                    Datagram::Client(number, session, request) => {
                        on_request(&mut server, now(), (sender, number), session, request);
                    }
                }
            }
            Ok((mut stream, _)) = listener.accept() => {
                accepted.0 -= 1;
                let (link, (frames, outbox)) = (accepted, channel());
                links.insert(link, frames);
                let accept = async move {
                    let (peer, handshake) = read_frame(&mut stream).await?;
                    Ok((stream, Input::Accepted { link, peer, handshake }))
                };
                spawn_local(run_link(link, accept, outbox, events.clone()));
            }
        }
    }
}

/// Runs one lane's tasks in order. Now and then, one is slow.
async fn run_lane(
    mut tasks: Receiver<DiskTask>,
    machine: Rc<RefCell<Machine>>,
    events: Sender<Event>,
) {
    while let Some(task) = tasks.recv().await {
        let millis_max = if fastrand::u8(..100) == 0 { 500 } else { 5 };
        sleep(Duration::from_millis(fastrand::u64(..millis_max))).await;
        let Ok(bytes) = task.run(&mut machine.borrow_mut().disk) else {
            return drop(events.send(Event::DiskFailed));
        };
        if let Some(id) = task.id {
            let _ = events.send(Event::Disk(id, bytes));
        }
    }
}

/// Opens a link, and moves messages until either side closes it.
async fn run_link(
    link: LinkId,
    open: impl Future<Output = io::Result<(TcpStream, Input)>>,
    mut outbox: Receiver<Vec<u8>>,
    events: Sender<Event>,
) {
    let report = |input| drop(events.send(Event::Link(link, input)));
    if let Ok((stream, opened)) = open.await {
        report(opened);
        let (mut reader, mut writer) = stream.into_split();
        let read = async {
            while let Ok(message) = read_frame(&mut reader).await {
                report(Input::Message { link, message });
            }
        };
        let write = async {
            while let Some(frame) = outbox.recv().await {
                let length = (frame.len() as u32).to_be_bytes();
                writer.write_all(&[&length, &frame[..]].concat()).await?;
            }
            io::Result::Ok(())
        };
        tokio::select! { biased; () = read => {}, _ = write => {} }
    }
    report(Input::Disconnected { link });
}

async fn read_frame<T: DeserializeOwned>(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let mut frame = vec![0; reader.read_u32().await? as usize];
    reader.read_exact(&mut frame).await?;
    postcard::from_bytes(&frame).map_err(io::Error::other)
}
