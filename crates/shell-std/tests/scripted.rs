//! Runs the shells' loop with a simulated network, disk and clock. Inputs and outputs of the
//! replica must equal those in the simulator's own host.

use recording::{RecordTo, beginning_of, for_each_event, record, restart, runs};
use replica::io::Input;
use replica::{PeerKerberosAnswer, Reading};
use shell_core::{Connection, FileJob, Io, Listener, ServerLoop, ServerSettings, SocketId};
use sim::{Options, Profile, Tracing};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use wal::{DiskTask, FreeSpace};
use wal_fs::{DataDirectories, DiskReport, WhenMissing};
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

/// What the world says next.
#[derive(Default)]
struct Script {
    now: (Instant, WallTime),
    /// How many bytes each socket will accept, batch by batch.
    takes: BTreeMap<SocketId, VecDeque<usize>>,
    /// Tasks that the loop gave to the disk.
    tasks: u64,
    /// File updates that have not run yet.
    file_jobs: VecDeque<FileJob>,
}

struct Scripted(Rc<RefCell<Script>>);

struct Socket {
    id: SocketId,
    script: Rc<RefCell<Script>>,
}

/// Programs may hold the environment as a trait object.
const _: Option<&dyn Io<Stream = (), Connection = Socket>> = None;

impl Io for Scripted {
    type Stream = ();
    type Connection = Socket;

    fn now(&self) -> (Instant, WallTime) {
        self.0.borrow().now
    }

    fn open(&mut self, id: SocketId, (): ()) -> io::Result<Socket> {
        let script = Rc::clone(&self.0);
        Ok(Socket { id, script })
    }

    fn close(&mut self, _: SocketId, _: Socket) {}

    fn set_reading(&mut self, _: SocketId, _: &mut Socket, _: Reading) {}

    fn dial(&mut self, _: LinkId, _: &str, _: u16) {}

    fn push(&mut self, _: DiskTask) {
        self.0.borrow_mut().tasks += 1;
    }

    fn update_file(&mut self, job: FileJob) {
        self.0.borrow_mut().file_jobs.push_back(job);
    }
}

impl Connection for Socket {
    fn push(&mut self, _: Vec<u8>) -> usize {
        0
    }

    fn flush(&mut self) -> io::Result<usize> {
        let mut script = self.script.borrow_mut();
        let queue = script.takes.get_mut(&self.id);
        Ok(queue.and_then(VecDeque::pop_front).unwrap_or(0))
    }

    fn writable(&mut self) {}
}

/// Something that happens around a server.
enum Event {
    Accepted(Listener, SocketAddr),
    Dialled(LinkId, io::Result<()>),
    Bytes(SocketId, Vec<u8>),
    Writable(SocketId),
    Gone(SocketId),
    Disk(DiskReport),
    Descriptors(u64, u64),
    Kerberos(LinkId, PeerKerberosAnswer),
    FileUpdated(io::Result<()>),
}

#[test]
fn for_the_same_seed_the_loop_of_the_shells_has_the_chain_of_the_simulators_host() {
    let home = tempfile::tempdir().unwrap();
    let mut processes = 0;
    let mut outputs = 0;
    // The script has no events for certificates and for the Kerberos tokens of clients, which probes present.
    let without_probes = |profile| {
        let options = move |seed| Options {
            seed,
            profile,
            trace: Tracing::Off,
        };
        let all = (0..).map(options);
        all.filter(|options| !sim::drawn(options).contains("probes"))
    };
    let swarm = without_probes(Profile::Swarm).take(2);
    let all = swarm.chain(without_probes(Profile::Lite).take(100));
    for (done, options) in all.enumerate() {
        if done >= 6 && processes > 10 && outputs > 1_000 {
            break;
        }
        let Options { seed, profile, .. } = options;
        let simulated = home.path().join(format!("{profile}-{seed}"));
        let report = sim::record_servers(&options, &simulated);
        assert!(report.passed(), "{:?}", report.rule);
        for server in std::fs::read_dir(&simulated).unwrap() {
            let all = runs(&server.unwrap().path()).unwrap().into_iter();
            for run in all.filter(|run| knows_every_address(run)) {
                let again = home.path().join(format!("again-{processes}"));
                let tasks = drive(&run, &again);
                let [again] = runs(&again).unwrap().try_into().unwrap();
                outputs += compare(&run, &again, tasks);
                processes += 1;
            }
        }
    }
    assert!(processes > 10 && outputs > 1_000, "{processes} {outputs}");
}

/// A simulated connection that was reset before its server accepted it has no address. A real one always has.
fn knows_every_address(run: &Path) -> bool {
    let mut knows = true;
    for_each_event(run, |event| {
        knows &= !matches!(
            event,
            recording::Event::Input(_, _, Input::PeerAccepted { ip: None, .. })
        );
    })
    .unwrap();
    knows
}

/// Drives the loop by the recorded inputs of one process, and records the run in `again`. Returns
/// the number of disk tasks.
fn drive(run: &Path, again: &Path) -> u64 {
    let to = RecordTo {
        directory: again.to_path_buf(),
        bytes_max: u64::MAX,
    };
    let (config, now, wall) = beginning_of(run).unwrap();
    let Some(replica) = restart(run, Some(record(&to).unwrap())).unwrap() else {
        return 0;
    };
    let script = Script {
        now: (now, wall),
        ..Script::default()
    };
    let script = Rc::new(RefCell::new(script));
    let world = Scripted(Rc::clone(&script));
    let home = tempfile::tempdir().unwrap();
    let directories = DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
    let mut settings = ServerSettings::new(config, directories);
    let next_outcome = Arc::new(Mutex::new(None));
    let outcome = Arc::clone(&next_outcome);
    settings.file_writer = Some(Arc::new(move |_| outcome.lock().unwrap().take().unwrap()));
    let mut server = ServerLoop::new(replica, world, settings);
    for batch in batches(run) {
        {
            let mut script = script.borrow_mut();
            script.now = batch.now;
            script.takes.clear();
            for (id, bytes) in batch.takes {
                script.takes.entry(id).or_default().push_back(bytes);
            }
        }
        server.begin_batch();
        for event in batch.events {
            match event {
                Event::Accepted(which, from) => server.accepted(which, (), from),
                Event::Dialled(link, outcome) => server.dialled(link, outcome),
                Event::Bytes(id, bytes) => server.bytes(id, &bytes),
                Event::Writable(id) => server.writable(id),
                Event::Gone(id) => server.gone(id),
                Event::Disk(report) => server.disk(report).unwrap(),
                Event::Descriptors(open, limit) => server.descriptors(open, limit),
                Event::Kerberos(link, answer) => server.peer_kerberos_answered(link, answer),
                Event::FileUpdated(outcome) => {
                    *next_outcome.lock().unwrap() = Some(outcome);
                    let job = script.borrow_mut().file_jobs.pop_front().unwrap();
                    server.file_updated(job.run());
                }
            }
        }
        server.end_batch();
    }
    script.borrow().tasks
}

/// The events of one turn of the loop.
struct Batch {
    now: (Instant, WallTime),
    events: Vec<Event>,
    takes: Vec<(SocketId, usize)>,
}

/// Derives the events around a shell from the recorded inputs of its replica. Sent bytes and ends
/// of connections belong to the batch before.
fn batches(run: &Path) -> Vec<Batch> {
    let mut batches: Vec<Batch> = Vec::new();
    let mut up = BTreeSet::new();
    let mut ended = true;
    // The loop ends its first batch by itself.
    let mut first = true;
    for_each_event(run, |lent| {
        let recording::Event::Input(now, wall, input) = lent else {
            return;
        };
        if first {
            assert!(matches!(input, Input::BatchEnd), "{input:?}");
            first = false;
            return;
        }
        let late = matches!(input, Input::ClientSent { .. } | Input::ClientClosed { .. })
            || matches!(&input, Input::PeerClosed { link } if up.contains(link));
        let begins = ended && !late;
        ended = matches!(input, Input::BatchEnd);
        if begins {
            batches.push(Batch {
                now: (now, wall),
                events: Vec::new(),
                takes: Vec::new(),
            });
        }
        if let Input::PeerAccepted { link, .. } | Input::PeerConnected { link } = input {
            up.insert(link);
        }
        let batch = batches
            .last_mut()
            .expect("something came before what is late");
        if let Input::ClientSent { conn, bytes } = input {
            batch.takes.push((SocketId::Client(conn), bytes));
        }
        batch.events.extend(event(&input, &up));
    })
    .unwrap();
    batches
}

/// The event from which a shell makes this input.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "an input without an event fails the test"
)]
fn event(input: &Input<'_>, up: &BTreeSet<LinkId>) -> Option<Event> {
    Some(match input {
        Input::ClientConnected { ip, port, .. } => {
            Event::Accepted(Listener::Client, SocketAddr::new(*ip, *port))
        }
        Input::ClientBytes { conn, bytes } => Event::Bytes(SocketId::Client(*conn), bytes.to_vec()),
        Input::ClientSent { conn, .. } => Event::Writable(SocketId::Client(*conn)),
        Input::ClientClosed { conn } => Event::Gone(SocketId::Client(*conn)),
        Input::PeerAccepted { port, ip, .. } => {
            let from = SocketAddr::new(ip.unwrap(), 1);
            Event::Accepted(Listener::Peer(*port), from)
        }
        Input::PeerConnected { link } => Event::Dialled(*link, Ok(())),
        Input::PeerBytes { link, bytes } => Event::Bytes(SocketId::Peer(*link), bytes.to_vec()),
        Input::PeerClosed { link } if up.contains(link) => Event::Gone(SocketId::Peer(*link)),
        Input::PeerClosed { link } => {
            Event::Dialled(*link, Err(io::ErrorKind::ConnectionRefused.into()))
        }
        Input::DiskDone { id, bytes } => Event::Disk(DiskReport::Done {
            id: *id,
            bytes: bytes.clone(),
        }),
        Input::Gauges {
            descriptors: (open, limit),
        } => Event::Descriptors(*open, *limit),
        Input::DiskFull(free) => Event::Disk(DiskReport::Done {
            id: FreeSpace::TASK,
            bytes: free.to_bytes(),
        }),
        Input::PeerKerberos { link, answer } => Event::Kerberos(*link, answer.clone()),
        Input::FileUpdated { outcome, .. } => Event::FileUpdated(outcome.map_err(io::Error::other)),
        Input::BatchEnd | Input::Timeout => return None,
        other => panic!("the script has no event for {other:?}"),
    })
}

/// Compares two runs up to the end of the first, and returns how many outputs they share. The loop
/// gave the disk as many `tasks` as its replica asked for.
fn compare(run: &Path, again: &Path, tasks: u64) -> usize {
    let [one, other] = [run, again].map(|run| {
        let mut lines = Vec::new();
        for_each_event(run, |lent| lines.push(format!("{lent:?}"))).unwrap();
        lines
    });
    for (number, line) in one.iter().enumerate() {
        let now = other.get(number).map_or("nothing", String::as_str);
        assert_eq!(line, now, "entry {number} of {}", run.display());
    }
    let asked = other.iter().filter(|line| line.contains("kind: Disk"));
    assert_eq!(asked.count() as u64, tasks, "{}", again.display());
    one.iter().filter(|line| line.starts_with("Output")).count()
}
