//! The clients of an ensemble.

use super::*;

impl Ensemble {
    /// A client with a session at a server, or `None` when the session was refused.
    pub(crate) fn connect(
        &mut self,
        index: usize,
        session: SessionId,
        password: &[u8],
    ) -> Option<Client> {
        let (conn, answer) = self.handshake(index, &connect_request(session, password));
        Client::from_response(conn, &answer)
    }

    pub(crate) fn set_session_secrets(&mut self, index: usize, secrets: replica::SessionSecrets) {
        self.servers[index].session_secrets = secrets;
    }

    fn connect_and_send(&mut self, index: usize, bytes: &[u8]) -> ConnId {
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        self.servers[index].open.insert(conn);
        let ip = IpAddr::from([127, 0, 0, 1]);
        self.input(index, Input::ClientConnected { conn, ip, port: 9 });
        self.send(index, conn, bytes);
        conn
    }

    /// Opens a connection, sends `bytes`, and returns the response, which may be empty.
    pub(crate) fn handshake(&mut self, index: usize, bytes: &[u8]) -> (ConnId, Vec<u8>) {
        let conn = self.connect_and_send(index, bytes);
        self.run();
        let answer = self.sent(index, conn);
        let bytes = answer.len();
        self.input(index, Input::ClientSent { conn, bytes });
        (conn, answer)
    }

    /// The bytes sent to a connection since the last call.
    pub(crate) fn sent(&mut self, index: usize, conn: ConnId) -> Vec<u8> {
        let sent = self.servers[index].sent.remove(&conn);
        sent.unwrap_or_default()
    }

    /// Delivers a client's bytes, split at a random point, and ends the batch.
    pub(crate) fn send(&mut self, index: usize, conn: ConnId, bytes: &[u8]) {
        let (head, tail) = bytes.split_at(self.random_below(bytes.len() + 1));
        for bytes in [head, tail] {
            self.input(index, Input::ClientBytes { conn, bytes });
            if self.random_below(2) == 0 {
                self.input(index, Input::BatchEnd);
            }
        }
        self.input(index, Input::BatchEnd);
    }

    pub(crate) fn is_open(&self, index: usize, conn: ConnId) -> bool {
        self.servers[index].open.contains(&conn)
    }

    /// Drops a connection without closing its session.
    pub(crate) fn disconnect(&mut self, index: usize, conn: ConnId) {
        if self.servers[index].open.remove(&conn) {
            self.input(index, Input::ClientClosed { conn });
        }
    }

    /// Sends one request, runs until idle, and returns the received frames.
    pub(crate) fn ask(
        &mut self,
        index: usize,
        client: &mut Client,
        request: &Request<'_>,
    ) -> Vec<Received> {
        let bytes = client.encode(request);
        self.send(index, client.conn, &bytes);
        self.run();
        self.receive(index, client)
    }

    pub(crate) fn four_letters(&mut self, index: usize, bytes: &[u8]) -> String {
        let conn = self.connect_and_send(index, bytes);
        let sent = self.servers[index].sent.remove(&conn).unwrap_or_default();
        String::from_utf8(sent).expect("text")
    }

    /// The frames sent to the client since the last call.
    pub(crate) fn receive(&mut self, index: usize, client: &mut Client) -> Vec<Received> {
        let sent = self.servers[index].sent.remove(&client.conn);
        let sent = sent.unwrap_or_default();
        self.input(
            index,
            Input::ClientSent {
                conn: client.conn,
                bytes: sent.len(),
            },
        );
        client.decode(&sent)
    }
}
