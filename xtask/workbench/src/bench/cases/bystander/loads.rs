//! The loads that a bystander endures.

use crate::bench::cases::random_value;
use crate::zk::{Failure, Session, Zk};
use anyhow::{Result, ensure};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

/// The limit on each phase of a load, and on each reply.
const TIMEOUT: Duration = Duration::from_secs(15);
const SESSION_TIMEOUT: Duration = Duration::from_secs(40);
const CONNECTING_THREADS: usize = 50;
const BATCH: usize = 1_000;
const SEQUENTIAL: i32 = 2;

#[derive(Clone, Copy)]
pub(super) struct Target {
    pub(super) server: SocketAddr,
    pub(super) scale: usize,
}

/// Prepares the servers, and returns the part that is measured.
pub(super) type Setup = fn(Target) -> Result<Load>;

/// It may fail, because servers may refuse the client that overloads them.
type Load = Box<dyn FnOnce() -> Result<()> + Send>;

pub(super) const LOADS: [(&str, Setup); 6] = [
    ("rereading watchers", rereading_watchers),
    ("long listings", long_listings),
    ("leaked watches", leaked_watches),
    ("leaked data", leaked_data),
    ("restored watches", restored_watches),
    ("large session", large_session),
];

pub(super) fn connect(server: SocketAddr) -> Result<Zk, Failure> {
    Zk::connect_with(server, TIMEOUT, Session::default(), SESSION_TIMEOUT)
}

fn rereading_watchers(Target { server, scale }: Target) -> Result<Load> {
    let mut writer = create_directory(server, 1_000, 600)?;
    let mut clients = connect_many(server, 200 * scale)?;
    clients.iter_mut().try_for_each(list)?;
    Ok(Box::new(move || {
        writer.create("/dir/new", &[], 0)?;
        in_parallel(clients, |mut client| {
            client.await_event()?;
            list(&mut client)
        })
        .map(drop)
    }))
}

fn long_listings(Target { server, scale }: Target) -> Result<Load> {
    create_directory(server, 200_000, 10)?;
    let clients = connect_many(server, 200)?;
    Ok(Box::new(move || {
        in_parallel(clients, |mut client| repeat(scale, |_| list(&mut client))).map(drop)
    }))
}

fn leaked_watches(Target { server, scale }: Target) -> Result<Load> {
    let mut client = connect(server)?;
    Ok(Box::new(move || {
        repeat(500 * scale, |batch| {
            let first = client.last_xid() + 1;
            for index in 0..BATCH {
                client.send_watch(&format!("/missing/{batch:050}/{index:040}"))?;
            }
            (first..=client.last_xid()).try_for_each(|xid| ignore_refusal(client.await_reply(xid)))
        })
    }))
}

fn leaked_data(Target { server, scale }: Target) -> Result<Load> {
    let mut client = create_directory(server, 0, 0)?;
    Ok(Box::new(move || {
        // The smaller sizes use up what the larger ones leave.
        for data in [500_000, 10_000, 100, 0].map(|bytes| random_value(0, bytes)) {
            repeat(500 * scale, |_| {
                ignore_refusal(client.create("/dir/n", &data, SEQUENTIAL))
            })?;
        }
        Ok(())
    }))
}

fn restored_watches(Target { server, scale }: Target) -> Result<Load> {
    let mut writer = create_directory(server, 1, 1)?;
    let mut clients = connect_many(server, 1_000 * scale)?;
    let since = writer.session.zxid;
    let paths = vec!["/dir/0".to_owned(); BATCH];
    repeat(60, |_| Ok(writer.clear_all(&paths)?))?;
    Ok(Box::new(move || {
        for client in &mut clients {
            client.send_restored_watch("/config", since)?;
        }
        repeat(clients.len(), |index| Ok(clients[index].await_reply(1)?))
    }))
}

fn large_session(Target { server, scale }: Target) -> Result<Load> {
    let mut observer = create_directory(server, 0, 0)?;
    let mut owner = Zk::connect_with(server, TIMEOUT, Session::default(), Duration::from_secs(4))?;
    owner.create("/alive", &[], 1)?;
    observer.send_watch("/alive")?;
    observer.await_reply(observer.last_xid())?;
    Ok(Box::new(move || {
        let prefixes = vec!["/dir/n".to_owned(); 2 * BATCH];
        let created = repeat(300 * scale, |_| Ok(owner.create_ephemerals(&prefixes)?));
        drop(owner);
        observer.await_event()?;
        // The event may come before the last ephemeral is deleted.
        observer.create("/expired", &[], 0)?;
        created
    }))
}

fn create_directory(server: SocketAddr, children: usize, name_length: usize) -> Result<Zk> {
    let mut client = connect(server)?;
    client.create("/dir", &[], 0)?;
    let paths: Vec<_> = (0..children)
        .map(|index| format!("/dir/{index:0name_length$}"))
        .collect();
    for batch in paths.chunks(BATCH) {
        client.create_all(batch)?;
    }
    Ok(client)
}

fn list(client: &mut Zk) -> Result<()> {
    client.send_child_watch("/dir")?;
    Ok(client.await_reply(client.last_xid())?)
}

fn connect_many(server: SocketAddr, count: usize) -> Result<Vec<Zk>> {
    let shares = vec![count / CONNECTING_THREADS; CONNECTING_THREADS];
    let groups: Vec<Vec<Zk>> = in_parallel(shares, |share| {
        (0..share).map(|_| Ok(connect(server)?)).collect()
    })?;
    Ok(groups.into_iter().flatten().collect())
}

fn in_parallel<T: Send, R: Send>(
    items: Vec<T>,
    work: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> = items
            .into_iter()
            .map(|item| scope.spawn(move || work(item)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().expect("a client does not panic"))
            .collect()
    })
}

fn repeat(count: usize, mut step: impl FnMut(usize) -> Result<()>) -> Result<()> {
    let began = Instant::now();
    (0..count).try_for_each(|index| {
        ensure!(
            began.elapsed() < TIMEOUT,
            "out of time at step {index} of {count}"
        );
        step(index)
    })
}

fn ignore_refusal<T>(outcome: Result<T, Failure>) -> Result<()> {
    match outcome {
        Ok(_) | Err(Failure::Refused(_)) => Ok(()),
        Err(failure) => Err(failure.into()),
    }
}
