//! Runs seeds in parallel, and formats their reports as JSON.

use crate::run::Mode;
use crate::seeds::{Seeds, cpu_ms};
use serde::Serialize;
use sim::{Options, Profile, Recovery, Report, Variant, Verdict};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, mpsc};
use std::{fs, thread};

/// Does `work` for all seeds on `jobs` threads. Returns each result with its CPU milliseconds, in
/// the order of the seeds. The threads end when the results are dropped.
pub(crate) fn in_parallel<T: Send + 'static>(
    seeds: Seeds,
    jobs: usize,
    work: impl Fn(u64) -> T + Clone + Send + 'static,
) -> impl Iterator<Item = (T, f64)> {
    let (sender, receiver) = mpsc::sync_channel(jobs * 64);
    let pending = Arc::new(Mutex::new(seeds.clone()));
    for _ in 0..jobs {
        let (sender, pending, work) = (sender.clone(), pending.clone(), work.clone());
        thread::spawn(move || {
            let next = || pending.lock().expect("a range does not panic").next();
            while let Some(seed) = next() {
                let before = cpu_ms();
                let result = (work(seed), cpu_ms() - before);
                if sender.send((seed, result)).is_err() {
                    return;
                }
            }
        });
    }
    let mut out_of_order = BTreeMap::new();
    seeds.map(move |seed| {
        loop {
            if let Some(result) = out_of_order.remove(&seed) {
                return result;
            }
            out_of_order.extend([receiver.recv().expect("every seed has a result")]);
        }
    })
}

/// Runs one seed. A panic that the simulator let through is its own fault, not a server's.
pub(crate) fn attempt(options: &Options, mode: Mode) -> Report {
    let run = || {
        let mut report = match mode {
            Mode::Once => sim::run(options),
            Mode::Twice => sim::run_twice(options),
        };
        explain(&mut report);
        report
    };
    std::panic::catch_unwind(run).unwrap_or_else(|panic| {
        let what = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied())
            .unwrap_or("no message");
        Report::of_harness(options, what)
    })
}

/// Repeats a seed that failed, for a better story.
pub(crate) fn explain(report: &mut Report) {
    let options = report.options();
    report.explain_with(|trace| sim::run(&Options { trace, ..options }));
}

#[derive(Serialize)]
struct Line<'r, More> {
    seed: u64,
    profile: Profile,
    #[serde(skip_serializing_if = "Variant::is_plain")]
    variant: Variant,
    verdict: Verdict,
    void_reason: Option<&'static str>,
    rule: Option<&'r str>,
    signature: Option<&'r str>,
    chain: String,
    events: u64,
    sim_ms: u64,
    cpu_ms: f64,
    /// The peak resident memory of the whole process.
    peak_kib: u64,
    client_ops: u64,
    txns: u64,
    recovery_ms: Option<u64>,
    recovery: Recovery,
    faults: &'r BTreeMap<&'static str, u64>,
    drawn: &'r str,
    story: &'r [String],
    #[serde(flatten)]
    more: More,
}

/// A report as one line of JSON.
pub(crate) fn json(report: &Report, cpu_ms: f64) -> String {
    json_with(report, cpu_ms, ())
}

/// Like [`json`], with the fields of `more` at the end.
pub(crate) fn json_with(report: &Report, cpu_ms: f64, more: impl Serialize) -> String {
    let line = Line {
        seed: report.seed,
        profile: report.profile,
        variant: report.variant,
        verdict: report.verdict,
        void_reason: report.void_reason,
        rule: report.rule.as_deref(),
        signature: report.signature.as_deref(),
        chain: format!("{:032x}", report.trace_hash),
        events: report.events,
        sim_ms: report.sim_ms,
        cpu_ms,
        peak_kib: peak_kib(),
        client_ops: report.client_ops,
        txns: report.txns,
        recovery_ms: report.recovery_ms,
        recovery: report.recovery,
        faults: &report.faults,
        drawn: &report.drawn,
        story: &report.story,
        more,
    };
    serde_json::to_string(&line).expect("plain data serialises")
}

/// Peak resident memory in KiB, or 0 if the system does not report it.
fn peak_kib() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let number = line.and_then(|line| line.split_whitespace().next());
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
}
