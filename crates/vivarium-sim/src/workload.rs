//! Clients that repeat their jobs in bursts, during incidents.

use crate::{Simulation, Step};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};
use vivarium_client::{Acl, Client, ConnectSettings, ConnectionState, Error, runtime};

const SESSION_TIMEOUT: Duration = Duration::from_secs(4);
const BURST_MICROS: u32 = 500_000;
/// How long the jobs may take to succeed again, and how often that is checked.
const RECOVERY_CHECKS: u32 = 400;
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// An ensemble with the znodes `/node` and `/other`, and clients that race on them during
/// [`incidents`](crate::incidents).
///
/// Each client repeats a *job*, which asserts an invariant. Jobs begin together, twice a second,
/// and sessions have a timeout of four seconds. A job may return an error during the faults, but
/// **each must succeed again after them**. So handle the errors that a race may cause, such as
/// `NodeExists`, within the job.
///
/// A multi has an error type of its own, which a job must convert:
///
/// ```
/// use vivarium_client::{MultiError::Whole, MultiOp};
///
/// let mut workload = vivarium_sim::Workload::new(0, ());
/// workload.clients(1, async |client, ()| {
///     let check = |path: &str| vec![MultiOp::Check { path: path.into(), version: None }];
///     // If every operation must succeed:
///     let ops = check("/node");
///     client.multi(ops).await.map_err(|it| match it { Whole(error) => error, part => panic!("{part}") })?;
///     // If one may fail, for example because it loses a race:
///     let ops = check("/absent");
///     if let Err(Whole(error)) = client.multi(ops).await { return Err(error); }
///     Ok(())
/// });
/// workload.run(&[]);
/// ```
#[non_exhaustive]
pub struct Workload<S> {
    /// For faults and waits of your own.
    pub simulation: Simulation,
    /// What the clients have seen. All jobs share it.
    pub seen: Rc<S>,
    /// What the bursts are timed from. The clients' wall clocks differ too much for that.
    start: Instant,
    /// Each client's machine, and the results of its job.
    clients: Vec<(usize, Rc<Progress>)>,
    is_over: Rc<Cell<bool>>,
}

#[derive(Default)]
struct Progress {
    has_succeeded: Cell<bool>,
    last_error: RefCell<Option<Error>>,
}

impl<S: 'static> Workload<S> {
    /// The seed chooses three to five servers.
    pub fn new(seed: u64, seen: S) -> Self {
        let mut simulation = Simulation::for_workload(seed, [3, 3, 4, 5][(seed % 4) as usize]);
        let servers = simulation.connect_string();
        let start = simulation.block_on(async move {
            let (client, start) = (connect(&servers).repeating_reads(), runtime::now());
            for path in ["/node", "/other"] {
                let created = client.ensure_path(path, &Acl::open()).await;
                created.expect("no fault has happened yet");
            }
            start
        });
        Workload {
            simulation,
            seen: Rc::new(seen),
            start,
            clients: Vec::new(),
            is_over: Rc::default(),
        }
    }

    /// Adds clients that repeat a job, at whichever server they find.
    pub fn clients(
        &mut self,
        count: usize,
        job: impl AsyncFn(&Client, &S) -> Result<(), Error> + Clone + 'static,
    ) {
        for _ in 0..count {
            self.spawn(self.simulation.connect_string(), job.clone());
        }
    }

    /// Adds a client for each server, which never leaves it.
    pub fn at_each_server(
        &mut self,
        job: impl AsyncFn(&Client, &S) -> Result<(), Error> + Clone + 'static,
    ) {
        for address in self.simulation.connect_string().split(',') {
            self.spawn(address.to_owned(), job.clone());
        }
    }

    /// Runs the jobs during the incidents, and until each has succeeded again. Call it once: a test
    /// that adds clients and lets no time pass fails.
    ///
    /// No new job begins after this has returned. It does not wait for the jobs that are under way:
    /// they continue when the simulation next runs, as it does in [`Workload::once`]. Then the
    /// clients close their sessions.
    ///
    /// # Panics
    /// If a job does not succeed within 80 simulated seconds after the incidents. The message
    /// shows its last error.
    pub fn run(&mut self, steps: &[Step]) {
        self.simulation
            .run_incidents_as("workload.run".to_owned(), steps);
        for (_, progress) in &self.clients {
            progress.has_succeeded.set(false);
        }
        let failing = || self.clients.iter().find(|(_, it)| !it.has_succeeded.get());
        for _ in (0..RECOVERY_CHECKS).take_while(|_| failing().is_some()) {
            self.simulation.run_for(CHECK_INTERVAL);
        }
        if let Some((machine, progress)) = failing() {
            let why = match progress.last_error.take() {
                Some(error) => format!("its last error: {error}"),
                None => "it has not returned".to_owned(),
            };
            panic!(
                "timed out: the job of client {machine} must succeed again after the faults; {why}"
            );
        }
        self.is_over.set(true);
    }

    /// Runs a job once, in a new session.
    ///
    /// # Panics
    /// If the job returns an error.
    pub fn once(&mut self, job: impl AsyncFn(&Client, &S) -> Result<(), Error> + 'static) {
        let (servers, seen) = (self.simulation.connect_string(), Rc::clone(&self.seen));
        let job = async move { job(&connect(&servers).repeating_reads(), &seen).await };
        if let Err(error) = self.simulation.block_on(job) {
            panic!("the job failed: {error}");
        }
    }

    fn spawn(
        &mut self,
        servers: String,
        job: impl AsyncFn(&Client, &S) -> Result<(), Error> + Clone + 'static,
    ) {
        let (progress, start) = (Rc::<Progress>::default(), self.start);
        let shared = (
            job,
            self.seen.clone(),
            progress.clone(),
            self.is_over.clone(),
            self.simulation.job_flag(),
        );
        let machine = self.simulation.spawn(move || {
            let (mut client, (job, seen, progress, is_over, has_begun)) =
                (connect(&servers), shared.clone());
            async move {
                while !is_over.get() {
                    if let ConnectionState::Over(_) = client.session().state {
                        client = client.new_session();
                    }
                    next_burst(start).await;
                    // A write during the test's final read would look like a lost one.
                    if is_over.get() {
                        break;
                    }
                    has_begun.set(true);
                    let error = job(&client, &seen).await.err();
                    progress.has_succeeded.update(|it| it || error.is_none());
                    progress.last_error.replace(error);
                }
            }
        });
        self.clients.push((machine, progress));
    }
}

fn connect(servers: &str) -> Client {
    let mut settings = ConnectSettings::default();
    settings.session_timeout = SESSION_TIMEOUT;
    Client::start(servers, settings).expect("the simulation's addresses are valid")
}

/// Waits until the next half second, and then for about as long as a request may take. So the
/// clients' requests race each other in many orders.
async fn next_burst(start: Instant) {
    let wait = BURST_MICROS - (runtime::now() - start).subsec_micros() % BURST_MICROS;
    let jitter = 10 << (runtime::random_seed()[0] % 10);
    runtime::sleep(Duration::from_micros(u64::from(wait) + jitter)).await;
}
