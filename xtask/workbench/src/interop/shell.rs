//! Drives an interactive shell through pipes.

use anyhow::{Context, Result, bail};
use std::io::{PipeReader, Read, Write, pipe};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_millis(10);

/// A running shell, whose standard output and standard error are merged.
pub(super) struct Shell {
    process: Child,
    stdin: ChildStdin,
    printed: Receiver<Vec<u8>>,
}

impl Shell {
    pub(super) fn start(command: &mut Command) -> Result<Shell> {
        let (reader, writer) = pipe()?;
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .spawn()
            .context("cannot start the shell")?;
        // `command` still holds the pipe's write ends, which would prevent EOF.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let stdin = process.stdin.take().expect("the input is piped");
        Ok(Shell {
            process,
            stdin,
            printed: spawn_reader(reader),
        })
    }

    pub(super) fn send_line(&mut self, line: &str) -> Result<()> {
        // In one write: the C shell drops an incomplete line that it reads with a complete one.
        let written = self.stdin.write_all(format!("{line}\n").as_bytes());
        written.context("the shell reads no more")?;
        Ok(self.stdin.flush()?)
    }

    /// Reads output until `is_complete` accepts it.
    pub(super) fn read_until(&mut self, is_complete: impl Fn(&str) -> bool) -> Result<String> {
        let deadline = Instant::now() + TIMEOUT;
        let mut bytes = Vec::new();
        loop {
            let text = String::from_utf8_lossy(&bytes);
            if is_complete(&text) {
                return Ok(text.into_owned());
            }
            match self
                .printed
                .recv_timeout(deadline.saturating_duration_since(Instant::now()))
            {
                Ok(more) => bytes.extend(more),
                Err(RecvTimeoutError::Timeout) => {
                    bail!("after {TIMEOUT:?} there is only: {}", text.trim())
                }
                Err(RecvTimeoutError::Disconnected) => {
                    bail!("the shell ended, and said: {}", text.trim())
                }
            }
        }
    }

    /// Closes the shell's input and waits for it to exit. Returns its remaining output and its
    /// status.
    pub(super) fn end(mut self) -> Result<(String, ExitStatus)> {
        drop(self.stdin);
        let deadline = Instant::now() + TIMEOUT;
        let status = loop {
            if let Some(status) = self.process.try_wait()? {
                break status;
            }
            if Instant::now() >= deadline {
                self.process.kill()?;
                self.process.wait()?;
                bail!("the shell did not end within {TIMEOUT:?}");
            }
            thread::sleep(POLL);
        };
        let bytes: Vec<u8> = self.printed.iter().flatten().collect();
        Ok((String::from_utf8_lossy(&bytes).into_owned(), status))
    }
}

fn spawn_reader(mut stream: PipeReader) -> Receiver<Vec<u8>> {
    let (sender, printed) = channel();
    thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(count) = stream.read(&mut buffer) {
            if count == 0 || sender.send(buffer[..count].to_vec()).is_err() {
                return;
            }
        }
    });
    printed
}
