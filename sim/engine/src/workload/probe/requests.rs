//! Draws the requests of a probe (see the parent module): every operation, on a few nodes whose
//! ACLs keep changing. Fields are appended in wire order. A value that is repeated in a `pick` list
//! is drawn more often.

use crate::workload::probe::credentials::LOGINS;
use crate::workload::raw::Message;
use sim_environment::Rng;
use sim_model::acl::perms;
use sim_model::evidence::TOP;
use sim_model::login::digest_id;
use sim_model::model::QUOTAS;
use sim_model::wire::{Request, Tap};
use sim_script::policy::SASL_WILDCARD;
use zk_proto::OpCode as Op;

const SUBJECTS: [(&str, &str); 16] = [
    ("auth", ""),
    ("auth", ""),
    ("auth", "ignored"),
    ("ip", "10.0.1.0/25"),
    ("ip", "10.0.1.128"),
    ("ip", "10.0.1.126/31"),
    ("ip", "10.0.0.0/24"),
    ("ip", "0.0.0.0/0"),
    ("ip", "fd00::/16"),
    ("sasl", "alice"),
    ("sasl", "alice@SIM"),
    ("sasl", "bob/host@SIM"),
    ("sasl", "bob"),
    ("sasl", SASL_WILDCARD),
    ("x509", "CN=alice"),
    ("x509", "alice="),
];

const INVALID_SUBJECTS: [(&str, &str); 8] = [
    ("world", "everyone"),
    ("super", ""),
    ("digest", "alice"),
    ("ip", "10.0.1"),
    ("ip", "10.0.1.0/33"),
    ("sasl", "a@b@c"),
    ("x509", "alice"),
    ("unknown", "alice"),
];

/// Where the fields of a Stat end.
const STAT_FIELDS: [usize; 12] = [0, 8, 16, 24, 32, 36, 40, 44, 52, 56, 60, 68];

type Acl = Vec<(i32, &'static str, String)>;

pub(super) struct Requests<'r> {
    rng: &'r mut Rng,
    subtree: &'r str,
    tap: &'r Tap,
    /// Whether to send ClickHouse Keeper's extensions too.
    uses_keeper: bool,
}

impl<'r> Requests<'r> {
    pub(super) fn new(rng: &'r mut Rng, subtree: &'r str, tap: &'r Tap) -> Self {
        let knows_keeper = tap.logins.caller(tap.frames.len()).knows_keeper;
        Requests {
            uses_keeper: knows_keeper || rng.percent(3),
            rng,
            subtree,
            tap,
        }
    }

    pub(super) fn next(&mut self) -> Message {
        match self.rng.below(33) {
            0..9 => self.write(),
            9..12 => {
                let parts = (0..self.rng.range(1, 4)).map(|_| self.multi_part());
                Message::of_parts(Op::Multi as i32, parts)
            }
            12..15 => self
                .on_path(Op::SetAcl)
                .acl(&self.acl())
                .int(self.version()),
            15..20 => self.read(),
            20 | 21 => {
                let parts = (0..self.rng.range(1, 4)).map(|_| self.read_part());
                Message::of_parts(Op::MultiRead as i32, parts)
            }
            22 | 23 => self.on_path(Op::GetAcl),
            24 | 25 => self.watch(),
            26 | 27 if self.uses_keeper => self.keeper_check(),
            28 | 29 => self.quota(),
            30 => request(Op::GetData).text(TOP).flag(false),
            _ => self.rare(),
        }
    }

    fn path(&mut self) -> String {
        let (subtree, child) = (self.subtree, self.rng.below(3));
        match self.rng.below(60) {
            0..20 => subtree.to_owned(),
            20..48 => format!("{subtree}/c{child}"),
            48..59 => format!("{subtree}/c{child}/g{}", self.rng.below(2)),
            _ if child == 0 => subtree[1..].to_owned(),
            _ => format!("{subtree}{}", self.rng.pick(&["/", "/.", "/.."])),
        }
    }

    /// Starts a request whose first field is a random path.
    fn on_path(&mut self, opcode: Op) -> Message {
        request(opcode).text(&self.path())
    }

    fn version(&mut self) -> i32 {
        self.rng.pick(&[-1, -1, -1, -1, 0, 0, 1, 2])
    }

    fn data(&mut self) -> Vec<u8> {
        vec![b'p'; self.rng.index(12)]
    }

    fn watch_flag(&mut self) -> bool {
        self.rng.percent(50)
    }

    /// Most ACLs grant one permission only to a few subjects, which exposes a server that checks
    /// the wrong permission.
    fn acl(&mut self) -> Acl {
        let bit = 1 << self.rng.below(5);
        let mut acl = match self.rng.below(30) {
            // Other clients depend on the nodes below `/k0`.
            _ if self.subtree.starts_with("/k") && self.rng.percent(90) => return open_acl(),
            0..8 => return open_acl(),
            8 => return Vec::new(),
            9..12 => Vec::new(),
            12 | 13 => world(bit),
            14..18 => world(perms::ALL & !perms::READ),
            _ => world(perms::ALL & !bit),
        };
        for _ in 0..self.rng.range(1, 3) {
            let granted = self.rng.pick(&[perms::ALL, perms::ALL, bit, perms::READ]);
            let (scheme, id) = match self.rng.below(40) {
                0 => self.rng.pick(&INVALID_SUBJECTS),
                1..13 => ("digest", &*digest_id(self.rng.pick(&LOGINS[..3]))),
                _ => self.rng.pick(&SUBJECTS),
            };
            acl.push((granted, scheme, id.to_owned()));
        }
        // The server must merge the permissions of one subject, and drop duplicates.
        if self.rng.percent(15) {
            let (granted, scheme, id) = acl[acl.len() - 1].clone();
            acl.push((self.rng.pick(&[granted, perms::ADMIN]), scheme, id));
        }
        acl
    }

    fn create(&mut self, opcode: Op, flags: i32) -> Message {
        let create = self.on_path(opcode).buffer(&self.data());
        create.acl(&self.acl()).int(flags)
    }

    fn write(&mut self) -> Message {
        match self.rng.below(if self.uses_keeper { 26 } else { 18 }) {
            0..9 => {
                let flags = self.rng.pick(&[0, 0, 0, 0, 0, 1, 1, 3]);
                let opcode = self.rng.pick(&[Op::Create, Op::Create2]);
                self.create(opcode, flags)
            }
            9 if self.rng.percent(50) => self.create(Op::CreateContainer, 4),
            9 => self
                .create(Op::CreateTtl, 5)
                .long(self.rng.pick(&[0, 500, 5_000])),
            10..14 => self.on_path(Op::Delete).int(self.version()),
            14..18 => self
                .on_path(Op::SetData)
                .buffer(&self.data())
                .int(self.version()),
            18..21 => {
                let flags = self.rng.pick(&[0, 0, 0, 0, 1, 2, 4]);
                self.create(Op::CreateIfNotExists, flags)
            }
            21..24 => self
                .on_path(Op::DeleteRecursive)
                .int(self.rng.pick(&[0, 1, 2, 3, 4, 100, 100])),
            _ => self.on_path(Op::TryDelete).int(self.version()),
        }
    }

    fn multi_part(&mut self) -> Message {
        match self.rng.below(8) {
            0 => self.on_path(Op::Check).int(self.version()),
            1 if self.uses_keeper => self.keeper_check(),
            _ => self.write(),
        }
    }

    /// `checkNotExists`, or `checkStat` with one field of the Stat that the probe saw last, or with
    /// all.
    fn keeper_check(&mut self) -> Message {
        let seen = self.tap.exchanges().filter_map(|exchange| {
            let (Request::Exists { path, .. } | Request::SetData { path, .. }) = exchange.request
            else {
                return None;
            };
            (exchange.error == 0).then_some((path, exchange.body))
        });
        let Some((path, stat)) = seen.last().filter(|_| self.rng.percent(60)) else {
            return self.on_path(Op::CheckNotExists).int(self.version());
        };
        let field = self.rng.index(STAT_FIELDS.len() - 1);
        let field = STAT_FIELDS[field]..STAT_FIELDS[field + 1];
        let mut wanted = stat.to_vec();
        if self.rng.percent(60) {
            wanted.fill(0xff);
            wanted[field.clone()].copy_from_slice(&stat[field.clone()]);
        }
        wanted[field.end - 1] ^= u8::from(self.rng.percent(40));
        let version = self.version();
        request(Op::CheckStat).text(path).int(version).raw(&wanted)
    }

    fn read(&mut self) -> Message {
        match self.rng.below(if self.uses_keeper { 10 } else { 5 }) {
            0..5 => {
                let opcode = self.rng.pick(&[
                    Op::Exists,
                    Op::Exists,
                    Op::GetData,
                    Op::GetData,
                    Op::GetChildren,
                    Op::GetChildren2,
                ]);
                self.on_path(opcode).flag(self.watch_flag())
            }
            5 => self.list(Op::FilteredList),
            6 | 7 => {
                let list = self
                    .list(Op::ListWithStatsAndData)
                    .flag(self.rng.percent(50));
                list.flag(self.rng.percent(50))
            }
            _ => {
                let paths_max = self.rng.pick(&[0, 1, 2, 4, 100, 100]);
                request(Op::ListRecursive).text(self.subtree).int(paths_max)
            }
        }
    }

    fn list(&mut self, opcode: Op) -> Message {
        let path = if self.rng.percent(70) {
            self.subtree.to_owned()
        } else {
            self.path()
        };
        let list = request(opcode).text(&path).flag(self.watch_flag());
        list.raw(&[self.rng.pick(&[0, 1, 2])])
    }

    fn read_part(&mut self) -> Message {
        if self.uses_keeper || self.rng.percent(5) {
            return self.read();
        }
        let opcode = self.rng.pick(&[Op::GetData, Op::GetChildren]);
        self.on_path(opcode).flag(self.watch_flag())
    }

    fn watch(&mut self) -> Message {
        match self.rng.below(6) {
            0 => request(Op::AddWatch).text(self.subtree).int(1),
            1..4 => self.on_path(Op::AddWatch).int(self.rng.pick(&[0, 1])),
            4 => {
                let opcode = self.rng.pick(&[Op::CheckWatches, Op::RemoveWatches]);
                self.on_path(opcode).int(self.rng.pick(&[1, 2, 3, 4, 5]))
            }
            _ => {
                let since = request(Op::SetWatches).long(self.rng.pick(&[0, i64::MAX]));
                (0..3).fold(since, |lists, _| {
                    let path = format!("{}/c{}", self.subtree, self.rng.below(3));
                    lists.count(1).text(&path)
                })
            }
        }
    }

    fn quota(&mut self) -> Message {
        let parent = format!("{QUOTAS}{}", self.subtree);
        let [limits, stats] = ["limits", "stats"].map(|name| format!("{parent}/zookeeper_{name}"));
        let (count, bytes) = (self.rng.range(1, 6), self.rng.range(5, 40));
        let text = match self.rng.below(4) {
            0 => format!("count={count},bytes={bytes}"),
            1 => format!("count=1,bytes=-1=;countHardLimit={count};byteHardLimit=-1"),
            2 => format!("count=-1,bytes=1=;countHardLimit=-1;byteHardLimit={bytes}"),
            _ => format!("count=-1,bytes=-1=;countHardLimit={count};byteHardLimit={bytes}"),
        };
        let create = |(path, data): (&str, &str)| {
            request(Op::Create)
                .text(path)
                .text(data)
                .acl(&open_acl())
                .int(0)
        };
        let delete = |path: &String| request(Op::Delete).text(path).int(-1);
        match self.rng.below(8) {
            0 | 1 => {
                let nodes = [(&*parent, ""), (&limits, &text), (&stats, "")];
                Message::of_parts(Op::Multi as i32, nodes.map(create))
            }
            2 => Message::of_parts(Op::Multi as i32, [&limits, &stats, &parent].map(delete)),
            3 => request(Op::SetData).text(&limits).text(&text).int(-1),
            4 => {
                let path = self.rng.pick(&[&parent, &limits, &stats]);
                request(Op::SetAcl).text(path).acl(&open_acl()).int(-1)
            }
            _ => request(Op::GetData).text(&stats).flag(false),
        }
    }

    fn rare(&mut self) -> Message {
        match self.rng.below(10) {
            0..3 => request(Op::WhoAmI),
            3 | 4 => self.on_path(Op::GetAllChildrenNumber),
            5 => request(Op::GetEphemerals).text(self.subtree),
            6 => request(Op::Sync).text("/"),
            7 => request(Op::Ping),
            8 => self.create(Op::Create, 7),
            _ => {
                let path = self.rng.pick(&["/", "/zookeeper", QUOTAS]);
                let is_recursive = self.uses_keeper && self.rng.percent(50);
                let opcode = if is_recursive {
                    Op::DeleteRecursive
                } else {
                    Op::Delete
                };
                request(opcode).text(path).int(-1)
            }
        }
    }
}

fn request(opcode: Op) -> Message {
    Message::new(opcode as i32)
}

fn world(granted: i32) -> Acl {
    vec![(granted, "world", "anyone".to_owned())]
}

fn open_acl() -> Acl {
    world(perms::ALL)
}
