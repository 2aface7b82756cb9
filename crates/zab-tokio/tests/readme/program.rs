use std::error::Error;
use zab_tokio::serde::{Deserialize, Serialize};
use zab_tokio::{Builder, ServerId, StateMachine};

#[derive(Default, Serialize, Deserialize)]
#[serde(crate = "zab_tokio::serde")] // Not needed if you depend on serde.
struct Counter(u64);

impl StateMachine for Counter {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, amount: u64) -> u64 {
        self.0 = self.0.saturating_add(amount);
        self.0
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let builder = Builder::new(ServerId(1), "data", &"1=127.0.0.1:2888:3888".parse()?);
    match std::env::args().nth(1).as_deref() {
        Some("found") => builder.found()?,
        _ => println!("the total is {}", add_five(builder).await?),
    }
    Ok(())
}

async fn add_five(builder: Builder) -> Result<u64, Box<dyn Error>> {
    let node = builder.start::<Counter>().await?;
    node.submit(5).await?;
    let total = node.read(|counter| counter.0).await?;
    node.shutdown().await?;
    Ok(total)
}
