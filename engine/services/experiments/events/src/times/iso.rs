//! The fast path for times in ISO 8601.

use super::{DAY, SECOND, fraction};
use jiff::civil::Date;

/// Parses `2026-03-02T14:05:06` with an optional fraction. Returns the local time in microseconds since 1970, and the
/// remaining text.
#[inline]
pub fn parse(cell: &str) -> Option<(i64, &str)> {
    let (head, tail) = cell.as_bytes().split_first_chunk::<19>()?;
    if !matches!(
        (head[4], head[7], head[10], head[13], head[16]),
        (b'-', b'-', b'T' | b' ', b':', b':')
    ) {
        return None;
    }
    let pair = |at: usize| {
        let tens = head[at].wrapping_sub(b'0');
        let ones = head[at + 1].wrapping_sub(b'0');
        (tens < 10 && ones < 10).then(|| u32::from(tens) * 10 + u32::from(ones))
    };
    let day = day_number(pair(0)? * 100 + pair(2)?, pair(5)?, pair(8)?)?;
    let hour = pair(11)?;
    let minute = pair(14)?;
    let second = pair(17)?;
    if hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let local = day * DAY + i64::from(hour * 3600 + minute * 60 + second) * SECOND;
    match tail {
        [b'.' | b',', b'0'..=b'9', ..] => {
            let (micros, length) = fraction(&tail[1..]);
            Some((local + micros, cell.get(20 + length..)?))
        }
        _ => Some((local, cell.get(19..)?)),
    }
}

/// Returns the days since 1970, if the date exists. The year has four digits, and the month and day have two.
#[inline(always)]
fn day_number(year: u32, month: u32, day: u32) -> Option<i64> {
    const EPOCH: Date = Date::constant(1970, 1, 1);
    // jiff has a year 0, which the slow path handles.
    if year == 0 {
        return None;
    }
    let date = Date::new(year as i16, month as i8, day as i8).ok()?;
    Some(date.duration_since(EPOCH).as_hours() / 24)
}
