//! Test scripts: sequences of client actions, and their text format.
//!
//! ```text
//! profile default
//! servers 1
//! a open 0 timeout=30000
//! a create @"/n0" "data" open 0
//! a> getData @"/n0" b1
//! a delete @"/n0" -1
//! a cut
//! b open 0 session=a
//! raw 0 "ruok"
//! ```
//!
//! A letter names a connection, and the session that the connection opened. `a>` sends without
//! waiting for the answer. `@` stands for the script's own subtree, `~` for the subtree of its
//! quotas.

use super::opcodes;
use anyhow::{Context, Result, bail, ensure};
use std::fmt::{self, Display};

/// A connection of a script, or the session it opened.
pub(crate) type ConnName = char;

/// Steps of several clients, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Script {
    /// The name of the server configuration; see `profiles.rs`.
    pub(crate) profile: String,
    /// One server, or three servers of which the first leads.
    pub(crate) servers: usize,
    /// Whether the script uses state that all clients share, so that no script may run beside it.
    pub(crate) exclusive: bool,
    pub(crate) steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// A connection with a handshake.
    Open {
        conn: ConnName,
        server: usize,
        handshake: Handshake,
    },
    /// A request, awaited unless it is pipelined.
    Request {
        conn: ConnName,
        pipelined: bool,
        request: Request,
    },
    /// The client drops its connection.
    Disconnect { conn: ConnName },
    /// The client reconnects with the minimum timeout, and idles until the server closes the
    /// connection.
    Expire { conn: ConnName },
    /// A connection of its own that sends bytes and reads until the server closes.
    Raw { server: usize, bytes: Vec<u8> },
}

/// The fields of a `ConnectRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Handshake {
    /// The session to resume; `None` for a new session.
    pub(crate) session: Option<ConnName>,
    pub(crate) password: Password,
    pub(crate) timeout: i32,
    pub(crate) last_zxid: i64,
    /// The last byte, which old clients do not send.
    pub(crate) read_only: Option<u8>,
    pub(crate) version: i32,
    /// Bytes that are left out at the end.
    pub(crate) cut: usize,
}

impl Default for Handshake {
    fn default() -> Handshake {
        Handshake {
            session: None,
            password: Password::Good,
            timeout: 30_000,
            last_zxid: 0,
            read_only: Some(0),
            version: 0,
            cut: 0,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Password {
    Good,
    Wrong,
    Null,
    Short,
}

const PASSWORDS: [(&str, Password); 4] = [
    ("good", Password::Good),
    ("wrong", Password::Wrong),
    ("null", Password::Null),
    ("short", Password::Short),
];

/// A frame: header, fields, and deliberate faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) op: i32,
    /// `None` for the connection's next xid.
    pub(crate) xid: Option<i32>,
    pub(crate) fields: Vec<Field>,
    /// Bytes that are left out at the end of the record; the length is right.
    pub(crate) cut: usize,
    /// The length to send instead of the correct length.
    pub(crate) length: Option<i32>,
}

impl Request {
    pub(crate) fn new(op: i32, fields: Vec<Field>) -> Request {
        Request {
            op,
            xid: None,
            fields,
            cut: 0,
            length: None,
        }
    }
}

/// The prefix that is added to a string when the script runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prefix {
    None,
    /// `@`: the script's own subtree.
    Subtree,
    /// `~`: the quotas of the script's own subtree.
    Quota,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    Int(i32),
    Long(i64),
    Byte(u8),
    /// A string or a buffer, preceded by its length.
    Text(Prefix, Vec<u8>),
    /// The length −1.
    Null,
    /// A buffer of this many bytes.
    Fill(usize),
    /// The zxid of the script's n-th successful write, counted from the last.
    Zxid(usize),
    /// Bytes as they are.
    Raw(Vec<u8>),
    /// Zeros until the frame, without its length, has this many bytes.
    Pad(usize),
    /// `world:anyone` with all permissions.
    OpenAcl,
    /// The header of an operation within a multi.
    MultiOp(i32),
    /// The header that ends a multi.
    MultiEnd,
}

impl Field {
    /// A string as it is.
    pub(crate) fn text(text: &str) -> Field {
        Field::Text(Prefix::None, text.as_bytes().to_vec())
    }

    /// A path below the script's subtree.
    pub(crate) fn path(path: &str) -> Field {
        Field::Text(Prefix::Subtree, path.as_bytes().to_vec())
    }
}

impl Script {
    /// Reads a script from its lines; empty lines and lines that begin with `#` are skipped.
    pub(crate) fn parse(text: &str) -> Result<Script> {
        let mut script = Script {
            profile: "default".to_owned(),
            servers: 1,
            exclusive: false,
            steps: Vec::new(),
        };
        for (number, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            script
                .parse_line(line)
                .with_context(|| format!("line {}: {line}", number + 1))?;
        }
        Ok(script)
    }

    fn parse_line(&mut self, line: &str) -> Result<()> {
        let words = words(line)?;
        let (first, rest) = words.split_first().context("the line is empty")?;
        match first.as_str() {
            "profile" => self.profile.clone_from(rest.first().context("no profile")?),
            "servers" => self.servers = rest.first().context("no number")?.parse()?,
            "alone" => self.exclusive = true,
            "raw" => {
                let (server, bytes) = (rest.first(), rest.get(1));
                self.steps.push(Step::Raw {
                    server: server.context("no server")?.parse()?,
                    bytes: unquoted(bytes.context("no bytes")?)?,
                });
            }
            conn => {
                let step = parse_of_connection(conn, rest)?;
                self.steps.push(step);
            }
        }
        Ok(())
    }
}

fn parse_of_connection(conn: &str, rest: &[String]) -> Result<Step> {
    let pipelined = conn.ends_with('>');
    let mut letters = conn.trim_end_matches('>').chars();
    let (Some(conn), None) = (letters.next(), letters.next()) else {
        bail!("{conn} is no connection");
    };
    let (op, rest) = rest.split_first().context("nothing to do")?;
    match op.as_str() {
        "cut" => Ok(Step::Disconnect { conn }),
        "expire" => Ok(Step::Expire { conn }),
        "open" => {
            let (server, options) = rest.split_first().context("no server")?;
            Ok(Step::Open {
                conn,
                server: server.parse()?,
                handshake: parse_handshake(options)?,
            })
        }
        op => Ok(Step::Request {
            conn,
            pipelined,
            request: parse_request(op, rest)?,
        }),
    }
}

fn parse_handshake(options: &[String]) -> Result<Handshake> {
    let mut handshake = Handshake::default();
    for option in options {
        let (key, value) = option.split_once('=').context("an option has no value")?;
        match key {
            "session" => handshake.session = value.chars().next(),
            "password" => {
                let known = PASSWORDS.iter().find(|(name, _)| *name == value);
                handshake.password = known.context("no such password")?.1;
            }
            "timeout" => handshake.timeout = value.parse()?,
            "last" => handshake.last_zxid = value.parse()?,
            "ro" if value == "none" => handshake.read_only = None,
            "ro" => handshake.read_only = Some(value.parse()?),
            "version" => handshake.version = value.parse()?,
            "cut" => handshake.cut = value.parse()?,
            other => bail!("{other} is no option of open"),
        }
    }
    Ok(handshake)
}

fn parse_request(op: &str, rest: &[String]) -> Result<Request> {
    let mut request = Request::new(opcodes::code(op)?, Vec::new());
    for word in rest {
        match word.split_once('=') {
            Some(("xid", value)) => request.xid = Some(value.parse()?),
            Some(("cut", value)) => request.cut = value.parse()?,
            Some(("len", value)) => request.length = Some(value.parse()?),
            _ => request.fields.push(parse_field(word)?),
        }
    }
    Ok(request)
}

fn parse_field(word: &str) -> Result<Field> {
    let number = |prefix: &str| word.strip_prefix(prefix).and_then(|n| n.parse().ok());
    Ok(match word {
        "null" => Field::Null,
        "open" => Field::OpenAcl,
        "done" => Field::MultiEnd,
        _ if word.starts_with('"') => Field::Text(Prefix::None, unquoted(word)?),
        _ if word.starts_with('@') => Field::Text(Prefix::Subtree, unquoted(&word[1..])?),
        _ if word.starts_with('~') => Field::Text(Prefix::Quota, unquoted(&word[1..])?),
        _ if word.starts_with('+') => Field::MultiOp(opcodes::code(&word[1..])?),
        _ if word.starts_with('x') => Field::Raw(
            base16ct::mixed::decode_vec(&word[1..])
                .context("expected pairs of hexadecimal digits")?,
        ),
        _ if word.ends_with('L') => Field::Long(word[..word.len() - 1].parse()?),
        _ => {
            if let Some(count) = number("fill") {
                Field::Fill(count)
            } else if let Some(length) = number("pad") {
                Field::Pad(length)
            } else if let Some(rank) = number("z") {
                Field::Zxid(rank)
            } else if let Some(byte) = number("b") {
                Field::Byte(u8::try_from(byte)?)
            } else {
                Field::Int(word.parse().context("it is no field")?)
            }
        }
    })
}

/// Splits a line at spaces outside quotes.
fn words(line: &str) -> Result<Vec<String>> {
    let mut words = Vec::new();
    let mut word = String::new();
    let (mut quoted, mut escaped) = (false, false);
    for letter in line.chars() {
        if letter == ' ' && !quoted {
            if !word.is_empty() {
                words.push(std::mem::take(&mut word));
            }
            continue;
        }
        word.push(letter);
        if letter == '"' && !escaped {
            quoted = !quoted;
        }
        escaped = letter == '\\' && !escaped;
    }
    ensure!(!quoted, "a quote does not end");
    if !word.is_empty() {
        words.push(word);
    }
    Ok(words)
}

fn unquoted(word: &str) -> Result<Vec<u8>> {
    let inner = word
        .strip_circumfix('"', '"')
        .context("it is not in quotes")?;
    let mut bytes = Vec::new();
    let mut rest = inner.bytes();
    while let Some(byte) = rest.next() {
        if byte != b'\\' {
            bytes.push(byte);
            continue;
        }
        match rest.next().context("a backslash ends the text")? {
            b'x' => {
                let digits = [rest.next(), rest.next()].map(|digit| digit.unwrap_or(b'?'));
                let digits = String::from_utf8_lossy(&digits).into_owned();
                bytes.push(u8::from_str_radix(&digits, 16)?);
            }
            other => bytes.push(other),
        }
    }
    Ok(bytes)
}

/// Quotes and escapes bytes; the inverse of [`unquoted`].
pub(crate) fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from("\"");
    for byte in bytes {
        match byte {
            b'"' | b'\\' => {
                text.push('\\');
                text.push(char::from(*byte));
            }
            0x20..=0x7e => text.push(char::from(*byte)),
            _ => text.push_str(&format!("\\x{byte:02x}")),
        }
    }
    text.push('"');
    text
}

impl Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "profile {}\nservers {}", self.profile, self.servers)?;
        if self.exclusive {
            writeln!(f, "alone")?;
        }
        self.steps.iter().try_for_each(|step| writeln!(f, "{step}"))
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Open {
                conn,
                server,
                handshake,
            } => write!(f, "{conn} open {server}{handshake}"),
            Step::Request {
                conn,
                pipelined,
                request,
            } => write!(f, "{conn}{} {request}", if *pipelined { ">" } else { "" }),
            Step::Disconnect { conn } => write!(f, "{conn} cut"),
            Step::Expire { conn } => write!(f, "{conn} expire"),
            Step::Raw { server, bytes } => write!(f, "raw {server} {}", quoted(bytes)),
        }
    }
}

impl Display for Handshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let usual = Handshake::default();
        if let Some(session) = self.session {
            write!(f, " session={session}")?;
        }
        if self.password != usual.password {
            let known = PASSWORDS.iter().find(|(_, it)| *it == self.password);
            write!(
                f,
                " password={}",
                known.expect("every password is listed").0
            )?;
        }
        if self.timeout != usual.timeout {
            write!(f, " timeout={}", self.timeout)?;
        }
        if self.last_zxid != usual.last_zxid {
            write!(f, " last={}", self.last_zxid)?;
        }
        match self.read_only {
            None => write!(f, " ro=none")?,
            Some(0) => {}
            Some(byte) => write!(f, " ro={byte}")?,
        }
        if self.version != usual.version {
            write!(f, " version={}", self.version)?;
        }
        if self.cut != usual.cut {
            write!(f, " cut={}", self.cut)?;
        }
        Ok(())
    }
}

impl Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&opcodes::name(self.op))?;
        if let Some(xid) = self.xid {
            write!(f, " xid={xid}")?;
        }
        if let Some(length) = self.length {
            write!(f, " len={length}")?;
        }
        if self.cut > 0 {
            write!(f, " cut={}", self.cut)?;
        }
        self.fields
            .iter()
            .try_for_each(|field| write!(f, " {field}"))
    }
}

impl Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Field::Int(value) => write!(f, "{value}"),
            Field::Long(value) => write!(f, "{value}L"),
            Field::Byte(value) => write!(f, "b{value}"),
            Field::Text(Prefix::None, text) => f.write_str(&quoted(text)),
            Field::Text(Prefix::Subtree, text) => write!(f, "@{}", quoted(text)),
            Field::Text(Prefix::Quota, text) => write!(f, "~{}", quoted(text)),
            Field::Null => f.write_str("null"),
            Field::Fill(count) => write!(f, "fill{count}"),
            Field::Zxid(rank) => write!(f, "z{rank}"),
            Field::Raw(bytes) => write!(f, "x{:x}", base16ct::HexDisplay(bytes)),
            Field::Pad(length) => write!(f, "pad{length}"),
            Field::OpenAcl => f.write_str("open"),
            Field::MultiOp(op) => write!(f, "+{}", opcodes::name(*op)),
            Field::MultiEnd => f.write_str("done"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_round_trips_through_text() {
        let text = "profile default\nservers 3\nalone\na open 0\n\
                    b open 2 session=a password=wrong timeout=-1 last=9 ro=none version=9 cut=3\n\
                    a create @\"/n \\\"0\\\\\\x00\" null open 0\n\
                    a> multi +setData ~\"\" fill20 -1 +99 x00ff done b7 5L z0\n\
                    a getData xid=-5 len=-1 cut=2 \"/\" b1 pad900\na expire\na cut\nraw 0 \"ruok\"\n";
        let script = Script::parse(text).expect("it is a script");
        assert_eq!(script.steps.len(), 8);
        assert_eq!(script.to_string(), text);
    }
}
