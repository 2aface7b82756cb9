//! Clients that repeat their jobs in bursts, during incidents.

use futures::future::join;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, Instant};
use vivarium_client::{Acl, Client, ConnectSettings, ConnectionState, Error, runtime};
use vivarium_sim::{Simulation, Step};

pub(crate) const TICK: Duration = Duration::from_secs(2);
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(4);

thread_local! {
    /// What the bursts are timed from. The clients' wall clocks differ too much for that.
    static START: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// An ensemble with the znodes `/node` and `/other`, and its clients. All jobs share one `S`, for
/// what the clients have seen.
pub(crate) struct Workload<S> {
    pub(crate) simulation: Simulation,
    pub(crate) seen: Rc<S>,
    clients: usize,
    /// The clients whose job has succeeded.
    served: Rc<RefCell<BTreeSet<usize>>>,
    is_over: Rc<Cell<bool>>,
}

impl<S: 'static> Workload<S> {
    /// The seed chooses three to five servers.
    pub(crate) fn new(seed: u64, seen: S) -> Self {
        let mut workload = Workload {
            simulation: Simulation::new(seed, [3, 3, 4, 5][(seed % 4) as usize]),
            seen: Rc::new(seen),
            clients: 0,
            served: Rc::default(),
            is_over: Rc::default(),
        };
        workload.once(async |client, _| {
            START.set(Some(runtime::now()));
            client.ensure_path("/node", &Acl::open()).await?;
            client.ensure_path("/other", &Acl::open()).await
        });
        workload
    }

    /// Adds clients that repeat a job, at whichever server they find.
    pub(crate) fn clients(
        &mut self,
        count: usize,
        job: impl AsyncFn(&Client, &S) -> Result<(), Error> + Copy + 'static,
    ) {
        for _ in 0..count {
            self.spawn(self.simulation.connect_string(), job);
        }
    }

    /// Adds a client for each server, which never leaves it.
    pub(crate) fn at_each_server(
        &mut self,
        job: impl AsyncFn(&Client, &S) -> Result<(), Error> + Copy + 'static,
    ) {
        for address in self.simulation.connect_string().split(',') {
            self.spawn(address.to_owned(), job);
        }
    }

    /// Runs the jobs during the incidents, and until each has succeeded again. The clients then
    /// finish their jobs, and close their sessions.
    pub(crate) fn run(&mut self, steps: &[Step]) {
        self.simulation.run_incidents(steps);
        self.served.borrow_mut().clear();
        let all_are_served = (0..400).any(|_| {
            self.simulation.run_for(SESSION_TIMEOUT / 20);
            self.served.borrow().len() == self.clients
        });
        assert!(all_are_served, "timed out: a client fails after the faults");
        self.is_over.set(true);
    }

    /// Runs a job once, in a new session.
    pub(crate) fn once(&mut self, job: impl AsyncFn(&Client, &S) -> Result<(), Error> + 'static) {
        let (servers, seen) = (self.simulation.connect_string(), Rc::clone(&self.seen));
        let job = async move { job(&start(&servers).repeating_reads(), &seen).await };
        self.simulation.block_on(job).unwrap();
    }

    fn spawn(
        &mut self,
        servers: String,
        job: impl AsyncFn(&Client, &S) -> Result<(), Error> + Copy + 'static,
    ) {
        self.clients += 1;
        let number = self.clients;
        let shared = (self.seen.clone(), self.served.clone(), self.is_over.clone());
        self.simulation.spawn(move || {
            let (mut client, (seen, served, is_over)) = (start(&servers), shared.clone());
            async move {
                while !is_over.get() {
                    if let ConnectionState::Over(_) = client.session().state {
                        client = client.new_session();
                    }
                    pause().await;
                    if job(&client, &seen).await.is_ok() {
                        served.borrow_mut().insert(number);
                    }
                }
            }
        });
    }
}

pub(crate) fn start(servers: &str) -> Client {
    let mut settings = ConnectSettings::default();
    settings.session_timeout = SESSION_TIMEOUT;
    Client::start(servers, settings).unwrap()
}

/// Waits until just after the next half second. So all clients' requests come in bursts, in which
/// they race each other.
pub(crate) async fn pause() {
    let now = runtime::now();
    let elapsed = now - START.get().expect("there is a workload");
    let micros = 500_000 - elapsed.subsec_micros() % 500_000;
    runtime::sleep(Duration::from_micros(micros.into())).await;
    jitter().await;
}

/// Waits for about as long as a request may take.
pub(crate) async fn jitter() {
    runtime::sleep(Duration::from_micros(10 << random(10))).await;
}

/// Awaits requests. One time in three, the session turns to a random server while they are in flight.
pub(crate) async fn moving<T>(client: &Client, requests: impl Future<Output = T>) -> T {
    let leave = async {
        if random(3) == 0 {
            jitter().await;
            let servers = client.servers();
            for list in [&servers[random(servers.len())], &servers.join(",")] {
                client.set_servers(list).await.unwrap();
            }
        }
    };
    join(requests, leave).await.0
}

/// A number below `end`, which the seed decides.
pub(crate) fn random(end: usize) -> usize {
    usize::from(runtime::random_seed()[0]) % end
}

/// A value that no other write has.
pub(crate) fn unique() -> String {
    let bytes = runtime::random_seed();
    let letters = bytes[..12].iter().map(|it| char::from(b'a' + it % 26));
    letters.collect()
}
