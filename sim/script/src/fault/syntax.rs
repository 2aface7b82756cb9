//! How each kind of argument of a fault is printed and parsed.

use super::table::join;
use super::{
    Crash, CrashKind, FileSet, Limits, LoadKind, MemberRole, Mount, Partition, StormKind, Task,
};
use crate::names::{ConnName, Machine, client_name, server_name};
use crate::words::{self, Parsed, Quoted, Words, from_keyword, invalid, keyword, numbered};
use core::fmt::Display;
use core::marker::PhantomData;
use core::str::FromStr;
use sim_environment::{Dials, IoFault, LieKind, Micros, Port, Side, Survival};

pub trait Syntax {
    type Value;
    /// Stands for the argument in documentation and error messages.
    const PLACEHOLDER: &'static str;

    fn read(words: &mut Words) -> Parsed<Self::Value>;
    fn print(value: &Self::Value) -> String;
    fn add_parts<'f>(_value: &'f mut Self::Value, _parts: &mut Vec<Part<'f>>) {}
}

/// An argument that the engine or the shrinker treats alike in all faults.
pub enum Part<'f> {
    Server(usize),
    Conn(ConnName),
    Duration(&'f mut Micros),
    Crash(&'f mut Crash),
}

pub struct Number<T>(PhantomData<T>);

impl<T: FromStr + Display> Syntax for Number<T> {
    type Value = T;
    const PLACEHOLDER: &'static str = "N";

    fn read(words: &mut Words) -> Parsed<T> {
        words.number("number")
    }

    fn print(number: &T) -> String {
        number.to_string()
    }
}

pub struct Text;

impl Syntax for Text {
    type Value = String;
    const PLACEHOLDER: &'static str = "\"FILE\"";

    fn read(words: &mut Words) -> Parsed<String> {
        words.word("a file name")
    }

    fn print(text: &String) -> String {
        Quoted(text.as_bytes()).to_string()
    }
}

pub struct Time;

impl Syntax for Time {
    type Value = Micros;
    const PLACEHOLDER: &'static str = "TIME";

    fn read(words: &mut Words) -> Parsed<Micros> {
        words.duration("a time")
    }

    fn print(time: &Micros) -> String {
        words::Time(*time).to_string()
    }

    fn add_parts<'f>(time: &'f mut Micros, parts: &mut Vec<Part<'f>>) {
        parts.push(Part::Duration(time));
    }
}

pub struct Server;

impl Syntax for Server {
    type Value = usize;
    const PLACEHOLDER: &'static str = "SERVER";

    fn read(words: &mut Words) -> Parsed<usize> {
        words.server()
    }

    fn print(server: &usize) -> String {
        server_name(*server)
    }

    fn add_parts(server: &mut usize, parts: &mut Vec<Part<'_>>) {
        parts.push(Part::Server(*server));
    }
}

pub struct ServerOrNothing;

impl Syntax for ServerOrNothing {
    type Value = Option<usize>;
    const PLACEHOLDER: &'static str = "SERVER|nothing";

    fn read(words: &mut Words) -> Parsed<Option<usize>> {
        (!words.accept("nothing"))
            .then(|| words.server())
            .transpose()
    }

    fn print(server: &Option<usize>) -> String {
        server.map_or("nothing".to_owned(), server_name)
    }

    fn add_parts(server: &mut Option<usize>, parts: &mut Vec<Part<'_>>) {
        parts.extend(server.map(Part::Server));
    }
}

/// Whether a copied config file is left as it is.
pub struct Unedited;

impl Syntax for Unedited {
    type Value = bool;
    const PLACEHOLDER: &'static str = "[unedited]";

    fn read(words: &mut Words) -> Parsed<bool> {
        Ok(words.accept("unedited"))
    }

    fn print(unedited: &bool) -> String {
        if *unedited { "unedited" } else { "" }.to_owned()
    }
}

/// The number of quorum groups, to which the voters are assigned in turn.
pub struct Groups;

impl Syntax for Groups {
    type Value = usize;
    const PLACEHOLDER: &'static str = "[groups N]";

    fn read(words: &mut Words) -> Parsed<usize> {
        match words.accept("groups") {
            true => words.number("number"),
            false => Ok(1),
        }
    }

    fn print(groups: &usize) -> String {
        match groups {
            1 => String::new(),
            _ => format!("groups {groups}"),
        }
    }
}

pub struct Client;

impl Syntax for Client {
    type Value = usize;
    const PLACEHOLDER: &'static str = "CLIENT";

    fn read(words: &mut Words) -> Parsed<usize> {
        numbered(&words.word("a client")?, "c")
    }

    fn print(client: &usize) -> String {
        client_name(*client)
    }
}

/// True for the background queues of a disk, and false for the log's queue.
pub struct Lane;

impl Syntax for Lane {
    type Value = bool;
    const PLACEHOLDER: &'static str = "log|background";

    fn read(words: &mut Words) -> Parsed<bool> {
        if words.accept("background") {
            return Ok(true);
        }
        words.expect("log").map(|()| false)
    }

    fn print(background: &bool) -> String {
        if *background { "background" } else { "log" }.to_owned()
    }
}

/// Enums that are written as their serde names.
macro_rules! keywords {
    ($($type:ty = $placeholder:literal,)*) => {$(
        impl Syntax for $type {
            type Value = Self;
            const PLACEHOLDER: &'static str = $placeholder;

            fn read(words: &mut Words) -> Parsed<Self> {
                from_keyword(&words.word($placeholder)?)
            }

            fn print(value: &Self) -> String {
                keyword(value)
            }
        }
    )*};
}

keywords! {
    Mount = "data|log|both|new-log",
    FileSet = "FILES",
    Port = "PORT",
    Side = "dialler|accepter",
    Dials = "refused|ignored",
    IoFault = "ERROR",
    LieKind = "phantom-write|lying-sync|stale-image|old-backup",
    LoadKind = "LOAD",
    StormKind = "silence|watches|pipeline|readers",
    Task = "snapshot|send|receive|install|reload|removal",
}

impl Syntax for Machine {
    type Value = Self;
    const PLACEHOLDER: &'static str = "MACHINE";

    fn read(words: &mut Words) -> Parsed<Self> {
        machine(&words.word("a machine")?)
    }

    fn print(machine: &Self) -> String {
        machine.to_string()
    }

    fn add_parts(machine: &mut Self, parts: &mut Vec<Part<'_>>) {
        parts.extend(machine.server().map(Part::Server));
    }
}

fn machine(name: &str) -> Parsed<Machine> {
    let mut unique = [Machine::Hostile, Machine::Misbehaving, Machine::Operator].into_iter();
    match unique.find(|machine| machine.to_string() == name) {
        Some(machine) => Ok(machine),
        None if name.starts_with("apache") => numbered(name, "apache").map(Machine::Apache),
        None if name.starts_with('c') => numbered(name, "c").map(Machine::Client),
        None => numbered(name, "s").map(Machine::Server),
    }
}

impl Syntax for ConnName {
    type Value = Self;
    const PLACEHOLDER: &'static str = "CONNECTION";

    fn read(words: &mut Words) -> Parsed<Self> {
        let word = words.word("a connection")?;
        if let Some((from, rest)) = word.split_once("->")
            && let Some((to, rest)) = rest.split_once(':')
            && let Some((port, nth)) = rest.split_once('#')
            && let Ok(nth) = nth.parse()
        {
            return Ok(ConnName {
                from: machine(from)?,
                to: machine(to)?,
                port: from_keyword(port)?,
                nth,
            });
        }
        invalid(format_args!(
            "`{word}` is not a connection such as s1->s2:quorum#0"
        ))
    }

    fn print(conn: &Self) -> String {
        conn.to_string()
    }

    fn add_parts(conn: &mut Self, parts: &mut Vec<Part<'_>>) {
        parts.push(Part::Conn(*conn));
    }
}

const CRASH_KINDS: [(&str, CrashKind); 6] = [
    ("process", CrashKind::Process),
    ("lost", CrashKind::Power(Survival::Lost)),
    ("mixed", CrashKind::Power(Survival::Mixed)),
    ("torn", CrashKind::Power(Survival::Torn)),
    ("disk", CrashKind::Disk),
    ("refusal", CrashKind::Refusal),
];

impl Syntax for Crash {
    type Value = Self;
    const PLACEHOLDER: &'static str = "HOW";

    fn read(words: &mut Words) -> Parsed<Self> {
        let mut crash = Crash::lost();
        if let Some((_, kind)) = CRASH_KINDS.iter().find(|(word, _)| words.accept(word)) {
            crash.kind = *kind;
        }
        if words.accept("key") {
            crash.key = words.number("key")?;
        }
        if words.accept("back") {
            crash.restart_after = Some(Time::read(words)?);
        }
        Ok(crash)
    }

    fn print(crash: &Self) -> String {
        let kind = CRASH_KINDS.iter().find(|(_, kind)| *kind == crash.kind);
        let mut text = kind.expect("every kind has a word").0.to_owned();
        if crash.key != 0 {
            text += &format!(" key {}", crash.key);
        }
        if let Some(downtime) = &crash.restart_after {
            text += &format!(" back {}", Time::print(downtime));
        }
        text
    }

    fn add_parts<'f>(crash: &'f mut Self, parts: &mut Vec<Part<'f>>) {
        parts.push(Part::Crash(crash));
    }
}

/// An optional crash at the time of a disk fault.
pub struct AndCrash;

impl Syntax for AndCrash {
    type Value = Option<Crash>;
    const PLACEHOLDER: &'static str = "[and crash HOW]";

    fn read(words: &mut Words) -> Parsed<Option<Crash>> {
        if !words.accept("and") {
            return Ok(None);
        }
        words.expect("crash")?;
        Crash::read(words).map(Some)
    }

    fn print(crash: &Option<Crash>) -> String {
        crash.map_or(String::new(), |crash| {
            format!("and crash {}", Crash::print(&crash))
        })
    }

    fn add_parts<'f>(crash: &'f mut Option<Crash>, parts: &mut Vec<Part<'f>>) {
        parts.extend(crash.as_mut().map(Part::Crash));
    }
}

impl Syntax for Partition {
    type Value = Self;
    const PLACEHOLDER: &'static str = "PARTITION";

    fn read(words: &mut Words) -> Parsed<Self> {
        if words.accept("mute") {
            return Ok(Partition::OneWay {
                from: Machine::read(words)?,
                to: Machine::read(words)?,
            });
        }
        if words.accept("part") {
            return read_list(words, Machine::read).map(Partition::Between);
        }
        if words.accept("separate") {
            let pair = |words: &mut Words| {
                let one = words.server()?;
                words.expect("from")?;
                Ok((one, words.server()?))
            };
            return read_list(words, pair).map(Partition::Pairs);
        }
        words.expect("isolate")?;
        let server = words.server()?;
        if words.accept("port") {
            Port::read(words).map(|port| Partition::AtPort { server, port })
        } else if words.accept("from") {
            words.expect("clients").map(|()| Partition::Clients(server))
        } else {
            Ok(Partition::Isolate(server))
        }
    }

    fn print(partition: &Self) -> String {
        let name = Server::print;
        match partition {
            Partition::OneWay { from, to } => format!("mute {from} {to}"),
            Partition::Between(side) => join(&["part", &print_list(side, Machine::print)]),
            Partition::Pairs(pairs) => {
                let pairs = print_list(pairs, |(one, other)| {
                    format!("{} from {}", name(one), name(other))
                });
                join(&["separate", &pairs])
            }
            Partition::Isolate(server) => format!("isolate {}", name(server)),
            Partition::AtPort { server, port } => {
                format!("isolate {} port {}", name(server), keyword(port))
            }
            Partition::Clients(server) => format!("isolate {} from clients", name(server)),
        }
    }

    fn add_parts(partition: &mut Self, parts: &mut Vec<Part<'_>>) {
        let servers = match partition {
            Partition::OneWay { from, to } => {
                from.server().into_iter().chain(to.server()).collect()
            }
            Partition::Between(side) => {
                side.iter().filter_map(|machine| machine.server()).collect()
            }
            Partition::Pairs(pairs) => pairs
                .iter()
                .flat_map(|(one, other)| [*one, *other])
                .collect(),
            Partition::Isolate(server)
            | Partition::AtPort { server, .. }
            | Partition::Clients(server) => vec![*server],
        };
        parts.extend(servers.into_iter().map(Part::Server));
    }
}

impl Syntax for Vec<MemberRole> {
    type Value = Self;
    const PLACEHOLDER: &'static str = "ROLE …";

    fn read(words: &mut Words) -> Parsed<Self> {
        read_list(words, |words| match words.word("a role")?.as_str() {
            "absent" => Ok(MemberRole::Absent),
            "observer" => Ok(MemberRole::Observer),
            "voter" if words.accept("weight") => words.number("weight").map(MemberRole::Voter),
            "voter" => Ok(MemberRole::Voter(1)),
            other => invalid(format_args!(
                "expected voter, observer or absent, found `{other}`"
            )),
        })
    }

    fn print(roles: &Self) -> String {
        print_list(roles, |role| match role {
            MemberRole::Absent => "absent".to_owned(),
            MemberRole::Observer => "observer".to_owned(),
            MemberRole::Voter(1) => "voter".to_owned(),
            MemberRole::Voter(weight) => format!("voter weight {weight}"),
        })
    }
}

impl Syntax for Limits {
    type Value = Self;
    const PLACEHOLDER: &'static str =
        "init N sync N snapshot N segment N window N chunk N outstanding N";

    fn read(words: &mut Words) -> Parsed<Self> {
        fn limit<T: FromStr>(words: &mut Words, name: &str) -> Parsed<T> {
            words.expect(name)?;
            words.number("limit")
        }
        Ok(Limits {
            init_limit: limit(words, "init")?,
            sync_limit: limit(words, "sync")?,
            snapshot_txns: limit(words, "snapshot")?,
            segment_bytes: limit(words, "segment")?,
            window_bytes_max: limit(words, "window")?,
            chunk_bytes: limit(words, "chunk")?,
            outstanding_max: limit(words, "outstanding")?,
        })
    }

    fn print(limits: &Self) -> String {
        format!(
            "init {} sync {} snapshot {} segment {} window {} chunk {} outstanding {}",
            limits.init_limit,
            limits.sync_limit,
            limits.snapshot_txns,
            limits.segment_bytes,
            limits.window_bytes_max,
            limits.chunk_bytes,
            limits.outstanding_max
        )
    }
}

/// Reads items up to the word `for` or the end of the line.
fn read_list<T>(words: &mut Words, read: fn(&mut Words) -> Parsed<T>) -> Parsed<Vec<T>> {
    let mut items = Vec::new();
    while !words.is_at_end() && !words.is_next("for") {
        items.push(read(words)?);
    }
    Ok(items)
}

fn print_list<T>(items: &[T], print: impl Fn(&T) -> String) -> String {
    items.iter().map(print).collect::<Vec<_>>().join(" ")
}
