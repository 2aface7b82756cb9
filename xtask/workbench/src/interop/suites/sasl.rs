//! SASL DIGEST-MD5 with clients of other projects: kazoo with pure-sasl, and Apache's Java shell
//! with a JAAS file.

use super::super::report::Report;
use super::super::transport::Transport;
use super::super::{CONFIG_LINES, checks, install};
use crate::apache;
use crate::ensemble::Ensemble;
use crate::process::{root, target};
use anyhow::Result;
use std::fs;
use std::path::Path;

const USERS: &str = "bob:bobpw\nroot:rootpw\n";
const SASL: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
                    superUser=root\n";

pub(in super::super) fn run(transport: Transport, report: &mut Report) -> Result<()> {
    let folder = target().join("interop").join("sasl");
    fs::create_dir_all(&folder)?;
    let users = folder.join("users");
    fs::write(&users, USERS)?;
    let lines = format!("{CONFIG_LINES}{SASL}sasl.usersFile={}\n", users.display());
    let optional = transport.start("sasl", 3, &lines)?;
    let required = format!("{lines}sessionRequireClientSASLAuth=true\n");
    let required = transport.start("sasl-demanded", 1, &required)?;
    let disabled = transport.start("sasl-without", 1, CONFIG_LINES)?;
    match install::sasl() {
        Ok(python) => {
            let script = root().join("xtask/interop/sasl_checks.py");
            let mut command = transport.program(python);
            command.arg(script);
            for servers in [&optional, &required, &disabled] {
                command.arg(servers.connect_string());
            }
            checks::run(&mut command, None, report)?;
        }
        Err(error) => report.skipped(&format!("sasl: kazoo: {error:#}")),
    }
    match apache::jars() {
        Ok(jars) => {
            for servers in [&optional, &required] {
                java(&jars, &folder, transport, servers, report)?;
            }
        }
        Err(error) => report.skipped(&format!("sasl: Apache's shell: {error:#}")),
    }
    if report.is_success() {
        optional.discard();
        required.discard();
        disabled.discard();
    }
    Ok(())
}

/// Checks zkCli with the right password and with a wrong one.
fn java(
    jars: &Path,
    folder: &Path,
    transport: Transport,
    servers: &Ensemble,
    report: &mut Report,
) -> Result<()> {
    let shell = |password: &str, args: &[&str]| -> Result<String> {
        let login = folder.join(format!("client-{password}.conf"));
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
        let options = format!("username=\"bob\" password=\"{password}\"");
        fs::write(
            &login,
            format!("Client {{ {module} required {options}; }};\n"),
        )?;
        let mut command = transport.java();
        command.arg(apache::NO_LOGGING);
        command.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        // Apache's client disables DIGEST-MD5 in FIPS mode.
        command.arg("-Dzookeeper.fips-mode=false");
        command.arg(format!(
            "-Djava.security.auth.login.config={}",
            login.display()
        ));
        command.arg("-cp").arg(jars.join("*"));
        command.arg("org.apache.zookeeper.ZooKeeperMain");
        command.args(["-waitforconnection", "-server", &servers.connect_string()]);
        let output = command.args(args).output()?;
        let text = [output.stdout, output.stderr].concat();
        Ok(String::from_utf8_lossy(&text).into_owned())
    };
    let mut check = |message: &str, text: &str, passed: bool| {
        let what = format!("java: {message}");
        if passed {
            report.ok(&what);
        } else {
            report.failed(&format!("{what}: {}", text.trim()));
        }
    };
    let text = shell("bobpw", &["whoami"])?;
    check(
        "a user is known by its name",
        &text,
        text.contains("sasl: bob"),
    );
    let text = shell("bobpw", &["create", "/sasl-java", "x", "sasl:bob:cdrwa"])?;
    let is_created = text.contains("Created /sasl-java");
    check("a user keeps a node for itself", &text, is_created);
    let text = shell("bobpw", &["getAcl", "/sasl-java"])?;
    check("and reads whose it is", &text, text.contains("'sasl,'bob"));
    let text = shell("wrong", &["getAcl", "/sasl-java"])?;
    check(
        "a wrong password opens nothing",
        &text,
        !text.contains("'sasl,'bob"),
    );
    Ok(())
}
