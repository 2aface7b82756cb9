//! The requests of a probe: every operation, on a few nodes whose ACLs keep changing.

use crate::workload::probe::credentials::LOGINS;
use crate::workload::raw::Message;
use sim_core::internal::Rng;
use sim_oracles::acl::perms;
use sim_oracles::login::digest_id;
use sim_oracles::model::QUOTAS;
use sim_oracles::wire::{Request, Tap};
use sim_script::policy::SASL_WILDCARD;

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

/// Draws requests.
pub(super) struct Requests<'r> {
    rng: &'r mut Rng,
    top: &'r str,
    tap: &'r Tap,
    /// Events go by the identities that a connection has when they fire, which is unknown while credentials are in
    /// flight. So a probe sets watches only after its last credentials.
    may_watch: bool,
    uses_keeper: bool,
}

impl<'r> Requests<'r> {
    pub(super) fn new(rng: &'r mut Rng, top: &'r str, tap: &'r Tap, may_watch: bool) -> Self {
        let knows_keeper = tap.logins.caller(tap.frames.len()).knows_keeper;
        Requests {
            uses_keeper: knows_keeper || rng.percent(3),
            rng,
            top,
            tap,
            may_watch,
        }
    }

    pub(super) fn next(&mut self) -> Message {
        match self.rng.below(32) {
            0..9 => self.write(),
            9..12 => {
                let parts = (0..self.rng.range(1, 4)).map(|_| self.part());
                Message::of_parts(14, parts)
            }
            12..15 => self.on(7).acl(&self.acl()).int(self.version()),
            15..20 => self.read(),
            20 | 21 => {
                let parts = (0..self.rng.range(1, 4)).map(|_| self.read_part());
                Message::of_parts(22, parts)
            }
            22 | 23 => self.on(6),
            24 | 25 if self.may_watch => self.watch(),
            26 | 27 if self.uses_keeper => self.guard(),
            28 | 29 => self.quota(),
            _ => self.rare(),
        }
    }

    fn path(&mut self) -> String {
        let (top, child) = (self.top, self.rng.below(3));
        match self.rng.below(60) {
            0..20 => top.to_owned(),
            20..48 => format!("{top}/c{child}"),
            48..59 => format!("{top}/c{child}/g{}", self.rng.below(2)),
            _ if child == 0 => top[1..].to_owned(),
            _ => format!("{top}{}", self.rng.pick(&["/", "/.", "/.."])),
        }
    }

    /// A request that begins with a path.
    fn on(&mut self, opcode: i32) -> Message {
        Message::new(opcode).text(&self.path())
    }

    fn version(&mut self) -> i32 {
        self.rng.pick(&[-1, -1, -1, -1, 0, 0, 1, 2])
    }

    fn data(&mut self) -> Vec<u8> {
        vec![b'p'; self.rng.index(12)]
    }

    fn watching(&mut self) -> bool {
        self.rng.percent(50) && self.may_watch
    }

    /// Mostly everybody lacks one permission, which some subjects have: then a check of the wrong permission shows.
    fn acl(&mut self) -> Acl {
        let bit = 1 << self.rng.below(5);
        let mut acl = match self.rng.below(30) {
            // Other clients depend on the nodes below `/k0`.
            _ if self.top.starts_with("/k") && self.rng.percent(90) => return open(),
            0..8 => return open(),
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

    fn create(&mut self, opcode: i32, flags: i32) -> Message {
        let create = self.on(opcode).buffer(&self.data());
        create.acl(&self.acl()).int(flags)
    }

    fn write(&mut self) -> Message {
        match self.rng.below(if self.uses_keeper { 26 } else { 18 }) {
            0..9 => {
                let flags = self.rng.pick(&[0, 0, 0, 0, 0, 1, 1, 3]);
                let opcode = self.rng.pick(&[1, 15]);
                self.create(opcode, flags)
            }
            9 if self.rng.percent(50) => self.create(19, 4),
            9 => self.create(21, 5).long(self.rng.pick(&[0, 500, 5_000])),
            10..14 => self.on(2).int(self.version()),
            14..18 => self.on(5).buffer(&self.data()).int(self.version()),
            18..21 => {
                let flags = self.rng.pick(&[0, 0, 0, 0, 1, 2, 4]);
                self.create(502, flags)
            }
            21..24 => self.on(503).int(self.rng.pick(&[0, 1, 2, 3, 4, 100, 100])),
            _ => self.on(505).int(self.version()),
        }
    }

    fn part(&mut self) -> Message {
        match self.rng.below(8) {
            0 => self.on(13).int(self.version()),
            1 if self.uses_keeper => self.guard(),
            _ => self.write(),
        }
    }

    /// `checkNotExists`, or `checkStat` with one field of the Stat that the probe saw last, or with all.
    fn guard(&mut self) -> Message {
        let seen = self.tap.exchanges().filter_map(|exchange| {
            let (Request::Exists { path, .. } | Request::SetData { path, .. }) = exchange.request
            else {
                return None;
            };
            (exchange.error == 0).then_some((path, exchange.body))
        });
        let Some((path, stat)) = seen.last().filter(|_| self.rng.percent(60)) else {
            return self.on(501).int(self.version());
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
        Message::new(504).text(path).int(version).raw(&wanted)
    }

    fn read(&mut self) -> Message {
        match self.rng.below(if self.uses_keeper { 10 } else { 5 }) {
            0..5 => {
                let opcode = self.rng.pick(&[3, 3, 4, 4, 8, 12]);
                self.on(opcode).flag(self.watching())
            }
            5 => self.list(500),
            6 | 7 => {
                let list = self.list(506).flag(self.rng.percent(50));
                list.flag(self.rng.percent(50))
            }
            _ => {
                let paths_max = self.rng.pick(&[0, 1, 2, 4, 100, 100]);
                Message::new(507).text(self.top).int(paths_max)
            }
        }
    }

    fn list(&mut self, opcode: i32) -> Message {
        let path = if self.rng.percent(70) {
            self.top.to_owned()
        } else {
            self.path()
        };
        let list = Message::new(opcode).text(&path).flag(self.watching());
        list.raw(&[self.rng.pick(&[0, 1, 2])])
    }

    fn read_part(&mut self) -> Message {
        if self.uses_keeper || self.rng.percent(5) {
            return self.read();
        }
        let opcode = self.rng.pick(&[4, 8]);
        self.on(opcode).flag(self.watching())
    }

    fn watch(&mut self) -> Message {
        match self.rng.below(6) {
            0 => Message::new(106).text(self.top).int(1),
            1..4 => self.on(106).int(self.rng.pick(&[0, 1])),
            4 => {
                let opcode = self.rng.pick(&[17, 18]);
                self.on(opcode).int(self.rng.pick(&[1, 2, 3, 4, 5]))
            }
            _ => {
                let since = Message::new(101).long(self.rng.pick(&[0, i64::MAX]));
                (0..3).fold(since, |lists, _| {
                    let path = format!("{}/c{}", self.top, self.rng.below(3));
                    lists.count(1).text(&path)
                })
            }
        }
    }

    fn quota(&mut self) -> Message {
        let parent = format!("{QUOTAS}{}", self.top);
        let [limits, stats] = ["limits", "stats"].map(|name| format!("{parent}/zookeeper_{name}"));
        let (count, bytes) = (self.rng.range(1, 6), self.rng.range(5, 40));
        let text = match self.rng.below(4) {
            0 => format!("count={count},bytes={bytes}"),
            1 => format!("count=1,bytes=-1=;countHardLimit={count};byteHardLimit=-1"),
            2 => format!("count=-1,bytes=1=;countHardLimit=-1;byteHardLimit={bytes}"),
            _ => format!("count=-1,bytes=-1=;countHardLimit={count};byteHardLimit={bytes}"),
        };
        let create =
            |(path, data): (&str, &str)| Message::new(1).text(path).text(data).acl(&open()).int(0);
        let delete = |path: &String| Message::new(2).text(path).int(-1);
        match self.rng.below(8) {
            0 | 1 => {
                let nodes = [(&*parent, ""), (&limits, &text), (&stats, "")];
                Message::of_parts(14, nodes.map(create))
            }
            2 => Message::of_parts(14, [&limits, &stats, &parent].map(delete)),
            3 => Message::new(5).text(&limits).text(&text).int(-1),
            _ => Message::new(4).text(&stats).flag(false),
        }
    }

    fn rare(&mut self) -> Message {
        match self.rng.below(10) {
            0..3 => Message::new(107),
            3 | 4 => self.on(104),
            5 => Message::new(103).text(self.top),
            6 => Message::new(9).text("/"),
            7 => Message::new(11),
            8 => self.create(1, 7),
            _ => {
                let path = self.rng.pick(&["/", "/zookeeper", QUOTAS]);
                let is_recursive = self.uses_keeper && self.rng.percent(50);
                let opcode = if is_recursive { 503 } else { 2 };
                Message::new(opcode).text(path).int(-1)
            }
        }
    }
}

fn world(granted: i32) -> Acl {
    vec![(granted, "world", "anyone".to_owned())]
}

fn open() -> Acl {
    world(perms::ALL)
}
