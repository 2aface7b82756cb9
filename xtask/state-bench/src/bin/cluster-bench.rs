//! Measures commands on three processes of `zab-tokio`, with real sockets and files.
//!
//! This process is node 1, and submits all commands. It prints how many it completes in a second,
//! and the microseconds of CPU time that each takes on all three nodes.

use anyhow::{Context, Result, bail};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{self, Child, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs};
use tokio::task::{JoinSet, spawn_blocking};
use zab_tokio::{Builder, Handle, ServerId, StateMachine};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "Usage: cluster-bench leader|follower IN_FLIGHT COMMANDS DIRECTORY";

#[derive(Clone, Serialize, Deserialize)]
struct Put {
    key: String,
    value: String,
}

#[derive(Default, Serialize, Deserialize)]
struct Counter(usize);

impl StateMachine for Counter {
    type Command = Put;
    type Reply = ();

    fn apply(&mut self, put: Put) {
        self.0 += put.key.len() + put.value.len();
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [role @ ("leader" | "follower"), in_flight, commands, parent] => {
            let directory = Path::new(parent).join(format!("cluster-bench-{}", process::id()));
            let result = measure(role, in_flight.parse()?, commands.parse()?, &directory).await;
            result.and(fs::remove_dir_all(directory).map_err(Into::into))
        }
        ["peer", role, id, members, directory] => {
            let node = start(id.parse()?, members, directory.as_ref()).await?;
            node.avoid_leading(role == "leader");
            spawn_blocking(report_cpu_times).await?
        }
        _ => bail!(USAGE),
    }
}

async fn measure(role: &str, in_flight: u32, commands: u32, directory: &Path) -> Result<()> {
    let members = free_members()?;
    let mut peers = Vec::new();
    for id in ["2", "3"] {
        let mut peer = process::Command::new(env::current_exe()?);
        peer.args(["peer", role, id, &members]).arg(directory);
        peers.push(peer.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
    }
    let node = start(1, &members, directory).await?;
    node.avoid_leading(role == "follower");
    let has_role = |leader| (leader == ServerId(1)) == (role == "leader");
    (node.status().wait_for(|it| it.leader.is_some_and(has_role))).await?;
    // The log first has to allocate its files.
    submit(&node, 1_000, 200).await?;

    let (each, cpu_before) = (commands.div_ceil(in_flight), total_cpu_time(&mut peers)?);
    #[expect(
        clippy::disallowed_methods,
        reason = "the benchmark measures real time"
    )]
    let began = Instant::now();
    submit(&node, in_flight, each).await?;
    let (took, cpu) = (began.elapsed(), total_cpu_time(&mut peers)? - cpu_before);
    let count = f64::from(in_flight * each);
    let (rate, micros) = (count / took.as_secs_f64(), cpu.as_secs_f64() * 1e6 / count);
    println!("{rate:.0} {micros:.2}");
    node.shutdown().await?;
    // This closes their input, which ends them.
    peers.iter_mut().try_for_each(|it| Ok(_ = it.wait()?))
}

async fn start(id: u64, members: &str, directory: &Path) -> Result<Handle<Counter>> {
    let directory = directory.join(id.to_string());
    let builder = Builder::new(ServerId(id), directory, &members.parse()?);
    Ok(builder.on_notice(drop).start().await?)
}

fn free_members() -> Result<String> {
    let listeners = [(); 6].map(|()| TcpListener::bind("127.0.0.1:0"));
    let listeners = listeners.into_iter().collect::<io::Result<Vec<_>>>()?;
    let port = |index: usize| listeners[index].local_addr().map(|it| it.port());
    let member = |id: usize| {
        Ok(format!(
            "{id}=127.0.0.1:{}:{}",
            port(id - 1)?,
            port(id + 2)?
        ))
    };
    Ok((1..=3).map(member).collect::<Result<Vec<_>>>()?.join(","))
}

async fn submit(node: &Handle<Counter>, tasks: u32, each: u32) -> Result<()> {
    let calls = |node: Handle<Counter>| async move {
        for _ in 0..each {
            let (key, value) = ("k".repeat(16), "v".repeat(84));
            node.submit(Put { key, value }).await?;
        }
        Ok(())
    };
    let tasks = JoinSet::from_iter((0..tasks).map(|_| calls(node.clone())));
    tasks.join_all().await.into_iter().collect()
}

fn cpu_time() -> Result<Duration> {
    Ok(clock_gettime(ClockId::ProcessCPUTime).try_into()?)
}

/// Answers each line of the input with this process's CPU time, in nanoseconds.
fn report_cpu_times() -> Result<()> {
    for _ in io::stdin().lines() {
        println!("{}", cpu_time()?.as_nanos());
    }
    Ok(())
}

fn total_cpu_time(peers: &mut [Child]) -> Result<Duration> {
    let mut total = cpu_time()?;
    for peer in peers {
        writeln!(peer.stdin.as_mut().context("a peer has no input")?)?;
        let output = peer.stdout.as_mut().context("a peer has no output")?;
        let line = BufReader::new(output).lines().next();
        total += Duration::from_nanos(line.context("a peer has stopped")??.parse()?);
    }
    Ok(total)
}
