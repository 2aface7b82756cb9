use shell_tokio::{Config, DataDirectories, Server, ServerId, ServerSettings, WhenMissing};
use std::{error::Error, path::Path};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    serve(Path::new("data"), "127.0.0.1:2181").await
}

async fn serve(data: &Path, address: &str) -> Result<(), Box<dyn Error>> {
    loop {
        let directories = DataDirectories::open(data, data, WhenMissing::Create)?;
        let mut settings = ServerSettings::new(Config::new(ServerId(1)), directories);
        settings.client_address = address.parse()?;
        settings.events = Box::new(|event| eprintln!("{event}"));
        let failure = Server::start(settings).await?.failure().await;
        if !failure.asks_for_restart() {
            return Err(failure.into());
        }
    }
}
