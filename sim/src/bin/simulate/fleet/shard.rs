//! One of several machines' share of a search.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Every `count`th run, from the `number`th on. Both count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Shard {
    pub(super) number: u32,
    pub(super) count: u32,
}

impl Shard {
    pub(super) const WHOLE: Shard = Shard {
        number: 1,
        count: 1,
    };

    /// How many of the search's first `runs` runs belong to the shard.
    pub(super) fn share_of(self, runs: u64) -> u64 {
        let later = runs.saturating_sub(u64::from(self.number - 1));
        later.div_ceil(self.count.into())
    }

    /// The position of the shard's first run at or after `position`, counted from 0.
    pub(super) fn first_from(self, position: u64) -> u64 {
        let skipped = self.share_of(position).saturating_mul(self.count.into());
        skipped.saturating_add((self.number - 1).into())
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers = text.split_once('/');
        match numbers.map(|(number, count)| (number.parse(), count.parse())) {
            Some((Ok(number), Ok(count))) if (1..=count).contains(&number) => {
                Ok(Shard { number, count })
            }
            _ => Err("write K/N with K from 1 to N, such as 1/4".to_owned()),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_has_every_nth_run() {
        let shard: Shard = "2/3".parse().unwrap();
        let firsts = [0, 1, 2, 4, 5].map(|position| shard.first_from(position));
        assert_eq!(firsts, [1, 1, 4, 4, 7]);
        assert_eq!(
            [0, 1, 2, 4, 5].map(|runs| shard.share_of(runs)),
            [0, 0, 1, 1, 2]
        );
    }

    #[test]
    fn shards_count_from_one() {
        for text in ["0/3", "4/3", "1/0", "3", "/3", "-1/3", "1/3/5"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
