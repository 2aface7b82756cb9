//! A line-based front end, without authentication. Each request gets one line in reply.
//!
//! A client that retries first sends `register`, and gets its id. It then counts its commands from
//! 1, as in `call CLIENT 1 add TEXT`, and may repeat that line at any node until it has a reply.

use crate::queue::{Command, Queue, Reply};
use std::error::Error;
use std::io::{self, ErrorKind};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use zab_tokio::{Handle, Once, once};

const USAGE: &str = "use register, list, claimed, leader or [call CLIENT NUMBER] COMMAND, \
                     where COMMAND is add TEXT, claim SECONDS or finish ID TOKEN";

type Node = Handle<Once<Queue>>;
type Failure = Box<dyn Error + Send + Sync>;

/// Serves clients on a loopback port.
pub(crate) async fn serve(port: u16, node: &Node) -> io::Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    loop {
        match listener.accept().await {
            Ok((client, _)) => drop(tokio::spawn(serve_client(client, node.clone()))),
            // The client has left before it was accepted. macOS then returns no address.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::ConnectionAborted | ErrorKind::InvalidInput
                ) => {}
            Err(error) => return Err(error),
        }
    }
}

async fn serve_client(mut client: TcpStream, node: Node) -> io::Result<()> {
    let (reader, mut writer) = client.split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let reply = answer(&line, &node).await;
        let reply = reply.unwrap_or_else(|error| format!("error: {error}"));
        writer.write_all((reply + "\n").as_bytes()).await?;
    }
    Ok(())
}

async fn answer(line: &str, node: &Node) -> Result<String, Failure> {
    let command = match line.split_once(' ').unwrap_or((line, "")) {
        ("register", "") => once::Command::Register,
        ("call", rest) => {
            let (id, rest) = rest.split_once(' ').ok_or(USAGE)?;
            let (number, rest) = rest.split_once(' ').ok_or(USAGE)?;
            let (id, number) = (id.parse()?, number.parse()?);
            once::Command::Call(once::Client { id, number }, parse(rest)?)
        }
        ("list", "") => return Ok(node.read(|queue| list(queue)).await?),
        ("claimed", "") => return Ok(node.read(|queue| claimed(queue)).await?),
        ("leader", "") => {
            let leader = node.status().borrow().leader;
            return Ok(leader.map_or("none".into(), |id| id.to_string()));
        }
        _ => once::Command::Direct(parse(line)?),
    };
    Ok(match node.submit(command).await? {
        once::Reply::Registered(client) => format!("client {}", client.id),
        once::Reply::Forgotten => "outcome unknown; register again".into(),
        once::Reply::Applied(reply) => match reply {
            Reply::Queued { id } => format!("queued {id}"),
            Reply::Claimed { id, token, text } => format!("job {id} {token} {text}"),
            Reply::Empty => "empty".into(),
            Reply::Finished => "finished".into(),
            Reply::StaleToken => "stale token".into(),
            Reply::Expired => "expired".into(),
        },
    })
}

fn parse(command: &str) -> Result<Command, Failure> {
    Ok(match command.split_once(' ').unwrap_or((command, "")) {
        ("add", text) => Command::Add { text: text.into() },
        ("claim", seconds) => Command::Claim {
            seconds: seconds.parse()?,
        },
        ("finish", rest) => {
            let (id, token) = rest.split_once(' ').ok_or(USAGE)?;
            let (id, token) = (id.parse()?, token.parse()?);
            Command::Finish { id, token }
        }
        _ => return Err(USAGE.into()),
    })
}

fn list(queue: &Queue) -> String {
    let jobs = queue.jobs.iter();
    let jobs: Vec<_> = jobs.map(|(id, text)| format!("{id}={text}")).collect();
    jobs.join("\t")
}

fn claimed(queue: &Queue) -> String {
    let ids: Vec<_> = queue.leases.keys().map(u64::to_string).collect();
    ids.join(" ")
}
