//! A line-based front end, without authentication. Each request gets one line in reply.

use crate::queue::{Command, Queue, Reply};
use std::error::Error;
use std::io::{self, ErrorKind};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use zab_tokio::Handle;

const USAGE: &str = "use add TEXT, claim SECONDS, finish ID TOKEN, list or leader";

/// Serves clients on a loopback port.
pub(crate) async fn serve(port: u16, node: &Handle<Queue>) -> io::Result<()> {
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

async fn serve_client(mut client: TcpStream, node: Handle<Queue>) -> io::Result<()> {
    let (reader, mut writer) = client.split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let reply = answer(&line, &node).await;
        let reply = reply.unwrap_or_else(|error| format!("error: {error}"));
        writer.write_all((reply + "\n").as_bytes()).await?;
    }
    Ok(())
}

async fn answer(line: &str, node: &Handle<Queue>) -> Result<String, Box<dyn Error + Send + Sync>> {
    let command = match line.split_once(' ').unwrap_or((line, "")) {
        ("add", text) => Command::Add { text: text.into() },
        ("claim", seconds) => Command::Claim {
            seconds: seconds.parse()?,
        },
        ("finish", rest) => {
            let (id, token) = rest.split_once(' ').ok_or(USAGE)?;
            let (id, token) = (id.parse()?, token.parse()?);
            Command::Finish { id, token }
        }
        ("list", "") => return Ok(node.read(list).await?),
        ("leader", "") => {
            let leader = node.status().borrow().leader;
            return Ok(leader.map_or("none".into(), |id| id.to_string()));
        }
        _ => return Err(USAGE.into()),
    };
    Ok(match node.submit(command).await? {
        Reply::Queued { id } => format!("queued {id}"),
        Reply::Claimed { id, token, text } => format!("job {id} {token} {text}"),
        Reply::Empty => "empty".into(),
        Reply::Finished => "finished".into(),
        Reply::StaleToken => "stale token".into(),
    })
}

fn list(queue: &Queue) -> String {
    let jobs = queue.jobs.iter();
    let jobs: Vec<_> = jobs.map(|(id, job)| format!("{id}={}", job.text)).collect();
    jobs.join("\t")
}
