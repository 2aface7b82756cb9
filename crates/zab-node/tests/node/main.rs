//! The guide's code, and what a node rejects. `sim-core` tests clusters of nodes under faults.
#![allow(clippy::unwrap_used, reason = "a test that is wrong may panic")]

mod addresses;
mod backups;
mod cancelling;
mod contradictions;
mod failures;
mod founding;
mod link_timers;
#[path = "../../examples/kv/map.rs"]
mod map;
mod member_lists;
mod needs;
mod network;
mod notices;
mod old_shell;
mod once;
mod property;
mod reads;
mod rejections;
mod released_data;
mod serde_types;
mod shared_records;
mod shell_mistakes;
mod single;
mod time;
mod timers;
mod transfers;
mod trials;
mod versions;
mod wire;

#[test]
fn the_guide_shows_the_code_that_is_compiled() {
    let guide = include_str!("../../../../docs/reusing-the-crates.md");
    for code in [
        include_str!("../../examples/kv/map.rs"),
        include_str!("property.rs"),
    ] {
        assert!(guide.contains(&format!("```rust\n{code}```")), "{code}");
    }
}
