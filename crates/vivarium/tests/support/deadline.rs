//! Waits that fail the test instead of hanging it.

use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);

#[track_caller]
pub(crate) fn wait_until(mut condition: impl FnMut() -> bool) {
    let clock = shell_std::Clock::start();
    while !condition() {
        let is_in_time = u128::from(clock.now().as_millis()) < LIMIT.as_millis();
        assert!(is_in_time, "still false after {LIMIT:?}");
        thread::yield_now();
    }
}

/// Runs `wait`, and kills the process if that takes too long.
pub(super) fn kill_if_late<T>(pid: u32, wait: impl FnOnce() -> T) -> T {
    let (_waiting, done) = mpsc::channel::<()>();
    thread::spawn(move || {
        if done.recv_timeout(LIMIT) == Err(RecvTimeoutError::Timeout) {
            eprintln!("killing process {pid} after waiting {LIMIT:?} for it");
            super::signal(pid, "KILL");
        }
    });
    wait()
}

/// As [`Child::wait_with_output`]. The process must exit by itself.
#[track_caller]
pub(crate) fn wait_with_output(child: Child) -> Output {
    let output = kill_if_late(child.id(), || child.wait_with_output()).unwrap();
    let (status, stderr) = (output.status, String::from_utf8_lossy(&output.stderr));
    assert!(status.code().is_some(), "{status}: {stderr}");
    output
}

/// As [`Command::output`]. The process must exit by itself.
#[track_caller]
pub(crate) fn output_of(command: &mut Command) -> Output {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    wait_with_output(command.stdin(Stdio::null()).spawn().unwrap())
}
