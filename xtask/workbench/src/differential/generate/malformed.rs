//! Generates malformed frames and requests that a correct client never sends.

use super::super::opcodes;
use super::super::script::{Field, Handshake, Request, Step};
use super::Generator;
use super::values::FRAME_BYTES_MAX;

/// Opcodes that both servers reject. Vivarium accepts the last nine only from clients that enabled
/// extensions.
const UNKNOWN_OPCODES: [i32; 21] = [
    0,
    -1,
    13,
    99,
    10,
    23,
    24,
    108,
    1_000,
    -12,
    i32::MIN,
    i32::MAX,
    500,
    501,
    502,
    503,
    504,
    505,
    506,
    507,
    2260,
];
const WORDS: [&str; 8] = [
    "ruok", "isro", "ruok\n", "RUOK", "abcd", "lead", "stop", "gtmk",
];

#[derive(Clone, Copy)]
enum Defect {
    Truncated,
    TrailingBytes,
    Oversized,
    WrongFieldLength,
    NoFields,
    UnknownOpcode,
    WrongFrameLength,
    EmptyAuth,
}

/// Drawn with equal chances.
const DEFECTS: [Defect; 12] = {
    use Defect::*;
    [
        Truncated,
        Truncated,
        Truncated,
        Truncated,
        Truncated,
        TrailingBytes,
        Oversized,
        WrongFieldLength,
        NoFields,
        UnknownOpcode,
        WrongFrameLength,
        EmptyAuth,
    ]
};

impl Generator {
    /// Sends a truncated or oversized record, a wrong field or frame length, or an unknown opcode.
    pub(super) fn bad_frame(&mut self, conn: usize) {
        let mut request = self.request();
        let needs_valid_multis = self.profile.local_sessions;
        while self.needs_valid_writes()
            && opcodes::is_write(request.op)
            && (needs_valid_multis || request.op != opcodes::MULTI)
        {
            request = self.request();
        }
        match self.pick(&DEFECTS) {
            Defect::Truncated => {
                request.cut = 1 + self.index(12); // Bytes to drop from the end.
                // Truncating these requests closes the connection: they lose their header or their
                // credentials.
                if matches!(
                    request.op,
                    opcodes::PING | opcodes::WHO_AM_I | opcodes::SASL | opcodes::AUTH
                ) {
                    self.conns[conn].open = false;
                }
            }
            Defect::TrailingBytes => request.fields.push(Field::Raw(vec![1, 2, 3])),
            Defect::Oversized => {
                let length = FRAME_BYTES_MAX + 1 - self.index(3);
                request.fields.push(Field::Pad(length));
                if length > FRAME_BYTES_MAX {
                    self.conns[conn].open = false;
                }
            }
            // The bytes after the inserted length could decode as a null ACL: see `acl`.
            Defect::WrongFieldLength
                if self.needs_valid_writes() && request.op == opcodes::MULTI => {}
            Defect::WrongFieldLength => {
                let at = self.index(request.fields.len() + 1);
                let length = self.pick(&[-2, i32::MIN, 2_000_000, i32::MAX]);
                request.fields.insert(at, Field::Int(length));
            }
            Defect::NoFields => request.fields.clear(),
            Defect::UnknownOpcode => {
                request.op = self.pick(&UNKNOWN_OPCODES);
                self.conns[conn].open = false;
            }
            Defect::WrongFrameLength => {
                request = Request::new(opcodes::PING, Vec::new());
                request.length = Some(self.pick(&[-1, i32::MIN, i32::MAX, 1_048_576, 7, 3, 0]));
                self.conns[conn].open = false;
            }
            Defect::EmptyAuth => {
                request = Request::new(opcodes::AUTH, Vec::new());
                self.conns[conn].open = false;
            }
        }
        // A `createTTL` with a garbled TTL could crash Apache: see `create_fields`.
        if request.op == opcodes::CREATE_TTL && !request.fields.is_empty() && request.cut == 0 {
            return;
        }
        self.send(conn, request, false);
    }

    /// Whether writes must be well-formed. An Apache ensemble gives an undecodable write the
    /// previous write's zxid, and then stops committing.
    pub(super) fn needs_valid_writes(&self) -> bool {
        self.servers > 1
    }

    /// Sends an operation that is reserved for servers.
    pub(super) fn internal(&mut self, conn: usize) {
        let request = if self.chance(50) {
            let path = Field::path("/no such container");
            Request::new(opcodes::DELETE_CONTAINER, vec![path])
        } else {
            Request::new(opcodes::CREATE_SESSION, vec![Field::Int(30_000)])
        };
        self.send(conn, request, false);
        self.conns[conn].open = false;
        self.conns[conn].session_alive = false;
    }

    /// Sends a handshake that the server must reject.
    pub(super) fn bad_handshake(&mut self) {
        let conn = 'z';
        let server = self.pick_server();
        let handshake = match self.below(3) {
            0 => Handshake {
                cut: 18 + self.index(20),
                ..Handshake::default()
            },
            1 => Handshake {
                last_zxid: i64::MAX,
                ..Handshake::default()
            },
            _ => Handshake {
                session: Some('y'),
                ..Handshake::default()
            },
        };
        self.steps.push(Step::Open {
            conn,
            server,
            handshake,
        });
    }

    /// Sends a four-letter word or garbage instead of a handshake.
    pub(super) fn raw(&mut self) {
        let server = self.pick_server();
        let bytes = if self.chance(75) {
            self.pick(&WORDS).as_bytes().to_vec()
        } else {
            let garbage: [&[u8]; 6] = [
                b"GET / HTTP/1.1\r\n\r\n",
                &[0x16, 3, 1, 0, 200, 1, 0, 0, 196],
                &[0xff; 8],
                &[0x00, 0x10, 0x00, 0x01, 0],
                &[0, 0, 0, 0],
                &[0, 0, 0, 4, 1, 2, 3, 4],
            ];
            self.pick(&garbage).to_vec()
        };
        self.steps.push(Step::Raw { server, bytes });
    }
}
