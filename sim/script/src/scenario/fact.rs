//! The conditions that a scenario file can wait for, such as `s2 durable 1.2` in
//! `when s2 durable 1.2: crash s2`.

use crate::names::{client_name, server_name};
use crate::words::{Parsed, Words, invalid, numbered};
use core::fmt;

use zk_types::{Epoch, ZnodePath, Zxid};

const EVENT_KINDS: &str = "NodeCreated|NodeDeleted|NodeDataChanged|NodeChildrenChanged";

/// Servers and clients count from 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The server's disk holds the record, whatever happens to the process.
    Durable { server: usize, zxid: Zxid },
    /// The server's tree reflects the transaction.
    Applied { server: usize, zxid: Zxid },
    /// The server leads and serves.
    Leads(usize),
    /// The server follows and serves.
    Follows(usize),
    /// The server is in leader election.
    Looks(usize),
    /// No process of the server runs any more.
    IsDown(usize),
    /// The client has an established session.
    Connected(usize),
    /// The client has received replies to `count` requests.
    Answered { client: usize, count: u64 },
    /// The client has had this watch event `count` times.
    Sees {
        client: usize,
        /// As a transcript shows it: `sees NodeDeleted /lock`.
        event: String,
        count: u64,
    },
}

impl Fact {
    pub(super) fn read(words: &mut Words) -> Parsed<Self> {
        let subject = words.word("a server or a client")?;
        let what = words.word("a condition")?;
        if subject.starts_with('c') {
            let client = numbered(&subject, "c")?;
            return match what.as_str() {
                "connected" => Ok(Fact::Connected(client)),
                "answered" => Ok(Fact::Answered {
                    client,
                    count: words.number("count")?,
                }),
                "sees" => Ok(Fact::Sees {
                    client,
                    event: event(words)?,
                    count: if words.accept("times") {
                        words.number("count")?
                    } else {
                        1
                    },
                }),
                _ => invalid(format_args!(
                    "a client is connected or answered, or sees an event, not `{what}`"
                )),
            };
        }
        let server = numbered(&subject, "s")?;
        match what.as_str() {
            "durable" => Ok(Fact::Durable {
                server,
                zxid: zxid(&words.word("a zxid")?)?,
            }),
            "applied" => Ok(Fact::Applied {
                server,
                zxid: zxid(&words.word("a zxid")?)?,
            }),
            "leads" => Ok(Fact::Leads(server)),
            "follows" => Ok(Fact::Follows(server)),
            "looks" => Ok(Fact::Looks(server)),
            "down" => Ok(Fact::IsDown(server)),
            _ => invalid(format_args!(
                "a server is durable, applied, leads, follows, looks or is down, not `{what}`"
            )),
        }
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Fact::Durable { server, zxid } => write!(f, "{} durable {zxid:?}", server_name(server)),
            Fact::Applied { server, zxid } => write!(f, "{} applied {zxid:?}", server_name(server)),
            Fact::Leads(server) => write!(f, "{} leads", server_name(server)),
            Fact::Follows(server) => write!(f, "{} follows", server_name(server)),
            Fact::Looks(server) => write!(f, "{} looks", server_name(server)),
            Fact::IsDown(server) => write!(f, "{} down", server_name(server)),
            Fact::Connected(client) => write!(f, "{} connected", client_name(client)),
            Fact::Answered { client, count } => {
                write!(f, "{} answered {count}", client_name(client))
            }
            Fact::Sees {
                client,
                ref event,
                count: 1,
            } => write!(f, "{} {event}", client_name(client)),
            Fact::Sees {
                client,
                ref event,
                count,
            } => write!(f, "{} {event} times {count}", client_name(client)),
        }
    }
}

fn event(words: &mut Words) -> Parsed<String> {
    let (kind, path) = (words.word("a kind of event")?, words.word("a path")?);
    if !EVENT_KINDS.split('|').any(|it| it == kind) || ZnodePath::validate(&path).is_err() {
        return invalid(format_args!("expected `sees {EVENT_KINDS} PATH`"));
    }
    Ok(format!("sees {kind} {path}"))
}

/// Parses `epoch.counter`.
fn zxid(word: &str) -> Parsed<Zxid> {
    let parts = word.split_once('.').and_then(|(epoch, counter)| {
        Some((epoch.parse::<u32>().ok()?, counter.parse::<u32>().ok()?))
    });
    match parts {
        Some((epoch, counter)) => Ok(Zxid::new(Epoch(epoch), counter)),
        None => invalid(format_args!("`{word}` is not a zxid such as 1.2")),
    }
}
