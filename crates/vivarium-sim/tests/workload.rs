//! `Workload`, as the manual uses it.

use vivarium_sim::{Workload, incidents, proptest};

proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(2))]

    #[test]
    fn the_manuals_invariant_holds(seed: u64, steps in incidents(1..4)) {
        let mut workload = Workload::new(seed, std::cell::RefCell::new(vec![]));
        workload.clients(3, async |client, seen| {
            let version = client.set_data("/node", b"", None).await?.version;
            assert!(!seen.borrow().contains(&version), "two writes got version {version}");
            seen.borrow_mut().push(version);
            Ok(())
        });
        workload.run(&steps);
    }
}

#[test]
fn the_manual_shows_this_invariant() {
    for page in [
        include_str!("../../../README.md"),
        include_str!("../../../docs/properties.md"),
    ] {
        let (_, shown) = page.split_once("fn versions_are_unique").unwrap();
        assert!(include_str!("workload.rs").contains(shown.split_once("```").unwrap().0));
    }
}

#[test]
#[should_panic(expected = "its last error: ")]
fn a_job_that_never_succeeds_shows_its_last_error() {
    let mut workload = Workload::new(0, ());
    workload.clients(1, async |client, ()| {
        client.set_data("/missing", b"", None).await.map(drop)
    });
    workload.run(&[]);
}
