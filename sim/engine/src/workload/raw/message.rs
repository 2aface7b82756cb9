//! A writer for the client protocol's encoding.

/// A request under construction.
#[derive(Clone, Debug)]
pub struct Message {
    opcode: i32,
    body: Vec<u8>,
}

impl Message {
    pub fn new(opcode: i32) -> Message {
        let body = Vec::new();
        Message { opcode, body }
    }

    /// The first fields of a connection's first frame.
    pub fn handshake(last_seen: i64) -> Message {
        Message::new(0).int(0).long(last_seen)
    }

    /// A multi or a multi-read.
    pub fn of_parts(opcode: i32, parts: impl IntoIterator<Item = Message>) -> Message {
        let add =
            |all: Message, part: Message| all.int(part.opcode).flag(false).int(-1).raw(&part.body);
        let all = parts.into_iter().fold(Message::new(opcode), add);
        all.int(-1).flag(true).int(-1)
    }

    pub fn raw(mut self, bytes: &[u8]) -> Message {
        self.body.extend_from_slice(bytes);
        self
    }

    pub fn flag(self, flag: bool) -> Message {
        self.raw(&[u8::from(flag)])
    }

    pub fn int(self, number: i32) -> Message {
        self.raw(&number.to_be_bytes())
    }

    pub fn long(self, number: i64) -> Message {
        self.raw(&number.to_be_bytes())
    }

    pub fn count(self, count: usize) -> Message {
        self.int(i32::try_from(count).expect("a short message"))
    }

    pub fn buffer(self, bytes: &[u8]) -> Message {
        self.count(bytes.len()).raw(bytes)
    }

    pub fn text(self, text: &str) -> Message {
        self.buffer(text.as_bytes())
    }

    pub fn acl(self, entries: &[(i32, &str, String)]) -> Message {
        let add = |all: Message, (perms, scheme, id): &(i32, &str, String)| {
            all.int(*perms).text(scheme).text(id)
        };
        entries.iter().fold(self.count(entries.len()), add)
    }

    /// The frame of a request. Pings, auth packets and `setWatches` have xids of their own.
    pub fn into_frame(self, xid: i32) -> Vec<u8> {
        let xid = match self.opcode {
            11 => -2,
            100 => -4,
            101 | 105 => -8,
            _ => xid,
        };
        let request = Message::new(0).int(xid).int(self.opcode).raw(&self.body);
        request.into_bare_frame()
    }

    /// A frame without a request header.
    pub fn into_bare_frame(self) -> Vec<u8> {
        Message::new(0).buffer(&self.body).body
    }
}
