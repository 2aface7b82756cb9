//! One node of a replicated job queue. `docs/running-a-node.md` shows how to run three.

mod front_end;
mod queue;

use tokio::signal::unix::{SignalKind, signal};
use zab_tokio::{Builder, Once, ServerId};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, directory, members, port, tls @ ..] = &arguments[..] else {
        anyhow::bail!("usage: jobs ID DIRECTORY MEMBERS CLIENT_PORT [CA CERTIFICATE KEY]");
    };
    let builder = Builder::new(ServerId(id.parse()?), directory, &members.parse()?);
    let builder = match tls {
        [] => builder,
        [ca, certificate, key] => builder.tls(ca, certificate, key),
        _ => anyhow::bail!("TLS needs three PEM files: CA CERTIFICATE KEY"),
    };
    let (port, mut terminate) = (port.parse()?, signal(SignalKind::terminate())?);
    let node = builder.start::<Once<queue::Queue>>().await?;
    tokio::select! {
        result = front_end::serve(port, &node) => result?,
        _ = node.stopped() => {}
        _ = terminate.recv() => {}
    }
    Ok(node.shutdown().await?)
}
