//! Tests third-party clients over TLS 1.2 and 1.3, with and without a client certificate.

use super::super::install;
use super::super::report::Report;
use crate::apache;
use crate::ensemble::{Ensemble, binary};
use crate::process::{cargo, exists, output, program, root, run as run_to_end, target};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PASSWORD: &str = "changeit";

/// Builds a client's command, given the server's address and whether to present a certificate.
type ClientCommand = Box<dyn Fn(&str, bool) -> Command>;

/// Installs a client and sets it up with the certificates in a directory.
type ClientSetup = fn(&Path) -> Result<ClientCommand>;

pub(in super::super) fn run(report: &mut Report) -> Result<()> {
    let folder = target().join("interop").join("tls");
    // An earlier run may have left its certificates.
    let _ = fs::remove_dir_all(&folder);
    let mut certs = program(binary()?);
    output(certs.arg("certs").arg(&folder).arg("localhost"))?;
    let setups: [(&str, ClientSetup); 5] = [
        ("Apache's Java client, PKCS12", |folder| {
            java(folder, "PKCS12")
        }),
        ("Apache's Java client, JKS", |folder| java(folder, "JKS")),
        ("kazoo", kazoo),
        ("go-zookeeper", go),
        ("zookeeper-client", rust),
    ];
    let mut clients = Vec::new();
    for (name, setup) in setups {
        match setup(&folder) {
            Ok(client) => clients.push((name, client)),
            Err(error) => report.skipped(&format!("tls: {name}: {error:#}")),
        }
    }
    for version in ["TLSv1.2", "TLSv1.3"] {
        let lines = format!(
            "client.portUnification=true\nssl.clientAuth=want\nssl.enabledProtocols={version}\n\
             ssl.keyStore.location={0}/localhost.pem\nssl.trustStore.location={0}/authority.pem\n",
            folder.display()
        );
        let ensemble = Ensemble::start("tls", 1, &lines)?;
        let server = format!("localhost:{}", ensemble.client(0).port());
        for (name, client_command) in &clients {
            for has_certificate in [true, false] {
                let what = if has_certificate { "with" } else { "without" };
                let what = format!("{name}: {version}, {what} a certificate");
                let printed = client_command(&server, has_certificate).output()?;
                let text = String::from_utf8_lossy(&printed.stdout).replace(": ", ":");
                if has_expected_identity(&text, has_certificate) {
                    report.ok(&what);
                } else {
                    let errors = String::from_utf8_lossy(&printed.stderr);
                    report.failed(&format!("{what}: {text}{errors}"));
                }
            }
        }
        if report.is_success() {
            ensemble.discard();
        }
    }
    Ok(())
}

/// Whether the client printed an `x509` identity if it has a certificate, and an anonymous one
/// otherwise.
fn has_expected_identity(printed: &str, has_certificate: bool) -> bool {
    if has_certificate {
        printed.contains("x509:CN=client")
    } else {
        !printed.contains("x509:")
            && ["world:anyone", "ip:127.0.0.1"]
                .iter()
                .any(|it| printed.contains(it))
    }
}

/// Apache's Java shell with stores of this type.
fn java(folder: &Path, kind: &'static str) -> Result<ClientCommand> {
    let jars = apache::jars()?;
    ensure!(
        exists("openssl"),
        "there is no openssl, which makes the stores"
    );
    let path = |name: &str| folder.join(format!("{name}.{kind}"));
    let (own, trust) = (path("own"), path("trust"));
    let pkcs12 = folder.join("client.p12");
    let mut export = program("openssl");
    export.args(["pkcs12", "-export", "-passout", &format!("pass:{PASSWORD}")]);
    export.arg("-in").arg(folder.join("client.pem"));
    output(export.arg("-out").arg(&pkcs12))?;
    let mut import = program("keytool");
    import.args(["-importkeystore", "-noprompt", "-deststoretype", kind]);
    import.args(["-srcstorepass", PASSWORD, "-deststorepass", PASSWORD]);
    import.arg("-srckeystore").arg(&pkcs12);
    output(import.arg("-destkeystore").arg(&own))?;
    let mut import = program("keytool");
    import.args(["-importcert", "-noprompt", "-storetype", kind]);
    import.args(["-storepass", PASSWORD, "-file"]);
    import.arg(folder.join("authority.pem"));
    output(import.arg("-keystore").arg(&trust))?;
    Ok(Box::new(move |server, has_certificate| {
        let mut command = program("java");
        command.arg(apache::NO_LOGGING);
        command.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        let mut set = |key: &str, value: &str| {
            command.arg(format!("-Dzookeeper.{key}={value}"));
        };
        set("client.secure", "true");
        set("ssl.enabledProtocols", "TLSv1.2,TLSv1.3");
        set(
            "clientCnxnSocket",
            "org.apache.zookeeper.ClientCnxnSocketNetty",
        );
        let mut stores = vec![("trustStore", &trust)];
        stores.extend(has_certificate.then_some(("keyStore", &own)));
        for (name, store) in stores {
            set(
                &format!("ssl.{name}.location"),
                &store.display().to_string(),
            );
            set(&format!("ssl.{name}.type"), kind);
            set(&format!("ssl.{name}.password"), PASSWORD);
        }
        command.arg("-cp").arg(jars.join("*"));
        command.arg("org.apache.zookeeper.ZooKeeperMain");
        command.args(["-waitforconnection", "-server", server, "whoami"]);
        command
    }))
}

fn kazoo(folder: &Path) -> Result<ClientCommand> {
    let python = install::kazoo()?;
    Ok(with_files(folder, move || {
        let mut command = program(&python);
        command.arg(root().join("xtask/interop/tls_client.py"));
        command
    }))
}

fn go(folder: &Path) -> Result<ClientCommand> {
    let module = install::go()?;
    let sources = module.join("tls");
    fs::create_dir_all(&sources)?;
    fs::copy(
        root().join("xtask/interop/go/tls/main.go"),
        sources.join("main.go"),
    )?;
    let built = folder.join("go-client");
    let mut build = program("go");
    build.current_dir(&module).args(["build", "-o"]).arg(&built);
    output(build.arg("./tls"))?;
    Ok(with_files(folder, move || program(&built)))
}

fn rust(folder: &Path) -> Result<ClientCommand> {
    let name = "zookeeper-client-tls";
    let built = super::rust::built();
    let mut build = cargo();
    build.args(["build", "--quiet", "--bin", name, "--manifest-path"]);
    build.arg(install::rust()?.join("Cargo.toml"));
    run_to_end(build.arg("--target-dir").arg(&built)).context("cargo does not build it")?;
    Ok(with_files(folder, move || {
        program(built.join("debug").join(name))
    }))
}

/// Appends the server address and the PEM files to a client's command.
fn with_files(folder: &Path, start: impl Fn() -> Command + 'static) -> ClientCommand {
    let folder: PathBuf = folder.to_owned();
    Box::new(move |server, has_certificate| {
        let mut command = start();
        command.arg(server).arg(folder.join("authority.pem"));
        command.args(has_certificate.then(|| folder.join("client.pem")));
        command
    })
}
