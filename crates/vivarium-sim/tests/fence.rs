//! Random faults find a common bug of lock holders within a few seeds.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::{Client, ConnectSettings, Zxid, recipes::Lock, runtime};
use vivarium_sim::Simulation;

/// Checks its lock, and writes a little later, without fencing.
async fn holder(servers: String, writes: Rc<RefCell<Vec<Zxid>>>) {
    let mut client = Client::start(&servers, ConnectSettings::default()).unwrap();
    loop {
        if let Ok(guard) = Lock::new(&client, "/lock").acquire().await {
            while guard.is_held() {
                runtime::sleep(Duration::from_millis(500)).await;
                writes.borrow_mut().push(guard.fence());
            }
        }
        client = client.new_session();
    }
}

#[test]
fn one_seed_in_six_shows_a_write_after_the_lock_was_lost() {
    let has_late_write = |seed: &u64| {
        let (mut simulation, writes) = (Simulation::new(*seed, 3), Rc::default());
        for _ in 0..3 {
            let (servers, writes) = (simulation.connect_string(), Rc::clone(&writes));
            simulation.spawn(move || holder(servers.clone(), Rc::clone(&writes)));
        }
        simulation.run_with_faults(Duration::from_secs(100));
        !writes.borrow().is_sorted()
    };
    assert!((0..36).filter(has_late_write).nth(5).is_some());
}
