//! Three workers elect a leader, which issues consecutive invoice numbers in a database. Under
//! simulation, no number may be issued twice.
//!
//! ```sh
//! cargo run -p vivarium-sim --example worker -- fenced 1000    # passes 1,000 seeds
//! cargo run -p vivarium-sim --example worker -- unfenced 100   # fails, and prints the few faults that it takes
//! ```
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use proptest::test_runner::Config;
use std::cell::{Cell, RefCell};
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::recipes::Election;
use vivarium_client::{Client, ConnectSettings, Zxid, runtime};
use vivarium_sim::{Simulation, proptest};

/// Stands in for a database outside ZooKeeper.
#[derive(Default)]
struct Database {
    invoices: Vec<u64>,
    highest_token: Option<Zxid>,
}

impl Database {
    /// Rejects a fencing token that is lower than one it has seen.
    fn check(&mut self, token: Option<Zxid>) -> Result<(), &'static str> {
        if token < self.highest_token {
            return Err("stale fencing token");
        }
        self.highest_token = token;
        Ok(())
    }

    fn last_invoice(&mut self, token: Option<Zxid>) -> Result<u64, &'static str> {
        self.check(token)?;
        Ok(self.invoices.last().copied().unwrap_or(0))
    }

    fn insert(&mut self, number: u64, token: Option<Zxid>) -> Result<(), &'static str> {
        self.check(token)?;
        assert!(
            !self.invoices.contains(&number),
            "invoice {number} was issued twice"
        );
        self.invoices.push(number);
        Ok(())
    }
}

/// Nothing in the worker knows of the simulation: it runs on tokio as it is.
async fn worker(servers: String, database: Rc<RefCell<Database>>, is_fenced: bool) {
    loop {
        // Whatever ended the leadership, campaign again with a new session.
        let _ = lead(&servers, &database, is_fenced).await;
        runtime::sleep(Duration::from_secs(1)).await;
    }
}

async fn lead(
    servers: &str,
    database: &RefCell<Database>,
    is_fenced: bool,
) -> Result<(), Box<dyn Error>> {
    let client = Client::open(servers, ConnectSettings::default()).await?;
    let leadership = Election::new(&client, "/leader").campaign().await?;
    let token = is_fenced.then(|| leadership.fence());
    while leadership.is_held() {
        let number = database.borrow_mut().last_invoice(token)? + 1;
        // Preparing the invoice takes time. If the process is paused here, another worker may
        // become the leader.
        runtime::sleep(Duration::from_millis(500)).await;
        database.borrow_mut().insert(number, token)?;
    }
    Ok(())
}

/// Runs one seed, and returns the number of invoices.
pub(crate) fn simulate(seed: u64, is_fenced: bool) -> usize {
    let mut simulation = Simulation::new(seed, 3);
    let database = Rc::new(RefCell::new(Database::default()));
    for _ in 0..3 {
        let (servers, database) = (simulation.connect_string(), Rc::clone(&database));
        simulation.spawn(move || worker(servers.clone(), Rc::clone(&database), is_fenced));
    }
    simulation.run_with_faults(Duration::from_secs(100));
    simulation.settle();
    let invoices = || database.borrow().invoices.len();
    let before = invoices();
    simulation.run_for(Duration::from_secs(30));
    assert!(invoices() > before, "no worker leads after the faults");
    invoices()
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let is_fenced = match arguments.next().as_deref() {
        None | Some("fenced") => true,
        Some("unfenced") => false,
        Some(_) => return Err("usage: worker [fenced|unfenced] [SEEDS]".into()),
    };
    let seeds = arguments.next().map_or(Ok(100), |seeds| seeds.parse())?;
    let mut config = Config::with_cases(seeds);
    // A test would keep the default, which saves a failure in the source tree.
    config.failure_persistence = None;
    let invoices = Cell::new(0);
    proptest!(config, |(seed: u64)| invoices.set(invoices.get() + simulate(seed, is_fenced)));
    println!("{seeds} seeds passed, with {} invoices", invoices.get());
    Ok(())
}
