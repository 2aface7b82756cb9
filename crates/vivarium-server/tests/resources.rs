//! An ensemble that lacks file descriptors. Each test lowers the limit in a process of its own.

use crate::printed_by;
use rlimit::Resource;
use std::fs::File;
use std::iter;
use std::sync::mpsc;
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
fn assert_names_the_limit(error: &EnsembleError, limit: u64) {
    for text in [error.to_string(), format!("{error:?}")] {
        assert!(text.contains(&format!("only {limit} files")), "{text}");
        assert!(text.contains("`ulimit -n`"), "{text}");
    }
}

#[test]
fn a_start_without_descriptors_names_the_limit() {
    without_descriptors(|mut taken| {
        // Its ports, then its directories.
        for _ in 0..4 {
            assert_names_the_limit(&Ensemble::builder(1).launch().unwrap_err(), LIMIT);
            taken.pop();
        }
        drop(taken);
        let mut ensemble = Ensemble::start_blocking(1).unwrap();
        ensemble.kill(1);
        let _taken = all_descriptors();
        assert_names_the_limit(&ensemble.restart(1).unwrap_err(), LIMIT);
    });
}

#[test]
fn servers_without_descriptors_for_their_connections_name_the_limit() {
    printed_by(|| {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let mut ensemble = Ensemble::start_blocking(2).unwrap();
        // Server 2 cannot end its election while server 1 is held. The paused clock skips the wait.
        let (is_held, held) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        ensemble.inspector(1).unwrap().inspect(move |_| {
            is_held.send(()).unwrap();
            _ = released.recv();
        });
        held.recv().unwrap();
        ensemble.restart(2).unwrap();

        // Taking all free descriptors would not do, because the servers close some at any moment.
        // This limit leaves only the standard streams.
        let (soft, hard) = Resource::NOFILE.get().unwrap();
        Resource::NOFILE.set(3, hard).unwrap();
        let served = runtime.block_on(ensemble.serving());
        Resource::NOFILE.set(soft, hard).unwrap();
        drop(release);
        assert_names_the_limit(&served.unwrap_err(), 3);
    });
}
