use shell_smol::{Config, DataDirectories, Server, ServerId, ServerSettings, WhenMissing};
use std::{error::Error, path::Path};

fn main() -> Result<(), Box<dyn Error>> {
    serve(Path::new("data"), "127.0.0.1:2181")
}

fn serve(data: &Path, address: &str) -> Result<(), Box<dyn Error>> {
    loop {
        let directories = DataDirectories::open(data, data, WhenMissing::Create)?;
        let mut settings = ServerSettings::new(Config::new(ServerId(1)), directories);
        settings.client_address = address.parse()?;
        settings.events = Box::new(|event| eprintln!("{event}"));
        let (server, _address, _inspector) = Server::new(settings)?;
        match async_io::block_on(server.serve(std::future::pending())) {
            Err(failure) if failure.asks_for_restart() => eprintln!("{failure}"),
            outcome => return Ok(outcome?),
        }
    }
}
