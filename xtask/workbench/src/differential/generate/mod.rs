//! Generates a random differential test script from a seed. Most requests target existing znodes,
//! watches and sessions, because that is where servers can differ. A script stays in its own
//! subtree unless it is `exclusive`.

mod malformed;
mod multi;
mod quotas;
mod requests;
mod values;

use super::opcodes;
use super::profiles::Profile;
use super::script::{ConnName, Field, Handshake, Password, Request, Script, Step};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

/// The maximum number of connections in a script.
const CONNS_MAX: usize = 5;
/// The minimum number of requests in a script, and the range of a random number added to it.
const REQUESTS: (usize, usize) = (34, 26);
/// One script in this many uses the whole tree, and so must run alone.
pub(super) const EXCLUSIVE_ONE_IN: u64 = 25;

pub(super) fn script(seed: u64, profile: &Profile, servers: usize) -> Script {
    let mut generator = Generator {
        rng: ChaCha8Rng::seed_from_u64(seed),
        profile: *profile,
        servers,
        exclusive: false,
        nodes: Vec::new(),
        watched: Vec::new(),
        conns: Vec::new(),
        names_used: 0,
        sent_sasl: false,
        has_expired: false,
        has_own_acls: false,
        in_multi: false,
        in_pipeline: false,
        steps: Vec::new(),
        requests: 0,
    };
    generator.exclusive = generator.one_in(EXCLUSIVE_ONE_IN);
    generator.generate();
    Script {
        profile: profile.name.to_owned(),
        servers,
        exclusive: generator.exclusive,
        steps: generator.steps,
    }
}

struct Generator {
    rng: ChaCha8Rng,
    profile: Profile,
    servers: usize,
    exclusive: bool,
    /// Paths below the script's subtree that were created, and perhaps are still there.
    nodes: Vec<Node>,
    /// Paths on which a watch was requested.
    watched: Vec<String>,
    conns: Vec<Conn>,
    names_used: u8,
    sent_sasl: bool,
    /// Whether a session was silent until it expired, which takes seconds.
    has_expired: bool,
    /// Whether a request had an ACL other than the open one.
    has_own_acls: bool,
    /// Whether the operations of a multi are being generated.
    in_multi: bool,
    /// Whether pipelined requests are being generated. They must not close the connection, or
    /// earlier replies could be lost.
    in_pipeline: bool,
    steps: Vec<Step>,
    /// How many of the steps are requests.
    requests: usize,
}

#[derive(Clone)]
struct Node {
    path: String,
    /// The likely version of the node.
    version: i32,
}

#[derive(Clone)]
struct Conn {
    name: ConnName,
    server: usize,
    session: ConnName,
    /// Whether the connection is still open: the client has not cut it, and no request has ended
    /// it.
    open: bool,
    /// Whether the session was not closed.
    session_alive: bool,
}

impl Generator {
    fn generate(&mut self) {
        for _ in 0..1 + self.below(3) {
            self.open_new();
        }
        if self.chance(30) {
            self.set_quota();
        }
        let (least, more) = REQUESTS;
        let length = least + self.index(more);
        while self.requests < length {
            self.add_action();
        }
    }

    fn add_action(&mut self) {
        let Some(conn) = self.pick_open() else {
            return self.reopen_or_open();
        };
        if self.may_expire(conn) && self.one_in(10) {
            return self.expire(conn);
        }
        match self.below(1000) {
            0..760 => {
                let request = self.request();
                self.send(conn, request, false);
            }
            760..850 => self.pipeline(conn),
            850..885 => self.reconnect(conn),
            885..905 => self.take_over(conn),
            905..925 => self.open_new(),
            925..935 => self.close(conn),
            935..950 => self.raw(),
            950..975 => self.bad_frame(conn),
            975..980 => self.bad_handshake(),
            980..985 => self.internal(conn),
            _ => self.authenticate(conn),
        }
    }

    /// Generates pipelined requests on one connection. Auth and SASL are excluded, because Apache's
    /// replies to them overtake earlier replies. So is `setACL`, because Apache may check later
    /// writes against either ACL.
    fn pipeline(&mut self, conn: usize) {
        // Hard quotas count pending writes in Vivarium, but not in Apache.
        let most = if self.profile.enforces_quota { 1 } else { 7 };
        let count = 1 + self.below(most);
        self.in_pipeline = true;
        for index in 0..count {
            let mut request = self.request();
            while matches!(
                request.op,
                opcodes::SASL | opcodes::SET_WATCHES | opcodes::SET_WATCHES_2 | opcodes::SET_ACL
            ) {
                request = self.request();
            }
            self.send(conn, request, index + 1 < count);
        }
        self.in_pipeline = false;
    }

    fn send(&mut self, conn: usize, request: Request, pipelined: bool) {
        self.requests += 1;
        self.steps.push(Step::Request {
            conn: self.conns[conn].name,
            pipelined,
            request,
        });
    }

    fn open_new(&mut self) {
        if self.conns.len() >= CONNS_MAX {
            return;
        }
        let name = self.next_name();
        let server = self.pick_server();
        let handshake = self.handshake();
        self.conns.push(Conn {
            name,
            server,
            session: name,
            open: true,
            session_alive: true,
        });
        self.steps.push(Step::Open {
            conn: name,
            server,
            handshake,
        });
    }

    fn handshake(&mut self) -> Handshake {
        let usual = Handshake::default();
        Handshake {
            timeout: match self.below(20) {
                _ if self.profile.expires => usual.timeout,
                0 => 0,
                1 => -5,
                2 => i32::MAX,
                3 => 15_001,
                4 => 39_999,
                _ => usual.timeout,
            },
            read_only: match self.below(8) {
                0 | 1 => None,
                2 => Some(1),
                3 => Some(7),
                _ => Some(0),
            },
            version: if self.one_in(10) { 99 } else { 0 },
            last_zxid: if self.one_in(15) { -3 } else { 0 },
            password: if self.one_in(10) {
                Password::Null
            } else {
                Password::Good
            },
            ..usual
        }
    }

    /// Drops the connection, and usually reconnects to the same or another server.
    fn reconnect(&mut self, conn: usize) {
        let name = self.conns[conn].name;
        self.steps.push(Step::Disconnect { conn: name });
        self.conns[conn].open = false;
        if self.chance(70) {
            self.reopen(conn);
        }
    }

    fn reopen(&mut self, conn: usize) {
        // Move less often with local sessions, which other servers do not know.
        let moves = if self.profile.local_sessions { 15 } else { 60 };
        if self.chance(moves) {
            self.conns[conn].server = self.pick_server();
        }
        let (name, server) = (self.conns[conn].name, self.conns[conn].server);
        let handshake = Handshake {
            session: Some(self.conns[conn].session),
            ..self.resume_handshake()
        };
        self.conns[conn].open = self.conns[conn].session_alive
            && handshake.password == Password::Good
            && handshake.last_zxid <= 0
            && handshake.cut == 0;
        self.steps.push(Step::Open {
            conn: name,
            server,
            handshake,
        });
    }

    fn resume_handshake(&mut self) -> Handshake {
        let mut handshake = self.handshake();
        handshake.password = match self.below(12) {
            0 => Password::Wrong,
            1 => Password::Null,
            2 => Password::Short,
            _ => Password::Good,
        };
        if self.one_in(15) {
            handshake.last_zxid = i64::MAX;
        }
        handshake
    }

    /// Resumes a connected session from a second connection to the same server.
    fn take_over(&mut self, conn: usize) {
        if self.conns.len() >= CONNS_MAX {
            return;
        }
        let name = self.next_name();
        let (server, session) = (self.conns[conn].server, self.conns[conn].session);
        let handshake = Handshake {
            session: Some(session),
            ..Handshake::default()
        };
        let session_alive = self.conns[conn].session_alive;
        self.conns[conn].open = false;
        self.conns[conn].session_alive = false;
        self.conns.push(Conn {
            name,
            server,
            session,
            open: session_alive,
            session_alive,
        });
        self.steps.push(Step::Open {
            conn: name,
            server,
            handshake,
        });
    }

    fn close(&mut self, conn: usize) {
        let request = Request::new(opcodes::CLOSE_SESSION, Vec::new());
        self.send(conn, request, false);
        self.conns[conn].open = false;
        self.conns[conn].session_alive = false;
    }

    /// Only sessions on the leader qualify: on an Apache follower, a resumed session keeps its
    /// original timeout.
    fn may_expire(&self, conn: usize) -> bool {
        let is_on_leader = self.conns[conn].server == 0;
        self.profile.expires && is_on_leader && !self.exclusive && !self.has_expired
    }

    fn expire(&mut self, conn: usize) {
        let name = self.conns[conn].name;
        self.steps.push(Step::Expire { conn: name });
        self.conns[conn].open = false;
        self.conns[conn].session_alive = false;
        self.has_expired = true;
    }

    fn reopen_or_open(&mut self) {
        let closed: Vec<usize> = (0..self.conns.len())
            .filter(|index| !self.conns[*index].open)
            .collect();
        if self.conns.len() < CONNS_MAX && self.chance(40) || closed.is_empty() {
            return self.open_new();
        }
        let conn = closed[self.index(closed.len())];
        self.reopen(conn);
        if !self.conns[conn].open && self.conns.iter().all(|conn| !conn.session_alive) {
            // All sessions are over, and the limit on connections allows no new session.
            self.conns.remove(conn);
        }
    }

    fn authenticate(&mut self, conn: usize) {
        let credentials = match self.below(10) {
            0..5 => [Field::text("digest"), Field::text("u:p")],
            5 | 6 => [Field::text("digest"), Field::text("v:q")],
            7 => [Field::text("digest"), Field::text("no colon")],
            8 if self.profile.allows_super => [
                Field::text("digest"),
                Field::text(super::admin::ADMIN_CREDENTIALS),
            ],
            8 => [Field::text("ip"), Field::text("")],
            _ => return self.fail_to_authenticate(conn),
        };
        let fields = [Field::Int(self.edge_case_int())]
            .into_iter()
            .chain(credentials);
        let mut request = Request::new(opcodes::AUTH, fields.collect());
        if self.chance(50) {
            request.xid = Some(-4); // The xid that clients reserve for auth.
        }
        self.send(conn, request, false);
    }

    fn fail_to_authenticate(&mut self, conn: usize) {
        let credentials = match self.below(6) {
            0 => [Field::text("world"), Field::text("anyone")],
            1 => [Field::text("nonsense"), Field::text("")],
            2 => [Field::text("digest"), Field::Null],
            3 => [Field::Null, Field::text("u:p")],
            4 => [Field::text("super"), Field::text("")],
            _ => [Field::text("auth"), Field::text("u:p")],
        };
        let fields = [Field::Int(0)].into_iter().chain(credentials).collect();
        self.send(conn, Request::new(opcodes::AUTH, fields), false);
        self.conns[conn].open = false;
    }

    fn next_name(&mut self) -> ConnName {
        // Only `a` to `v`: the later letters name the admin session and failing handshakes.
        let name = char::from(b'a' + self.names_used % 22);
        self.names_used += 1;
        name
    }

    fn pick_open(&mut self) -> Option<usize> {
        let open: Vec<usize> = (0..self.conns.len())
            .filter(|index| self.conns[*index].open)
            .collect();
        if open.is_empty() {
            return None;
        }
        Some(open[self.index(open.len())])
    }

    fn pick_server(&mut self) -> usize {
        self.index(self.servers)
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    fn index(&mut self, count: usize) -> usize {
        usize::try_from(self.below(count as u64)).expect("it is below a count")
    }

    fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.index(of.len())].clone()
    }

    fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }
}
