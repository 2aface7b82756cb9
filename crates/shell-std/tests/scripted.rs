//! Checks that the production `ServerLoop` drives a replica exactly as the simulator does. The test
//! records simulated servers, turns their inputs back into socket and disk events, feeds those to
//! the loop, and compares the two recordings.

use recording::{RecordTo, beginning_of, for_each_event, record, restart, runs};
use replica::io::Input;
use replica::{Command, PeerKerberosAnswer, Reading};
use shell_core::{
    Connection, FileJob, Inspector, Io, Listener, Mailbox, ServerLoop, ServerSettings, SocketId,
};
use sim::{Options, Profile, Tracing};
use std::assert_matches;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, Mutex, mpsc};
use wal::DiskTask;
use wal_fs::{DataDirectories, DiskReport, WhenMissing};
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

/// The state of the fake I/O, which the test sets before each batch.
#[derive(Default)]
struct Script {
    now: (Instant, WallTime),
    /// How many bytes each socket will accept, batch by batch.
    write_sizes: BTreeMap<SocketId, VecDeque<usize>>,
    disk_tasks: u64,
    /// File updates that have not run yet.
    file_jobs: VecDeque<FileJob>,
}

struct FakeIo(Rc<RefCell<Script>>);

struct Socket {
    id: SocketId,
    script: Rc<RefCell<Script>>,
}

/// A compile-time check that `Io` can be used as a trait object.
const _: Option<&dyn Io<Stream = (), Connection = Socket>> = None;

impl Io for FakeIo {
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
        self.0.borrow_mut().disk_tasks += 1;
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
        let queue = script.write_sizes.get_mut(&self.id);
        Ok(queue.and_then(VecDeque::pop_front).unwrap_or(0))
    }

    fn writable(&mut self) {}
}

/// An I/O event for the loop.
enum Event {
    Accepted(Listener, SocketAddr),
    Dialled(LinkId, io::Result<()>),
    Bytes(SocketId, Vec<u8>),
    Writable(SocketId),
    Closed(SocketId),
    Disk(DiskReport),
    Descriptors(u64, u64),
    Kerberos(LinkId, PeerKerberosAnswer),
    FileUpdated(io::Result<()>),
    Command(Command),
}

#[test]
fn for_the_same_seed_the_loop_of_the_shells_has_the_chain_of_the_simulators_host() {
    let home = tempfile::tempdir().unwrap();
    let mut processes = 0;
    let mut outputs = 0;
    // Skip runs with probe clients, whose certificates and Kerberos tokens have no `Event` here.
    let without_probes = |profile| {
        let options = move |seed| Options {
            seed,
            profile,
            variant: sim::Variant::default(),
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
                let replayed = home.path().join(format!("again-{processes}"));
                let disk_tasks = drive(&run, &replayed);
                let [replayed] = runs(&replayed).unwrap().try_into().unwrap();
                outputs += compare(&run, &replayed, disk_tasks);
                processes += 1;
            }
        }
    }
    assert!(processes > 10 && outputs > 1_000, "{processes} {outputs}");
}

/// A simulated connection that was reset before its server accepted it has no address. A real one
/// always has.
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

/// Drives the loop by the recorded inputs of one process, and records the run in `replayed`.
/// Returns the number of disk tasks.
fn drive(run: &Path, replayed: &Path) -> u64 {
    let to = RecordTo {
        directory: replayed.to_path_buf(),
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
    let fake_io = FakeIo(Rc::clone(&script));
    let home = tempfile::tempdir().unwrap();
    let directories = DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
    let mut settings = ServerSettings::new(config, directories);
    // The simulated faults cause many warnings.
    settings.events = Box::new(|_| {});
    let next_outcome = Arc::new(Mutex::new(None));
    let outcome = Arc::clone(&next_outcome);
    settings.file_writer = Some(Arc::new(move |_| outcome.lock().unwrap().take().unwrap()));
    let mut server = ServerLoop::new(replica, fake_io, settings);
    let (sender, messages) = mpsc::channel();
    let inspector = Inspector::new(Mailbox::new(move |it| sender.send(it).unwrap()));
    for batch in batches(run) {
        {
            let mut script = script.borrow_mut();
            script.now = batch.now;
            script.write_sizes.clear();
            for (id, bytes) in batch.write_sizes {
                script.write_sizes.entry(id).or_default().push_back(bytes);
            }
        }
        server.begin_batch();
        for event in batch.events {
            match event {
                Event::Accepted(which, from) => server.accepted(which, (), from),
                Event::Dialled(link, outcome) => server.dialled(link, outcome),
                Event::Bytes(id, bytes) => server.bytes(id, &bytes),
                Event::Writable(id) => server.writable(id),
                Event::Closed(id) => server.gone(id),
                // The simulator ends such a process too, so the recording ends with this batch.
                Event::Disk(report) => assert!(
                    server
                        .disk(report)
                        .err()
                        .is_none_or(|it| it.asks_for_restart())
                ),
                Event::Descriptors(open, limit) => server.descriptors(open, limit),
                Event::Kerberos(link, answer) => server.peer_kerberos_answered(link, answer),
                Event::Command(command) => {
                    inspector.command(command);
                    server.handle(messages.recv().unwrap()).unwrap();
                }
                Event::FileUpdated(outcome) => {
                    *next_outcome.lock().unwrap() = Some(outcome);
                    let job = script.borrow_mut().file_jobs.pop_front().unwrap();
                    server.file_updated(job.run());
                }
            }
        }
        server.end_batch();
    }
    script.borrow().disk_tasks
}

struct Batch {
    now: (Instant, WallTime),
    events: Vec<Event>,
    write_sizes: Vec<(SocketId, usize)>,
}

/// Groups a recording's inputs into batches of events. The loop reports sent bytes and closed
/// connections after `BatchEnd`, so those inputs belong to the preceding batch.
fn batches(run: &Path) -> Vec<Batch> {
    let mut batches: Vec<Batch> = Vec::new();
    let mut open_links = BTreeSet::new();
    let mut ended = true;
    // The loop ends its first batch by itself.
    let mut first = true;
    for_each_event(run, |recorded| {
        let recording::Event::Input(now, wall, input) = recorded else {
            return;
        };
        if first {
            assert_matches!(input, Input::BatchEnd);
            first = false;
            return;
        }
        let follows_batch_end =
            matches!(input, Input::ClientSent { .. } | Input::ClientClosed { .. })
                || matches!(&input, Input::PeerClosed { link } if open_links.contains(link));
        let starts_batch = ended && !follows_batch_end;
        ended = matches!(input, Input::BatchEnd);
        if starts_batch {
            batches.push(Batch {
                now: (now, wall),
                events: Vec::new(),
                write_sizes: Vec::new(),
            });
        }
        if let Input::PeerAccepted { link, .. } | Input::PeerConnected { link } = input {
            open_links.insert(link);
        }
        let batch = batches.last_mut().expect("the first input starts a batch");
        if let Input::ClientSent { conn, bytes } = input {
            batch.write_sizes.push((SocketId::Client(conn), bytes));
        }
        batch.events.extend(event(&input, &open_links));
    })
    .unwrap();
    batches
}

/// The event from which a shell makes this input.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "an input without an event fails the test"
)]
fn event(input: &Input<'_>, open_links: &BTreeSet<LinkId>) -> Option<Event> {
    Some(match input {
        Input::ClientConnected { ip, port, .. } => {
            Event::Accepted(Listener::Client, SocketAddr::new(*ip, *port))
        }
        Input::ClientBytes { conn, bytes } => Event::Bytes(SocketId::Client(*conn), bytes.to_vec()),
        Input::ClientSent { conn, .. } => Event::Writable(SocketId::Client(*conn)),
        Input::ClientClosed { conn } => Event::Closed(SocketId::Client(*conn)),
        Input::PeerAccepted { port, ip, .. } => {
            let from = SocketAddr::new(ip.unwrap(), 1);
            Event::Accepted(Listener::Peer(*port), from)
        }
        Input::PeerConnected { link } => Event::Dialled(*link, Ok(())),
        Input::PeerBytes { link, bytes } => Event::Bytes(SocketId::Peer(*link), bytes.to_vec()),
        Input::PeerClosed { link } if open_links.contains(link) => {
            Event::Closed(SocketId::Peer(*link))
        }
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
        Input::DiskFull(free) => Event::Disk(DiskReport::FreeSpace(*free)),
        Input::PeerKerberos { link, answer } => Event::Kerberos(*link, answer.clone()),
        Input::FileUpdated { outcome, .. } => Event::FileUpdated(outcome.map_err(io::Error::other)),
        Input::Command(command) => Event::Command(*command),
        Input::BatchEnd | Input::Timeout => return None,
        other => panic!("the script has no event for {other:?}"),
    })
}

/// Asserts that the second recording starts with the first, and that the loop submitted every disk
/// task. Returns the number of outputs compared.
fn compare(run: &Path, replayed: &Path, disk_tasks: u64) -> usize {
    let [one, other] = [run, replayed].map(|run| {
        let mut lines = Vec::new();
        for_each_event(run, |recorded| lines.push(format!("{recorded:?}"))).unwrap();
        lines
    });
    for (number, line) in one.iter().enumerate() {
        let now = other.get(number).map_or("nothing", String::as_str);
        assert_eq!(line, now, "entry {number} of {}", run.display());
    }
    let asked = other.iter().filter(|line| line.contains("kind: Disk"));
    assert_eq!(asked.count() as u64, disk_tasks, "{}", replayed.display());
    one.iter().filter(|line| line.starts_with("Output")).count()
}
