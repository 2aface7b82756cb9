//! Throttles a repeated message, so that it neither fills the log nor hides a new incident.
//!
//! For each cause, the 1st, 2nd, 4th, 8th… is logged, and one every ten minutes while they last.
//! After a minute without one, the count begins again. A line that follows suppressed ones ends
//! with `(and 255 more since the last such message)`. Failed retries, such as connecting to a peer,
//! get only the first line and the reminders. Writes refused at the memory limit, and lengthened
//! session timeouts, are logged at most once a minute, with their number.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use zk_types::Instant;

/// After this long without an event, the next one begins a new incident.
const QUIET: Duration = Duration::from_secs(60);

/// A lasting incident gets a line this often. Otherwise a trickle of events would keep a flood
/// out of the log.
const REMINDER: Duration = Duration::from_secs(600);

const KEYS_MAX: usize = 64;

/// Chooses the events of one kind that get a line.
#[derive(Default)]
pub struct Repeats {
    /// The events of this incident.
    count: u64,
    /// The events since the last line.
    omitted: u64,
    last_event: Instant,
    last_line: Instant,
}

/// The events that a line stands for besides its own. It displays as the end of that line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Omitted(u64);

impl fmt::Display for Omitted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => Ok(()),
            count => write!(f, " (and {count} more since the last such message)"),
        }
    }
}

impl Repeats {
    /// Counts an event. The 1st, 2nd, 4th, 8th… of an incident get a line.
    pub fn on_event(&mut self, now: Instant) -> Option<Omitted> {
        self.count(now, u64::is_power_of_two)
    }

    /// Counts a failed retry. Their number says little, so the first of an incident gets a line.
    pub fn on_retry(&mut self, now: Instant) -> Option<Omitted> {
        self.count(now, |count| count == 1)
    }

    fn count(&mut self, now: Instant, is_due: fn(u64) -> bool) -> Option<Omitted> {
        if now.since(self.last_event) >= QUIET {
            self.count = 0;
        }
        self.count += 1;
        self.last_event = now;
        if !is_due(self.count) && !self.is_stale(now) {
            self.omitted += 1;
            return None;
        }
        self.last_line = now;
        Some(Omitted(std::mem::take(&mut self.omitted)))
    }

    fn is_stale(&self, now: Instant) -> bool {
        now.since(self.last_line) >= REMINDER
    }
}

#[derive(Default)]
pub(super) struct RepeatsByKey(BTreeMap<String, Repeats>);

impl RepeatsByKey {
    /// The counter of a key. Clients control some keys, so those beyond the limit share one, until
    /// an earlier key has had no line for a while.
    pub(super) fn of(&mut self, now: Instant, key: &(impl ToString + ?Sized)) -> &mut Repeats {
        let mut key = key.to_string();
        if self.0.len() >= KEYS_MAX && !self.0.contains_key(&key) {
            self.0
                .retain(|key, repeats| key.is_empty() || !repeats.is_stale(now));
            if self.0.len() >= KEYS_MAX {
                key.clear();
            }
        }
        self.0.entry(key).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    /// How many omitted events each line states.
    fn lines(repeats: &mut Repeats, seconds: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let lines = (seconds.into_iter()).filter_map(|second| repeats.on_event(at(second)));
        lines.map(|omitted| omitted.0).collect()
    }

    #[test]
    fn an_incident_after_a_quiet_minute_begins_again_and_loses_no_count() {
        let mut repeats = Repeats::default();
        assert_eq!(lines(&mut repeats, [5; 20]), [0, 0, 1, 3, 7]);
        assert_eq!(lines(&mut repeats, [64]), [0; 0]);
        assert_eq!(lines(&mut repeats, [124; 4]), [5, 0, 1]);
    }

    #[test]
    fn a_steady_stream_gets_a_line_every_ten_minutes() {
        let mut repeats = Repeats::default();
        lines(&mut repeats, vec![0; 1 << 13]);
        assert_eq!(lines(&mut repeats, 1..=3_600), [599; 6]);
    }

    #[test]
    fn retries_get_one_line_for_each_outage_and_reminders() {
        let mut repeats = Repeats::default();
        let seconds = (0..700).chain(800..900);
        let logged = seconds.filter(|second| repeats.on_retry(at(*second)).is_some());
        assert_eq!(logged.collect::<Vec<_>>(), [0, 600, 800]);
    }

    #[test]
    fn keys_are_bounded_and_old_ones_make_room() {
        let mut repeats = RepeatsByKey::default();
        let mut logged = |second, keys: std::ops::Range<u32>| {
            let now = at(second);
            let lines = keys.filter_map(|key| repeats.of(now, &key).on_event(now));
            lines.count()
        };
        assert_eq!(logged(0, 0..1_000), KEYS_MAX + 10);
        assert_eq!(logged(60, 1_000..2_000), 10);
        assert_eq!(logged(600, 2_000..2_050), 50);
        assert!(repeats.0.len() <= KEYS_MAX + 1);
    }
}
