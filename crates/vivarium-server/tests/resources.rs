//! An ensemble that lacks file descriptors. Each test lowers the limit in a process of its own.

use crate::printed_by;
use rlimit::Resource;
use std::fs::File;
use std::iter;
use vivarium_server::{Ensemble, EnsembleError};

const LIMIT: u64 = 150;

/// Lowers the limit, and runs `scenario` with all the descriptors that it leaves.
fn without_descriptors(scenario: impl FnOnce(Vec<File>)) {
    printed_by(|| {
        let (_, hard) = Resource::NOFILE.get().unwrap();
        Resource::NOFILE.set(LIMIT, hard).unwrap();
        scenario(all_descriptors());
        assert_eq!(Resource::NOFILE.get_soft().unwrap(), LIMIT);
    });
}

fn all_descriptors() -> Vec<File> {
    iter::from_fn(|| File::open("/dev/null").ok()).collect()
}

#[track_caller]
fn assert_names_the_limit(error: &EnsembleError) {
    for text in [error.to_string(), format!("{error:?}")] {
        assert!(text.contains("only 150 files"), "{text}");
        assert!(text.contains("`ulimit -n`"), "{text}");
    }
}

#[test]
fn a_start_without_descriptors_names_the_limit() {
    without_descriptors(|mut taken| {
        // Its ports, then its directories.
        for _ in 0..4 {
            assert_names_the_limit(&Ensemble::builder(1).launch().unwrap_err());
            taken.pop();
        }
        drop(taken);
        let mut ensemble = Ensemble::start_blocking(1).unwrap();
        ensemble.kill(1);
        let _taken = all_descriptors();
        assert_names_the_limit(&ensemble.restart(1).unwrap_err());
    });
}

#[test]
fn servers_without_descriptors_for_their_connections_name_the_limit() {
    without_descriptors(|taken| {
        drop(taken);
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let mut ensemble = Ensemble::builder(2).launch().unwrap();
        // No election can end while the loops are held. The paused clock skips the wait.
        let holds = [1, 2].map(|server| {
            let (release, released) = std::sync::mpsc::channel::<()>();
            let inspector = ensemble.inspector(server).unwrap();
            inspector.inspect(move |_| _ = released.recv());
            release
        });
        let taken = all_descriptors();
        let served = runtime.block_on(ensemble.serving());
        drop((taken, holds));
        assert_names_the_limit(&served.unwrap_err());
    });
}
