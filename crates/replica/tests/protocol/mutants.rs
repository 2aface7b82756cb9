//! A mutant that worlds seldom notice, because a leader and its followers lose patience at the same time.
//!
//! `RUSTFLAGS="--cfg mutants" cargo test -p replica --test protocol mutants`

use crate::ensemble::a_leader_that_was_deposed_refuses_nothing_by_what_it_remembers as check;
use std::panic::catch_unwind;

#[test]
fn a_refusal_by_a_deposed_leader_is_noticed() {
    check();
    zk_types::activate_mutant("refusal-by-a-deposed-leader");
    let noticed = catch_unwind(check);
    zk_types::activate_mutant("");
    assert!(noticed.is_err());
    println!("refusal-by-a-deposed-leader: a deposed leader refuses");
}
