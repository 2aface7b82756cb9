//! Tests Kerberos quorum authentication among Vivarium servers, and in both directions with
//! Apache's code.

use super::super::super::CONFIG_LINES;
use super::super::super::report::Report;
use super::java;
use super::kdc::{Kdc, keytab_options};
use crate::ensemble::{self, Ensemble};
use crate::process::{root, target};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// The principal that all local servers share.
const MEMBER: &str = "zkquorum/127.0.0.1@EXAMPLE.ORG";
const NON_MEMBER: &str = "zkquorum/elsewhere@EXAMPLE.ORG";
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn run(report: &mut Report, kdc: &Kdc, jars: &Path) -> Result<()> {
    kdc.add(MEMBER)?;
    kdc.add(NON_MEMBER)?;
    let key = kdc.keytab("own", MEMBER)?;
    let server = ("QuorumServer", keytab_options(&key, MEMBER));
    let login = |name: &str, learner: String| {
        let sections = [server.clone(), ("QuorumLearner", learner)];
        kdc.jaas_file(name, &sections)
    };
    let own = login("own", keytab_options(&key, MEMBER))?;
    let foreign = keytab_options(&kdc.keytab("foreign", NON_MEMBER)?, NON_MEMBER);
    let foreign = login("foreign", foreign)?;
    let tickets = kdc.ticket_cache(&key, MEMBER)?;
    let tickets = format!("useTicketCache=true ticketCache=\"{}\"", tickets.display());
    let cached = login("cached", format!("{tickets} principal=\"{MEMBER}\""))?;

    let mut ensemble = prepare("kerberos-peers", 3, kdc, &own)?;
    ensemble.start_all()?;
    report.ok("kerberos: servers that show each other tickets serve");

    let quorum = ensemble.peer_ports(0)[0];
    let dials = apache(jars, kdc, &own, ["dial", &quorum.to_string()]);
    record(
        report,
        "a server takes the ticket of Apache's learner",
        dials,
    );
    let mut alone = prepare("kerberos-apache", 2, kdc, &own)?;
    alone.spawn(0)?;
    let election = alone.peer_ports(1)[1];
    let accepts = apache(jars, kdc, &own, ["accept", &election.to_string()]);
    record(
        report,
        "Apache's server takes the ticket of a server",
        accepts,
    );
    alone.discard();

    ensemble.terminate(2)?;
    ensemble.wipe(2)?;
    switch_jaas_file(&ensemble, &own, &foreign)?;
    ensemble.spawn(2)?;
    let refused = wait_for_refusal(&ensemble);
    record(report, "the ticket of another host is refused", refused);

    ensemble.terminate(2)?;
    switch_jaas_file(&ensemble, &foreign, &cached)?;
    ensemble.spawn(2)?;
    ensemble.wait_until_all_serve(TIMEOUT)?;
    report.ok("kerberos: a ticket from a cache lets the same server in");
    if report.is_success() {
        ensemble.discard();
    }
    rotate_keys(report, kdc, &key)
}

/// `stale` becomes a keytab with which a server refuses every ticket.
fn rotate_keys(report: &mut Report, kdc: &Kdc, stale: &Path) -> Result<()> {
    let current = kdc.keytab("current", MEMBER)?;
    let used = current.with_file_name("used.keytab");
    let install = |keytab: &Path| {
        let copy = used.with_extension("new");
        fs::copy(keytab, &copy).and_then(|_| fs::rename(&copy, &used))
    };
    install(&current)?;
    let sections = ["QuorumServer", "QuorumLearner"].map(|it| (it, keytab_options(&used, MEMBER)));
    let login = kdc.jaas_file("rotated", &sections)?;
    let mut ensemble = prepare("kerberos-rotation", 3, kdc, &login)?;
    ensemble.start_all()?;

    // A frozen KDC is worse than a dead one: each request waits for a timeout.
    kdc.signal("STOP")?;
    install(stale)?;
    let leader = kill_leader(&mut ensemble)?;
    // A server gives this reason only after its connections have failed for a while.
    let refused = wait_for_log(&ensemble, "end before the handshake");
    install(&current)?;
    let elected = refused.and_then(|()| ensemble.wait_until_all_serve(TIMEOUT));
    record(report, "refused tickets are kept without a KDC", elected);
    kdc.signal("CONT")?;
    ensemble.spawn(leader)?;
    ensemble.wait_until_all_serve(TIMEOUT)?;

    install(&kdc.keytab("next", MEMBER)?)?;
    kill_leader(&mut ensemble)?;
    let elected = ensemble.wait_until_all_serve(TIMEOUT);
    record(report, "a leader is elected after a new keytab", elected);
    if report.is_success() {
        ensemble.discard();
    }
    Ok(())
}

/// Returns the leader's index once no survivor still follows it.
fn kill_leader(ensemble: &mut Ensemble) -> Result<usize> {
    let leader = ensemble.leader().context("there is no leader")?;
    ensemble.kill(leader)?;
    wait_until("the followers do not notice", || {
        let is_any_serving = (0..ensemble.size()).any(|index| ensemble.status(index).is_some());
        Ok(!is_any_serving || ensemble.leader().is_some())
    })?;
    Ok(leader)
}

fn record(report: &mut Report, message: &str, outcome: Result<()>) {
    match outcome {
        Ok(()) => report.ok(&format!("kerberos: {message}")),
        Err(why) => report.failed(&format!("kerberos: {message}: {why:#}")),
    }
}

/// Prepares servers that require quorum authentication and use the JAAS file `login`.
fn prepare(name: &str, size: usize, kdc: &Kdc, login: &Path) -> Result<Ensemble> {
    let lines = format!(
        "{CONFIG_LINES}java.security.auth.login.config={}\nquorum.auth.enableSasl=true\n\
         quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n\
         quorum.auth.kerberos.servicePrincipal=zkquorum/_HOST\n",
        login.display()
    );
    let command = vec![
        "env".into(),
        format!("KRB5_CONFIG={}", kdc.config().display()).into(),
        ensemble::binary()?.into(),
        "serve".into(),
    ];
    Ensemble::prepare_with(command, &target().join("ensembles"), name, size, &lines)
}

/// Runs the dialling or accepting side of Apache's quorum authentication against a Vivarium server.
fn apache(jars: &Path, kdc: &Kdc, login: &Path, end: [&str; 2]) -> Result<()> {
    let mut command = java(jars, kdc, login);
    command.arg(root().join("xtask/interop/QuorumAuth.java"));
    let output = command.args(end).output()?;
    let why = String::from_utf8_lossy(&output.stderr);
    ensure!(output.stdout.ends_with(b"proven\n"), "{}", why.trim());
    Ok(())
}

/// Changes the JAAS file in the last server's `zoo.cfg`.
fn switch_jaas_file(ensemble: &Ensemble, before: &Path, after: &Path) -> Result<()> {
    let file = ensemble.home(2).join("zoo.cfg");
    let [before, after] = [before, after].map(|path| path.display().to_string());
    let text = fs::read_to_string(&file)?.replace(&before, &after);
    Ok(fs::write(file, text)?)
}

/// Waits until a server logs that it rejected the third.
fn wait_for_refusal(ensemble: &Ensemble) -> Result<()> {
    let message = format!("it is {NON_MEMBER}, and no `server.N` line has the host");
    wait_for_log(ensemble, &message)?;
    ensure!(ensemble.status(2).is_none(), "the server serves clients");
    Ok(())
}

fn wait_for_log(ensemble: &Ensemble, message: &str) -> Result<()> {
    wait_until(&format!("no log says \"{message}\""), || {
        let log = |index| fs::read_to_string(ensemble.home(index).join("server.log"));
        let logs: Result<String, _> = (0..ensemble.size()).map(log).collect();
        Ok(logs?.contains(message))
    })
}

fn wait_until(failure: &str, mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    let end = Instant::now() + TIMEOUT;
    while !is_done()? {
        ensure!(Instant::now() < end, "{failure}");
        thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}
