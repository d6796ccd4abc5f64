//! RFC 3339 timestamps.

use jiff::civil::DateTime;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// Parses an RFC 3339 timestamp (section 5.6) into nanoseconds since the Unix epoch. Digits after the ninth decimal are
/// ignored, and leap seconds are rejected.
// `jiff`'s parser is not used because it accepts much of ISO 8601, and rejects a tenth decimal and the last day of 9999.
pub fn rfc3339_nanos(text: &str) -> Option<i128> {
    let (date, rest) = text.split_at_checked(10)?;
    let (clock, rest) = rest.strip_prefix(['T', 't'])?.split_at_checked(8)?;
    let [year, month, day] = numbers(date, b'-', [4, 2, 2])?;
    let [hour, minute, second] = numbers(clock, b':', [2, 2, 2])?.map(|number| number as i8);

    let (fraction, offset) = match rest.strip_prefix('.') {
        None => ("", rest),
        Some(rest) => {
            let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
            rest.split_at_checked(digits).filter(|_| digits > 0)?
        }
    };
    let nanos = format!("{fraction:0<9.9}").parse().ok()?;

    let local = DateTime::new(year, month as i8, day as i8, hour, minute, second, nanos).ok()?;
    Some(local.duration_since(EPOCH).as_nanos() - offset_minutes(offset)? * 60_000_000_000)
}

/// Parses `Z` or an offset such as `+01:30`.
fn offset_minutes(text: &str) -> Option<i128> {
    let (sign, digits) = match text.split_at_checked(1)? {
        ("Z" | "z", "") => return Some(0),
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let [hours, minutes] = numbers(digits, b':', [2, 2])?;
    (hours < 24 && minutes < 60).then(|| sign * i128::from(hours * 60 + minutes))
}

/// Parses fixed-width numbers separated by `mark`. `digits` gives the width of each.
fn numbers<const N: usize>(text: &str, mark: u8, digits: [usize; N]) -> Option<[i16; N]> {
    let mut numbers = [0; N];
    let mut parts = text.as_bytes().split(|byte| *byte == mark);
    for (number, digits) in numbers.iter_mut().zip(digits) {
        let part = parts.next()?;
        if part.len() != digits || !part.iter().all(u8::is_ascii_digit) {
            return None;
        }
        *number = part
            .iter()
            .fold(0, |n, digit| n * 10 + i16::from(digit - b'0'));
    }
    parts.next().is_none().then_some(numbers)
}
