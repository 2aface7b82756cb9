//! Recovery's result does not depend on its read size.

use crate::support::disk::{Crash, MemDisk};
use crate::support::harness::{Harness, summary};
use crate::support::model::Sink;
use wal::{Directory, File, Wal, WalConfig};

/// A disk after a random workload and a crash, usually with a few corrupt bytes in a segment.
fn damaged(seed: u64) -> (WalConfig, MemDisk) {
    let mut harness = Harness::without_crash_checks(seed);
    for _ in 0..30 + harness.rng.below(60) {
        harness.random_request();
        for _ in 0..harness.rng.below(12) {
            harness.run_one();
        }
    }
    let how = [Crash::PowerLost, Crash::ProcessKilled, Crash::Torn][harness.rng.below(3)];
    let mut disk = harness.disk.crash(how, &mut harness.rng, None);
    let logs: Vec<File> = disk
        .files()
        .into_iter()
        .filter(|file| file.directory == Directory::Log && file.name.starts_with("log."))
        .collect();
    if !logs.is_empty() && !harness.rng.chance(4) {
        let file = &logs[harness.rng.below(logs.len())];
        let mut bytes = disk.contents(file).unwrap();
        for _ in 0..1 + harness.rng.below(3) {
            let place = harness.rng.below(bytes.len());
            bytes[place] = harness.rng.next() as u8;
        }
        if harness.rng.chance(5) {
            bytes.truncate(harness.rng.below(bytes.len()));
        }
        disk.replace(file, bytes);
    }
    (harness.config, disk)
}

/// Recovers with this read size, and describes the result and the files afterwards.
fn describe_recovery(config: &WalConfig, disk: &MemDisk, read_bytes: u32) -> String {
    let (mut disk, mut sink) = (disk.clone(), Sink::default());
    let config = WalConfig {
        read_bytes,
        ..config.clone()
    };
    let found = match Wal::recover(config, &mut disk, 0x5eed, &mut sink) {
        Ok((_, recovered)) => {
            let bodies: Vec<_> = recovered.records.iter().map(|it| &it.body).collect();
            let findings = &recovered.findings;
            format!("{} {findings:?} {bodies:?}", summary(&recovered))
        }
        Err(error) => format!("{error:?}"),
    };
    let files = disk.files();
    let left: Vec<_> = files
        .iter()
        .map(|file| (file, disk.contents(file)))
        .collect();
    format!("{found} {:?} {left:?}", sink.contents())
}

#[test]
fn recovery_is_independent_of_the_read_size() {
    for seed in 0..200 {
        let (config, disk) = damaged(seed);
        let at_once = describe_recovery(&config, &disk, 1 << 20);
        for read_bytes in [WalConfig::READ_BYTES_MIN, 777, 4_096] {
            assert!(
                describe_recovery(&config, &disk, read_bytes) == at_once,
                "seed {seed}, {read_bytes} at once"
            );
        }
    }
}
