//! Counts the syncs of every library in this process, by replacing two functions of Linux's libc.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

static SYNCS: AtomicU64 = AtomicU64::new(0);

/// The syncs so far. On other systems, it is always 0.
pub(crate) fn count() -> u64 {
    SYNCS.load(Relaxed)
}

#[cfg(target_os = "linux")]
mod linux {
    use libc::{c_int, c_long};

    fn counted(call: c_long, descriptor: c_int) -> c_int {
        super::SYNCS.fetch_add(1, super::Relaxed);
        // SAFETY: both calls take only a descriptor, and touch no memory of this process.
        unsafe { libc::syscall(call, c_long::from(descriptor)) as c_int }
    }

    #[unsafe(no_mangle)]
    extern "C" fn fsync(descriptor: c_int) -> c_int {
        counted(libc::SYS_fsync, descriptor)
    }

    #[unsafe(no_mangle)]
    extern "C" fn fdatasync(descriptor: c_int) -> c_int {
        counted(libc::SYS_fdatasync, descriptor)
    }
}
