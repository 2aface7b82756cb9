//! Tests of `vivarium migrate finish` against mock servers.

use super::*;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{Instant, ServerId, SessionId};

const fn following(diverged: bool, aborted: Option<i32>) -> Stage {
    Stage::Following {
        zxid: 0x5_0000_0007,
        servers: 2,
        diverged,
        aborted,
    }
}

const READY: Stage = following(false, None);
const MIGRATED: Stage = Stage::Migrated { lost_writes: 12 };
const LATE: Stage = Stage::Late {
    version: 2,
    servers: 2,
};

/// Each stage with its phrase and its fields. Commands of other versions read them too.
const REPORTS: [(Stage, &str, &str); 7] = [
    (Stage::Disconnected, "apart", "stage=disconnected"),
    (
        READY,
        "following to 0x500000007, one of 2 new servers",
        "stage=following zxid=0x500000007 servers=2 diverged=false",
    ),
    (
        following(true, None),
        "following to 0x500000007, one of 2 new servers, and its tree differs",
        "stage=following zxid=0x500000007 servers=2 diverged=true",
    ),
    (
        following(true, Some(3)),
        "following to 0x500000007, one of 2 new servers, and its tree differs, mark 3 called off",
        "stage=following zxid=0x500000007 servers=2 diverged=true aborted=3",
    ),
    (
        LATE,
        "late behind mark 2, one of 2 new servers",
        "stage=late version=2 servers=2",
    ),
    (Stage::Bootstrapping, "beginning", "stage=bootstrapping"),
    (
        MIGRATED,
        "over, 12 writes left behind",
        "stage=migrated lost_writes=12",
    ),
];

fn stage_of(lines: &str) -> Result<Stage, String> {
    NewServer::parse(&format!("{lines}Mode: observer\n")).map(|server| server.stage)
}

#[test]
fn a_server_reports_the_phrase_and_the_fields() {
    for (stage, phrase, fields) in REPORTS {
        let expected = format!("Migration: {phrase}\nMigration state: id=4 {fields}\n");
        assert_eq!(stage.srvr_lines(ServerId(4)), expected);
    }
}

#[test]
fn the_fields_decide_and_the_phrase_is_not_read() {
    for (stage, phrase, fields) in REPORTS {
        let lines = format!("Migration: reworded\nMigration state: {fields} later=1\n");
        assert_eq!(stage_of(&lines), Ok(stage));
        assert!(stage_of(&format!("Migration: {phrase}\n")).is_err());
    }
}

#[test]
fn an_unknown_or_truncated_state_is_never_taken_for_a_good_one() {
    for lines in [
        "Migration cannot reach: 3 otherwise\n",
        "Migration state: stage=paused\n",
        "Migration state: stage=following zxid=0x5 servers=2\n",
        "Zookeeper version: 3.9.5-41fa1b7\n",
    ] {
        assert!(stage_of(lines).is_err(), "{lines}");
    }
    assert!(NewServer::parse("Zxid: 0x5\nMigr").is_err());
}

#[test]
fn clients_of_an_old_server_are_counted_without_the_one_that_asks() {
    let srvr = |connections| format!("Connections: {connections}\nZxid: 0x5\nMode: follower\n");
    let cons = " /[::1]:4711[1](queued=0,sid=0x1,lop=PING)\n /10.0.0.8:5[0](queued=0)\n\n";
    let old = OldServer::parse(&srvr(2), Some(cons)).unwrap();
    assert_eq!((old.clients, old.addresses), (1, names("[::1]:4711")));
    let refused = "cons is not executed because it is not in the whitelist.";
    assert_eq!(
        OldServer::parse(&srvr(2), Some(refused)).unwrap().clients,
        1
    );
    let with_tls_clients = OldServer::parse(&srvr(5), Some(cons)).unwrap();
    assert_eq!(with_tls_clients.clients, 4);
}

fn names(list: &str) -> Vec<String> {
    list.split_terminator(',').map(String::from).collect()
}

/// Two new servers `n1` and `n2`, and old servers `o1` (the leader) to `o4` (an observer). Any
/// suffix makes an alias.
struct Servers {
    new: [Stage; 2],
    config: &'static str,
    mntr: &'static str,
    writes: Vec<Write>,
    write_result: Result<(), WriteError>,
    /// The new servers' mode, and the settings that `n2` lacks.
    mode: &'static str,
    lacks: Settings,
    /// What the new servers state, and until when.
    unreached: Option<(Unreached, Instant)>,
    /// The version of the old ensemble's cutover znode.
    cutover: Option<i32>,
    /// The stages after the cutover.
    outcome: [Stage; 2],
    /// Each with the number of writes before it.
    warnings: Vec<(usize, String)>,
}

impl Servers {
    fn new() -> Servers {
        Servers {
            new: [READY; 2],
            config: "server.1=a:1:2:participant\nserver.2=b:1:2:participant\nserver.3=c:1:2:participant\n\
                     server.4=d:1:2:observer\nversion=0",
            mntr: "mntr is not executed because it is not in the whitelist.\n",
            writes: Vec::new(),
            write_result: Ok(()),
            mode: "follower",
            lacks: Settings::default(),
            unreached: None,
            cutover: None,
            outcome: [MIGRATED; 2],
            warnings: Vec::new(),
        }
    }

    /// The old ensemble has had a cutover.
    fn after_cutover(new: [Stage; 2]) -> Servers {
        Servers {
            new,
            cutover: Some(0),
            ..Servers::new()
        }
    }

    fn respond(&self, server: &str, word: &str) -> Result<String, String> {
        let id = id_of(server);
        match (&server[..1], word) {
            ("n", _) => {
                let lines = self.new[usize::from(id) - 1].srvr_lines(ServerId(id.into()));
                let lacks = if id == 2 {
                    self.lacks
                } else {
                    Default::default()
                };
                let unreached = self.unreached.map(|(it, _)| it.srvr_line());
                let lines = lines + &unreached.unwrap_or_default();
                let (lacks, mode) = (lacks.srvr_line(), self.mode);
                Ok(format!("Zxid: 0x3ed00000000\n{lines}{lacks}Mode: {mode}\n"))
            }
            ("o", "srvr") => {
                let mode = if id == 1 { "leader" } else { "follower" };
                Ok(format!(
                    "Zookeeper version: 3.9.5\nConnections: 1\nZxid: 0x500000007\nMode: {mode}\n"
                ))
            }
            ("o", "mntr") => Ok(self.mntr.into()),
            _ => Err("connection refused".into()),
        }
    }

    fn apply(&mut self, write: Write) {
        self.writes.push(write);
        self.new = match self.new {
            [LATE, LATE] => [following(false, Some(3)); 2],
            [Stage::Following { .. }, _] => {
                self.cutover = Some(0);
                self.outcome
            }
            other => other,
        };
    }

    fn finish(&mut self, new: &str, old: &str, down: &[u64]) -> Result<(), String> {
        let mut now = Instant::from_millis(0);
        let mut options = Options::new(names(new), names(old), Duration::from_secs(1));
        options.down = down.to_vec();
        let mut finish = Finish::new(now, options);
        let mut rounds = 0..100_000;
        loop {
            assert!(rounds.next().is_some(), "the command never ends");
            let input = match finish.poll_output() {
                Some(Output::Ask { server, word }) => {
                    let response = self.respond(&server, word);
                    Input::Response((server, response))
                }
                Some(Output::Identify { server }) => {
                    let session = SessionId(i64::from(id_of(&server)) << 56 | 7);
                    let identity = Identity::new(session, self.config.as_bytes());
                    let identity = identity.with_cutover_version(self.cutover);
                    Input::Identified((server, Ok(identity)))
                }
                Some(Output::Write { write, servers }) => {
                    let are_new = servers.iter().all(|server| server.starts_with('n'));
                    assert!(write != Write::Delete || are_new, "{servers:?}");
                    self.apply(write);
                    Input::Written(self.write_result.clone())
                }
                Some(Output::Progress(_)) => continue,
                Some(Output::Warning(text)) => {
                    self.warnings.push((self.writes.len(), text));
                    continue;
                }
                Some(Output::Finished(result)) => return result.map_err(|error| error.to_string()),
                None => {
                    now = finish.next_deadline().expect("a deadline is set");
                    self.unreached.take_if(|(_, until)| *until <= now);
                    Input::Timeout
                }
            };
            finish.handle(now, input);
        }
    }

    #[track_caller]
    fn refuses(&mut self, new: &str, old: &str, down: &[u64], reason: &str) {
        let error = self.finish(new, old, down).unwrap_err();
        assert!(error.contains(reason), "{error}");
        assert_eq!(self.writes, []);
    }
}

fn id_of(server: &str) -> u8 {
    server.as_bytes()[1] - b'0'
}

const NEW: &str = "n1,n2";
const OLD: &str = "o1,o2,o3,o4";

#[test]
fn the_cutover_needs_every_old_member() {
    let mut servers = Servers::new();
    servers.refuses(NEW, "", &[], "no old server");
    servers.refuses(NEW, "o1,o2,o4", &[], "server.3=c:1:2:participant");
    servers.refuses(NEW, "o1,o2,o3", &[], "server.4=d:1:2:observer");
    servers.refuses(NEW, "o1,o2,o2,o4", &[], "--down 3");
    servers.refuses(NEW, "o1,o2,o2b,o4", &[], "o2 and o2b are the same server");
    servers.refuses(NEW, "o1,n2,o3,o4", &[], "it runs Vivarium");
    assert_eq!(servers.finish(NEW, "o1,o2,o2b,o3,o4", &[]), Ok(()));
    assert_eq!(servers.writes, [Write::Create, Write::Delete]);
}

#[test]
fn an_unreached_voter_is_an_obstacle_only_before_the_cutover() {
    for (unreached, reason) in [
        (
            Unreached::ElectionPort(ServerId(2)),
            "2 at its election port",
        ),
        (Unreached::QuorumPort(ServerId(2)), "2 at its quorum port"),
        (
            Unreached::Login(ServerId(2)),
            "n1 cannot authenticate to server 2",
        ),
    ] {
        let mut servers = Servers::new();
        servers.unreached = Some((unreached, Instant::from_millis(60_000)));
        servers.refuses(NEW, OLD, &[], "nothing was changed");
        servers.refuses(NEW, OLD, &[], reason);
        servers.new = [READY, Stage::Bootstrapping];
        servers.refuses(NEW, OLD, &[], "did not finish in time");
    }
}

#[test]
fn a_voter_that_has_just_started_causes_no_refusal() {
    let mut servers = Servers::new();
    servers.unreached = Some((
        Unreached::ElectionPort(ServerId(2)),
        Instant::from_millis(400),
    ));
    assert_eq!(servers.finish(NEW, OLD, &[]), Ok(()));
}

#[test]
fn an_old_server_that_is_down_must_be_declared() {
    let mut servers = Servers::new();
    servers.refuses(NEW, "o1,o2,x3,o4", &[], "pass its server id with --down");
    servers.refuses(NEW, "o1,o2", &[3], "--down 4");
    servers.mntr = "zk_learners\t5\nzk_synced_followers\t2\n";
    servers.refuses(NEW, "o1,o2,o4", &[3], "counts 4 running servers");
    servers.mntr = "zk_learners\t4\nzk_synced_followers\t1\n";
    assert_eq!(servers.finish(NEW, "o1,o2,o4", &[3]), Ok(()));
}

#[test]
fn without_a_list_of_members_the_leader_counts_them() {
    let mut servers = Servers::new();
    servers.config = "";
    servers.refuses(NEW, OLD, &[], "4lw.commands.whitelist");
    servers.mntr = "zk_followers\t5\nzk_synced_followers\t2\n";
    servers.refuses(NEW, "o2,o3,o4", &[], "add the old leader");
    servers.refuses(NEW, "o1,o2,o3,o3b", &[], "--old names only 3");
    assert_eq!(servers.finish(NEW, OLD, &[]), Ok(()));
}

#[test]
fn the_cutover_needs_every_new_server_to_be_ready() {
    let mut servers = Servers::new();
    servers.refuses("", OLD, &[], "no new server");
    servers.refuses("n1,n1b", OLD, &[], "names 1 of the 2 new servers");
    servers.refuses("n1,x2", OLD, &[], "x2 is not available");
    let lagging = Stage::Following {
        zxid: 0x4_0000_0001,
        servers: 2,
        diverged: false,
        aborted: None,
    };
    for (stage, reason) in [
        (Stage::Disconnected, "n2 is not connected"),
        (following(true, None), "the data on n2 differs"),
        (lagging, "n2 lags"),
    ] {
        servers.new[1] = stage;
        servers.refuses(NEW, OLD, &[], reason);
    }
}

#[test]
fn a_cutover_is_aborted_only_if_every_new_server_missed_it() {
    let mut servers = Servers::new();
    servers.new = [LATE, Stage::Bootstrapping];
    servers.refuses(NEW, OLD, &[], "did not finish in time");
    servers.refuses("n1,n1b", OLD, &[], "names 1 of the 2 new servers");
    servers.new = [LATE; 2];
    assert_eq!(servers.finish(NEW, OLD, &[]), Ok(()));
    let expected = [Write::SetData(2), Write::SetData(3), Write::Delete];
    assert_eq!(servers.writes, expected);
}

#[test]
fn a_forbidden_write_ends_the_command() {
    let mut servers = Servers::new();
    servers.write_result = Err(WriteError::NoAuth);
    let error = servers.finish(NEW, OLD, &[]).unwrap_err();
    assert!(error.contains("--auth"), "{error}");
}

const CANNOT_TELL: &str = "cannot tell whether the data was migrated";

#[test]
fn servers_that_state_nothing_prove_nothing() {
    // Their epoch is a thousand above the old one's, as after a migration or a rehearsal.
    for cutover in [None, Some(0)] {
        for (other, new, old) in [
            (Stage::Unknown, NEW, OLD),
            (Stage::Unknown, NEW, "x1"),
            (Stage::Unknown, "n1,x2", OLD),
            (Stage::Unknown, "x1,x2", OLD),
            (READY, NEW, OLD),
            (LATE, NEW, OLD),
            (Stage::Disconnected, NEW, OLD),
        ] {
            let mut servers = Servers::after_cutover([Stage::Unknown, other]);
            servers.cutover = cutover;
            servers.refuses(new, old, &[], CANNOT_TELL);
            servers.refuses(new, old, &[], HOW_TO_COMPARE);
        }
    }
}

#[test]
fn a_restart_of_all_servers_during_the_command_is_no_refusal() {
    let mut servers = Servers::new();
    servers.outcome = [Stage::Unknown; 2];
    let error = servers.finish(NEW, OLD, &[]).unwrap_err();
    assert!(error.starts_with(CANNOT_TELL), "{error}");
}

#[test]
fn one_statement_suffices_unless_another_server_states_an_earlier_stage() {
    let migrated = Stage::Migrated { lost_writes: 0 };
    for (new, old, warnings) in [(NEW, OLD, 0), (NEW, "x1", 0), ("n1,o2", OLD, 1)] {
        let mut servers = Servers::after_cutover([migrated, Stage::Unknown]);
        assert_eq!(servers.finish(new, old, &[]), Ok(()));
        assert_eq!(servers.warnings.len(), warnings);
    }
    for earlier in [Stage::Disconnected, READY, LATE, Stage::Bootstrapping] {
        let mut servers = Servers::after_cutover([migrated, earlier]);
        servers.refuses(NEW, OLD, &[], "n2 has yet to join");
    }
    let mut servers = Servers::after_cutover([migrated; 2]);
    servers.mode = "looking";
    servers.refuses(NEW, OLD, &[], "n1 was migrated, but has no leader");
}

#[test]
fn a_migration_from_another_old_ensemble_is_no_success() {
    for cutover in [None, Some(1)] {
        let mut servers = Servers::after_cutover([MIGRATED; 2]);
        servers.cutover = cutover;
        servers.refuses(NEW, "x1,o2", &[], "the old server o2 has no cutover");
    }
}

#[test]
fn a_missing_setting_is_named_once_before_the_cutover_and_lost_writes_after_it() {
    let mut servers = Servers::new();
    servers.lacks.insert(Setting::EnforceQuota);
    assert_eq!(servers.finish(NEW, OLD, &[]), Ok(()));
    let [(0, setting), (2, lost)] = &servers.warnings[..] else {
        panic!("{:?}", servers.warnings);
    };
    assert!(setting.starts_with("n2 ") && setting.contains("enforceQuota=true"));
    assert!(lost.contains("not migrated: 12"), "{lost}");

    let srvr =
        "Migration state: stage=disconnected\nMigration needs: later enforceQuota\nMode: looking\n";
    assert_eq!(NewServer::parse(srvr).unwrap().lacks, servers.lacks);
}

#[test]
fn a_refusal_after_an_abort_does_not_claim_that_nothing_was_changed() {
    let mut servers = Servers::after_cutover([LATE; 2]);
    let error = servers.finish(NEW, "o1", &[]).unwrap_err();
    assert!(
        error.starts_with("the earlier cutover was aborted"),
        "{error}"
    );
}

#[cfg(mutants)]
#[test]
fn a_mutant_that_simulated_runs_seldom_reach_is_killed() {
    let name = "cutover-aborted-without-all";
    zk_types::activate_mutant(name);
    let outcome = std::panic::catch_unwind(a_cutover_is_aborted_only_if_every_new_server_missed_it);
    zk_types::activate_mutant("");
    assert!(outcome.is_err(), "{name} survives");
    std::println!("{name}: killed");
}
