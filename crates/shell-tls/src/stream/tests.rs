use super::*;
use replica::PeerPort;
use std::collections::VecDeque;
use std::io::IoSlice;
use tls::{Acceptor, Connector, TlsOptions};

/// One end of a connection in memory.
#[derive(Default)]
struct Wire {
    received: VecDeque<u8>,
    sent: Vec<u8>,
    writes: usize,
    /// It is full once `sent` has this length.
    capacity: Option<usize>,
}

impl Read for Wire {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.received.read(buffer)? {
            0 => Err(io::ErrorKind::WouldBlock.into()),
            read => Ok(read),
        }
    }
}

impl Write for Wire {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = self.capacity.unwrap_or(usize::MAX) - self.sent.len();
        if room == 0 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.writes += 1;
        self.sent.write(&bytes[..bytes.len().min(room)])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The session of the side that dials, and the server's stream.
fn connect(which: Listener) -> (Session, Stream<Wire>) {
    let options = |own: &str| {
        let path = |name| format!("{}/../tls/tests/stores/{name}", env!("CARGO_MANIFEST_DIR"));
        let get = |key: &str| match key {
            "keyStore.location" => Some(path(own)),
            "trustStore.location" => Some(path("trust.jks")),
            "keyStore.password" | "trustStore.password" => Some("changeit".to_owned()),
            _ => None,
        };
        TlsOptions::read(get).unwrap()
    };
    let connector = Connector::new(&options("client.p12")).unwrap();
    let mut client = connector.session("localhost").unwrap();
    let mut server = Acceptor::new(&options("server.jks")).unwrap().session();
    let (mut near, mut far) = (Wire::default(), Wire::default());
    for _ in 0..3 {
        let _ = client.shake_hands(&mut far);
        near.received.extend(far.sent.drain(..));
        let _ = server.shake_hands(&mut near);
        far.received.extend(near.sent.drain(..));
    }
    // This takes in what follows the handshake, such as session tickets.
    let error = client.read(&mut far, &mut [0]).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    assert!(!server.is_handshaking());
    let stream = Stream::accepted(which, (), Some(server));
    (client, stream.try_map(|()| Ok(Wire::default())).unwrap())
}

/// The content of each record.
fn records(session: &mut Session, mut sent: &[u8]) -> Vec<Vec<u8>> {
    let (mut wire, mut records) = (Wire::default(), Vec::new());
    while let [_, _, _, high, low, ..] = *sent {
        let record;
        (record, sent) = sent.split_at(5 + usize::from(u16::from_be_bytes([high, low])));
        wire.received.extend(record);
        let mut content = vec![0; record.len()];
        let length = session.read(&mut wire, &mut content).unwrap();
        records.push(content[..length].to_vec());
    }
    records
}

fn message(length: u32) -> Vec<u8> {
    let body = (0..length).map(|number| number.to_be_bytes()[3]);
    length.to_be_bytes().into_iter().chain(body).collect()
}

#[test]
fn a_client_gets_a_record_for_each_message_in_one_write() {
    let (mut client, mut stream) = connect(Listener::Client);
    let messages: Vec<_> = (0..300).map(message).collect();
    let (first, second) = (messages[..100].concat(), messages[100..].concat());
    let written = stream.write_vectored(&[IoSlice::new(&first), IoSlice::new(&second)]);
    assert_eq!(written.unwrap(), first.len() + second.len());
    assert_eq!(stream.socket.writes, 1);
    assert_eq!(records(&mut client, &stream.socket.sent), messages);
}

#[test]
fn messages_to_another_server_share_a_record() {
    let (mut peer, mut stream) = connect(Listener::Peer(PeerPort::Quorum));
    let messages = [message(5), message(6)];
    let written = stream.write_vectored(&[IoSlice::new(&messages[0]), IoSlice::new(&messages[1])]);
    assert_eq!(written.unwrap(), messages.concat().len());
    assert_eq!(records(&mut peer, &stream.socket.sent), [messages.concat()]);
}

#[test]
fn records_end_with_messages_however_writes_are_cut_and_the_socket_fills() {
    let messages = [16, 0, 200_000, 1, 16_380, 3, 16_381, 20].map(message);
    let all = messages.concat();
    for (offered, room) in [(3, 50), (1_000, 777), (usize::MAX, 30_000)] {
        let (mut client, mut stream) = connect(Listener::Client);
        let mut rest = &all[..];
        while !rest.is_empty() || stream.session.as_ref().unwrap().is_unsent() {
            stream.socket.capacity = Some(stream.socket.sent.len() + room);
            match stream.write(&rest[..rest.len().min(offered)]) {
                Ok(taken) => {
                    assert!(taken < 100_000, "the buffer has a bound");
                    rest = &rest[taken..];
                }
                Err(error) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
            }
        }
        let mut records = records(&mut client, &stream.socket.sent).into_iter();
        for message in &messages {
            let mut received = Vec::new();
            while received.len() < message.len() {
                received.extend(records.next().unwrap());
            }
            assert!(received == *message, "{offered} bytes at a time");
        }
    }
}

#[test]
fn the_answer_to_a_four_letter_word_arrives_whole() {
    for answer in ["rw", "imok", "Zookeeper version: 3.9.5\n"] {
        let (mut client, mut stream) = connect(Listener::Client);
        stream.write_all(answer.as_bytes()).unwrap();
        let records = records(&mut client, &stream.socket.sent);
        assert_eq!(records, [answer.as_bytes()]);
    }
}

#[test]
fn reading_stops_at_the_budget_and_continues_with_the_next() {
    let mut socket = io::Cursor::new(vec![7_u8; READ_BUDGET_BYTES + 1]);
    let mut buffer = vec![0_u8; 2 * READ_BUDGET_BYTES];
    let mut budget = ReadBudget::new(&mut socket);
    assert_eq!(budget.read(&mut buffer).unwrap(), READ_BUDGET_BYTES);
    let error = budget.read(&mut buffer).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::Interrupted);
    assert_eq!(ReadBudget::new(&mut socket).read(&mut buffer).unwrap(), 1);
}
