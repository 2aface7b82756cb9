//! Three programs share a lock, an election, a queue and a group while servers die: this program, a
//! program with kazoo, and a program with Curator. `cargo xtask interop --only shared` runs it.
//!
//! usage: `shared_recipes HOST:PORT,... SECONDS [COMMAND ARGUMENT... --]...`
//!
//! Prints `ok` or `FAILED` for each check. A line that starts with `ask` requests that the harness
//! name the leader, or kill or start a server. The reply arrives on standard input.
#![expect(clippy::print_stdout, reason = "its output is the result")]

use std::collections::BTreeSet;
use std::env;
use std::io;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{self, Instant};
use vivarium_client::recipes::{Counter, Delivery, Election, Group, Lock, Queue, Semaphore};
use vivarium_client::{Acl, Client, ClientError, ConnectSettings, CreateMode, Error, ErrorCode};

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

const NAME: &str = "vivarium";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [hosts, seconds, partners @ ..] = &arguments[..] else {
        return Err(
            "usage: shared_recipes HOST:PORT,... SECONDS [COMMAND ARGUMENT... --]...".into(),
        );
    };
    let client = Client::open(hosts, ConnectSettings::default()).await?;
    let client = client.repeating_reads();
    for path in [
        // Curator would create these two as containers, and kazoo fails once one is deleted.
        "lock",
        "election",
        "locked",
        "kazoo-locked",
        "led",
        "told",
        "done",
        "broken",
        "queue/entries",
        "queue/taken",
    ] {
        let path = format!("/shared/{path}");
        client.ensure_path(&path, &Acl::open()).await?;
    }
    let pool = Semaphore::new(&client, "/shared/pool", 2);
    pool.acquire().await?.release().await;
    let mut running = Vec::new();
    for partner in partners
        .split(|value| value == "--")
        .filter(|words| !words.is_empty())
    {
        let mut command = Command::new(&partner[0]);
        command.args(&partner[1..]).args([hosts, seconds]);
        running.push(command.stdin(Stdio::null()).spawn()?);
    }
    let outcome = run_workload(&client, Duration::from_secs(seconds.parse()?), &mut running).await;
    for mut partner in running {
        if outcome.is_err() {
            partner.kill()?;
        }
        partner.wait()?;
    }
    outcome
}

async fn run_workload(client: &Client, duration: Duration, partners: &mut [Child]) -> Outcome<()> {
    let group = Group::new(client, "/shared/group");
    let _membership = group.join(NAME, NAME.as_bytes()).await?;
    count_until_all_join(client, &group, partners).await?;
    if !partners.is_empty() {
        let other = Semaphore::new(client, "/shared/kazoo-pool", 3)
            .acquire()
            .await;
        let is_refused = matches!(&other, Err(it) if matches!(it.cause, ClientError::Recipe(_)));
        let what = "a semaphore with another size than kazoo's is refused";
        check(is_refused, what, &format!("{other:?}"));
    }
    let lock = Lock::new(client, "/shared/lock").named(NAME);
    let kazoo_lock = Lock::new(client, "/shared/kazoo-lock").named(NAME);
    let election = Election::new(client, "/shared/election").named(NAME);
    let queue = Queue::new(client, "/shared/queue");
    let (end, mut killer) = (Instant::now() + duration, LeaderKiller::default());
    let (mut turns, mut absences) = (0, 0);
    while Instant::now() < end {
        killer.tick().await?;
        let value = format!("{NAME}-{turns}");
        let guard = lock.acquire().await?;
        write_exclusively(client, "/shared/locked", &value).await?;
        guard.release().await;
        let guard = kazoo_lock.acquire().await?;
        write_exclusively(client, "/shared/kazoo-locked", &value).await?;
        guard.release().await;
        let leadership = election.campaign().await?;
        write_exclusively(client, "/shared/led", &value).await?;
        leadership.release().await;
        queue.put(value.as_bytes()).await?;
        // Take twice, because Curator has no recipe that consumes kazoo's queue.
        take(client, &queue).await?;
        take(client, &queue).await?;
        if group.members().await?.len() <= partners.len() {
            absences += 1;
        }
        turns += 1;
        check_alive(partners)?;
    }
    killer.restart().await?;

    let mut put: BTreeSet<String> = (0..turns).map(|turn| format!("{NAME}-{turn}")).collect();
    for name in wait_for_reports(client, partners).await? {
        let report = client.get_data(&format!("/shared/told/{name}")).await?;
        let report = String::from_utf8(report.data)?;
        let (shared, items) = report.split_once(' ').ok_or("two numbers were expected")?;
        println!("{name} had the lock and the leadership {shared} times, and put {items} items");
        let items = 0..items.parse::<u32>()?;
        put.extend(items.map(|item| format!("{name}-{item}")));
    }
    println!(
        "{NAME} had both {turns} times, and servers died {} times",
        killer.kills
    );
    let what = "all programs stay in the group while servers die";
    check(
        absences == 0,
        what,
        &format!("{absences} times somebody was missing"),
    );
    client.ensure_path("/shared/over", &Acl::open()).await?;
    for partner in partners {
        let status = partner.wait()?;
        check(status.success(), "a partner ends well", &status.to_string());
    }
    check_results(client, &queue, &put).await
}

/// Each partner adds 20 before it joins. No server dies yet, because their additions may count twice
/// after a lost reply.
async fn count_until_all_join(
    client: &Client,
    group: &Group,
    partners: &mut [Child],
) -> Outcome<()> {
    let text = Counter::new(client, "/shared/text");
    let long = Counter::atomic_long(client, "/shared/long");
    let mut expected = 20 * i64::try_from(partners.len())?;
    while group.members().await?.len() <= partners.len() {
        check_alive(partners)?;
        text.add(1).await?;
        long.add(1).await?;
        expected += 2;
    }
    let sum = text.get().await? + long.get().await?;
    let seen = format!("{sum} of {expected}");
    check(sum == expected, "counters count every addition", &seen);
    Ok(())
}

/// Checks that no program recorded a violation, and that no item was lost.
async fn check_results(client: &Client, queue: &Queue, put: &BTreeSet<String>) -> Outcome<()> {
    for (path, what) in [
        ("/shared/locked", "a lock has one holder at a time"),
        (
            "/shared/kazoo-locked",
            "a lock with kazoo's own names has one holder at a time",
        ),
        ("/shared/led", "an election has one leader at a time"),
    ] {
        let mut seen = Vec::new();
        for name in client.get_children("/shared/broken").await?.names {
            let note = client.get_data(&format!("/shared/broken/{name}")).await?;
            seen.push(String::from_utf8(note.data)?);
        }
        seen.retain(|note| note.starts_with(path));
        check(seen.is_empty(), what, &seen.join("; "));
    }
    // The partners have ended, so their items and locks are free now.
    let entries = "/shared/queue/entries";
    while let Some(stat) = client.exists(entries).await?
        && stat.num_children > 0
    {
        acknowledge(client, queue.take().await?).await?;
    }
    let done = client.get_many_children("/shared/done").await?.names;
    let done: BTreeSet<String> = done.into_iter().collect();
    let lost: Vec<&str> = put.difference(&done).map(|item| &**item).collect();
    let what = format!("none of {} items is lost", put.len());
    check(lost.is_empty(), &what, &lost.join(", "));
    Ok(())
}

fn check(passed: bool, what: &str, seen: &str) {
    if passed {
        println!("ok {what}");
    } else {
        println!("FAILED {what}: {seen}");
    }
}

fn check_alive(partners: &mut [Child]) -> Outcome<()> {
    for partner in partners {
        if let Some(status) = partner.try_wait()? {
            return Err(format!("a partner ended too early: {status}").into());
        }
    }
    Ok(())
}

/// Does a read and a conditional write, and records a violation if another client wrote in between.
async fn write_exclusively(client: &Client, path: &str, value: &str) -> Outcome<()> {
    let version = client.get_data(path).await?.stat.version;
    loop {
        match client.set_data(path, value.as_bytes(), Some(version)).await {
            Ok(_) => return Ok(()),
            Err(error) if error.is_outcome_unknown() => {}
            Err(error) if error.code() == Some(ErrorCode::BadVersion) => break,
            Err(error) => return Err(error.into()),
        }
    }
    // A retry also gets `BadVersion` if our own first attempt was applied.
    let other = String::from_utf8(client.get_data(path).await?.data)?;
    if other != value {
        let (note, open) = (format!("{path}: {value}, {other}"), Acl::open());
        let mode = CreateMode::PersistentSequential;
        client
            .create("/shared/broken/", note.as_bytes(), mode, &open)
            .await?;
    }
    Ok(())
}

/// Takes an item from the queue, unless the queue stays empty.
async fn take(client: &Client, queue: &Queue) -> Outcome<()> {
    match time::timeout(TAKE_TIMEOUT, queue.take()).await {
        Ok(item) => acknowledge(client, item?).await,
        Err(_) => Ok(()),
    }
}

/// Notes that an item was taken, and removes the item from the queue.
async fn acknowledge(client: &Client, item: Delivery) -> Outcome<()> {
    let path = format!("/shared/done/{}", String::from_utf8_lossy(item.data()));
    let created = client.ensure_path(&path, &Acl::open()).await;
    created.or_else(ignore_unknown_outcome)?;
    if client.exists(&path).await?.is_some() {
        item.acknowledge().await?;
    }
    Ok(())
}

/// Ignores an unknown outcome. The caller then checks whether the node exists.
fn ignore_unknown_outcome(error: Error) -> Result<(), Error> {
    error.is_outcome_unknown().ok_or(error)
}

/// The names of the partners, once the last partner has reported its results.
async fn wait_for_reports(client: &Client, partners: &mut [Child]) -> Outcome<Vec<String>> {
    loop {
        let names = client.get_children("/shared/told").await?.names;
        if names.len() == partners.len() {
            return Ok(names);
        }
        check_alive(partners)?;
        time::sleep(POLL_INTERVAL).await;
    }
}

/// Periodically kills and restarts the leader.
#[derive(Default)]
struct LeaderKiller {
    server: Option<String>,
    kills: u32,
    turns: u32,
}

impl LeaderKiller {
    /// Counts a turn. When a fault is due, restarts the killed server, or else kills the leader.
    async fn tick(&mut self) -> Outcome<()> {
        self.turns += 1;
        if !self.turns.is_multiple_of(TURNS_BETWEEN_FAULTS) {
            return Ok(());
        }
        if self.server.is_some() {
            return self.restart().await;
        }
        let leader = ask_harness("leader".to_owned()).await?;
        ask_harness(format!("kill {leader}")).await?;
        self.server = Some(leader);
        self.kills += 1;
        Ok(())
    }

    async fn restart(&mut self) -> Outcome<()> {
        if let Some(server) = self.server.take() {
            ask_harness(format!("start {server}")).await?;
        }
        Ok(())
    }
}

/// Sends a request to the harness. Reads the reply on another thread, to keep the session alive.
async fn ask_harness(request: String) -> Outcome<String> {
    println!("ask {request}");
    let answer = spawn_blocking(|| {
        let mut answer = String::new();
        io::stdin().read_line(&mut answer).map(|_| answer)
    });
    let answer = answer.await??;
    if answer.is_empty() || answer.starts_with("cannot") {
        return Err(format!("{request}: {answer}").into());
    }
    Ok(answer.trim().to_owned())
}

/// A queue of thousands takes a while to list.
const TAKE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const TURNS_BETWEEN_FAULTS: u32 = 20;
