//! Banking days, time zones and cut-offs, from published tables. Times are Unix seconds, and days count from 1970.

use holdfast_money::Date;

pub(super) const MINUTE: i64 = 60;
pub(super) const HOUR: i64 = 60 * MINUTE;
pub(super) const DAY: i64 = 24 * HOUR;
/// Every cut-off and every midnight is a multiple of this.
pub(super) const QUARTER_HOUR: i64 = 15 * MINUTE;

pub(super) fn parse_day(text: &str) -> Option<i64> {
    text.parse().ok().map(Date::number)
}

pub(super) fn date(day: i64) -> String {
    let epoch = Date::new(1970, 1, 1).expect("a valid date");
    epoch.plus(day).to_string()
}

/// Formats the start of the quarter of an hour that contains `time`.
pub(super) fn quarter_hour(time: i64) -> String {
    let minute = time % HOUR / QUARTER_HOUR * 15;
    format!("{}T{:02}:{minute:02}", date(time / DAY), time % DAY / HOUR)
}

/// Parses an RFC 3339 time in UTC, to the minute.
pub(super) fn parse_time(text: &str) -> Option<i64> {
    let hour: i64 = text.get(11..13)?.parse().ok()?;
    let minute: i64 = text.get(14..16)?.parse().ok()?;
    Some(parse_day(text.get(..10)?)? * DAY + hour * HOUR + minute * MINUTE)
}

/// The calendar and time zone of a bank, in 2026 and 2027.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Region {
    Berlin,
    NewYork,
    London,
    Utc,
}

impl Region {
    fn holidays(self) -> &'static str {
        match self {
            Region::Berlin => {
                "2026-04-03 2026-04-06 2026-05-01 2026-12-25 2027-01-01 2027-03-26 2027-03-29"
            }
            Region::NewYork => {
                "2026-01-19 2026-02-16 2026-05-25 2026-06-19 2026-09-07 2026-10-12 2026-11-11 2026-11-26 2026-12-25 \
                 2027-01-01 2027-01-18 2027-02-15 2027-05-31 2027-07-05 2027-09-06 2027-10-11 2027-11-11 2027-11-25"
            }
            Region::London => {
                "2026-04-03 2026-04-06 2026-05-04 2026-05-25 2026-08-31 2026-12-25 2026-12-28 2027-01-01 2027-03-26 \
                 2027-03-29 2027-05-03 2027-05-31 2027-08-30"
            }
            Region::Utc => "",
        }
    }

    /// Returns the time at which local clocks show `minute` on `day`.
    pub fn time(self, day: i64, minute: i64) -> i64 {
        let europe = [("2026-03-29", "2026-10-25"), ("2027-03-28", "2027-10-31")];
        let america = [("2026-03-08", "2026-11-01"), ("2027-03-14", "2027-11-07")];
        let (winter_offset, summers) = match self {
            Region::Berlin => (1, europe),
            Region::NewYork => (-5, america),
            Region::London => (0, europe),
            Region::Utc => return day * DAY + minute * MINUTE,
        };

        // Clocks change in the early morning, so midnight has the offset of the day before.
        let today = date(day - i64::from(minute == 0));
        let is_summer = summers
            .iter()
            .any(|(start, end)| (*start..*end).contains(&today.as_str()));
        day * DAY + minute * MINUTE - (winter_offset + i64::from(is_summer)) * HOUR
    }

    pub fn day(self, time: i64) -> i64 {
        let mut days = (time / DAY - 1..=time / DAY + 1).rev();
        days.find(|day| self.time(*day, 0) <= time)
            .expect("offsets are less than a day")
    }
}

/// The times at which a rail sends files.
#[derive(Clone, Debug)]
pub(super) struct Hours {
    pub region: Region,
    pub holidays: Vec<i64>,
    /// Minutes after midnight, ascending. A rail without cut-offs is open at all times.
    pub cut_offs: Vec<i64>,
    pub lead_minutes: i64,
    /// The banking days until the money arrives.
    pub days: i64,
    /// Whether payouts wait for a cut-off.
    pub is_batched: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    pub departs: i64,
    pub arrives: i64,
}

impl Hours {
    fn is_open(&self, day: i64) -> bool {
        // 1970-01-01 was a Thursday.
        let is_closed = [2, 3].contains(&(day % 7)) || self.region.holidays().contains(&date(day));
        (self.cut_offs.is_empty() || !is_closed) && !self.holidays.contains(&day)
    }

    pub fn add_banking_days(&self, day: i64, count: i64) -> i64 {
        let later = (day + 1..).filter(|day| self.is_open(*day));
        later.take(count as usize).last().unwrap_or(day)
    }

    pub fn end_of(&self, day: i64) -> i64 {
        self.region.time(day + 1, 0)
    }

    /// Returns the day and time of the first cut-off from `time` on.
    pub fn cut_off(&self, time: i64) -> (i64, i64) {
        let on_day = |day| {
            if self.cut_offs.is_empty() {
                return Some((day, self.end_of(day)));
            }
            let mut times = self.cut_offs.iter().map(|at| self.region.time(day, *at));
            Some((day, times.find(|cut_off| *cut_off >= time)?))
        };
        let mut days = (self.region.day(time)..).filter(|day| self.is_open(*day));
        days.find_map(on_day).expect("the days do not end")
    }

    /// Returns the first departure from `time` on.
    pub fn next(&self, time: i64) -> Slot {
        let lead = self.lead_minutes * MINUTE;
        let (day, cut_off) = self.cut_off(time + lead);
        let departs = if self.is_batched {
            cut_off - lead
        } else {
            time.max(self.region.time(day, 0))
        };
        let arrives = self.add_banking_days(day, self.days);
        Slot { departs, arrives }
    }
}
