//! The binary's memory allocator, and how it gets memory from the kernel.

use libmimalloc_sys::{mi_option_set_default, mi_option_t};
use mimalloc::MiMalloc;

/// A write allocates and frees a handful of small blocks; mimalloc makes it a third cheaper.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// `mi_option_purge_delay` in `mimalloc.h`, for which the bindings have no name.
const PURGE_DELAY: mi_option_t = 15;

/// Call this before any thread is started.
pub(crate) fn configure() {
    // With huge pages, an idle server takes twice the memory and is hardly faster. The `no_thp`
    // feature stops mimalloc from asking for them, which it would do before `main`; this is for
    // systems that hand them out unasked. The call fails only on a system without them.
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_thp_disable(true);

    // glibc's allocator is hardly used, but would reserve 64 MiB per thread, which counts against
    // `ulimit -v`.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "mallopt has no safe wrapper")]
    // SAFETY: the call only sets an option, and there is no other thread yet.
    unsafe {
        nix::libc::mallopt(nix::libc::M_ARENA_MAX, 1);
    }

    // By default freed memory goes back to the kernel after 10 ms, so large values are mostly
    // copied into fresh pages, and page faults take a third of their time.
    #[expect(unsafe_code, reason = "mimalloc has no safe way to set an option")]
    // SAFETY: the call is not thread-safe, and there is no other thread yet.
    unsafe {
        mi_option_set_default(PURGE_DELAY, 250);
    }
}
