//! What the workspace's test profile promises.

/// This package has debug assertions unless the tests are built with `--release`.
#[test]
#[cfg(debug_assertions)]
fn tests_run_the_expensive_assertions() {
    assert!(std::hint::black_box(zk_types::EXPENSIVE_ASSERTIONS));
}
