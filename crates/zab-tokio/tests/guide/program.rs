use map::{Command, Map};
use std::{io::Write, path::Path};
use zab_tokio::{Builder, ServerId};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    // Each node has an id, a port for replication, and a port for elections.
    let members = "1=127.0.0.1:7201:7301,2=127.0.0.1:7202:7302,3=127.0.0.1:7203:7303";
    run(Path::new("data"), members, &mut std::io::stdout()).await
}

async fn run(data: &Path, members: &str, out: &mut impl Write) -> anyhow::Result<()> {
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let builder = Builder::new(ServerId(id), data.join(id.to_string()), &members.parse()?);
        nodes.push(builder.start::<Map>().await?);
    }
    for (node, name) in nodes.iter().zip(["alice", "bob"]) {
        let (key, value) = ("lock".into(), name.into());
        match node.submit(Command::Create { key, value }).await? {
            None => writeln!(out, "{name} takes the lock")?,
            Some(owner) => writeln!(out, "{name} finds the lock taken by {owner}")?,
        }
    }
    let copy = nodes[2].read(|map| map.0.clone()).await?;
    writeln!(out, "the third node has {copy:?}")?;
    for node in nodes {
        node.shutdown().await?;
    }
    Ok(())
}
