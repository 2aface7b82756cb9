//! The loop that owns a replica: feeds inputs to the replica and carries out the outputs. A shell
//! hands over all ready events, and then ends the batch.

use crate::around::{Around, Connection, Listener, PeerKerberosDesk, SocketId};
use crate::by_socket::BySocket;
use crate::compat::PeerOverrides;
use crate::event::ServerEvent;
use crate::failure::ServerFailure;
use crate::file_updates::{FileJob, FileOutcome, FileWriter};
use crate::listening::BindError;
use crate::look::RestoreCallback;
use crate::settings::{KerberosDesk, ServerSettings};
use recording::Recorded;
use replica::io::{Input, Output};
use replica::{
    Command, ConnId, KerberosAnswer, PeerKerberosAnswer, PeerPort, Replica, RestoreStep,
    accepted_link,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;
use wal::FreeSpace;
use wal_fs::DiskReport;
use zab_core::LinkId;
use zk_types::{Instant, ServerId, WallTime};

/// One server: a replica, its connections, and its environment.
pub struct ServerLoop<A: Around> {
    replica: Recorded,
    around: A,
    /// The time of this batch.
    now: (Instant, WallTime),
    pub reporter: Reporter,
    pub kerberos: Option<KerberosDesk>,
    pub peer_kerberos: Option<PeerKerberosDesk>,
    pub overrides: PeerOverrides,
    file_writer: Option<FileWriter>,
    /// Answers that wait until the replica's outputs are drained.
    answers: Vec<Input<'static>>,
    /// Who waits for each [`Output::Restored`], in order.
    restores: VecDeque<RestoreCallback>,
    has_waiting_clients: bool,
    is_out_of_space: bool,
    sockets: BySocket<A::Connection>,
    dialling: BTreeMap<LinkId, (ServerId, PeerPort)>,
    /// Sockets with unwritten bytes. Each is written once per batch.
    unflushed: Vec<SocketId>,
    /// Sockets that ended in this batch. The replica hears of them after the writes of the batch.
    gone: Vec<SocketId>,
    clients_accepted: u64,
    peers_accepted: u64,
}

pub type Reporter = Box<dyn FnMut(ServerEvent) + Send>;

impl<A: Around> ServerLoop<A> {
    /// Starts the loop, and carries out the first outputs of a replica that [`ServerSettings::recover`] returned.
    pub fn new(replica: Recorded, around: A, mut settings: ServerSettings) -> ServerLoop<A> {
        let mut server = ServerLoop::idle(replica, around, settings.take_reporter());
        server.overrides = PeerOverrides::of(&settings);
        server.kerberos = settings.kerberos;
        server.peer_kerberos = settings.peer_kerberos;
        server.file_writer = settings.file_writer;
        server.begin()
    }

    pub fn idle(replica: Recorded, around: A, reporter: Reporter) -> ServerLoop<A> {
        ServerLoop {
            replica,
            now: around.now(),
            around,
            reporter,
            kerberos: None,
            peer_kerberos: None,
            overrides: PeerOverrides::default(),
            file_writer: None,
            answers: Vec::new(),
            restores: VecDeque::new(),
            has_waiting_clients: false,
            is_out_of_space: false,
            sockets: BySocket::default(),
            dialling: BTreeMap::new(),
            unflushed: Vec::new(),
            gone: Vec::new(),
            clients_accepted: 0,
            peers_accepted: 0,
        }
    }

    pub fn begin(mut self) -> ServerLoop<A> {
        self.obey();
        self.settle();
        self
    }

    /// When the next batch must begin, even if nothing comes.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.replica.next_deadline()
    }

    /// Its world.
    pub fn around(&mut self) -> &mut A {
        &mut self.around
    }

    /// The replica, to look at.
    pub fn replica(&self) -> &Replica {
        self.replica.replica()
    }

    /// Passes on an operator's command.
    pub fn command(&mut self, command: Command) {
        self.tell(Input::Command(command));
    }

    /// Proposes one batch of restore operations.
    pub fn restore(&mut self, steps: Vec<RestoreStep>, done: RestoreCallback) {
        self.restores.push_back(done);
        self.tell(Input::Restore(steps));
    }

    /// Whether ended client connections must be reported without delay; see [`Output::ClientsWaiting`].
    pub fn has_waiting_clients(&self) -> bool {
        self.has_waiting_clients
    }

    /// A socket that is in service.
    pub fn connection(&mut self, id: SocketId) -> Option<&mut A::Connection> {
        self.sockets.get_mut(&id)
    }

    /// Closes all connections without telling the replica.
    pub fn hang_up(&mut self) {
        self.sockets.clear();
    }

    /// Closes all connections, and returns the environment.
    pub fn into_io(self) -> A {
        self.around
    }

    /// Takes the time for all that is told before [`ServerLoop::end_batch`].
    pub fn begin_batch(&mut self) {
        self.now = self.around.now();
    }

    /// A connection came to a port.
    pub fn accepted(&mut self, which: Listener, stream: A::Stream, from: SocketAddr) {
        let around = &self.around;
        let (subject, is_encrypted) = (around.identity(&stream), around.is_encrypted(&stream));
        let (ip, port) = (from.ip().to_canonical(), from.port());
        let (id, input) = match which {
            Listener::Client => {
                self.clients_accepted += 1;
                let conn = ConnId(self.clients_accepted);
                let input = Input::ClientConnected { conn, ip, port };
                (SocketId::Client(conn), input)
            }
            Listener::Peer(port) => {
                let link = accepted_link(self.peers_accepted);
                self.peers_accepted += 1;
                let ip = Some(ip);
                (SocketId::Peer(link), Input::PeerAccepted { link, port, ip })
            }
        };
        if let Err(error) = self.open(id, stream) {
            return self.accept_failed(error);
        }
        self.tell(input);
        let SocketId::Client(conn) = id else { return };
        if is_encrypted {
            self.tell(Input::ClientEncrypted { conn });
        }
        if let Some(subject) = &subject {
            self.tell(Input::ClientCertificate { conn, subject });
        }
    }

    /// A connection could not be accepted.
    pub fn accept_failed(&mut self, error: io::Error) {
        self.report(ServerEvent::AcceptFailed(error));
    }

    /// Another process has a port of this server, which is tried again.
    pub fn port_in_use(&mut self, error: BindError) {
        self.report(ServerEvent::PortInUse(error));
    }

    /// How a dial went. The replica may have given it up in the meantime.
    pub fn dialled(&mut self, link: LinkId, outcome: io::Result<A::Stream>) {
        let Some((peer, port)) = self.dialling.remove(&link) else {
            return;
        };
        match outcome.and_then(|stream| self.open(SocketId::Peer(link), stream)) {
            Ok(()) => {
                self.tell(Input::PeerConnected { link });
            }
            Err(error) => {
                self.report(ServerEvent::DialFailed { peer, port, error });
                self.tell(Input::PeerClosed { link });
            }
        }
    }

    /// Bytes came.
    pub fn bytes(&mut self, id: SocketId, bytes: &[u8]) {
        if !self.sockets.contains_key(&id) {
            return;
        }
        match id {
            SocketId::Client(conn) => self.tell(Input::ClientBytes { conn, bytes }),
            SocketId::Peer(link) => {
                self.tell(Input::PeerBytes { link, bytes });
            }
        }
    }

    /// A socket took bytes that its [`Connection::flush`] did not count.
    pub fn sent(&mut self, id: SocketId, bytes: usize) {
        if let SocketId::Client(conn) = id
            && self.sockets.contains_key(&id)
        {
            self.tell(Input::ClientSent { conn, bytes });
        }
    }

    /// A socket that was full takes bytes again.
    pub fn writable(&mut self, id: SocketId) {
        if let Some(connection) = self.sockets.get_mut(&id) {
            connection.writable();
            self.unflushed.push(id);
        }
    }

    /// A connection ended.
    pub fn gone(&mut self, id: SocketId) {
        self.gone.push(id);
    }

    /// All connections with other servers ended.
    pub fn lose_peers(&mut self) {
        let is_peer = |id: &&SocketId| matches!(id, SocketId::Peer(_));
        // In the order of their ids, whatever the size of the table.
        let peers: BTreeSet<&SocketId> = self.sockets.keys().filter(is_peer).collect();
        self.gone.extend(peers);
    }

    /// What a lane of the disk says.
    ///
    /// # Errors
    /// When the server cannot go on.
    pub fn disk(&mut self, report: DiskReport) -> Result<(), ServerFailure> {
        match report {
            // Precedes every `Full`.
            DiskReport::Done { id, bytes } if id == FreeSpace::TASK => {
                if let Some(free) = FreeSpace::read(&bytes) {
                    self.tell(Input::DiskFull(free));
                }
            }
            DiskReport::Done { id, bytes } => self.tell(Input::DiskDone { id, bytes }),
            DiskReport::Full(_, error) => {
                if self.is_out_of_space {
                    return Err(error.into());
                }
                self.report(ServerEvent::DiskFull(error));
            }
            DiskReport::Failed(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// What Kerberos says to the last token of a link; see [`Around::ask_kerberos`].
    pub fn peer_kerberos_answered(&mut self, link: LinkId, answer: PeerKerberosAnswer) {
        self.tell(Input::PeerKerberos { link, answer });
    }

    /// A job of [`Around::update_file`] has run.
    pub fn file_updated(&mut self, FileOutcome { ticket, result }: FileOutcome) {
        let why = result.err().map(|error| error.to_string());
        let outcome = why.as_deref().map_or(Ok(()), Err);
        self.tell(Input::FileUpdated { ticket, outcome });
    }

    /// How many descriptors the process has open, and may have.
    pub fn descriptors(&mut self, open: u64, limit: u64) {
        let descriptors = (open, limit);
        self.tell(Input::Gauges { descriptors });
    }

    /// Says that nothing else waits, and writes to each socket once.
    pub fn end_batch(&mut self) {
        let deadline = self.replica.next_deadline();
        if deadline.is_some_and(|deadline| deadline <= self.now.0) {
            self.tell(Input::Timeout);
        }
        self.settle();
        if let Some(why) = self.replica.take_reason() {
            self.report(ServerEvent::NotRecorded(why));
        }
    }

    /// Ends batches and writes, until neither gives the other something to do.
    fn settle(&mut self) {
        loop {
            self.now = self.around.now();
            self.tell(Input::BatchEnd);
            let mut told = !self.answers.is_empty();
            for answer in mem::take(&mut self.answers) {
                self.tell(answer);
            }
            for id in mem::take(&mut self.unflushed) {
                told |= self.flush(id);
            }
            for id in mem::take(&mut self.gone) {
                told |= self.tell_end(id);
            }
            if !told {
                return;
            }
        }
    }

    pub fn report(&mut self, event: ServerEvent) {
        (self.reporter)(event);
    }

    fn open(&mut self, id: SocketId, stream: A::Stream) -> io::Result<()> {
        let connection = self.around.open(id, stream)?;
        self.sockets.insert(id, connection);
        Ok(())
    }

    fn tell(&mut self, input: Input<'_>) {
        self.replica.step(self.now.0, self.now.1, input);
        self.obey();
    }

    /// Returns whether the replica was told something.
    fn flush(&mut self, id: SocketId) -> bool {
        let Some(connection) = self.sockets.get_mut(&id) else {
            return false;
        };
        match (connection.flush(), id) {
            (Ok(0), _) | (Ok(_), SocketId::Peer(_)) => false,
            (Ok(bytes), SocketId::Client(conn)) => {
                self.tell(Input::ClientSent { conn, bytes });
                true
            }
            (Err(_), _) => {
                self.gone.push(id);
                false
            }
        }
    }

    fn tell_end(&mut self, id: SocketId) -> bool {
        if self.sockets.remove(&id).is_none() {
            return false;
        }
        match id {
            SocketId::Client(conn) => self.tell(Input::ClientClosed { conn }),
            SocketId::Peer(link) => {
                self.tell(Input::PeerClosed { link });
            }
        }
        true
    }

    fn obey(&mut self) {
        while let Some(output) = self.replica.poll() {
            self.execute(output);
        }
    }

    fn execute(&mut self, output: Output) {
        match output {
            Output::ClientSend { conn, bytes } => {
                self.send(SocketId::Client(conn), bytes);
            }
            Output::ClientClose { conn } => {
                let id = SocketId::Client(conn);
                if let Some(connection) = self.sockets.remove(&id) {
                    self.around.close(id, connection);
                }
            }
            Output::ClientCut { conn } => drop(self.sockets.remove(&SocketId::Client(conn))),
            Output::ClientReading { conn, reading } => {
                let id = SocketId::Client(conn);
                if let Some(connection) = self.sockets.get_mut(&id) {
                    self.around.set_reading(id, connection, reading);
                }
            }
            Output::PeerDial {
                link,
                to,
                port,
                mut address,
            } => {
                self.dialling.insert(link, (to, port));
                self.overrides
                    .apply(self.replica.replica(), (to, port), &mut address);
                let (host, port) = (&address.host, address.port);
                match address.fallback {
                    Some(fallback) => self.around.dial_seen(link, host, port, fallback),
                    None => self.around.dial(link, host, port),
                }
            }
            Output::PeerSend { link, bytes } => {
                if self.send(SocketId::Peer(link), bytes) > PEER_BACKLOG_BYTES_MAX {
                    self.report(ServerEvent::PeerTooSlow(link));
                    self.gone.push(SocketId::Peer(link));
                }
            }
            Output::PeerClose { link } => {
                self.dialling.remove(&link);
                if let Some(mut connection) = self.sockets.remove(&SocketId::Peer(link)) {
                    // The last messages of a leader say what is committed. What the socket does not take at
                    // once was meant for a server that is slow or gone.
                    let _ = connection.flush();
                }
            }
            Output::PeerHosts(hosts) => self.around.set_peer_hosts(hosts),
            Output::Listen(ports) => self.around.listen(ports),
            Output::UpdateFile { ticket, update } => match self.file_writer.clone() {
                Some(writer) => self.around.update_file(FileJob {
                    ticket,
                    update,
                    writer,
                }),
                None => self.answers.push(Input::FileUpdated {
                    ticket,
                    outcome: Ok(()),
                }),
            },
            Output::Disk(task) => self.around.push(task),
            Output::OutOfSpace(_) => self.is_out_of_space = true,
            Output::ClientsWaiting(is_waiting) => self.has_waiting_clients = is_waiting,
            Output::ClientKerberos(token) => {
                let desk = self.kerberos.as_mut();
                let answer = desk.map_or(KerberosAnswer::Refused, |desk| desk(&token));
                let conn = token.conn;
                self.answers.push(Input::ClientKerberos { conn, answer });
            }
            Output::PeerKerberos(token) => {
                if let Some(desk) = &self.peer_kerberos {
                    self.around.ask_kerberos(Arc::clone(desk), token);
                }
            }
            Output::Restored(outcome) => {
                if let Some(done) = self.restores.pop_front() {
                    done.call(outcome);
                }
            }
            Output::Notice(notice) => self.report(ServerEvent::Replica(notice)),
            _ => unreachable!("this loop is built with its replica, and knows all its outputs"),
        }
    }

    /// Returns how many bytes wait for the socket now.
    fn send(&mut self, id: SocketId, bytes: Vec<u8>) -> usize {
        let Some(connection) = self.sockets.get_mut(&id) else {
            return 0;
        };
        let waiting = connection.push(bytes);
        self.unflushed.push(id);
        waiting
    }
}

/// Unsent bytes to another server at most: more than one message of the largest kind. The replica
/// drops a slow learner long before.
const PEER_BACKLOG_BYTES_MAX: usize = 1_280 << 20;
