//! Numeric timestamps.

use super::{DAY, SECOND, YEARS, error::TimeErrorKind, fraction};
use crate::cells::is_digits;

/// The spreadsheet serial date of 1970-01-01.
const SERIAL_OF_1970: i64 = 25_569;

/// A number as microseconds since 1970.
pub enum Count {
    /// A time in UTC.
    Epoch(i64),
    /// A local time, from a spreadsheet serial date.
    Serial(i64),
}

/// Parses a number, inferring its unit from its magnitude. Returns `None` for other cells, and for digits that may be a
/// compact date.
pub fn parse(cell: &str) -> Result<Option<Count>, TimeErrorKind> {
    let (integer, rest) = cell.split_at(cell.bytes().take_while(u8::is_ascii_digit).count());
    let decimals = match rest.as_bytes() {
        [] => "",
        [b'.' | b',', ..] if is_digits(&rest[1..]) => &rest[1..],
        _ if integer.len() == 1 => return scientific(integer, rest),
        _ => return Ok(None),
    };
    Ok(match integer.len() {
        5 => serial(integer, decimals).map(Count::Serial),
        _ => epoch(integer, decimals).map(Count::Epoch),
    })
}

fn epoch(integer: &str, decimals: &str) -> Option<i64> {
    let count: i64 = integer.parse().ok()?;
    let (millionths, _) = fraction(decimals.as_bytes());
    let in_unit = |micros: i64| {
        count
            .checked_mul(micros)?
            .checked_add(millionths * micros / SECOND)
    };
    let readings = [
        in_unit(SECOND),
        in_unit(1_000),
        Some(count),
        Some(count / 1_000),
    ];
    readings
        .into_iter()
        .flatten()
        .find(|time| YEARS.contains(time))
}

/// Parses a serial date, rounded to the nearest millisecond because its fraction is inexact.
fn serial(integer: &str, decimals: &str) -> Option<i64> {
    let part: f64 = format!("0.{decimals}").parse().ok()?;
    let days = integer.parse::<i64>().ok()? - SERIAL_OF_1970;
    Some(days * DAY + (part * 86_400_000.0).round() as i64 * 1_000)
}

/// Parses a number such as `1.772460306e9`, unless rounding has lost its seconds.
fn scientific(first: &str, rest: &str) -> Result<Option<Count>, TimeErrorKind> {
    let Some((decimals, exponent)) = rest.split_once(['e', 'E']) else {
        return Ok(None);
    };
    let decimals = decimals.strip_prefix(['.', ',']).unwrap_or(decimals);
    let (Ok(power @ 8..=18), true) = (
        exponent.parse::<usize>(),
        decimals.is_empty() || is_digits(decimals),
    ) else {
        return Ok(None);
    };
    // Spreadsheets write a plus sign in the exponent. Java does not, and drops only trailing zeros.
    let needed = if exponent.starts_with('+') { 9 } else { 6 };
    if decimals.len() < needed {
        return Err(TimeErrorKind::Rounded);
    }
    let digits = format!("{first}{decimals:0<power$}");
    let (integer, decimals) = digits.split_at(power + 1);
    Ok(epoch(integer, decimals).map(Count::Epoch))
}
