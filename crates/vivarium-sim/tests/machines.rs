//! The faults, clocks and addresses of applications' machines.

use futures::future;
use std::cell::{Cell, RefCell};
use std::net::SocketAddrV4;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use vivarium_client::runtime;
use vivarium_sim::{Fault, Simulation};

const SECOND: Duration = Duration::from_secs(1);

/// Starts an application whose `main` returns at once, and leaves a task that runs for `duration`.
/// Counts its starts.
fn spawn_service(simulation: &mut Simulation, duration: Duration) -> (usize, Rc<Cell<u32>>) {
    let starts = Rc::new(Cell::new(0));
    let counter = Rc::clone(&starts);
    let machine = simulation.spawn(move || {
        counter.set(counter.get() + 1);
        async move { runtime::spawn(runtime::sleep(duration)) }
    });
    (machine, starts)
}

#[test]
fn a_restart_calls_main_again_until_all_tasks_have_completed() {
    let mut simulation = Simulation::new(1, 1);
    let (machine, starts) = spawn_service(&mut simulation, 5 * SECOND);
    for (runs_for, expected) in [(SECOND, 1), (9 * SECOND, 2), (SECOND, 2)] {
        simulation.run_for(runs_for);
        assert_eq!(starts.get(), expected);
        simulation.inflict(Fault::Crash(machine));
        simulation.inflict(Fault::Restart(machine));
    }
}

#[test]
fn random_faults_reach_spawned_tasks_but_not_those_of_the_test() {
    let mut simulation = Simulation::new(1, 1);
    let (_, starts) = spawn_service(&mut simulation, Duration::MAX);
    let (sender, receiver) = futures::channel::oneshot::channel();
    simulation.block_on(async {
        runtime::spawn(async {
            runtime::sleep(1_000 * SECOND).await;
            sender.send(()).unwrap();
        });
    });
    simulation.run_with_faults(1_000 * SECOND);
    assert!(starts.get() > 1);
    simulation.block_on(receiver).unwrap();
}

#[test]
fn a_killed_application_never_runs_its_destructors() {
    for (fault, leaked) in [
        (Fault::Crash as fn(_) -> _, 2),
        (Fault::PowerLoss, 2),
        (Fault::Pause, 0),
    ] {
        let (mut simulation, resource) = (Simulation::new(2, 1), Arc::new(()));
        let weak = Arc::downgrade(&resource);
        let machine = simulation.spawn(move || {
            let hold = async |_resource: Arc<()>| future::pending::<()>().await;
            runtime::spawn(hold(weak.upgrade().unwrap()));
            hold(weak.upgrade().unwrap())
        });
        simulation.run_for(SECOND);
        simulation.inflict(fault(machine));
        drop(simulation);
        assert_eq!(Arc::strong_count(&resource), 1 + leaked);
    }
}

/// What the wall clocks of two machines showed at the same instant: in the first process of each,
/// and after a restart.
fn wall_clocks(seed: u64) -> Vec<SystemTime> {
    let mut simulation = Simulation::new(seed, 1);
    let (origin, true_time) =
        simulation.block_on(async { (runtime::now(), runtime::system_time()) });
    let readings = Rc::new(RefCell::new(Vec::new()));
    for _ in 0..2 {
        let readings = Rc::clone(&readings);
        let machine = simulation.spawn(move || {
            readings
                .borrow_mut()
                .push(runtime::system_time() - (runtime::now() - origin));
            future::pending()
        });
        simulation.run_for(SECOND);
        simulation.inflict(Fault::PowerLoss(machine));
        simulation.inflict(Fault::Restart(machine));
        simulation.run_for(SECOND);
    }
    let bounds = true_time - 10 * SECOND..=true_time + 10 * SECOND;
    assert!(readings.borrow().iter().all(|it| bounds.contains(it)));
    readings.take()
}

#[test]
fn each_machine_keeps_a_wall_clock_that_the_seed_decides() {
    let clocks = wall_clocks(1);
    assert_eq!((clocks[0], clocks[2]), (clocks[1], clocks[3]));
    assert_ne!(clocks[0], clocks[2]);
    assert_eq!(clocks, wall_clocks(1));
    assert_ne!(clocks, wall_clocks(2));
}

#[test]
fn servers_have_documentation_addresses() {
    for address in Simulation::new(1, 3).connect_string().split(',') {
        assert!(
            address
                .parse::<SocketAddrV4>()
                .unwrap()
                .ip()
                .is_documentation()
        );
    }
}

#[test]
fn after_a_workloads_run_jobs_continue_but_none_begins() {
    let mut workload = vivarium_sim::Workload::new(0, (Cell::new(0), Cell::new(0)));
    // When `run` returns, the first client is between two jobs, and the second is within one.
    for millis in [0, 2_900, 4_000] {
        workload.clients(1, async move |_, (begun, ended)| {
            begun.update(|it| it + 1);
            runtime::sleep(Duration::from_millis(millis)).await;
            ended.update(|it| it + 1);
            Ok(())
        });
    }
    workload.run(&[]);
    let (begun, ended) = &*workload.seen;
    let jobs = begun.get();
    assert!(ended.get() < jobs, "no job is under way");
    workload.simulation.run_for(Duration::from_secs(10));
    assert_eq!((begun.get(), ended.get()), (jobs, jobs));
}
