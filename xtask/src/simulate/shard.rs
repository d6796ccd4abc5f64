//! Splits the seeds of a run among machines.

use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::str::FromStr;

/// Shard `index` of `count`, numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    pub(super) index: u16,
    pub(super) count: u16,
}

impl Shard {
    /// Returns this shard's part of `seeds`. The parts are contiguous, and their sizes differ by at most one.
    pub(super) fn of(self, seeds: Range<u64>) -> Range<u64> {
        let length = u128::from(seeds.end - seeds.start);
        let boundary =
            |index: u16| seeds.start + (length * u128::from(index) / u128::from(self.count)) as u64;
        boundary(self.index - 1)..boundary(self.index)
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text
            .split_once('/')
            .map(|(index, count)| (index.parse(), count.parse()))
        {
            Some((Ok(index), Ok(count))) if (1..=count).contains(&index) => {
                Ok(Shard { index, count })
            }
            _ => Err("expected I/N with 1 <= I <= N <= 65535, such as 2/8"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_cover_each_seed_once() {
        for seeds in [0..1, 5..8, 100..1_001, 1..u64::MAX] {
            for count in 1..40 {
                let mut next = seeds.start;
                for index in 1..=count {
                    let shard: Shard = format!("{index}/{count}").parse().unwrap();
                    let part = shard.of(seeds.clone());
                    assert_eq!(part.start, next);
                    assert!(part.end - part.start <= (seeds.end - seeds.start).div_ceil(count));
                    next = part.end;
                }
                assert_eq!(next, seeds.end);
            }
        }
    }

    #[test]
    fn malformed_shards_are_rejected() {
        for text in [
            "", "1", "0/4", "5/4", "1/0", "-1/4", "1/2/3", "a/b", "1/65536",
        ] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
