//! An online game with three servers. A user's name is an ephemeral znode, and one server is the
//! master. Under faults, no name may have two players, and the game no two masters.
//!
//! `cargo run -p vivarium-sim --example game`
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use futures::future::try_join3;
use proptest::test_runner::Config;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::recipes::Election;
use vivarium_client::runtime::sleep;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, Error, ErrorCode, Zxid};
use vivarium_sim::{Simulation, proptest};

const SECOND: Duration = Duration::from_secs(1);
const ROLES: [&str; 3] = ["/master", "/red", "/blue"];

/// For each role, when its latest actor got it.
#[derive(Default)]
struct World(RefCell<BTreeMap<&'static str, Zxid>>);

impl World {
    fn act(&self, role: &'static str, since: Zxid) {
        let latest = self.0.borrow_mut().insert(role, since);
        assert!(latest <= Some(since), "two servers act as {role}");
    }
}

async fn serve(servers: String, world: Rc<World>) {
    let client = Client::start(&servers, ConnectSettings::default());
    let mut client = client.expect("the addresses are valid").repeating_reads();
    loop {
        let [master, red, blue] = ROLES;
        let [red, blue] = [red, blue].map(|name| play(&client, name, &world));
        // They end only with an error, such as the session's expiry.
        let _ = try_join3(rule(&client, master, &world), red, blue).await;
        client = client.new_session();
    }
}

async fn rule(client: &Client, role: &'static str, world: &World) -> Result<(), Error> {
    loop {
        let leadership = Election::new(client, role).campaign().await?;
        loop {
            tokio::select! {
                biased;
                () = leadership.lost() => break,
                () = sleep(SECOND / 4) => world.act(role, leadership.fence()),
            }
        }
    }
}

async fn play(client: &Client, name: &'static str, world: &World) -> Result<(), Error> {
    loop {
        if let Some(login) = log_in(client, name).await? {
            let lease = client.lease().await?;
            for _ in 0..6 {
                if lease.is_held() {
                    world.act(name, login);
                }
                sleep(SECOND / 2).await;
            }
            log_out(client, name).await?;
        }
        sleep(SECOND).await;
    }
}

/// Returns `None` if another player has the name.
async fn log_in(client: &Client, name: &str) -> Result<Option<Zxid>, Error> {
    let acl = Acl::open();
    match client.create(name, b"", CreateMode::Ephemeral, &acl).await {
        Ok(created) => Ok(Some(created.stat.czxid)),
        Err(error) if error.code() == Some(ErrorCode::NodeExists) => Ok(None),
        // A second create would take our own znode for another player's.
        Err(error) if error.is_outcome_unknown() => own_login(client, name).await,
        Err(error) => Err(error),
    }
}

async fn log_out(client: &Client, name: &str) -> Result<(), Error> {
    loop {
        match client.delete(name, None).await {
            Err(error) if error.is_outcome_unknown() => {}
            deleted => return deleted,
        }
        // A blind second delete could remove the next player's znode.
        if own_login(client, name).await?.is_none() {
            return Ok(());
        }
    }
}

async fn own_login(client: &Client, name: &str) -> Result<Option<Zxid>, Error> {
    client.sync(name).await?;
    let stat = client.exists(name).await?;
    let own = stat.filter(|stat| stat.ephemeral_owner == client.session().id);
    Ok(own.map(|stat| stat.czxid))
}

fn check(seeds: u32) {
    proptest!(Config::with_cases(seeds), |(seed: u64)| {
        let mut simulation = Simulation::new(seed, 3);
        let world = Rc::new(World::default());
        for _ in 0..3 {
            let (servers, world) = (simulation.connect_string(), Rc::clone(&world));
            simulation.spawn(move || serve(servers.clone(), Rc::clone(&world)));
        }
        simulation.run_with_faults(100 * SECOND);
        simulation.settle();
        simulation.run_for(20 * SECOND);
        world.0.take();
        simulation.run_for(10 * SECOND);
        assert_eq!(world.0.borrow().len(), ROLES.len(), "a role is stuck");
    });
}

fn main() {
    check(100);
    println!("100 seeds passed");
}

#[test]
fn every_role_has_one_actor() {
    check(3);
}
