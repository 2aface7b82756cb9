//! Parses the quota limits in a `zookeeper_limits` node.
//!
//! Source: `client-protocol.md` §6.9; Apache `StatsTrack.java`.

use crate::usage::Usage;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// A limit on the node count or on bytes. If both a soft and a hard limit are set, the hard one
/// applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Exceeding it is only reported.
    Soft(i64),
    /// Exceeding it is rejected if quotas are enforced.
    Hard(i64),
}

impl Limit {
    /// The number.
    pub fn value(self) -> i64 {
        match self {
            Limit::Soft(value) | Limit::Hard(value) => value,
        }
    }
}

/// The limits of a quota; `None` for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Limits {
    /// How many nodes.
    pub count: Option<Limit>,
    /// How many bytes of data.
    pub bytes: Option<Limit>,
}

/// What a quota counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Nodes.
    Count,
    /// Bytes of data.
    Bytes,
}

/// A report that a write has just exceeded a quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaPassed {
    /// The quota.
    pub path: Box<str>,
    /// The measure that was exceeded.
    pub measure: Measure,
    /// The limit.
    pub limit: Limit,
    /// The usage after the write.
    pub used: i64,
}

/// Only this much of a limits node is parsed, because every write under the quota parses it.
const LIMITS_BYTES_MAX: usize = 1_024;

impl Limits {
    /// Ignores malformed fields and negative values.
    pub(crate) fn parse(text: &[u8]) -> Limits {
        let [mut count, mut bytes, mut hard_count, mut hard_bytes] = [None; 4];
        let text = text.get(..LIMITS_BYTES_MAX).unwrap_or(text);
        let text = core::str::from_utf8(text).unwrap_or_default();
        for part in text.split([',', ';']) {
            let mut pieces = part.split('=');
            let (Some(key), Some(value)) = (pieces.next(), pieces.next()) else {
                continue;
            };
            let value = value.parse::<i64>().ok().filter(|value| *value >= 0);
            match key {
                "count" => count = value,
                "bytes" => bytes = value,
                "countHardLimit" => hard_count = value,
                "byteHardLimit" => hard_bytes = value,
                _ => {}
            }
        }
        let effective =
            |hard: Option<i64>, soft: Option<i64>| hard.map(Limit::Hard).or(soft.map(Limit::Soft));
        Limits {
            count: effective(hard_count, count),
            bytes: effective(hard_bytes, bytes),
        }
    }

    /// Appends to `exceeded` each limit that `after` exceeds and `before` did not.
    pub(crate) fn collect_exceeded(
        self,
        path: &str,
        before: Usage,
        after: Usage,
        exceeded: &mut Vec<QuotaPassed>,
    ) {
        let measures = [
            (Measure::Count, self.count, before.count, after.count),
            (Measure::Bytes, self.bytes, before.bytes, after.bytes),
        ];
        for (measure, limit, before, after) in measures {
            let Some(limit) = limit else { continue };
            let was_within = before <= limit.value();
            zk_types::mutant!(
                "quota-passed-from-its-limit-unreported",
                was_within = before < limit.value()
            );
            if was_within && after > limit.value() {
                exceeded.push(QuotaPassed {
                    path: Box::from(path),
                    measure,
                    limit,
                    used: after,
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_limits_are_ignored() {
        let limits = |text: &str| {
            let limits = Limits::parse(text.as_bytes());
            (limits.count, limits.bytes)
        };
        let (hard, soft) = (
            |limit| Some(Limit::Hard(limit)),
            |limit| Some(Limit::Soft(limit)),
        );
        assert_eq!(limits("count=1,bytes=2"), (soft(1), soft(2)));
        assert_eq!(
            limits("count=1,bytes=2=;byteHardLimit=3;countHardLimit=4"),
            (hard(4), hard(3))
        );
        assert_eq!(
            limits("count=-1,bytes=7=;byteHardLimit=-1;countHardLimit=4"),
            (hard(4), soft(7))
        );
        assert_eq!(limits("countHardLimit=,byteHardLimit"), (None, None));
        assert_eq!(
            limits("countHardLimit=99999999999999999999;=;;=,="),
            (None, None)
        );
        assert_eq!(Limits::parse(b"\xff\xfe"), Limits::default());
        let long = [",".repeat(LIMITS_BYTES_MAX), "count=1".into()].concat();
        assert_eq!(Limits::parse(long.as_bytes()), Limits::default());
    }

    #[test]
    fn a_limit_is_reported_only_when_usage_rises_above_it() {
        let limits = Limits::parse(b"count=2,bytes=10");
        let usage = |count, bytes| Usage { count, bytes };
        let exceeded = |before, after| {
            let mut exceeded = Vec::new();
            limits.collect_exceeded("/q", before, after, &mut exceeded);
            let exceeded = exceeded.into_iter();
            exceeded
                .map(|one| (one.measure, one.used))
                .collect::<Vec<_>>()
        };
        assert_eq!(exceeded(usage(1, 0), usage(2, 10)), []);
        let both = [(Measure::Count, 3), (Measure::Bytes, 11)];
        assert_eq!(exceeded(usage(2, 10), usage(3, 11)), both);
        assert_eq!(exceeded(usage(3, 11), usage(4, 12)), []);
        assert_eq!(exceeded(usage(4, 12), usage(3, 11)), []);
    }
}
