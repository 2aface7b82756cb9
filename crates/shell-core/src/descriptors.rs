//! How many file descriptors the process has open, and may have.

use std::fs;
use std::thread;

/// Counts them, and tells how many are open and how many there may be. The system says it at once
/// since Linux 6.2. Before, the directory had no size, and is counted on a thread aside: there may
/// be many. Nothing is told where the system does not say it.
pub fn count_descriptors(tell: impl FnOnce(u64, u64) + Send + 'static) {
    let Some(limit) = limit() else {
        return;
    };
    match fs::metadata(DESCRIPTORS).map(|directory| directory.len()) {
        Ok(0) => {
            let counter = thread::Builder::new().name("descriptors".to_owned());
            // Without a thread they are counted the next time.
            let _ = counter.spawn(move || {
                if let Ok(open) = fs::read_dir(DESCRIPTORS) {
                    tell(open.count() as u64, limit);
                }
            });
        }
        Ok(open) => tell(open, limit),
        Err(_) => {}
    }
}

fn limit() -> Option<u64> {
    let limits = fs::read_to_string("/proc/self/limits").ok()?;
    let line = limits
        .lines()
        .find(|line| line.starts_with("Max open files"))?;
    let soft = line.split_whitespace().nth(3)?;
    Some(soft.parse().unwrap_or(u64::MAX))
}

const DESCRIPTORS: &str = "/proc/self/fd";

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    #[cfg(target_os = "linux")]
    fn the_process_has_some_descriptors_and_what_is_opened_is_counted() {
        let count = || {
            let (counted, on_counted) = mpsc::channel();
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
