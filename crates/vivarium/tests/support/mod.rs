//! Helpers that run the `vivarium` binary in temporary directories.
#![allow(
    dead_code,
    clippy::unwrap_used,
    reason = "each test file uses its part"
)]

pub(crate) mod deadline;
pub(crate) mod http;
pub(crate) mod members;

use deadline::{kill_if_late, output_of};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

const PROGRAM: &str = env!("CARGO_BIN_EXE_vivarium");

/// A directory for a server or an ensemble.
pub(crate) struct TestDir {
    directory: tempfile::TempDir,
}

impl TestDir {
    pub(crate) fn new() -> TestDir {
        // Tests run at once, one for each core, and some open hundreds of connections.
        rlimit::increase_nofile_limit(u64::MAX).unwrap();
        TestDir {
            directory: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.path().join("data")
    }

    pub(crate) fn write_myid(&self, id: impl std::fmt::Display) {
        fs::create_dir_all(self.data()).unwrap();
        fs::write(self.data().join("myid"), id.to_string()).unwrap();
    }

    /// Writes a configuration, in which `DATA` stands for the data directory.
    pub(crate) fn config(&self, text: &str) -> String {
        let file = self.path().join("zoo.cfg");
        fs::write(
            &file,
            text.replace("DATA", &self.data().display().to_string()),
        )
        .unwrap();
        file.display().to_string()
    }

    /// Writes the configuration of a standalone server on any free port.
    pub(crate) fn standalone(&self, more: &str) -> String {
        self.config(&format!(
            "dataDir=DATA\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=500\n{more}\n"
        ))
    }
}

/// A background process, which is killed on drop.
pub(crate) struct Process {
    child: Child,
    out: BufReader<ChildStdout>,
    errors: tempfile::NamedTempFile,
    port: String,
    /// The offset in standard error at which [`Process::wait_for_next_log`] continues.
    log_offset: usize,
}

impl Process {
    pub(crate) fn start(arguments: &[&str]) -> Process {
        let errors = tempfile::NamedTempFile::new().unwrap();
        let mut child = Command::new(PROGRAM)
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(File::create(errors.path()).unwrap())
            .spawn()
            .unwrap();
        let out = BufReader::new(child.stdout.take().unwrap());
        Process {
            child,
            out,
            errors,
            port: String::new(),
            log_offset: 0,
        }
    }

    /// Starts a server and waits until its client port is open.
    pub(crate) fn serve(config: &str) -> Process {
        Process::serve_with(config, &[])
    }

    /// The same with more arguments.
    pub(crate) fn serve_with(config: &str, more: &[&str]) -> Process {
        let mut process = Process::start(&[&["serve", config][..], more].concat());
        process.port = process.wait_for_stdout("client port: ");
        process
    }

    /// Waits for a line with this beginning, and returns the rest of the line.
    pub(crate) fn wait_for_stdout(&mut self, beginning: &str) -> String {
        loop {
            let mut line = String::new();
            let read = kill_if_late(self.pid(), || self.out.read_line(&mut line)).unwrap();
            assert_ne!(read, 0, "it ended: {}", self.standard_error());
            if let Some(rest) = line.strip_prefix(beginning) {
                return rest.trim().to_owned();
            }
        }
    }

    /// Waits until standard error contains `text`.
    pub(crate) fn wait_for_log(&mut self, text: &str) {
        let clock = shell_std::Clock::start();
        while !self.standard_error().contains(text) {
            self.check_alive_and_yield(clock, text);
        }
    }

    /// Waits until standard error contains `text` after the previous call's match.
    pub(crate) fn wait_for_next_log(&mut self, text: &str) {
        let clock = shell_std::Clock::start();
        loop {
            let found = self.standard_error()[self.log_offset..].find(text);
            if let Some(at) = found {
                self.log_offset += at + text.len();
                return;
            }
            self.check_alive_and_yield(clock, text);
        }
    }

    /// Fails the test if the process has exited, or a minute has passed.
    fn check_alive_and_yield(&mut self, clock: shell_std::Clock, text: &str) {
        let is_running = self.child.try_wait().unwrap().is_none();
        let is_in_time = clock.now().as_millis() < 60_000;
        // The process may have written the text just before it exited.
        assert!(
            is_in_time && (is_running || self.standard_error()[self.log_offset..].contains(text)),
            "no {text:?} in: {}",
            self.standard_error()
        );
        std::thread::yield_now();
    }

    /// Waits for a line on standard error that contains `text`, and returns the rest of it.
    pub(crate) fn wait_for_log_suffix(&mut self, text: &str) -> String {
        loop {
            let stderr = self.standard_error();
            let whole = stderr.rsplit_once('\n').map_or("", |(lines, _)| lines);
            let found = whole.lines().find_map(|line| line.split_once(text));
            if let Some((_, rest)) = found {
                return rest.to_owned();
            }
            self.wait_for_log(text);
        }
    }

    /// Waits until a server with a fixed client port has opened it.
    pub(crate) fn wait_for_client_port(&mut self) {
        self.port = self.wait_for_log_suffix("listens for clients on port ");
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub(crate) fn standard_error(&self) -> String {
        fs::read_to_string(self.errors.path()).unwrap()
    }

    /// Asks the process to stop, and checks that the process succeeds.
    pub(crate) fn stop(&mut self) {
        self.signal("TERM");
        let status = kill_if_late(self.pid(), || self.child.wait()).unwrap();
        assert!(status.success(), "{status}: {}", self.standard_error());
    }

    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    pub(crate) fn signal(&self, name: &str) {
        signal(self.pid(), name);
        if name == "STOP" {
            // The other threads keep running until one has been scheduled to take the signal.
            let pid = Pid::from_raw(self.pid().cast_signed());
            waitpid(pid, Some(WaitPidFlag::WUNTRACED)).unwrap();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn signal(pid: u32, name: &str) {
    // Shells have `kill` built in; some systems lack the program.
    let command = format!("kill -{name} {pid}");
    let status = Command::new("sh").args(["-c", &command]).status().unwrap();
    assert!(status.success());
}

/// Runs the program to its end: exit code, standard output, standard error.
pub(crate) fn run(arguments: &[&str]) -> (Option<i32>, String, String) {
    let output = output_of(Command::new(PROGRAM).args(arguments));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (
        output.status.code(),
        text(output.stdout),
        text(output.stderr),
    )
}

/// Runs one command of the shell.
pub(crate) fn shell(servers: &str, command: &[&str]) -> (Option<i32>, String, String) {
    let mut arguments = vec!["shell", "--server", servers];
    arguments.extend(command);
    let (code, stdout, stderr) = run(&arguments);
    (code, stdout, without_wait_notices(&stderr))
}

/// Removes the lines that the shell prints only when a server is slow to answer.
pub(crate) fn without_wait_notices(printed: &str) -> String {
    let lines = printed.split_inclusive('\n');
    let lines = lines.filter(|line| !line.starts_with("waiting for a server"));
    lines.collect()
}

/// Runs a shell command that must succeed, and returns its standard output.
#[track_caller]
pub(crate) fn shell_ok(servers: &str, command: &[&str]) -> String {
    let (code, stdout, stderr) = shell(servers, command);
    assert_eq!(code, Some(0), "{command:?}: {stderr}");
    stdout
}

/// Runs the binary, checks its exit code, and returns its standard error.
#[track_caller]
pub(crate) fn expect_exit(expected: i32, arguments: &[&str]) -> String {
    let (code, _, stderr) = run(arguments);
    assert_eq!(code, Some(expected), "{stderr}");
    stderr
}

/// Free ports that no other test gets. They are below the range for port 0, from which a server
/// could get a peer's port.
pub(crate) fn free_ports<const N: usize>() -> [u16; N] {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let first = std::process::id() % 50 * 200;
    let mut free =
        std::iter::repeat_with(|| 20_000 + (first + TRIED.fetch_add(1, Relaxed)) % 10_000)
            .map(|port| u16::try_from(port).unwrap())
            .filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok());
    std::array::from_fn(|_| free.next().unwrap())
}
