//! Tests that the standby thread takes over the event loop when the loop thread hangs in an fsync.

use super::*;
use crate::FileDisk;
use crate::server::{RoleWatch, prepare};
use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use wal::{DiskOp, File};

#[path = "../../tests/support/settings.rs"]
mod support;

/// A disk whose syncs wait until the gate is open.
#[derive(Clone)]
struct GatedDisk(FileDisk, Arc<Gate>);

#[derive(Default)]
struct Gate {
    closed: Mutex<()>,
    /// The number of syncs that have reached the gate.
    arrivals: AtomicUsize,
}

impl Gate {
    fn pass(&self) {
        self.arrivals.fetch_add(1, Ordering::SeqCst);
        drop(self.closed.lock().unwrap());
    }

    /// Begins a session, and waits until its sync hangs.
    fn hang(&self, address: SocketAddr) -> TcpStream {
        let before = self.arrivals.load(Ordering::SeqCst);
        let waiting = begin_session(address);
        while self.arrivals.load(Ordering::SeqCst) == before {
            thread::yield_now();
        }
        waiting
    }
}

impl Disk for GatedDisk {
    type Error = DiskError;

    fn list(&mut self) -> Result<Vec<(File, u64)>, DiskError> {
        self.0.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        if matches!(op, DiskOp::Sync { .. }) {
            self.1.pass();
        }
        self.0.run(op)
    }
}

#[test]
fn a_sync_that_hangs_blocks_no_other_client_and_loses_nothing() {
    let home = tempfile::tempdir().unwrap();
    let gate = Arc::new(Gate::default());
    let disk = |disk| GatedDisk(disk, Arc::clone(&gate));
    let mut settings = support::standalone(home.path());
    let ports = settings.bind().unwrap();
    let role = RoleWatch::subscribe(&mut settings);
    let (threads, (inbox, address)) = prepare(settings, ports, disk).unwrap();
    let outcome = thread::scope(|scope| {
        let handles = [
            scope.spawn(|| threads.work()),
            scope.spawn(|| threads.work_as_standby()),
        ];
        let stop_guard = StopOnDrop(inbox);
        assert!(role.wait_until_serving(support::TIMEOUT));
        for _ in 0..30 {
            // A few fast writes convince the loop thread to sync inline.
            for _ in 0..20 {
                assert_opened(begin_session(address));
            }
            let closed = gate.closed.lock().unwrap();
            let waiting = gate.hang(address);
            assert_eq!(ask_ruok(address), "imok");
            drop(closed);
            assert_opened(waiting);
        }
        drop(stop_guard);
        handles.map(|handle| handle.join().unwrap())
    });
    assert_matches!(outcome, [Some(Ok(())), None] | [None, Some(Ok(()))]);
}

#[test]
fn a_server_that_ended_while_a_sync_hung_does_not_start_again() {
    let home = tempfile::tempdir().unwrap();
    let gate = Arc::new(Gate::default());
    let mut settings = support::standalone(home.path());
    let ports = settings.bind().unwrap();
    let role = RoleWatch::subscribe(&mut settings);
    let (threads, (inbox, address)) =
        prepare(settings, ports, |disk| GatedDisk(disk, Arc::clone(&gate))).unwrap();
    thread::scope(|scope| {
        let handles = [
            scope.spawn(|| threads.work()),
            scope.spawn(|| threads.work_as_standby()),
        ];
        let stop_guard = StopOnDrop(inbox);
        assert!(role.wait_until_serving(support::TIMEOUT));
        // Wait until the loop thread syncs inline, so that it is the one that the gate blocks.
        while threads.shared().inline_batches < 10 {
            // Other programs may keep the disk busy.
            threads.shared().average_micros = 0;
            assert_opened(begin_session(address));
        }
        let closed = gate.closed.lock().unwrap();
        let waiting = gate.hang(address);
        assert_eq!(ask_ruok(address), "imok");
        drop(stop_guard);
        while !handles.iter().any(|handle| handle.is_finished()) {
            thread::yield_now();
        }
        drop((closed, waiting));
        // The scope returns only if both threads exit.
    });
}

/// Stops the server even if the test panics.
struct StopOnDrop(Inbox);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.send(Event::Stop);
    }
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    let timeout = Some(support::TIMEOUT);
    stream.set_read_timeout(timeout).unwrap();
    stream
}

/// Sends a raw connect request with a 30 s timeout. Creating a session is a write, so the reply
/// waits for an fsync.
fn begin_session(address: SocketAddr) -> TcpStream {
    let mut stream = connect(address);
    let mut request = vec![0, 0, 0, 45];
    request.extend([0; 12]);
    request.extend(30_000_i32.to_be_bytes());
    request.extend([0; 8]);
    request.extend(16_i32.to_be_bytes());
    request.extend([0; 17]);
    stream.write_all(&request).unwrap();
    stream
}

fn assert_opened(mut stream: TcpStream) {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    assert_eq!(length, 37_u32.to_be_bytes());
}

fn ask_ruok(address: SocketAddr) -> String {
    let mut stream = connect(address);
    stream.write_all(b"ruok").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}
