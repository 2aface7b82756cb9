//! Clients that write continuously and follow membership changes.

use crate::zk::{Failure, Session, Zk};
use anyhow::Result;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const REPLY_TIMEOUT: Duration = Duration::from_millis(1_500);
const WRITE_INTERVAL: Duration = Duration::from_millis(5);
const RECONNECT_DELAY: Duration = Duration::from_millis(5);
/// The number of writes between two reads of `/zookeeper/config`.
const REFRESH_EVERY: usize = 20;

const EPHEMERAL: i32 = 1;
const NODE_EXISTS: i32 = -110;

/// The ephemeral znode that a client has as long as its first session lives.
pub(super) const ALIVE: &str = "alive";

/// The znode below which a client writes.
pub(super) fn parent_path(writer: usize) -> String {
    format!("/writer-{writer}")
}

pub(super) struct Writers {
    should_stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Writer>>,
}

/// One client's results.
pub(super) struct Writer {
    pub(super) number: usize,
    /// Names of the znodes whose creation a server acknowledged.
    pub(super) acknowledged: Vec<String>,
    /// Sessions that the writer opened.
    pub(super) sessions: usize,
    /// Whether its first session has its ephemeral znode.
    has_ephemeral: bool,
    times: Vec<Instant>,
}

/// All clients' results.
pub(super) struct Written {
    pub(super) clients: Vec<Writer>,
    /// When writes were acknowledged, in order.
    pub(super) times: Vec<Instant>,
}

impl Writers {
    /// Starts `count` clients, which initially know only the server `first`.
    pub(super) fn start(first: SocketAddr, count: usize) -> Result<Writers> {
        let mut zk = Zk::connect(first, REPLY_TIMEOUT, Session::default())?;
        for writer in 0..count {
            zk.create(&parent_path(writer), b"", 0)?;
        }
        let should_stop = Arc::new(AtomicBool::new(false));
        let threads = (0..count).map(|number| {
            let should_stop = Arc::clone(&should_stop);
            thread::spawn(move || write(number, first, &should_stop))
        });
        let threads = threads.collect();
        Ok(Writers {
            should_stop,
            threads,
        })
    }

    pub(super) fn stop(self) -> Written {
        self.should_stop.store(true, Ordering::Relaxed);
        let join = |thread: JoinHandle<Writer>| thread.join().expect("a writer returns");
        let clients: Vec<Writer> = self.threads.into_iter().map(join).collect();
        let mut times: Vec<Instant> = clients.iter().flat_map(|one| one.times.clone()).collect();
        times.sort();
        Written { clients, times }
    }
}

fn write(number: usize, first: SocketAddr, should_stop: &AtomicBool) -> Writer {
    let mut writer = Writer {
        number,
        acknowledged: Vec::new(),
        sessions: 0,
        has_ephemeral: false,
        times: Vec::new(),
    };
    let mut servers = vec![first];
    let mut session = Session::default();
    // Names are never reused, because a write without a reply may or may not have been applied.
    let mut names = 0..;
    for attempt in number.. {
        if should_stop.load(Ordering::Relaxed) {
            break;
        }
        let server = servers[attempt % servers.len()];
        let mut zk = match Zk::connect(server, REPLY_TIMEOUT, session.clone()) {
            Ok(zk) => zk,
            Err(Failure::Expired) => {
                session = Session::default();
                continue;
            }
            Err(Failure::Refused(_) | Failure::ConnectionLoss(_)) => {
                thread::sleep(RECONNECT_DELAY);
                continue;
            }
        };
        if session.is_new() {
            writer.sessions += 1;
        }
        // An error means that the server stopped or was removed, so try the next one.
        let _ =
            write_until_disconnected(&mut writer, &mut zk, &mut names, &mut servers, should_stop);
        session = zk.session;
    }
    writer
}

fn write_until_disconnected(
    writer: &mut Writer,
    zk: &mut Zk,
    names: &mut impl Iterator<Item = u64>,
    servers: &mut Vec<SocketAddr>,
    should_stop: &AtomicBool,
) -> Result<(), Failure> {
    let parent_path = parent_path(writer.number);
    if !writer.has_ephemeral {
        match zk.create(&format!("{parent_path}/{ALIVE}"), b"", EPHEMERAL) {
            Ok(_) | Err(Failure::Refused(NODE_EXISTS)) => writer.has_ephemeral = true,
            Err(failure) => return Err(failure),
        }
    }
    for count in 0.. {
        if should_stop.load(Ordering::Relaxed) {
            break;
        }
        if count % REFRESH_EVERY == 0 {
            let (config, _) = zk.get("/zookeeper/config")?;
            *servers = client_addresses(&String::from_utf8_lossy(&config));
        }
        let name = names.next().expect("names do not run out").to_string();
        zk.create(&format!("{parent_path}/{name}"), b"", 0)?;
        writer.times.push(Instant::now());
        writer.acknowledged.push(name);
        thread::sleep(WRITE_INTERVAL);
    }
    Ok(())
}

/// Parses the client addresses in `/zookeeper/config`.
fn client_addresses(config: &str) -> Vec<SocketAddr> {
    let lines = config.lines().filter(|line| line.starts_with("server."));
    let addresses = lines.filter_map(|line| line.split_once(';')?.1.parse().ok());
    addresses.collect()
}

/// The longest time without an acknowledged write that ends after `from` and begins before `to`.
pub(super) fn longest_gap(all: &[Instant], from: Instant, to: Instant) -> Duration {
    let gaps = all.windows(2).filter(|pair| pair[1] > from && pair[0] < to);
    gaps.map(|pair| pair[1] - pair[0])
        .max()
        .unwrap_or(to - from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_addresses_are_parsed_from_the_config() {
        let config = "server.1=127.0.0.1:1:2:participant;127.0.0.1:3\n\
                      server.4=127.0.0.1:4:5:observer;127.0.0.1:6\nversion=100000001";
        let found = client_addresses(config);
        let ports: Vec<u16> = found.iter().map(SocketAddr::port).collect();
        assert_eq!(ports, [3, 6]);
    }

    #[test]
    fn time_without_any_write_is_a_gap() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let all = [at(0), at(500), at(510)];
        assert_eq!(longest_gap(&all, at(100), at(200)).as_millis(), 500);
        assert_eq!(longest_gap(&all, at(501), at(600)).as_millis(), 10);
        assert_eq!(longest_gap(&all, at(600), at(900)).as_millis(), 300);
    }
}
