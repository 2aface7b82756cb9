//! Polls each server with `srvr`, on its own thread.

use super::clock::Clock;
use sim::Micros;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// The role of a server that serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Leader,
    Follower,
    Standalone,
}

/// The result of the last poll.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct View {
    /// The server's mode and last applied zxid; `None` while it is not serving.
    pub(crate) serves: Option<(Mode, u64)>,
    /// Whether the server accepted the connection.
    pub(crate) is_reachable: bool,
    /// When the poll started.
    pub(crate) polled_at: Micros,
}

pub(crate) struct Monitor {
    views: Vec<Arc<Mutex<View>>>,
}

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_millis(500);

impl Monitor {
    pub(crate) fn start(servers: &[SocketAddr], clock: Clock) -> Self {
        let watch = |server: &SocketAddr| {
            let view = Arc::new(Mutex::new(View::default()));
            let (shared, server) = (Arc::clone(&view), *server);
            thread::spawn(move || {
                loop {
                    let polled_at = clock.now();
                    let answer = srvr(server);
                    let fresh = View {
                        serves: answer.as_deref().and_then(parse_srvr),
                        is_reachable: answer.is_some(),
                        polled_at,
                    };
                    *shared.lock().unwrap_or_else(PoisonError::into_inner) = fresh;
                    clock.wait(POLL_INTERVAL);
                }
            });
            view
        };
        Monitor {
            views: servers.iter().map(watch).collect(),
        }
    }

    pub(crate) fn view(&self, server: usize) -> View {
        let view = self.views[server].lock();
        *view.unwrap_or_else(PoisonError::into_inner)
    }
}

fn srvr(server: SocketAddr) -> Option<String> {
    let mut socket = TcpStream::connect_timeout(&server, TIMEOUT).ok()?;
    socket.set_read_timeout(Some(TIMEOUT)).ok()?;
    socket.write_all(b"srvr").ok()?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer).ok()?;
    Some(answer)
}

fn parse_srvr(answer: &str) -> Option<(Mode, u64)> {
    let field = |name: &str| {
        let value = answer.lines().find_map(|line| line.strip_prefix(name));
        value.map(str::trim)
    };
    let mode = match field("Mode:")? {
        "leader" => Mode::Leader,
        "follower" => Mode::Follower,
        "standalone" => Mode::Standalone,
        _ => return None,
    };
    let zxid = field("Zxid:")?.strip_prefix("0x")?;
    Some((mode, u64::from_str_radix(zxid, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn srvr_output_gives_the_mode_and_the_zxid() {
        let text = "Zookeeper version: x\nZxid: 0x10000000a\nMode: leader\nNode count: 5\n";
        assert_eq!(parse_srvr(text), Some((Mode::Leader, 0x1_0000_000a)));
        let text = "This ZooKeeper instance is not currently serving requests\n";
        assert_eq!(parse_srvr(text), None);
    }
}
