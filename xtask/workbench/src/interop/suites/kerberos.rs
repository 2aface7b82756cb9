//! Tests Kerberos authentication between Apache's Java client and Vivarium, with Debian's KDC.

mod kdc;
mod peers;

use super::super::report::Report;
use super::super::{CONFIG_LINES, install};
use crate::apache;
use crate::ensemble::{Ensemble, binary};
use crate::process::{output, program, root};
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
    let certs = kdc.config().with_file_name("certs");
    output(program(binary()?).arg("certs").arg(&certs).arg("localhost"))?;
    let lines = format!(
        "{CONFIG_LINES}java.security.auth.login.config={}\nsessionRequireClientSASLAuth=true\n\
         client.portUnification=true\nssl.keyStore.location={certs}/localhost.pem\n\
         ssl.trustStore.location={certs}/authority.pem\n",
        login.display(),
        certs = certs.display()
    );
    let ensemble = Ensemble::start("kerberos", 1, &lines)?;
    let login = kdc.jaas_file("Client", &[("Client", keytab_options(&client, CLIENT))])?;
    let server = format!("localhost:{}", ensemble.client(0).port());
    let [mut whoami, mut netty] = [(); 2].map(|()| {
        let mut command = java(&jars, &kdc, &login);
        command.arg(format!("-Dzookeeper.server.principal={SERVER}"));
        command
    });
    whoami.arg("org.apache.zookeeper.ZooKeeperMain");
    whoami.args(["-timeout", "5000", "-server", &server, "whoami"]);
    netty.arg(root().join("xtask/interop/NettyLogins.java"));
    netty.args([&server, CLIENT]).arg(&certs);
    let mut check = |message: &str, client: &mut Command, expected: &str| -> Result<()> {
        let printed = client.output()?;
        let printed = [printed.stdout, printed.stderr].concat();
        let text = String::from_utf8_lossy(&printed);
        if text.contains(expected) {
            report.ok(&format!("kerberos: {message}"));
        } else {
            report.failed(&format!("kerberos: {message}: {}", text.trim()));
        }
        Ok(())
    };
    check(
        "a client is known by its principal",
        &mut whoami,
        &format!("sasl: {CLIENT}"),
    )?;
    check(
        "clients over Netty, with and without TLS, read a protected znode at once",
        &mut netty,
        "300 of 300 reads succeeded",
    )?;
    // Rotate the server's key, so that new tickets use a key that the server does not have.
    kdc.keytab("other", SERVER)?;
    check(
        "a ticket for another key is refused",
        &mut whoami,
        "AuthFailed",
    )?;
    if report.is_success() {
        ensemble.discard();
    }
    peers::run(report, &kdc, &jars)
}

/// A `java` command with Apache's classes and the JAAS file `login`.
fn java(jars: &Path, kdc: &Kdc, login: &Path) -> Command {
    let mut command = program("java");
    command.arg(apache::NO_LOGGING);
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
