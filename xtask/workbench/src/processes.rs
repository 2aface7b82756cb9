//! Reads the CPU time and memory use of other processes.

use anyhow::{Context, Result};
use std::fs;
use std::time::Duration;

/// User and system time of a process with all its threads, including ended threads.
#[cfg(target_os = "linux")]
pub(crate) fn cpu_time(pid: u32) -> Result<Duration> {
    use nix::time::{clock_getcpuclockid, clock_gettime};
    use nix::unistd::Pid;
    let clock = clock_getcpuclockid(Pid::from_raw(i32::try_from(pid)?))?;
    Ok(clock_gettime(clock)?.into())
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn cpu_time(_: u32) -> Result<Duration> {
    anyhow::bail!("measuring the CPU time of another process needs Linux")
}

/// Resident bytes of a process.
pub(crate) fn resident(pid: u32) -> Result<u64> {
    memory(pid, "VmRSS:")
}

/// A memory figure of `/proc/PID/status`, in bytes.
pub(crate) fn memory(pid: u32, field: &str) -> Result<u64> {
    let text = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(field))
        .with_context(|| format!("/proc/{pid}/status has no {field}"))?;
    let kib: u64 = line.trim().trim_end_matches(" kB").trim().parse()?;
    Ok(kib << 10)
}
