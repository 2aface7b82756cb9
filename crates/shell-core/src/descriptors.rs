//! The number of open file descriptors, and its limit.

use replica::Settings;
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::thread;

/// Calls `report` with the number of open descriptors and their limit, if `/proc` has them. Since
/// Linux 6.2 the number is the size of a directory. On older kernels another thread counts the
/// entries, because there may be many.
pub fn count_descriptors(report: impl FnOnce(u64, u64) + Send + 'static) {
    let limit = limit();
    match fs::metadata(DESCRIPTORS).map(|directory| directory.len()) {
        Ok(0) => {
            let counter = thread::Builder::new().name("descriptors".to_owned());
            // If no thread can be started, skip this count.
            let _ = counter.spawn(move || {
                if let Ok(open) = fs::read_dir(DESCRIPTORS) {
                    report(open.count() as u64, limit);
                }
            });
        }
        Ok(open) => report(open, limit),
        Err(_) => {}
    }
}

/// Caps the connections, so that clients cannot take the descriptors that the log needs.
pub(crate) fn reserve(settings: &mut Settings, limit: u64) {
    let room = u32::try_from(limit.saturating_sub(RESERVED).max(1)).unwrap_or(u32::MAX);
    // A lower limit stays exact, like Apache's `maxCnxns`. 0 is none.
    if !(1..room).contains(&settings.config.connections_max) {
        settings.config.connections_max = room;
        settings.has_spare_connections = true;
    }
}

pub(crate) fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// For files, connections to other servers, and the spare connections.
const RESERVED: u64 = 200;
const DESCRIPTORS: &str = "/proc/self/fd";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_descriptors_for_the_files() {
        for (asked, limit, expected) in [
            (0, 1_024, (824, true)),
            (900, 1_024, (824, true)),
            (823, 1_024, (823, false)),
            (0, 100, (1, true)),
        ] {
            let mut it = Settings::new(zk_types::ServerId(1));
            it.config.connections_max = asked;
            reserve(&mut it, limit);
            assert_eq!(
                (it.config.connections_max, it.has_spare_connections),
                expected
            );
        }
    }

    // The count comes from `/proc`.
    #[test]
    #[cfg(target_os = "linux")]
    fn newly_opened_descriptors_are_counted() {
        let count = || {
            let (counted, on_counted) = std::sync::mpsc::channel();
            count_descriptors(move |open, limit| counted.send((open, limit)).unwrap());
            let (open, limit) = on_counted.recv().unwrap();
            assert!(open > 0 && open < limit, "{open} of {limit}");
            open
        };
        let before = count();
        let opened: Vec<_> = (0..40)
            .map(|_| fs::File::open("/dev/null").unwrap())
            .collect();
        // Other tests open and close descriptors at the same time.
        assert!(count() + 20 > before + opened.len() as u64);
    }
}
