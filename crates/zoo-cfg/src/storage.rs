//! The settings for log size and snapshot retention.

use super::settings::{ConfigError, Settings, Warning};
use super::values::non_negative;
use wal::WalConfig;

/// The default is also the maximum, because startup reads this much of the log into memory.
pub(super) fn snapshot_log_bytes(
    settings: &Settings,
    default: u64,
    warnings: &mut Vec<Warning>,
) -> u64 {
    let kib_max = default >> 10;
    let Some(requested) = settings.number("snapSizeLimitInKb") else {
        return default;
    };
    let kib = u64::try_from(requested).ok().filter(|kib| *kib > 0);
    match kib.filter(|kib| *kib <= kib_max) {
        Some(kib) => kib << 10,
        None => {
            warnings.push(Warning::note(format!(
                "snapSizeLimitInKb={requested} is out of range; using {kib_max}, because startup reads the \
                 whole log since the last snapshot"
            )));
            default
        }
    }
}

pub(super) fn segment_bytes(settings: &Settings, warnings: &mut Vec<Warning>) -> Option<u64> {
    let requested = settings.number("preAllocSize").filter(|kib| *kib > 0)?;
    let kib = requested.clamp(64, 4_194_304);
    if kib != requested {
        let text = format!("preAllocSize={requested} is out of range; using {kib} KiB");
        warnings.push(Warning::actionable(text));
    }
    Some(kib.unsigned_abs() << 10)
}

/// The number of snapshots to keep. A purge interval of 0 or less keeps as many as possible.
pub(super) fn snapshots_kept(
    settings: &Settings,
    default: u32,
    warnings: &mut Vec<Warning>,
) -> Result<u32, ConfigError> {
    let kept = non_negative(settings, "autopurge.snapRetainCount")?.unwrap_or(default);
    if kept < 3 {
        warnings.push(Warning::note(format!(
            "autopurge.snapRetainCount={kept} is below the minimum; using 3"
        )));
    }
    let expected = "a number of hours, or a number followed by ms, s, m, h or d";
    let kept = match settings.parsed("autopurge.purgeInterval", expected, interval)? {
        Some(..=0) => u32::MAX,
        Some(_) | None => kept.max(3),
    };
    if kept > WalConfig::SNAPSHOTS_KEPT_MAX {
        warnings.push(Warning::note(format!(
            "at most {} snapshots are kept; copy older ones elsewhere if you need them",
            WalConfig::SNAPSHOTS_KEPT_MAX
        )));
    }
    Ok(kept)
}

/// The number of an interval, without its unit.
fn interval(value: &str) -> Option<i32> {
    let units = ["ms", "s", "m", "h", "d"];
    let lower = value.to_lowercase();
    let number = units.iter().find_map(|unit| lower.strip_suffix(unit));
    number.unwrap_or(&lower).parse().ok()
}
