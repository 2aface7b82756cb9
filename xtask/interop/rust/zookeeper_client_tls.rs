//! Creates a znode over TLS with the `zookeeper-client` crate, and prints its ACL.
//!
//! usage: zookeeper-client-tls HOST:PORT AUTHORITY.pem [CERTIFICATE.pem]

use std::env::args;
use std::fs::read_to_string;
use zookeeper_client::{Acls, Client, CreateMode, TlsOptions};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = args().skip(1).collect();
    let mut options = TlsOptions::new().with_pem_ca(&read_to_string(&arguments[1])?)?;
    let mut acls = Acls::anyone_all();
    if let Some(certificate) = arguments.get(2) {
        let pem = read_to_string(certificate)?;
        options = options.with_pem_identity(&pem, &pem)?;
        acls = Acls::creator_all();
    }
    let connector = Client::connector().with_tls(options);
    let client = connector.secure_connect(&arguments[0]).await?;
    let mode = CreateMode::PersistentSequential.with_acls(acls);
    let (_, number) = client.create("/rust-", b"", &mode).await?;
    let (entries, _) = client.get_acl(&format!("/rust-{number}")).await?;
    for entry in entries {
        println!("{}:{}", entry.scheme(), entry.id());
    }
    Ok(())
}
