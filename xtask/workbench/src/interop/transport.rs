//! How the clients of a suite connect: in plaintext or over TLS.

use crate::ensemble::Ensemble;
use crate::process::{output, program, root, target};
use anyhow::Result;
use clap::ValueEnum;
use std::ffi::OsStr;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// Tells a check program to use TLS, and names the directory of the certificates.
const VARIABLE: &str = "INTEROP_TLS";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Transport {
    Plaintext,
    Tls,
}

impl Transport {
    /// Distinguishes the name of a report, an ensemble or a transcript.
    pub(super) fn name(self, name: &str) -> String {
        match self {
            Transport::Plaintext => name.to_owned(),
            Transport::Tls => format!("{name}-tls"),
        }
    }

    /// Makes new certificates, if it needs any.
    pub(super) fn prepare(self) -> Result<()> {
        if self == Transport::Tls {
            fs::create_dir_all(certificates())?;
            output(program(root().join("xtask/interop/certificates.sh")).arg(certificates()))?;
        }
        Ok(())
    }

    /// Adds its settings to lines of a `zoo.cfg`. The client port also accepts plaintext, so that
    /// servers are watched, killed and named in the same way with either transport.
    pub(super) fn config(self, lines: &str) -> String {
        match self {
            Transport::Plaintext => lines.to_owned(),
            Transport::Tls => format!(
                "{lines}client.portUnification=true\nssl.clientAuth=none\n\
                 serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
                 ssl.keyStore.location={0}/server.pem\nssl.trustStore.location={0}/authority.pem\n",
                certificates().display()
            ),
        }
    }

    /// As [`Ensemble::start`].
    pub(super) fn start(self, name: &str, size: usize, lines: &str) -> Result<Ensemble> {
        Ensemble::start(&self.name(name), size, &self.config(lines))
    }

    /// A check program that connects in this way.
    pub(super) fn program(self, name: impl AsRef<OsStr>) -> Command {
        let mut command = program(name);
        match self {
            Transport::Plaintext => command.env_remove(VARIABLE),
            Transport::Tls => command.env(VARIABLE, certificates()),
        };
        command
    }

    /// The certificate that clients trust, if they use TLS.
    pub(super) fn authority(self) -> Option<PathBuf> {
        (self == Transport::Tls).then(|| certificates().join("authority.pem"))
    }

    /// A JVM in which Apache's client connects in this way.
    pub(super) fn java(self) -> Command {
        let mut command = program("java");
        if let Some(authority) = self.authority() {
            command.arg("-Dzookeeper.client.secure=true");
            command.arg("-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty");
            command.arg(format!(
                "-Dzookeeper.ssl.trustStore.location={}",
                authority.display()
            ));
        }
        command
    }
}

/// Each process has its own, because servers reload files that change.
fn certificates() -> PathBuf {
    target().join(format!("interop/certificates/{}", std::process::id()))
}
