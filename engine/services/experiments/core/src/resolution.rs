//! Finds the resolution of an event's times.
//!
//! A row of daily totals is dated at the beginning of its day, but contains the whole day. CUPED needs a covariate that the
//! treatment cannot affect, so it may use a row only if the row's period ends before the exposure.

use crate::{
    Design,
    quantity::{DAY, SECOND},
};
use std::collections::BTreeMap;

const MINUTE: i64 = 60 * SECOND;
/// The offsets of all time zones are multiples of this.
const QUARTER_HOUR: i64 = 15 * MINUTE;
const HOUR: i64 = 60 * MINUTE;

/// A summary of the times of an event's rows, which does not depend on their order.
#[derive(Default)]
pub(crate) struct Timestamps {
    rows: u64,
    whole_seconds: u64,
    whole_minutes: u64,
    /// The number of rows at each time that is a whole quarter of an hour.
    coarse: BTreeMap<i64, u64>,
}

impl Timestamps {
    /// Returns an empty summary for each event that has a pre-exposure period.
    pub fn of(design: &Design) -> BTreeMap<usize, Timestamps> {
        let periods = design.measures.iter().filter(|measure| measure.from < 0);
        periods
            .map(|measure| (measure.event, Timestamps::default()))
            .collect()
    }

    pub fn add(&mut self, time: i64) {
        self.rows += 1;
        self.whole_seconds += u64::from(time % SECOND == 0);
        self.whole_minutes += u64::from(time % MINUTE == 0);
        if time % QUARTER_HOUR == 0 {
            *self.coarse.entry(time).or_default() += 1;
        }
    }

    /// Returns the length of the period that most rows stand for, in microseconds. `midnights` are the times of day at
    /// which a date without a time begins.
    pub fn resolution(&self, midnights: [i64; 3]) -> i64 {
        let is_majority = |rows: u64| 2 * rows > self.rows;
        if !is_majority(self.coarse.values().sum()) {
            let finer = [(self.whole_minutes, MINUTE), (self.whole_seconds, SECOND)];
            let found = finer.into_iter().find(|(rows, _)| is_majority(*rows));
            return found.map_or(1, |(_, resolution)| resolution);
        }

        // A few rows with exact times must not hide the period of the others.
        let typical = self.coarse.values().sum::<u64>() / self.coarse.len() as u64;
        let common = self
            .coarse
            .iter()
            .filter(|(_, rows)| 10 * **rows >= typical);
        let times: Vec<i64> = common.map(|(time, _)| *time).collect();
        let gaps = || times.windows(2).map(|pair| pair[1] - pair[0]);
        let shortest = gaps().min().unwrap_or(QUARTER_HOUR);
        // A single gap separates the rows before the experiment from those in it, and is no period.
        let is_regular = times.len() > 2;

        let dates = self
            .coarse
            .iter()
            .filter(|(time, _)| midnights.contains(&time.rem_euclid(DAY)));
        if shortest < DAY - HOUR && !is_majority(dates.map(|(_, rows)| rows).sum()) {
            return if is_regular {
                shortest
            } else {
                shortest.min(HOUR)
            };
        }

        let days = match (shortest + HOUR) / DAY {
            28.. if is_regular => 31,
            14.. if is_regular => 14,
            7.. if is_regular => 7,
            _ => 1,
        };
        // The day on which daylight saving time ends has 25 hours.
        let has_long_day = gaps().any(|gap| gap > DAY && gap % DAY == HOUR);
        days * DAY + i64::from(has_long_day) * HOUR
    }
}
