//! Certificates and stores of many kinds, each tried with Apache's TLS code, with ours, and from
//! Apache's to ours.
//!
//! `crates/tls/tests/matrix.sh` makes the cases and declares both verdicts, so an undeclared
//! difference fails.

use super::super::report::Report;
use crate::apache;
use crate::process::{output, program, root};
use anyhow::{Context, Result, bail, ensure};
use std::io::{BufRead, BufReader, Lines, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, ChildStdout, Stdio};
use std::thread;
use std::time::Duration;
use tls::{Acceptor, Connector, Password, Store, TlsOptions};

const ACCEPTS: &str = "accepts";
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(30));

pub(in super::super) fn run(report: &mut Report) -> Result<()> {
    let mut apache = Apache::start()?;
    let folder = tempfile::tempdir()?;
    let mut script = program(root().join("crates/tls/tests/matrix.sh"));
    for line in output(script.arg(folder.path()).arg("all"))?.lines() {
        let [name, own, trusted, apache_expected, ours_expected] =
            line.split('\t').collect::<Vec<_>>()[..]
        else {
            bail!("matrix.sh printed {line}");
        };
        let stores = Stores { own, trusted };
        let theirs = apache.dial(stores, 0)?;
        let ours = verdict(serve(stores, |port| dial(stores, port)));
        let mut failures = Vec::new();
        if !theirs.starts_with(apache_expected) {
            failures.push(format!("Apache {theirs}"));
        }
        if !ours.contains(ours_expected) {
            failures.push(format!("Vivarium {ours}"));
        }
        if theirs == ACCEPTS && ours == ACCEPTS {
            let mixed = verdict(serve(stores, |port| {
                let verdict = apache.dial(stores, port)?;
                ensure!(verdict == ACCEPTS, "{verdict}");
                Ok(())
            }));
            failures
                .extend((mixed != ACCEPTS).then(|| format!("from Apache to Vivarium: {mixed}")));
        }
        if !failures.is_empty() {
            report.failed(&format!("{name}: {}", failures.join("; ")));
            continue;
        }
        if (theirs == ACCEPTS) != (ours == ACCEPTS) {
            println!("known difference: {name}: Apache {theirs}; Vivarium {ours}");
        }
        report.ok(name);
    }
    Ok(())
}

fn verdict(outcome: Result<()>) -> String {
    outcome.map_or_else(
        |error| format!("rejects: {error:#}"),
        |()| ACCEPTS.to_owned(),
    )
}

#[derive(Clone, Copy)]
struct Stores<'a> {
    own: &'a str,
    trusted: &'a str,
}

impl Stores<'_> {
    fn password(self) -> &'static str {
        if self.own.ends_with("plain.pem") {
            ""
        } else {
            "changeit"
        }
    }

    fn options(self) -> TlsOptions {
        let store = |path, password: &str| {
            let mut store = Store::new(path);
            store.password = Password::Given(password.to_owned());
            Some(store)
        };
        let mut options = TlsOptions::default();
        options.key_store = store(self.own, self.password());
        options.trust_store = store(self.trusted, "changeit");
        options
    }
}

/// Accepts one connection from `client`, as a server accepts another, and sends a byte. The error
/// has both sides.
fn serve(stores: Stores<'_>, client: impl FnOnce(u16) -> Result<()>) -> Result<()> {
    let acceptor = Acceptor::for_peers(&stores.options())?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let server = thread::spawn(move || -> Result<()> {
        let (mut socket, from) = listener.accept()?;
        socket.set_read_timeout(TIMEOUT)?;
        let mut session = acceptor.session();
        session.shake_hands(&mut socket)?;
        if let Some(lookup) = acceptor.check_host(&session, from.ip(), &["localhost".to_owned()])? {
            lookup.run()?;
        }
        session.write(&mut socket, &[1])?;
        // Closing with unread bytes would reset the connection.
        let _ = session.read(&mut socket, &mut [0]);
        Ok(())
    });
    let dialled = client(address.port());
    // Ends the thread if the client failed before it connected.
    let _ = TcpStream::connect(address);
    match (dialled, server.join().expect("it returns its errors")) {
        (Err(dialling), Err(accepting)) => bail!("{dialling}; {accepting}"),
        (dialled, accepted) => dialled.and(accepted),
    }
}

fn dial(stores: Stores<'_>, port: u16) -> Result<()> {
    let mut session = Connector::for_peers(&stores.options())?.session("localhost")?;
    let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    socket.set_read_timeout(TIMEOUT)?;
    session.shake_hands(&mut socket)?;
    ensure!(
        session.read(&mut socket, &mut [0])? == 1,
        "the server closed the connection"
    );
    Ok(())
}

/// A JVM that runs `Certificates.java`, which performs handshakes with Apache's TLS code.
struct Apache {
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Apache {
    fn start() -> Result<Apache> {
        let mut java = program("java");
        java.arg(apache::NO_LOGGING);
        java.args([
            "-Xmx128m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-cp",
        ]);
        java.arg(apache::jars()?.join("*"));
        java.arg(root().join("xtask/interop/Certificates.java"));
        let mut process = java.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let answers = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        Ok(Apache { process, answers })
    }

    /// Connects with Apache's TLS code to `port`, or to Apache itself if it is 0, and returns the
    /// verdict.
    fn dial(&mut self, stores: Stores<'_>, port: u16) -> Result<String> {
        let Stores { own, trusted } = stores;
        let input = self.process.stdin.as_mut().expect("it is piped");
        writeln!(input, "{own}\t{}\t{trusted}\t{port}", stores.password())?;
        Ok(self
            .answers
            .next()
            .context("Certificates.java has ended")??)
    }
}

impl Drop for Apache {
    fn drop(&mut self) {
        // Waiting closes its input, which ends it.
        let _ = self.process.wait();
    }
}
