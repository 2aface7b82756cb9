//! A `save` whose pieces are read from the live state.

use super::*;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

#[derive(Debug, Default)]
struct Shared<const IS_LAZY: bool>(Arc<AtomicU8>);

impl<const IS_LAZY: bool> PartialEq for Shared<IS_LAZY> {
    fn eq(&self, other: &Self) -> bool {
        self.0.load(Relaxed) == other.0.load(Relaxed)
    }
}

impl<const IS_LAZY: bool> StateMachine for Shared<IS_LAZY> {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): ()) {
        self.0.fetch_xor(1, Relaxed);
    }
}

impl<const IS_LAZY: bool> zab_node::Snapshot for Shared<IS_LAZY> {
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        let (live, copy) = (Arc::clone(&self.0), self.0.load(Relaxed));
        Box::new(std::iter::once_with(move || {
            vec![if IS_LAZY { live.load(Relaxed) } else { copy }]
        }))
    }

    fn restore(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        self.0.store(piece[0], Relaxed);
        Ok(())
    }
}

#[test]
fn only_a_save_that_reads_the_live_state_fails() {
    fn run<const IS_LAZY: bool>() {
        let mut cluster = Cluster::<Shared<IS_LAZY>>::new(1, 1);
        cluster.submit_once(0, ());
        cluster.settle();
    }
    run::<false>();
    let report = failure(run::<true>);
    assert!(report.contains("`save` must own"), "{report}");
}
