//! Three servers in one process, without any async: one is stopped, and nothing is lost.
//!
//! `cargo run -p shell-std --example three_servers`
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

mod client;

use client::BlockingClient;
use client_core::{ClientRequest, Create, CreateMode, CreateReply, Response};
use replica::{Config, PeerPort};
use shell_std::{
    BoundPort, DataDirectories, Listener, PeerListen, Server, ServerSettings, WhenMissing,
};
use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use zab_core::Role;
use zk_types::{Acl, Perms, ServerId};

fn main() -> Result<(), Box<dyn Error>> {
    let home = tempfile::tempdir()?;
    let ports = free_ports(3)?;
    let mut servers = Vec::new();
    for id in 1..=3 {
        servers.push(Server::spawn(options(home.path(), &ports, id)?)?);
    }
    for server in &servers {
        if !server.wait_until_serving(Duration::from_secs(30)) {
            return Err("no leader was elected in time".into());
        }
        println!(
            "the server on {} is {:?}",
            server.client_address(),
            server.role()
        );
    }
    let addresses: Vec<SocketAddr> = servers.iter().map(Server::client_address).collect();

    let mut writer = BlockingClient::connect(addresses[..1].to_vec(), 1);
    let created = writer.request(ClientRequest::Create(Create {
        path: "/greeting".to_owned(),
        data: Some(b"hello".to_vec()),
        acl: vec![Acl::world(Perms::ALL)],
        mode: CreateMode::Persistent,
        reply: CreateReply::Path,
    }))?;
    println!("written through {}: {created:?}", addresses[0]);
    writer.close();

    let mut reader = BlockingClient::connect(addresses, 2);
    println!(
        "read through {}: {:?}",
        server_of(&reader),
        read(&mut reader)?
    );

    let leads = |server: &Server| matches!(server.role(), Role::Leading { .. });
    let leader = servers.iter().position(leads).ok_or("there is no leader")?;
    println!("stopping the leader, {}", servers[leader].client_address());
    servers.remove(leader).stop()?;
    for server in &servers {
        if !server.wait_until_serving(Duration::from_secs(30)) {
            return Err("no new leader was elected in time".into());
        }
    }
    println!(
        "read through {}: {:?}",
        server_of(&reader),
        read(&mut reader)?
    );
    reader.close();
    for server in servers {
        server.stop()?;
    }
    println!("done");
    Ok(())
}

/// Reads `/greeting`, and retries after a connection loss.
fn read(client: &mut BlockingClient) -> Result<String, Box<dyn Error>> {
    let path = "/greeting".to_owned();
    let caught_up = client.request(ClientRequest::Sync { path: path.clone() });
    let answer = match caught_up {
        Ok(_) => client.request(ClientRequest::GetData { path, watch: None })?,
        Err(client_core::ClientError::ConnectionLoss) => return read(client),
        Err(error) => return Err(error.into()),
    };
    let Response::Data { data, .. } = answer else {
        return Err(format!("unexpected response: {answer:?}").into());
    };
    Ok(String::from_utf8(data.unwrap_or_default())?)
}

fn server_of(client: &BlockingClient) -> String {
    client.server().map_or_else(
        || "another server".to_owned(),
        |address| address.to_string(),
    )
}

fn options(home: &Path, ports: &[(u16, u16)], id: u64) -> Result<ServerSettings, Box<dyn Error>> {
    let local = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let members = (1..).zip(ports).map(|(id, (quorum, election))| {
        (
            ServerId(id),
            format!("127.0.0.1:{quorum}:{election}:participant"),
        )
    });
    let (quorum, election) = ports[usize::try_from(id)? - 1];
    let data = home.join(format!("server-{id}"));
    let directories = DataDirectories::open(&data, &data, WhenMissing::Create)?;
    let mut settings = ServerSettings::new(config(ServerId(id), members.collect()), directories);
    settings.client_address = local(0);
    settings.peer_listen = Some(PeerListen {
        quorum: local(quorum),
        election: local(election),
    });
    Ok(settings)
}

fn config(me: ServerId, members: Vec<(ServerId, String)>) -> Config {
    Config {
        members,
        tick: Duration::from_millis(200),
        init_limit: 50,
        segment_bytes: 4 << 20,
        ..Config::new(me)
    }
}

/// Free ports. All are bound together, so that they differ, and released before the servers use
/// them.
fn free_ports(count: usize) -> Result<Vec<(u16, u16)>, Box<dyn Error>> {
    let bind = || {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        BoundPort::bind(Listener::Peer(PeerPort::Quorum), any)
    };
    let held = (0..count).map(|_| Ok((bind()?, bind()?)));
    let held = held.collect::<Result<Vec<_>, shell_std::BindError>>()?;
    let port = |bound: &BoundPort| bound.address().port();
    Ok(held
        .iter()
        .map(|(quorum, election)| (port(quorum), port(election)))
        .collect())
}
