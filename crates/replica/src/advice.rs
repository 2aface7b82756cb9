//! Tells an operator why a server does not serve or has no vote, and what ends that. The log,
//! `status`, the probes and the console all show this text, and the simulated operator follows it.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Display;
use zab_links::Need;
use zk_types::{ServerId, mutant};

/// The cause of a wait and its remedy, as a sentence about "this server".
pub fn advice(need: &Need, unreachable: &[ServerId]) -> String {
    let cause = cause(need, unreachable);
    // These reasons begin with their own cause.
    if matches!(need, Need::NotWhole { .. } | Need::Restart) {
        return cause;
    }
    with_unreachable(cause, unreachable)
}

/// The advice for [`Need::AllMembers`] if the ensemble is known to have data.
pub(crate) fn advice_for_first_election(unreachable: &[ServerId]) -> String {
    let cause = "a new ensemble needs all of its servers, and this one already has data, so keep the data \
                 directories. If a server is lost for good, start an empty one with its address, `myid` and `zoo.cfg`";
    with_unreachable(cause.into(), unreachable)
}

fn with_unreachable(cause: String, unreachable: &[ServerId]) -> String {
    if unreachable.is_empty() {
        return cause;
    }
    mutant!("unreachable-servers-not-named", return cause);
    // Until its log proves that a reconfiguration was committed, a server also needs the previous
    // voters, which its config file may no longer list.
    let unlisted = "If one has moved and has no line there, as after its removal, add its line with `:observer`, \
                    and restart this server. ";
    mutant!("no-advice-for-a-removed-server", unlisted = "");
    format!(
        "cannot reach {}; start any that is down, and check the network and their addresses in this server's `server.N` lines. {unlisted}{}{}",
        servers(unreachable),
        cause[..1].to_uppercase(),
        &cause[1..]
    )
}

/// What to check first if a server's files are not whole. `defect` is a [`wal::Defect`].
pub fn advice_for_defect(defect: &dyn Display) -> String {
    format!(
        "{defect}, so this server runs without its data, and has changed nothing. First check that its disks are \
         mounted, that `dataDir` and `dataLogDir` are right, and that any copy has finished. If it goes on \
         waiting once its files are back, restart it"
    )
}

fn cause(need: &Need, unreachable: &[ServerId]) -> String {
    match need {
        Need::AllMembers => "a new ensemble needs all of its servers. If this ensemble has never had data, a majority is \
             enough: stop the running servers, run `vivarium init zoo.cfg` on each, and restart them"
            .into(),
        Need::Majority { missing } => format!(
            "a quorum needs {missing} more. If their disks are lost, start them with empty ones, and this message \
             will say how to go on"
        ),
        // An absent server may have writes that the present ones lack.
        Need::Refounding { .. } if !unreachable.is_empty() => {
            "too few servers have kept their data for a quorum, and the newest writes may be on an absent one. Once all \
             of them run, with empty disks if theirs are lost, this message will say how to go on"
                .into()
        }
        Need::Refounding { intact } if intact.is_empty() => {
            "no voter reports that it has all of this ensemble's data. An observer, or a server on which `refound` has \
             run, may still have it. If it is lost for good, start a new ensemble and restore a backup, or put back a \
             copy of one data directory and run `vivarium refound` there"
                .into()
        }
        Need::Refounding { intact } => format!(
            "a quorum of servers must have the data, but it is left only on {}; if this lasts, first check the others' mounts and \
             paths. If you have just added them, put the former lines back, and add fewer voters at a time. If their data is lost for good, stop all servers and run `vivarium refound zoo.cfg` on each. \
             Where it reports that data is missing or lost, move everything except `myid` out of the data directories \
             to a safe place; correct any other error, and repeat the command. Then start all servers",
            servers(intact)
        ),
        Need::FormerVoters { servers: missing } => format!(
            "its `server.N` lines name other voters than its data does, and too few of the former voters take part \
             in that change; it lacks {}. If the new lines list them as voters, restart them with \
             those lines. Otherwise put the former lines back, and remove fewer voters at a time. To go on without \
             them, stop them for good, stop this server, and run `vivarium refound zoo.cfg`, which keeps its data and sessions",
            servers(missing)
        ),
        Need::Election => "enough servers are reachable on their election ports, but no leader is established; check that \
             they can reach each other's quorum ports, and look for faults in the network, slow disks or errors in their logs"
            .into(),
        Need::Leader => "this observer has found no leader among the voters that it knows. If they have none, their logs \
             say why. If the voters have changed, add the current ones to its `server.N` lines, and restart it"
            .into(),
        Need::Disk { hangs } => format!(
            "its disk has not completed a write for {} s; check the disk's load and health",
            hangs.as_secs()
        ),
        Need::Snapshot => "it has yet to receive and load the leader's snapshot".into(),
        Need::CatchUp { leader } => format!(
            "server {leader} is elected, and this server has yet to catch up with it. Large data takes a while; if this \
             lasts, check that the leader's quorum port is reachable, and look for faults in the network, slow disks or errors in both logs"
        ),
        Need::Vote => "it has lost data, and serves clients without a vote. The vote returns by itself while at least half \
             of the voters run with their data; restart no other voter until then"
            .into(),
        Need::OtherVoters => "it has lost data, and only a leader can give its vote back, but it knows of no other voter; \
             if there are other voters, list them as members in `zoo.cfg`, and restart it. If they are gone for good, stop \
             it and run `vivarium refound --accept-data-loss zoo.cfg`, which continues with what it has"
            .into(),
        Need::Membership => "it has found the ensemble, but is not a member; add it with `vivarium members add`, or stop it. Until it is \
             added, it gets no data, unless it authenticates with `quorum.auth.*` or a certificate from the trust store"
            .into(),
        Need::Listing { servers: refusing } => format!(
            "it is refused by {}, where the log says why. Either another process has this server's `myid`, or the \
             members there do not include it with this address and role. In that case, give all servers the same \
             `server.N` lines and restart them, or with reconfigEnabled use `vivarium members`",
            servers(refusing)
        ),
        Need::Identity {
            expected, found, ..
        } => format!(
            "server {found} answers at the address of server {expected}; check `myid` on that machine first, and then \
             this server's `server.{expected}` line"
        ),
        Need::Handshake { servers: other, .. } => format!(
            "its connections to {} are accepted, but end before the handshake; check that both sides agree on \
             `sslQuorum`, the certificates and `quorum.auth.*`, and read both logs. With Kerberos, check that the KDC \
             answers and that the keytabs are current. If a proxy is in between, check that the server behind it runs",
            servers(other)
        ),
        Need::History { servers: other } => format!(
            "its data and that of {} belong to different histories; check the addresses and the volumes of both sides. \
             To give up one side's data, stop it and move `vivarium-1` out of its `dataDir` and `dataLogDir`",
            servers(other)
        ),
        Need::Memory { used, limit } => format!(
            "the data takes {} MiB, and this server can hold {} MiB; it returns by itself once the data fits, \
             so delete znodes, or restart it with as much memory as the others, and raise vivarium.memoryLimit if it is set",
            used.div_ceil(1 << 20),
            limit >> 20
        ),
        Need::NotWhole { defect, besides, .. } => format!(
            "{}. If they are lost, it needs a leader: {}",
            advice_for_defect(defect),
            advice(besides, unreachable)
        ),
        Need::Restart => "its files have changed since it started, so it must start again to use them".into(),
        Need::Space => "the leader's data does not fit beside the `replaced-*` files, which may hold writes that no other \
             server has; enlarge the volume, or move those files to another disk and restart this server"
            .into(),
        Need::Migration => "it has yet to get the data of the ensemble that it replaces; `vivarium migrate status` says why".into(),
        Need::OldEnsemble => "it has its own data, and is asking the servers in `migrate.from` whether there was a cutover; \
             remove that setting once the migration is complete"
            .into(),
        Need::Cutover => "it has its own data, but the ensemble in `migrate.from` has had no cutover, so that data was not \
             migrated from there. To migrate, stop all new servers, move `vivarium-1` out of their `dataDir` and \
             `dataLogDir`, and start them again. To serve this data instead, remove `migrate.from` and restart this server"
            .into(),
        Need::NewerImport { own, imported } => format!(
            "its `version-2.apache` has writes up to zxid {own}, but the ensemble's import ends at {imported}. To keep \
             those writes, stop all servers; on each, move `vivarium-1` out of `dataDir` and `dataLogDir`, and rename any \
             `version-2.apache` back to `version-2`; then import the server with the highest zxid. That drops any writes \
             since the import. To go on without Apache's later writes instead, move `version-2.apache` out of this server's \
             directories, and restart it"
        ),
        Need::Repair { .. } | _ => format!("it waits for {}", need.name()),
    }
}

fn servers(ids: &[ServerId]) -> String {
    let list: Vec<String> = ids.iter().map(ToString::to_string).collect();
    let noun = if ids.len() == 1 { "server" } else { "servers" };
    format!("{noun} {}", list.join(", "))
}
