//! Renders replies as text that can be compared between Vivarium and Apache. A zxid becomes `#n`
//! (the test script's n-th write), a session id becomes a letter, and the script's subtree and its
//! quota subtree become `@` and `~`.

use super::opcodes;
use super::script::quoted;
use super::transcript::{Observation, Recording, SentRequest, error_code, zxid_of};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use xtask::codec::Reader;

const HEADER_BYTES: usize = 16;
const PING_XID: i32 = -2;
const SHOWN_BYTES_MAX: usize = 200;

pub(super) struct Renderer<'a> {
    recording: &'a Recording,
    /// The time of each zxid, from the first `Stat` that mentioned it.
    times: BTreeMap<i64, i64>,
}

impl<'a> Renderer<'a> {
    pub(super) fn new(recording: &'a Recording) -> Renderer<'a> {
        Renderer {
            recording,
            times: BTreeMap::new(),
        }
    }

    pub(super) fn text(&mut self, observation: &Observation) -> String {
        match observation {
            Observation::Closed => "closed".to_owned(),
            Observation::TimedOut => "silent".to_owned(),
            Observation::Bytes(bytes) => format!("bytes {}", abbreviated(bytes)),
            Observation::Connected { bytes } => self
                .connected(bytes)
                .unwrap_or_else(|| format!("connected, but {}", hex(bytes))),
            Observation::Event { bytes } => self
                .event(bytes)
                .unwrap_or_else(|| format!("event, but {}", hex(bytes))),
            Observation::Reply {
                bytes,
                sent_request,
            } => self.reply(bytes, *sent_request),
            Observation::Node { path, replies } => {
                let mut text = format!("node {}", self.path(path.as_bytes()));
                let ops = [opcodes::GET_DATA, opcodes::GET_ACL, opcodes::GET_CHILDREN];
                for (op, reply) in ops.into_iter().zip(replies) {
                    let body = self.body(op, reply);
                    write!(text, " | {}{body}", error_code(reply)).expect("infallible");
                }
                text
            }
        }
    }

    fn connected(&self, bytes: &[u8]) -> Option<String> {
        let mut body = Reader(bytes);
        let (version, timeout, id) = (body.int()?, body.int()?, body.long()?);
        let password = body.buffer()??;
        let is_zero = password.iter().all(|byte| *byte == 0);
        let mut text = if id == 0 {
            format!("refused timeout={timeout}")
        } else {
            format!("connected {} timeout={timeout}", self.session(id))
        };
        write!(
            text,
            " version={version} password={}{}",
            password.len(),
            if is_zero { " zero" } else { "" }
        )
        .ok()?;
        match body.0 {
            [] => {}
            [byte] => write!(text, " ro={byte}").ok()?,
            rest => write!(text, " and {}", hex(rest)).ok()?,
        }
        Some(text)
    }

    fn event(&self, bytes: &[u8]) -> Option<String> {
        let mut body = Reader(bytes);
        let (_xid, zxid, code) = (body.int()?, body.long()?, body.int()?);
        let (kind, state) = (body.int()?, body.int()?);
        let path = self.string(body.buffer()?);
        let rest = trailing(&body);
        Some(format!(
            "event {kind} {path} zxid={} err={code} state={state}{rest}",
            self.zxid(zxid)
        ))
    }

    fn reply(&mut self, bytes: &[u8], sent_request: SentRequest) -> String {
        if bytes.len() < HEADER_BYTES {
            return format!("reply, but {}", hex(bytes));
        }
        let xid = i32::from_be_bytes(bytes[..4].try_into().expect("it is long enough"));
        let mut text = opcodes::name(sent_request.op);
        if xid != sent_request.xid && !(sent_request.op == opcodes::PING && xid == PING_XID) {
            let off = i64::from(xid) - i64::from(sent_request.xid);
            write!(text, " xid off by {off}").expect("infallible");
        }
        let zxid = match zxid_of(bytes) {
            special @ (0 | -1) => special.to_string(),
            zxid => format!("#{}", self.rank(zxid)),
        };
        let body = self.body(sent_request.op, bytes);
        write!(text, " zxid={zxid} err={}{body}", error_code(bytes)).expect("infallible");
        text
    }

    /// Renders the part of a reply after its header.
    fn body(&mut self, op: i32, reply: &[u8]) -> String {
        let mut body = Reader(reply.get(HEADER_BYTES..).unwrap_or_default());
        if body.0.is_empty() {
            return String::new();
        }
        let text = if error_code(reply) == 0 {
            self.record(op, &mut body)
        } else {
            None
        };
        match text {
            Some(text) => format!(" {text}{}", trailing(&body)),
            None => format!(
                " and {}",
                hex(reply.get(HEADER_BYTES..).unwrap_or_default())
            ),
        }
    }

    fn record(&mut self, op: i32, body: &mut Reader<'_>) -> Option<String> {
        match op {
            opcodes::CREATE | opcodes::SYNC => Some(self.string(body.buffer()?)),
            opcodes::CREATE_2 | opcodes::CREATE_CONTAINER | opcodes::CREATE_TTL => {
                let path = self.string(body.buffer()?);
                Some(format!("{path} {}", self.stat(body)?))
            }
            opcodes::EXISTS | opcodes::SET_DATA | opcodes::SET_ACL => self.stat(body),
            opcodes::GET_DATA | opcodes::RECONFIG => {
                let data = body.buffer()?.map_or("null".to_owned(), data);
                Some(format!("{data} {}", self.stat(body)?))
            }
            opcodes::GET_ACL => {
                let list = self.acl(body)?;
                Some(format!("{list} {}", self.stat(body)?))
            }
            opcodes::GET_CHILDREN | opcodes::GET_EPHEMERALS => self.names(body),
            opcodes::GET_CHILDREN_2 => {
                let names = self.names(body)?;
                Some(format!("{names} {}", self.stat(body)?))
            }
            opcodes::MULTI | opcodes::MULTI_READ => self.multi_results(body),
            opcodes::GET_ALL_CHILDREN_NUMBER | opcodes::ADD_WATCH => Some(body.int()?.to_string()),
            opcodes::SASL => Some(self.string(body.buffer()?)),
            opcodes::WHO_AM_I => {
                let mut infos = Vec::new();
                for _ in 0..body.int()? {
                    let (scheme, user) = (body.buffer()?, body.buffer()?);
                    infos.push(format!("{}:{}", self.string(scheme), self.string(user)));
                }
                Some(format!("[{}]", infos.join(" ")))
            }
            _ => None,
        }
    }

    fn multi_results(&mut self, body: &mut Reader<'_>) -> Option<String> {
        let mut multi_results = Vec::new();
        loop {
            let (op, done, code) = (body.int()?, body.byte()?, body.int()?);
            if done != 0 {
                multi_results.push(format!("end {op} {done} {code}"));
                return Some(format!("[{}]", multi_results.join(", ")));
            }
            let record = match op {
                opcodes::ERROR => body.int()?.to_string(),
                opcodes::DELETE | opcodes::CHECK => String::new(),
                op => self.record(op, body)?,
            };
            multi_results.push(format!("{} {code} {record}", opcodes::name(op)));
        }
    }

    fn stat(&mut self, body: &mut Reader<'_>) -> Option<String> {
        let (czxid, mzxid) = (body.long()?, body.long()?);
        let (ctime, mtime) = (body.long()?, body.long()?);
        let (version, cversion, aversion) = (body.int()?, body.int()?, body.int()?);
        let owner = body.long()?;
        let (length, children, pzxid) = (body.int()?, body.int()?, body.long()?);
        let mut text = format!(
            "{{c={} m={} p={} v={version} cv={cversion} av={aversion} len={length} kids={children}",
            self.zxid(czxid),
            self.zxid(mzxid),
            self.zxid(pzxid)
        );
        if owner != 0 {
            write!(text, " owner={}", self.session(owner)).ok()?;
        }
        // A transaction has the same time in all answers. The built-in nodes were created without a
        // transaction.
        for (name, zxid, time) in [("ctime", czxid, ctime), ("mtime", mzxid, mtime)] {
            let is_own = self.recording.zxids.binary_search(&zxid).is_ok();
            if is_own && *self.times.entry(zxid).or_insert(time) != time {
                write!(text, " {name} is of another transaction").ok()?;
            }
        }
        text.push('}');
        Some(text)
    }

    fn acl(&self, body: &mut Reader<'_>) -> Option<String> {
        let count = body.int()?;
        if count < 0 {
            return Some(format!("acl {count}"));
        }
        let mut entries = Vec::new();
        for _ in 0..count {
            let (perms, scheme, id) = (body.int()?, body.buffer()?, body.buffer()?);
            let (scheme, id) = (self.string(scheme), self.string(id));
            entries.push(format!("{perms}:{scheme}:{id}"));
        }
        Some(format!("acl[{}]", entries.join(" ")))
    }

    fn names(&self, body: &mut Reader<'_>) -> Option<String> {
        let count = body.int()?;
        let mut names = Vec::new();
        for _ in 0..count {
            names.push(self.string(body.buffer()?));
        }
        names.sort();
        Some(format!("[{}]", names.join(" ")))
    }

    /// Renders a zxid as its rank among the script's writes. `+` marks another client's transaction
    /// after that write.
    fn zxid(&self, zxid: i64) -> String {
        match zxid {
            0 | -1 => zxid.to_string(),
            zxid if self.recording.zxids.binary_search(&zxid).is_ok() => {
                format!("#{}", self.rank(zxid))
            }
            zxid => format!("#{}+", self.rank(zxid)),
        }
    }

    fn rank(&self, zxid: i64) -> usize {
        self.recording.zxids.partition_point(|own| *own <= zxid)
    }

    fn session(&self, id: i64) -> String {
        match self.recording.sessions.get(&id) {
            Some(name) => format!("session {name}"),
            None => "a session of nobody".to_owned(),
        }
    }

    fn string(&self, bytes: Option<&[u8]>) -> String {
        bytes.map_or("null".to_owned(), |bytes| self.path(bytes))
    }

    fn path(&self, bytes: &[u8]) -> String {
        let prefix = self.recording.prefix.as_bytes();
        let below = |bytes: &[u8]| match bytes.strip_prefix(prefix) {
            Some(rest) if rest.is_empty() || rest.starts_with(b"/") => Some(abbreviated(rest)),
            _ => None,
        };
        if prefix.is_empty() {
            return abbreviated(bytes);
        }
        if let Some(rest) = below(bytes) {
            return format!("@{rest}");
        }
        match bytes.strip_prefix(b"/zookeeper/quota").and_then(below) {
            Some(rest) => format!("~{rest}"),
            None => abbreviated(bytes),
        }
    }
}

/// Renders znode data. Ports in a member list are omitted, because they differ between runs (their
/// length does not).
fn data(bytes: &[u8]) -> String {
    if !bytes.starts_with(b"server.") {
        return abbreviated(bytes);
    }
    let text = String::from_utf8_lossy(bytes);
    let without_ports: Vec<&str> = text
        .split([':', ';', '\n'])
        .filter(|part| part.len() < 4 || part.parse::<u16>().is_err())
        .collect();
    abbreviated(without_ports.join(" ").as_bytes())
}

fn abbreviated(bytes: &[u8]) -> String {
    if bytes.len() <= SHOWN_BYTES_MAX {
        return quoted(bytes);
    }
    let sum = bytes.iter().fold(0u32, |sum, byte| {
        sum.wrapping_mul(31).wrapping_add(u32::from(*byte))
    });
    format!("{} bytes with the sum {sum:08x}", bytes.len())
}

fn hex(bytes: &[u8]) -> String {
    let end = bytes.len().min(SHOWN_BYTES_MAX);
    let digits = base16ct::HexDisplay(&bytes[..end]);
    format!("{} bytes {digits:x}", bytes.len())
}

/// Renders any unexpected bytes after a record.
fn trailing(body: &Reader<'_>) -> String {
    if body.0.is_empty() {
        String::new()
    } else {
        format!(" and {}", hex(body.0))
    }
}
