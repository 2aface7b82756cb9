//! Blocking work that a server does on short-lived threads.

use crate::descriptors::count_descriptors;
use crate::dial::{self, Addresses};
use crate::file_updates::{FileJob, FileOutcome};
use crate::io::PeerKerberosHandler;
use crate::mailbox::{Content, Mailbox};
use replica::{PeerKerberosAnswer, PeerKerberosToken};
use std::io;
use std::net::{IpAddr, TcpStream};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use zk_types::Instant;

/// Dials, answers Kerberos tokens, updates files and counts file descriptors, off the server loop.
#[derive(Debug)]
pub struct Workers {
    mailbox: Mailbox,
    addresses: Addresses,
    file_jobs: Vec<JoinHandle<()>>,
    descriptors_due: Instant,
}

impl Workers {
    /// Workers that send their results to this mailbox.
    pub fn new(mailbox: Mailbox) -> Workers {
        Workers {
            mailbox,
            addresses: Addresses::default(),
            file_jobs: Vec::new(),
            descriptors_due: Instant::ZERO,
        }
    }

    /// Connects to an address of `host`, or to `fallback`, whichever answers first. `done` gets a
    /// blocking socket on the dialling thread, where it may continue with a handshake.
    pub fn dial(
        &self,
        (host, port): (&str, u16),
        fallback: Option<IpAddr>,
        done: impl FnOnce(io::Result<TcpStream>) + Clone + Send + 'static,
    ) {
        let (addresses, host, failed) = (self.addresses.clone(), host.to_owned(), done.clone());
        let dial = move || done(dial::connect(&addresses, &host, port, fallback));
        // Allocators such as mimalloc keep megabytes for each thread that allocates. A thread
        // without a name that dials an IP address allocates nothing.
        if let Err(error) = thread::Builder::new().spawn(dial) {
            failed(Err(error));
        }
    }

    /// Implements [`crate::Io::ask_kerberos`].
    pub fn ask_kerberos(&self, handler: PeerKerberosHandler, token: PeerKerberosToken) {
        let (mailbox, link) = (self.mailbox.clone(), token.link);
        let answer = move || mailbox.send(Content::Kerberos(link, handler(&token)));
        if let Err(error) = spawn("kerberos", answer) {
            let why = format!("cannot start a thread for Kerberos: {error}");
            let answer = PeerKerberosAnswer::Refused(why);
            self.mailbox.send(Content::Kerberos(link, answer));
        }
    }

    /// Implements [`crate::Io::update_file`].
    pub fn update_file(&mut self, job: FileJob) {
        self.file_jobs.retain(|job| !job.is_finished());
        let (mailbox, ticket) = (self.mailbox.clone(), job.ticket);
        let update = move || mailbox.send(Content::FileUpdated(job.run()));
        match spawn("member-files", update) {
            Ok(thread) => self.file_jobs.push(thread),
            Err(error) => {
                let result = Err(error);
                let outcome = FileOutcome { ticket, result };
                self.mailbox.send(Content::FileUpdated(outcome));
            }
        }
    }

    /// Starts the periodic work that is due, and returns when to call this again.
    pub fn run_due(&mut self, now: Instant) -> Instant {
        if self.descriptors_due <= now {
            let mailbox = self.mailbox.clone();
            count_descriptors(move |open, limit| {
                mailbox.send(Content::Descriptors { open, limit });
            });
            self.descriptors_due = now + DESCRIPTORS_INTERVAL;
        }
        self.descriptors_due
    }

    /// Waits for the file updates that are in progress. So does a drop.
    pub fn finish(self) {
        drop(self);
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        for job in self.file_jobs.drain(..) {
            // A job that panicked has nothing left to finish.
            let _ = job.join();
        }
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name(name.to_owned()).spawn(work)
}

const DESCRIPTORS_INTERVAL: Duration = Duration::from_secs(10);
