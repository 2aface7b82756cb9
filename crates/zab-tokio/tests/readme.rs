//! Runs the program in the README.
#![expect(dead_code, reason = "its `main` has a fixed directory and fixed ports")]

include!("readme/program.rs");

#[test]
fn the_program_in_the_readme_keeps_its_total() {
    assert!(include_str!("../README.md").contains(include_str!("readme/program.rs")));
    let cluster = crate::cluster::Cluster::new(1);
    let run = || crate::cluster::run(add_five(cluster.builder(0))).unwrap();
    assert_eq!([run(), run()], [5, 10]);
}
