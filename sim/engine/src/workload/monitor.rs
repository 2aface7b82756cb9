//! A monitoring system, which sends four-letter words to the servers while the faults last.
//!
//! The draws depend only on the seed and the time, so a script repeats them.

use super::hostile::WORDS;
use crate::event::Event;
use crate::handle::Handle;
use crate::host::Host;
use crate::net::Net;
use sim_environment::{ConnNumber, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use std::collections::BTreeMap;
use zk_types::{Printable, Zxid};

/// The words that a server answers in slices.
const LISTINGS: [&[u8]; 3] = [b"dump", b"wchc", b"wchp"];

#[derive(Clone, Debug)]
pub(crate) struct Monitor {
    node: Node,
    queries: BTreeMap<ConnNumber, Query>,
}

#[derive(Clone, Debug)]
struct Query {
    server: usize,
    word: &'static [u8],
    answer: Vec<u8>,
    /// What the server must list, unless that has changed since the word was sent.
    expected: Option<Listing>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Listing {
    process: u64,
    applied: Zxid,
    /// Each heading with each of the lines below it, sorted.
    entries: Vec<(String, String)>,
}

impl Monitor {
    pub(crate) fn new(node: Node) -> Self {
        let queries = BTreeMap::new();
        Monitor { node, queries }
    }

    /// Sends several words to one server at once, so that they wait for each other.
    pub(crate) fn poll(&mut self, cx: &mut Handle<'_>) {
        let env = &mut *cx.env;
        let rng = &mut Rng::new(env.noise.seed(), Stream::Monitor, env.queue.now());
        let pause = rng.range(1, env.settings.faults_end / 4 + 1);
        env.queue.after(pause, Event::Monitor);
        let server = rng.index(env.settings.servers);
        for words in [&LISTINGS[..], &LISTINGS, &WORDS] {
            let query = Query {
                server,
                word: rng.pick(words),
                answer: Vec::new(),
                expected: None,
            };
            let conn = env.net.dial(self.node, server, Port::Client);
            self.queries.insert(conn, query);
        }
    }

    pub(crate) fn owns(&self, conn: ConnNumber) -> bool {
        self.queries.contains_key(&conn)
    }

    pub(crate) fn stop(&mut self, net: &mut Net) {
        for conn in std::mem::take(&mut self.queries).into_keys() {
            net.close(conn, Side::Dialler);
        }
    }

    /// Call this after each step of a server.
    pub(crate) fn follow(&mut self, server: usize, host: &Host) {
        let is_waiting = |it: &&mut Query| it.server == server && it.answer.is_empty();
        for query in self.queries.values_mut().filter(is_waiting) {
            if query.expected.is_some() && query.expected != Listing::of(host, query.word) {
                Rule::Listing.excused("because the entries changed during the query");
                query.expected = None;
            }
        }
    }

    pub(crate) fn receive(
        &mut self,
        event: &SocketEvent,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let query = self.queries.get_mut(&event.conn).expect("it owns this one");
        match &event.io {
            SocketIo::Connected => {
                query.expected = Listing::of(&cx.ensemble.hosts[query.server], query.word);
                (cx.env.net).send(event.conn, Side::Dialler, query.word.to_vec());
            }
            SocketIo::Bytes(bytes) => query.answer.extend_from_slice(bytes),
            SocketIo::Closed => {
                let checked = query.check();
                self.queries.remove(&event.conn);
                return checked;
            }
            SocketIo::Sent(_) | SocketIo::Accepted(_) => {}
        }
        Ok(())
    }
}

impl Query {
    fn check(&self) -> Result<(), Violation> {
        let answer = String::from_utf8_lossy(&self.answer);
        let Some((expected, mut listed)) =
            (self.expected.as_ref()).zip(entries(&answer, self.word))
        else {
            return Ok(());
        };
        Rule::Listing.checked();
        listed.sort();
        if listed == expected.entries {
            return Ok(());
        }
        let (word, entries) = (String::from_utf8_lossy(self.word), &expected.entries);
        let what = format!("answers `{word}` with {listed:?}, although it has {entries:?}");
        Err(Rule::Listing.violated_by(self.server, &what))
    }
}

/// The entries of an answer; `None` if a fault has cut it short.
fn entries(answer: &str, word: &[u8]) -> Option<Vec<(String, String)>> {
    let list = if word == b"dump" {
        let (_, rest) = answer.split_once("Sessions with Ephemerals")?;
        rest.split_once("Connections dump:")?.0
    } else {
        (answer == "\n" || answer.ends_with("\n\n")).then_some(answer)?
    };
    let (mut heading, mut entries) = ("", Vec::new());
    for line in list.lines() {
        match line.strip_prefix('\t') {
            Some(entry) => entries.push((heading.to_owned(), entry.to_owned())),
            None => heading = line,
        }
    }
    Some(entries)
}

impl Listing {
    /// Reads the server's tables in one piece, without the cursors that a listing uses.
    fn of(host: &Host, word: &[u8]) -> Option<Listing> {
        let replica = host.replica().filter(|it| it.is_serving())?;
        let printed = |path: &str| Printable::new(path).to_string();
        let mut entries = Vec::new();
        match word {
            b"dump" => {
                for session in replica.tree().sessions_with_ephemerals() {
                    let add =
                        &mut |path: &str| entries.push((format!("{session}:"), printed(path)));
                    replica.tree().ephemerals_of(session, "", add);
                }
            }
            b"wchc" | b"wchp" => {
                for (session, paths) in replica.watches_by_session() {
                    entries.extend(paths.iter().map(|path| match word {
                        b"wchc" => (session.to_string(), printed(path)),
                        _ => (printed(path), session.to_string()),
                    }));
                }
            }
            _ => return None,
        }
        entries.sort();
        Some(Listing {
            process: host.process,
            applied: replica.applied(),
            entries,
        })
    }
}
