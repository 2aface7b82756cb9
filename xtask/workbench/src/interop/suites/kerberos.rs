//! Tests Kerberos authentication between zkCli and Vivarium, with Debian's KDC.

mod kdc;
mod peers;

use super::super::report::Report;
use super::super::{CONFIG_LINES, install};
use crate::apache;
use crate::ensemble::Ensemble;
use crate::process::program;
use anyhow::Result;
use kdc::{Kdc, keytab_options};
use std::path::Path;
use std::process::Command;

const SERVER: &str = "zookeeper/localhost@EXAMPLE.ORG";
const CLIENT: &str = "alice@EXAMPLE.ORG";

pub(in super::super) fn run(report: &mut Report) -> Result<()> {
    let Some((programs, jars)) =
        report.or_skip(install::kerberos().and_then(|it| Ok((it, apache::jars()?))))
    else {
        return Ok(());
    };
    let kdc = Kdc::start(programs, &[SERVER, CLIENT])?;
    let (own, client) = (kdc.keytab("server", SERVER)?, kdc.keytab("client", CLIENT)?);
    let login = kdc.jaas_file("Server", &[("Server", keytab_options(&own, SERVER))])?;
    let lines = format!(
        "{CONFIG_LINES}java.security.auth.login.config={}\nsessionRequireClientSASLAuth=true\n",
        login.display()
    );
    let ensemble = Ensemble::start("kerberos", 1, &lines)?;
    let login = kdc.jaas_file("Client", &[("Client", keytab_options(&client, CLIENT))])?;
    let mut check = |message: &str, expected: &str| -> Result<()> {
        let text = whoami(&jars, &kdc, &login, &ensemble)?;
        if text.contains(expected) {
            report.ok(&format!("kerberos: {message}"));
        } else {
            report.failed(&format!("kerberos: {message}: {}", text.trim()));
        }
        Ok(())
    };
    check(
        "a client is known by its principal",
        &format!("sasl: {CLIENT}"),
    )?;
    // Rotate the server's key, so that new tickets use a key that the server does not have.
    kdc.keytab("other", SERVER)?;
    check("a ticket for another key is refused", "AuthFailed")?;
    if report.is_success() {
        ensemble.discard();
    }
    peers::run(report, &kdc, &jars)
}

/// The answer of Apache's shell to `whoami`.
fn whoami(jars: &Path, kdc: &Kdc, login: &Path, ensemble: &Ensemble) -> Result<String> {
    let port = ensemble.client(0).port();
    let mut command = java(jars, kdc, login);
    command.arg(format!("-Dzookeeper.server.principal={SERVER}"));
    command.arg("org.apache.zookeeper.ZooKeeperMain");
    command.args(["-timeout", "5000", "-server", &format!("localhost:{port}")]);
    let output = command.arg("whoami").output()?;
    let text = [output.stdout, output.stderr].concat();
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// A `java` command with Apache's classes and the JAAS file `login`.
fn java(jars: &Path, kdc: &Kdc, login: &Path) -> Command {
    let mut command = program("java");
    command.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
    for (key, file) in [
        ("java.security.krb5.conf", &*kdc.config()),
        ("java.security.auth.login.config", login),
    ] {
        command.arg(format!("-D{key}={}", file.display()));
    }
    command.arg("-cp").arg(jars.join("*"));
    command
}
