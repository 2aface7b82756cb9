//! Compares four-letter words with Apache 3.9.5 line by line, ignoring the numbers.
//!
//! `transcripts/apache.txt` has Apache's responses, with every number replaced by `#`. During the
//! recording, one session owned `/e`, and watched the data of `/a` and `/a/b` and the children of
//! `/a`.

use crate::support::*;
use std::collections::{BTreeMap, BTreeSet};

const APACHE: &str = include_str!("transcripts/apache.txt");

/// Lines of `mntr` that Apache ZooKeeper lacks.
const VIVARIUM_ONLY: [&str; 20] = [
    "zk_connection_token_deficit",
    "zk_connections_held",
    "zk_corrupt_files_count",
    "zk_followers",
    "zk_held_connections_closed",
    "zk_last_processed_zxid",
    "zk_memory_closed_connections",
    "zk_memory_data_bytes",
    "zk_memory_data_limit_bytes",
    "zk_memory_limit_bytes",
    "zk_memory_refused_watches",
    "zk_memory_refused_writes",
    "zk_memory_watch_bytes",
    "zk_request_throttle_queue_size",
    "zk_small_voters",
    "zk_spare_voters",
    "zk_tree_digest",
    "zk_undo_reach_seconds",
    "zk_waiting_for",
    "zk_watch_history_gaps",
];

/// Gauges and counters of Apache's threads, caches and queues, which have no meaning in Vivarium.
const APACHE_ONLY: [&str; 22] = [
    "add_dead_watcher_stall_time",
    "dead_watchers_cleared",
    "dead_watchers_queued",
    "insecure_admin_count",
    "outstanding_changes_queued",
    "outstanding_changes_removed",
    "prep_processor_request_queued",
    "quit_leading_due_to_disloyal_voter",
    "request_commit_queued",
    "requests_not_forwarded_to_commit_processor",
    "response_packet_cache_hits",
    "response_packet_cache_misses",
    "response_packet_get_children_cache_hits",
    "response_packet_get_children_cache_misses",
    "restore_error_count",
    "restore_rate_limited_count",
    "skip_learner_request_to_next_processor_count",
    "snapshot_error_count",
    "snapshot_rate_limited_count",
    "tls_handshake_exceeded",
    "unrecoverable_error_count",
    "unsuccessful_handshake",
];

/// The answers of Apache by word and server.
fn apache() -> BTreeMap<(String, String), String> {
    let sections = APACHE.strip_prefix("== ").expect("a section begins");
    sections
        .split("\n== ")
        .map(|section| {
            let (head, text) = section.split_once('\n').expect("a heading");
            let (word, server) = head.split_once(" of ").expect("a word and a server");
            ((word.into(), server.into()), text.into())
        })
        .collect()
}

/// A server in the same state as Apache's during the recording.
struct Fixture {
    ensemble: Ensemble,
    index: usize,
}

impl Fixture {
    fn new(server: &str) -> Self {
        let count = if server == "alone" { 1 } else { 3 };
        let mut ensemble = Ensemble::start(count, NO_SNAPSHOTS, 1);
        ensemble.advance(TICK);
        let index = match server {
            "follower" => (ensemble.leader() + 1) % 3,
            _ => ensemble.leader(),
        };
        let mut client = connect(&mut ensemble, index);
        let data = |path: &'static str| get(path, true);
        let children = get_children("/a", true);
        let requests = [
            create("/a", b"", 0),
            create("/a/b", b"", 0),
            create("/e", b"", EPHEMERAL),
            data("/a"),
            children,
            data("/a/b"),
        ];
        for request in &requests {
            let received = ensemble.ask(index, &mut client, request);
            assert_eq!(received.last().expect("an answer").err(), 0);
        }
        Fixture { ensemble, index }
    }

    fn four_letters(&mut self, word: &str) -> String {
        self.ensemble.four_letters(self.index, word.as_bytes())
    }
}

/// Normalises a response by masking numbers, dates, host names and paths.
fn normalise(word: &str, text: &str) -> String {
    let mut lines: Vec<String> = text.split('\n').map(normalise_line).collect();
    if word == "cons" {
        // Apache lists connections in the order of a hash table.
        lines.sort_by_key(|line| (line.is_empty(), line.clone()));
    }
    lines.join("\n")
}

fn normalise_line(line: &str) -> String {
    for (prefix, rest) in [
        ("Zookeeper version: ", "VERSION"),
        ("dataDir=", "PATH"),
        ("dataLogDir=", "PATH"),
    ] {
        if line.starts_with(prefix) {
            return format!("{prefix}{rest}");
        }
    }
    if let Some((head, _)) = line.split_once(" expire at ") {
        return format!("{} expire at DATE:", without_numbers(head));
    }
    if line.starts_with("server.") {
        return "server.#=MEMBER".to_owned();
    }
    match line.split_once("lop=") {
        None => without_numbers(line),
        Some((head, rest)) => {
            let (_, rest) = rest.split_once(',').expect("more follows the operation");
            format!("{}lop=OP,{}", without_numbers(head), without_numbers(rest))
        }
    }
}

/// Replaces each integer, decimal, dotted address and hexadecimal number with `#`.
fn without_numbers(line: &str) -> String {
    let mut masked = String::new();
    let mut rest = line;
    while let Some(first) = rest.chars().next() {
        if let Some(after) = rest.strip_prefix("0x") {
            masked.push_str("0x#");
            rest = after.trim_start_matches(|digit: char| digit.is_ascii_hexdigit());
            continue;
        }
        let unsigned = rest.trim_prefix('-');
        let after = unsigned.trim_start_matches(|digit: char| digit.is_ascii_digit());
        if after.len() == unsigned.len() {
            masked.push(first);
            rest = &rest[first.len_utf8()..];
            continue;
        }
        masked.push('#');
        rest = after;
        while let Some(fraction) = rest.strip_prefix('.') {
            let after = fraction.trim_start_matches(|digit: char| digit.is_ascii_digit());
            if after.len() == fraction.len() {
                break;
            }
            rest = after;
        }
    }
    masked
}

#[test]
fn every_four_letter_word_matches_apaches_format() {
    let apache = apache();
    for server in ["alone", "leader", "follower"] {
        let mut fixture = Fixture::new(server);
        for word in [
            "srvr", "stat", "conf", "cons", "dump", "wchs", "wchc", "wchp", "dirs", "gtmk", "isro",
            "ruok", "hash", "crst", "srst",
        ] {
            let expected = &apache[&(word.to_owned(), server.to_owned())];
            let answer = normalise(word, &fixture.four_letters(word));
            assert_eq!(&answer, expected, "{word} of the server that is {server}");
        }
    }
}

#[test]
fn mntr_has_apaches_keys_and_value_types() {
    let apache = apache();
    for server in ["alone", "leader", "follower"] {
        let mut known = BTreeMap::new();
        let mut wanted = BTreeSet::new();
        for line in apache[&("mntr".to_owned(), server.to_owned())].lines() {
            let (name, kind) = line.split_once(' ').expect("a name and a kind");
            let percentiles = ["p50", "p95", "p99", "p999"];
            match kind {
                "summary" | "percentiles" => {
                    known.insert(format!("zk_avg_{name}"), "decimal");
                    for what in ["min", "max", "cnt", "sum"].iter().chain(&percentiles) {
                        known.insert(format!("zk_{what}_{name}"), "number");
                    }
                }
                _ => {
                    known.insert(format!("zk_{name}"), kind);
                    if !APACHE_ONLY.contains(&name) {
                        wanted.insert(format!("zk_{name}"));
                    }
                }
            }
        }
        let text = Fixture::new(server).four_letters("mntr");
        let mut shown = BTreeSet::new();
        for line in text.lines() {
            let (key, value) = line.split_once('\t').expect("a tab");
            assert!(shown.insert(key.to_owned()), "{key} is shown once");
            // The recording leaves out the metrics that are named after a znode or a server.
            let is_keyed = key.ends_with("_per_namespace")
                || key.ends_with("_ack_latency") && !key.contains("quorum");
            if VIVARIUM_ONLY.contains(&key) || is_keyed {
                continue;
            }
            let kind = known.get(key).copied();
            let kind = kind.unwrap_or_else(|| panic!("{key} is no key of Apache's {server}"));
            let is_right = match kind {
                "number" => value.parse::<i64>().is_ok(),
                "decimal" => value.contains('.') && value.parse::<f64>().is_ok(),
                _ => !value.is_empty(),
            };
            assert!(is_right, "{key} is a {kind}: {value}");
        }
        let missing: Vec<_> = wanted.difference(&shown).collect();
        assert_eq!(
            missing,
            Vec::<&String>::new(),
            "of the server that is {server}"
        );
    }
}
