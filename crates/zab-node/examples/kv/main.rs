//! One node of a replicated key-value store: `kv ID DIRECTORY`, with the ids 1, 2 and 3.
//!
//! Node N accepts the lines `get KEY`, `put KEY VALUE`, `create KEY VALUE` and `delete KEY` on
//! 127.0.0.1:710N.
//!
//! ```sh
//! cargo build -p zab-node --example kv
//! for id in 1 2 3; do target/debug/examples/kv $id /tmp/kv$id & done
//! echo 'put colour blue' | nc -N 127.0.0.1 7101    # prints the previous value: none
//! echo 'get colour' | nc -N 127.0.0.1 7103         # blue
//! ```

mod map;

use map::{Command, Map};
use std::{env, error::Error, io};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use zab_tokio::{Builder, Handle, ServerId};

const MEMBERS: &str = "1=127.0.0.1:7201:7301,2=127.0.0.1:7202:7302,3=127.0.0.1:7203:7303";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), String> {
    let mut arguments = env::args().skip(1);
    match (arguments.next().map(|id| id.parse()), arguments.next()) {
        (Some(Ok(me @ 1..=3)), Some(home)) => run(me, &home).await.map_err(|it| it.to_string()),
        _ => Err("usage: kv 1|2|3 DIRECTORY".into()),
    }
}

async fn run(me: u16, home: &str) -> Result<(), Box<dyn Error>> {
    let builder = Builder::new(ServerId(me.into()), home, &MEMBERS.parse()?);
    let node = builder.start::<Map>().await?;
    let listener = TcpListener::bind(("127.0.0.1", 7100 + me)).await?;
    loop {
        tokio::select! {
            accepted = listener.accept() => drop(tokio::spawn(serve(accepted?.0, node.clone()))),
            reason = node.stopped() => return Err(reason.into()),
        }
    }
}

async fn serve(mut client: TcpStream, node: Handle<Map>) -> io::Result<()> {
    let (reader, mut writer) = client.split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let words: Vec<_> = line.splitn(3, ' ').map(String::from).collect();
        let [key, value] = [1, 2].map(|n| words.get(n).cloned().unwrap_or_default());
        let result = match (&*words[0], words.len()) {
            ("get", 2) => node.read(move |map| map.0.get(&key).cloned()).await,
            ("put", 3) => node.submit(Command::Put { key, value }).await,
            ("create", 3) => node.submit(Command::Create { key, value }).await,
            ("delete", 2) => node.submit(Command::Delete { key }).await,
            _ => return writer.write_all(b"unknown request\n").await,
        };
        let answer = result.unwrap_or_else(|error| Some(error.to_string()));
        let answer = answer.unwrap_or("none".into()) + "\n";
        writer.write_all(answer.as_bytes()).await?;
    }
    Ok(())
}
