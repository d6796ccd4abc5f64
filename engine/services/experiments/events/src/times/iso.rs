//! The fast path for times in ISO 8601.

use super::{DAY, SECOND, fraction};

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

/// Returns the days since 1970, if the date exists.
#[inline(always)]
fn day_number(year: u32, month: u32, day: u32) -> Option<i64> {
    const BEFORE_MONTH: [u32; 13] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365];
    const BEFORE_1970: i64 = 719_162;
    if year == 0 || day == 0 || !(1..=12).contains(&month) {
        return None;
    }
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let after = |months: u32| BEFORE_MONTH[months as usize] + u32::from(is_leap && months >= 2);
    let of_year = after(month - 1) + day - 1;
    let past = year - 1;
    let days = past * 365 + past / 4 - past / 100 + past / 400 + of_year;
    (of_year < after(month)).then(|| i64::from(days) - BEFORE_1970)
}
