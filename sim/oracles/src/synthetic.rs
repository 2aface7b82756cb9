//! Synthetic histories of a correct ensemble. Tests corrupt one detail, which the oracles must
//! detect.

#[cfg(test)]
mod tests;

use crate::history;
use crate::history::Writes;
use crate::ledger::Ledger;
use sim_environment::Rng;
use sim_model::acl::{Acl, Caller};
use sim_model::model::{Answer, Model, Writer, code};
use sim_model::txn::{Change, Created};
use sim_model::wire::{Frame, FrameKind, Request, Tap, WireStat, opcode};
use sim_script::draws::Stream;
use sim_script::settings::Locality;
use smol_str::{SmolStr, format_smolstr};
use std::collections::VecDeque;
use std::rc::Rc;
use zk_types::{Chain, Record, RecordBody, Zxid};

/// The ids of sessions begin with this number; the client's number is added.
const SESSION: i64 = 0x0100_0000_0000_0000;

#[derive(Clone, Debug)]
pub(crate) struct History {
    pub entries: Vec<(u64, Transaction)>,
    pub taps: Vec<Tap>,
}

#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    pub session: i64,
    pub cxid: i32,
    pub change: Change,
}

impl History {
    pub(crate) fn ledger(&self) -> Ledger {
        let record = |(zxid, txn): &(u64, Transaction)| Record {
            zxid: Zxid(*zxid),
            committed_upto: Zxid(0),
            body: RecordBody::Txn(payload(*zxid, txn).into()),
            chain: Chain(0),
        };
        Ledger::of(self.entries.iter().map(record).collect())
    }
}

/// The zxid, error code and body of a reply.
type Reply = (u64, i32, Vec<u8>);

struct Pending {
    xid: i32,
    request: Request,
    /// Set once the request has been executed.
    outcome: Option<Reply>,
}

/// Generates a history of `operations` requests from concurrent clients.
pub(crate) fn history(seed: u64, operations: usize, clients: usize) -> History {
    let (mut generator, mut taps) = Generator::with_sessions(seed, clients);
    let mut waiting: Vec<VecDeque<Pending>> = taps.iter().map(|_| VecDeque::new()).collect();
    let mut sent = 0;
    while sent < operations {
        let client = generator.rng.index(clients);
        // The client sends a request, has one executed, or receives a reply.
        match generator.rng.below(3) {
            0 if waiting[client].len() < 8 => {
                sent += 1;
                let xid = i32::try_from(sent).expect("few operations");
                let request = generator.request(xid);
                let what = FrameKind::Request {
                    xid,
                    request: request.clone(),
                };
                taps[client].frames.push(generator.frame(what));
                waiting[client].push_back(Pending {
                    xid,
                    request,
                    outcome: None,
                });
            }
            1 => {
                let session = taps[client].session.expect("it was granted");
                let next = waiting[client].iter_mut().find(|p| p.outcome.is_none());
                if let Some(pending) = next {
                    pending.outcome =
                        Some(generator.execute(session, pending.xid, &pending.request));
                }
            }
            _ => {
                let is_settled = |pending: &mut Pending| pending.outcome.is_some();
                let Some(pending) = waiting[client].pop_front_if(is_settled) else {
                    continue;
                };
                let (zxid, error, body) = pending.outcome.expect("it is settled");
                let what = FrameKind::Reply {
                    xid: pending.xid,
                    zxid: zxid.cast_signed(),
                    error,
                    body: Rc::from(body),
                };
                taps[client].frames.push(generator.frame(what));
            }
        }
    }
    History {
        entries: generator.entries,
        taps,
    }
}

struct Generator {
    rng: Rng,
    model: Model,
    zxid: u64,
    order: u64,
    entries: Vec<(u64, Transaction)>,
}

impl Generator {
    /// Opens a session for each client. A [`Tap`] holds the frames of one client's connection.
    fn with_sessions(seed: u64, clients: usize) -> (Generator, Vec<Tap>) {
        let mut generator = Generator {
            rng: Rng::new(seed, Stream::Workload, 0),
            model: Model::new(0),
            zxid: 0x1_0000_0000,
            order: 0,
            entries: Vec::new(),
        };
        let mut taps = Vec::new();
        for client in 0..clients {
            let session = SESSION + i64::try_from(client).expect("few clients");
            generator.commit(session, 0, Change::CreateSession { timeout_ms: 9_000 });
            let mut tap = Tap::new(client, 0);
            tap.session = Some(session);
            taps.push(tap);
        }
        (generator, taps)
    }

    fn frame(&mut self, what: FrameKind) -> Frame {
        self.order += 1;
        Frame {
            order: self.order,
            time: self.order,
            what,
        }
    }

    fn path(&mut self) -> SmolStr {
        // Half of the requests go to four hot keys.
        let keys = if self.rng.percent(50) { 4 } else { 1_000 };
        let top = self.rng.below(keys);
        match self.rng.below(10) {
            0..6 => format_smolstr!("/k{top}"),
            _ => format_smolstr!("/k{top}/c{}", self.rng.below(4)),
        }
    }

    fn version(&mut self, path: &str) -> i32 {
        match self.rng.below(3) {
            0 => -1,
            1 => self.model.node(path).map_or(0, |node| node.version),
            _ => i32::try_from(self.rng.below(3)).expect("small"),
        }
    }

    fn request(&mut self, xid: i32) -> Request {
        let path = self.path();
        match self.rng.below(20) {
            0..7 => Request::GetData { path, watch: false },
            7 | 8 => Request::Exists { path, watch: false },
            9 | 10 => Request::GetChildren {
                path: format_smolstr!("/k{}", 4 + self.rng.below(996)),
                watch: false,
                with_stat: true,
            },
            11 => Request::Sync,
            12 => Request::Multi((0..2).map(|_| self.write(xid)).collect()),
            _ => self.write(xid),
        }
    }

    fn write(&mut self, xid: i32) -> Request {
        let path = self.path();
        let data = Some(Rc::from(xid.to_be_bytes()));
        match self.rng.below(10) {
            0..3 => Request::Create {
                path,
                data,
                flags: 0,
                acl: Acl::default(),
                may_exist: false,
                with_stat: true,
                ttl_ms: -1,
            },
            3 => Request::Create {
                path: format_smolstr!("/k{}/q-", self.rng.below(4)),
                data,
                flags: 2,
                acl: Acl::default(),
                may_exist: false,
                with_stat: false,
                ttl_ms: -1,
            },
            4 => Request::Delete {
                version: self.version(&path),
                path,
            },
            _ => Request::SetData {
                version: self.version(&path),
                path,
                data,
            },
        }
    }

    fn commit(&mut self, session: i64, cxid: i32, change: Change) {
        self.zxid += 1;
        self.model
            .apply(session, self.zxid, 0, &change)
            .expect("it follows from the state before it");
        let txn = Transaction {
            session,
            cxid,
            change,
        };
        self.entries.push((self.zxid, txn));
    }

    fn execute(&mut self, session: i64, xid: i32, request: &Request) -> Reply {
        if !request.is_write() {
            let (error, body) = read(&self.model, request, self.zxid);
            return (self.zxid, error, body);
        }
        let (change, answer) = self.model.expect(
            Writer::new(session, &Caller::default(), self.zxid + 1, 0),
            request,
        );
        self.commit(session, xid, change);
        let mut body = Vec::new();
        let error = match &answer {
            Answer::Error(code) => *code,
            Answer::Created { .. } | Answer::Stat(_) | Answer::Void | Answer::Multi(_) => {
                put_answer(&mut body, &answer, request);
                0
            }
        };
        (self.zxid, error, body)
    }
}

fn read(model: &Model, request: &Request, zxid: u64) -> (i32, Vec<u8>) {
    let mut body = Vec::new();
    let (Request::Exists { path, .. }
    | Request::GetData { path, .. }
    | Request::GetChildren { path, .. }) = request
    else {
        put_buffer(&mut body, Some(b"/"));
        return (0, body);
    };
    let Some(node) = model.node_at(path, zxid) else {
        return (code::NO_NODE, Vec::new());
    };
    if let Request::GetData { .. } = request {
        put_buffer(&mut body, node.data.as_deref());
    }
    if let Request::GetChildren { .. } = request {
        let names: Vec<String> = children(model, path);
        put_int(&mut body, i32::try_from(names.len()).expect("few"));
        for name in names {
            put_buffer(&mut body, Some(name.as_bytes()));
        }
    }
    put_stat(&mut body, &node.stat());
    (0, body)
}

/// The children that the generator may have made.
fn children(model: &Model, path: &str) -> Vec<String> {
    let names = (0..4).map(|child| format!("c{child}"));
    let exists = |name: &String| model.node(&format!("{path}/{name}")).is_some();
    names.filter(exists).collect()
}

fn put_acl(out: &mut Vec<u8>, acl: &Acl) {
    put_int(out, i32::try_from(acl.entries().len()).expect("few"));
    for (perms, to) in acl.entries() {
        put_int(out, *perms);
        put_buffer(out, Some(to.scheme.as_bytes()));
        put_buffer(out, Some(to.id.as_bytes()));
    }
}

fn put_int(out: &mut Vec<u8>, number: i32) {
    out.extend(number.to_be_bytes());
}

fn put_long(out: &mut Vec<u8>, number: i64) {
    out.extend(number.to_be_bytes());
}

fn put_buffer(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => put_int(out, -1),
        Some(bytes) => {
            put_int(out, i32::try_from(bytes.len()).expect("short"));
            out.extend(bytes);
        }
    }
}

fn put_stat(out: &mut Vec<u8>, stat: &WireStat) {
    put_long(out, stat.czxid.cast_signed());
    put_long(out, stat.mzxid.cast_signed());
    put_long(out, stat.ctime);
    put_long(out, stat.mtime);
    put_int(out, stat.version);
    put_int(out, stat.cversion);
    put_int(out, stat.aversion);
    put_long(out, stat.owner);
    put_int(out, stat.data_length);
    put_int(out, stat.children);
    put_long(out, stat.pzxid.cast_signed());
}

fn put_answer(out: &mut Vec<u8>, answer: &Answer, request: &Request) {
    match answer {
        Answer::Created { path, stat } => {
            put_buffer(out, Some(path.as_bytes()));
            if let Some(stat) = stat {
                put_stat(out, stat);
            }
        }
        Answer::Stat(stat) => put_stat(out, stat),
        Answer::Void | Answer::Error(_) => {}
        Answer::Multi(results) => {
            let Request::Multi(parts) = request else {
                unreachable!("a multi is answered by parts")
            };
            for (result, part) in results.iter().zip(parts) {
                let (kind, error) = match result {
                    Ok(_) => (opcode_of(part), 0),
                    Err(code) => (-1, *code),
                };
                put_int(out, kind);
                out.push(0);
                put_int(out, error);
                match result {
                    Ok(answer) => put_answer(out, answer, part),
                    Err(code) => put_int(out, *code),
                }
            }
            put_int(out, -1);
            out.push(1);
            put_int(out, -1);
        }
    }
}

fn opcode_of(part: &Request) -> i32 {
    if let Request::Create { with_stat, .. } = part {
        return if *with_stat {
            opcode::CREATE2
        } else {
            opcode::CREATE
        };
    }
    if let Request::Delete { .. } = part {
        opcode::DELETE
    } else {
        opcode::SET_DATA
    }
}

fn payload(zxid: u64, txn: &Transaction) -> Vec<u8> {
    let mut out = vec![0; 16];
    out[7] = 1;
    put_long(&mut out, txn.session);
    put_int(&mut out, txn.cxid);
    put_long(&mut out, zxid.cast_signed());
    put_long(&mut out, 0);
    put_change(&mut out, &txn.change);
    out
}

fn put_change(out: &mut Vec<u8>, change: &Change) {
    match change {
        Change::CreateSession { timeout_ms } => {
            put_int(out, opcode::CREATE_SESSION);
            put_int(out, *timeout_ms);
        }
        Change::CloseSession { paths } => {
            put_int(out, opcode::CLOSE_SESSION);
            put_int(out, i32::try_from(paths.len()).expect("few"));
            for path in paths {
                put_buffer(out, Some(path.as_bytes()));
            }
        }
        Change::Create(Created {
            path,
            data,
            owner,
            parent_cversion,
            acl,
            mortality: _,
        }) => {
            put_int(out, opcode::CREATE);
            put_buffer(out, Some(path.as_bytes()));
            put_buffer(out, data.as_deref());
            put_acl(out, acl);
            out.push(u8::from(*owner != 0));
            put_int(out, *parent_cversion);
        }
        Change::Delete { path } => {
            put_int(out, opcode::DELETE);
            put_buffer(out, Some(path.as_bytes()));
        }
        Change::SetData {
            path,
            data,
            version,
        } => {
            put_int(out, opcode::SET_DATA);
            put_buffer(out, Some(path.as_bytes()));
            put_buffer(out, data.as_deref());
            put_int(out, *version);
        }
        Change::Reap { path } => {
            put_int(out, opcode::DELETE_CONTAINER);
            put_buffer(out, Some(path.as_bytes()));
        }
        Change::SetAcl { path, acl, version } => {
            put_int(out, opcode::SET_ACL);
            put_buffer(out, Some(path.as_bytes()));
            put_acl(out, acl);
            put_int(out, *version);
        }
        Change::Members { .. } => unreachable!("it stands in records of its own"),
        Change::Check => {
            put_int(out, opcode::CHECK);
            put_buffer(out, Some(b"/"));
            put_int(out, 0);
        }
        Change::Multi(parts) => {
            put_int(out, opcode::MULTI);
            put_int(out, i32::try_from(parts.len()).expect("few"));
            for part in parts {
                let mut whole = Vec::new();
                put_change(&mut whole, part);
                let (kind, body) = whole.split_at(4);
                out.extend(kind);
                put_buffer(out, Some(body));
            }
        }
        Change::Error(code) => {
            put_int(out, -1);
            put_int(out, *code);
        }
    }
}
