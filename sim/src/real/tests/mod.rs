//! A recorded run against Apache: the evidence passes, and damaged evidence fails.

mod plans;

use super::{Blob, Chunk, Evidence, Finding, LogFile, Sender, Target, check, durable, logs};
use sim_oracles::rule::Rule;
use sim_script::scenario::{Scenario, Verdict};
use zk_types::{Record, Zxid};

/// One client created an ephemeral node that another one watched, and fell silent for too long.
fn evidence() -> Evidence {
    serde_json::from_str(include_str!("apache.json")).expect("valid evidence")
}

fn rule(finding: &Finding) -> &str {
    let rule = finding.violation.as_ref().map_or("", |(rule, _)| rule);
    rule.split(':').next().expect("before a colon")
}

fn pieces(evidence: &mut Evidence) -> impl Iterator<Item = &mut Chunk> {
    let conversations = evidence.conversations.iter_mut();
    conversations.flat_map(|conversation| &mut conversation.pieces)
}

/// The first place of `wanted` in the bytes of servers.
fn find_in_replies<'e>(evidence: &'e mut Evidence, wanted: &[u8]) -> &'e mut [u8] {
    let by_servers = pieces(evidence).filter(|piece| piece.from == Sender::Server);
    let mut found = by_servers.filter_map(|piece| {
        let all = piece.bytes.0.windows(wanted.len());
        let at = { all }.position(|bytes| bytes == wanted)?;
        Some(&mut piece.bytes.0[at..])
    });
    found.next().expect("a reply has these bytes")
}

#[test]
fn a_recorded_apache_run_passes() {
    let finding = check(&evidence());
    assert_eq!((finding.violation, finding.verdict), (None, Verdict::Pass));
    assert!(finding.answers > 30 && finding.events > 5 && finding.txns > 10);
}

#[test]
fn evidence_is_read_as_it_is_written() {
    let evidence = evidence();
    let text = serde_json::to_string(&evidence).expect("plain data");
    assert_eq!(serde_json::from_str::<Evidence>(&text).ok(), Some(evidence));
    assert!(serde_json::from_str::<Blob>("\"0g\"").is_err());
    assert!(serde_json::from_str::<Blob>("\"123\"").is_err());
}

#[test]
fn a_read_of_unwritten_data_is_noticed() {
    let mut evidence = evidence();
    // The answer to a read: five bytes that a client wrote.
    find_in_replies(&mut evidence, b"\0\0\0\x05proof")[4] = b'P';
    let finding = check(&evidence);
    assert_eq!(rule(&finding), "H4 read result");
    assert_eq!(finding.verdict, Verdict::History);
}

#[test]
fn an_event_that_never_came_is_noticed() {
    let mut evidence = evidence();
    let deleted = b"\0\0\0\x02\0\0\0\x03\0\0\0\x02/e";
    find_in_replies(&mut evidence, deleted)[deleted.len() - 1] = b'f';
    assert_eq!(rule(&check(&evidence)), "W2 watch fires");
}

#[test]
fn an_acknowledged_write_that_no_log_has_is_noticed() {
    let mut evidence = evidence();
    let whole: Vec<Record> = logs::committed(Target::Apache, &evidence.logs).expect("logs agree");
    for file in evidence.logs.iter_mut().flatten() {
        let end = file.bytes.0.len() * 2 / 3;
        file.bytes.0.truncate(end);
    }
    let torn = logs::committed(Target::Apache, &evidence.logs).expect("logs agree");
    assert!(torn.len() < whole.len());
    assert_eq!(rule(&check(&evidence)), "H5 read committed");
}

#[test]
fn a_write_that_took_effect_in_another_way_is_noticed() {
    let mut evidence = evidence();
    for file in evidence.logs.iter_mut().flatten() {
        let path = b"\0\0\0\x02/e";
        let mut all = file.bytes.0.windows(path.len());
        if let Some(at) = all.position(|bytes| bytes == path) {
            file.bytes.0[at + 5] = b'f';
        }
    }
    assert_eq!(rule(&check(&evidence)), "H1 write result");
}

#[test]
fn servers_whose_logs_differ_are_noticed() {
    let mut evidence = evidence();
    let file = &mut evidence.logs[1][0];
    let path = b"\0\0\0\x02/e";
    let mut all = file.bytes.0.windows(path.len());
    let at = all.position(|bytes| bytes == path).expect("it is logged");
    file.bytes.0[at + 5] = b'f';
    let finding = check(&evidence);
    assert_eq!(rule(&finding), "S26 state machine safety");
    assert_eq!(finding.verdict, Verdict::Safety);
}

#[test]
fn a_session_that_ended_early_is_noticed() {
    let mut evidence = evidence();
    // Makes the silent client active until just before its session expired.
    let leader = evidence.leaders[0].server;
    let silent = &mut evidence.conversations[0];
    silent.server = leader;
    for piece in &mut silent.pieces {
        piece.time += 8_000_000;
    }
    assert_eq!(rule(&check(&evidence)), "E3 no early expiry");
}

#[test]
fn a_malformed_frame_is_noticed() {
    let mut evidence = evidence();
    let answer = pieces(&mut evidence).find(|piece| piece.from == Sender::Server);
    answer.expect("they answer").bytes.0[0] = 0xff;
    let finding = check(&evidence);
    assert_eq!(rule(&finding), Rule::ServerFrames.title());
}

/// The records that a run committed, and the logs on its servers' disks at the end.
fn simulated_run() -> (Vec<Record>, Vec<Vec<LogFile>>) {
    let text = "ensemble 3 servers 2 clients\nknob segment_bytes = 4096\nat 2s: c1 create /a \"1\"\n\
                at 2.1s: c2 create /a/b \"2\" times 3000\nwhen s3 applied 1.2: c1 set /a \"3\"\n\
                when s3 applied 1.3: crash s3 lost back 2s\nat 4s: c2 set /a \"4\"\n\
                faults end at 6s\n";
    let scenario = Scenario::read(text).expect("a scenario");
    let (records, disks) = sim_engine::run::records_and_disks(scenario.script);
    let logs = disks.iter().map(|disk| {
        let files = disk.durable_files().map(|(file, bytes)| LogFile {
            name: file.name.clone(),
            bytes: Blob(bytes.to_vec()),
        });
        files.collect()
    });
    (records, logs.collect())
}

#[test]
fn committed_records_are_read_from_vivarium_logs() {
    let (records, logs) = simulated_run();
    let read = logs::committed(Target::Vivarium, &logs).expect("logs agree");
    assert_eq!(read, records);
    let last = records.last().map_or(Zxid::ZERO, |record| record.zxid);
    assert_eq!(durable(Target::Vivarium, &logs[0]), last);
    assert_eq!(durable(Target::Vivarium, &[]), Zxid::ZERO);
}

#[test]
fn purged_logs_are_rejected() {
    let (_, mut logs) = simulated_run();
    for files in &mut logs {
        let first = files.iter().map(|file| file.name.clone());
        let first = first.filter(|name| name.starts_with("log.")).min();
        files.retain(|file| Some(&file.name) != first.as_ref());
    }
    let violation = logs::committed(Target::Vivarium, &logs).expect_err("a gap");
    assert_eq!(violation.verdict, Verdict::Harness);
}
