//! Compares the times of the committed commands with true time.

use super::service::Service;
use crate::verdict::require;
use sim_core::internal::Entry;
use sim_core::ms;
use sim_environment::START_WALL_MS;
use std::time::Duration;

/// The simulated clocks drift by up to 200 ppm.
const DRIFT: f64 = 1.000_21;
/// The log has whole milliseconds.
const ROUNDING: f64 = 0.002;
/// More than the wall clocks differ from true time, unless they are stepped.
const SKEW: Duration = Duration::from_secs(10);

/// How far one wrong clock may set the log's time ahead of the others.
const LEAD_MAX: Duration = Duration::from_secs(10);

/// Which wall clocks a run has stepped.
#[derive(Clone, Copy)]
pub(super) enum Wrong {
    None,
    /// And there was always another voter.
    One,
    Any,
}

pub(super) fn check(committed: &[Entry<Service>], wrong: Wrong) {
    let seconds = |time: Duration| time.as_secs_f64();
    // The least that any earlier command's `elapsed` was ahead of true time.
    let mut lead = f64::INFINITY;
    for Entry {
        context,
        submitted,
        applied,
        ..
    } in committed
    {
        let elapsed = seconds(context.elapsed - committed[0].context.elapsed);
        let gain = elapsed - seconds(*applied) * DRIFT - lead;
        require!(
            Elapsed,
            gain <= ROUNDING,
            "elapsed has gained {gain} s on true time at {context:?}"
        );
        lead = lead.min(elapsed - seconds(*submitted) * DRIFT);
        let start = ms(START_WALL_MS.unsigned_abs());
        let latest = start + applied.mul_f64(DRIFT) + SKEW;
        let right = match wrong {
            Wrong::None => start + *submitted - SKEW..latest,
            Wrong::One => Duration::ZERO..latest + LEAD_MAX,
            Wrong::Any => continue,
        };
        require!(
            LogTime,
            right.contains(&context.time),
            "{context:?} is outside {right:?}"
        );
    }
    for [first, second] in committed.array_windows() {
        let passed = seconds(second.submitted) - seconds(first.applied);
        let (first, second) = (first.context, second.context);
        if first.zxid.epoch() == second.zxid.epoch() {
            let counts = |time, speed| seconds(time) + ROUNDING >= passed * speed / DRIFT;
            let seen = format_args!("{passed} s have passed from {first:?} to {second:?}");
            require!(
                Elapsed,
                counts(second.elapsed - first.elapsed, 1.0),
                "{seen}"
            );
            require!(LogTime, counts(second.time - first.time, 0.99), "{seen}");
        }
    }
}
