//! One node of a replicated key-value store: `kv ID DIRECTORY`, with the ids 1, 2 and 3.
//!
//! Node N accepts the lines `get KEY`, `put KEY VALUE`, `create KEY VALUE` and `delete KEY` on
//! 127.0.0.1:710N.

mod map;

use map::{Command, Map};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Sender, channel};
use std::{collections::BTreeMap, env, error::Error, path::Path, thread::spawn, time::Duration};
use wal_fs::{DataDirectories, DiskReport, DiskThreads, FileDisk, WhenMissing};
use zab_node::{Input, Instant, LinkId, MemberAddress, Node, Output, PeerPort};
use zab_node::{RequestId, ServerId, Settings, accepted_link};

/// An event from another thread for the node's thread.
enum Event {
    /// A link is up, with the channel for its outgoing bytes. Only an accepted link has a port.
    Up(LinkId, Option<PeerPort>, Sender<Vec<u8>>),
    Bytes(LinkId, Vec<u8>),
    Closed(LinkId),
    /// A command, or `None` for a read.
    Request(Option<Command>, Client),
    Disk(DiskReport),
}

/// A request's key, and the channel for its answer.
type Client = (String, Sender<String>);
type Events = Sender<Event>;

fn main() -> Result<(), String> {
    let mut arguments = env::args().skip(1);
    match (arguments.next().map(|id| id.parse()), arguments.next()) {
        (Some(Ok(me @ 1..=3)), Some(home)) => run(me, home.as_ref()).map_err(|e| e.to_string()),
        _ => Err("usage: kv 1|2|3 DIRECTORY".into()),
    }
}

fn run(me: u16, home: &Path) -> Result<(), Box<dyn Error>> {
    let address = |id| MemberAddress {
        host: "127.0.0.1".into(),
        quorum_port: 7200 + id,
        election_port: 7300 + id,
    };
    let members = (1..=3).map(|id: u16| (ServerId(id.into()), address(id)));
    let settings = Settings::new(ServerId(me.into()), members, rand::random());
    #[expect(clippy::disallowed_methods, reason = "this is the node's clock")]
    let started = std::time::Instant::now();
    let now = || Instant::ZERO + started.elapsed();
    let mut disk = FileDisk::new(DataDirectories::open(home, home, WhenMissing::Create)?);
    let wall_time = std::time::UNIX_EPOCH.elapsed()?;
    let mut node = Node::<Map>::start(settings, &mut disk, now(), wall_time)?;

    let (events, inbox) = channel();
    listen(7100 + me, None, events.clone())?;
    listen(7200 + me, Some(PeerPort::Quorum), events.clone())?;
    listen(7300 + me, Some(PeerPort::Election), events.clone())?;
    let reports = events.clone();
    let disk = DiskThreads::start(&disk, move |done| drop(reports.send(Event::Disk(done))))?;
    let (mut links, mut clients) = (BTreeMap::<_, Sender<_>>::new(), BTreeMap::new());
    loop {
        while let Some(output) = node.poll() {
            match output {
                Output::Applied { id, reply } => answer(clients.remove(&id), |_| reply),
                Output::Readable { id } => answer(clients.remove(&id), |k| node.state().0.get(k)),
                Output::Failed { id, error } => answer(clients.remove(&id), |_| Some(error)),
                Output::Dial { link, address, .. } => {
                    let events = events.clone();
                    spawn(move || serve_peer(link, None, TcpStream::connect(address), &events));
                }
                Output::Send { link, bytes } => drop(links.get(&link).map(|to| to.send(bytes))),
                Output::Close { link } => drop(links.remove(&link)),
                Output::Disk(task) => disk.push(task),
                Output::Stop(error) => return Err(error.into()),
                Output::OutOfSpace => return Err("the disk is full".into()),
                Output::Restart => return Err("the files have changed: start again".into()),
                Output::Notice(notice) => eprintln!("{notice}"),
                // The members of this cluster never change.
                Output::Reconfigured { .. } | Output::Members(_) | _ => {}
            }
        }
        let timeout = node.next_deadline().map(|at| at.since(now()));
        let first = inbox.recv_timeout(timeout.unwrap_or(Duration::MAX));
        for event in first.into_iter().chain(inbox.try_iter().take(1_000)) {
            let input = match event {
                Event::Up(link, port, sender) => {
                    links.insert(link, sender);
                    let accepted = |port| Input::Accepted { link, port };
                    port.map_or(Input::Connected { link }, accepted)
                }
                Event::Bytes(link, ref bytes) => Input::Bytes { link, bytes },
                Event::Closed(link) => {
                    links.remove(&link);
                    Input::Closed { link }
                }
                Event::Request(command, client) => {
                    let id = RequestId(rand::random());
                    clients.insert(id, client);
                    command.map_or(Input::Read { id }, |command| Input::Submit { id, command })
                }
                Event::Disk(DiskReport::FreeSpace(free)) => Input::DiskFull(free),
                Event::Disk(DiskReport::Done { id, bytes }) => Input::DiskDone { id, bytes },
                Event::Disk(DiskReport::Full(..)) => continue,
                Event::Disk(DiskReport::Failed(error)) => return Err(error.into()),
            };
            node.step(now(), input);
        }
        node.step(now(), Input::Timeout);
        node.step(now(), Input::BatchEnd);
    }
}

fn answer<T: ToString>(to: Option<Client>, get: impl FnOnce(&str) -> Option<T>) {
    let (key, client) = to.expect("a request is answered once");
    let _ = client.send(get(&key).map_or("none".into(), |value| value.to_string()));
}

/// Accepts peers on one of their ports, or else clients.
fn listen(number: u16, port: Option<PeerPort>, events: Events) -> io::Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", number))?;
    spawn(move || {
        for stream in listener.incoming() {
            let (link, events) = (accepted_link(rand::random::<u64>() >> 2), events.clone());
            spawn(move || match port {
                Some(_) => serve_peer(link, port, stream, &events),
                None => drop(stream.map(|stream| serve_client(&stream, &events))),
            });
        }
    });
    Ok(())
}

/// Reads from a peer, while a second thread writes until the link's sender is dropped.
fn serve_peer(link: LinkId, port: Option<PeerPort>, tcp: io::Result<TcpStream>, events: &Events) {
    if let Ok((mut reader, mut writer)) = tcp.and_then(|tcp| Ok((tcp.try_clone()?, tcp))) {
        let ((sender, outbox), mut buffer) = (channel::<Vec<u8>>(), vec![0; 1 << 16]);
        spawn(move || {
            let _ = writer.set_nodelay(true);
            let _ = outbox.iter().try_for_each(|bytes| writer.write_all(&bytes));
            writer.shutdown(Shutdown::Both)
        });
        let _ = events.send(Event::Up(link, port, sender));
        while let Ok(count @ 1..) = reader.read(&mut buffer) {
            let _ = events.send(Event::Bytes(link, buffer[..count].to_vec()));
        }
    }
    let _ = events.send(Event::Closed(link));
}

fn serve_client(mut stream: &TcpStream, events: &Events) -> Result<(), Box<dyn Error>> {
    for line in BufReader::new(stream).lines() {
        let (key, command) = match line?.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["get", key] => (key.into(), None),
            ["put", k, value] => (
                k.into(),
                Some(Command::Put {
                    key: k.into(),
                    value: value.into(),
                }),
            ),
            ["create", k, value] => (
                k.into(),
                Some(Command::Create {
                    key: k.into(),
                    value: value.into(),
                }),
            ),
            ["delete", key] => (key.into(), Some(Command::Delete { key: key.into() })),
            _ => return Ok(stream.write_all(b"unknown request\n")?),
        };
        let (client, answers) = channel();
        events.send(Event::Request(command, (key, client)))?;
        stream.write_all((answers.recv()? + "\n").as_bytes())?;
    }
    Ok(())
}
