//! Parsing of XML Schema numbers, dates and booleans, and the arithmetic of the official rules.
//!
//! The official rules mostly use exact decimals, but sometimes binary floating point. Results at the edge of a
//! tolerance depend on this, so our rules use `f64` in the same places. Saxon, which runs the official rules, orders
//! `-0.00` below zero in those comparisons, so a parsed zero keeps its sign.

use jiff::civil::Date;
use rust_decimal::{Decimal, RoundingStrategy};
use std::cmp::Ordering;

/// The maximum digits before the decimal point. Guarantees that no sum over a document overflows a [`Decimal`].
pub(crate) const MAX_WHOLE_DIGITS: usize = 18;

/// The number of digits that always fit in a [`Decimal`]. Further decimal places are dropped.
const MAX_DIGITS: usize = 28;

/// Parses a decimal number: a sign, digits and a point, without an exponent or thousands separators.
pub(crate) fn decimal(text: &str) -> Option<Decimal> {
    let (is_negative, digits) = match text.as_bytes().trim_ascii() {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] | digits => (false, digits),
    };
    let (whole, fraction) = match digits.iter().position(|&byte| byte == b'.') {
        Some(point) => (&digits[..point], &digits[point + 1..]),
        None => (digits, &[][..]),
    };
    if whole.len() + fraction.len() == 0 || !whole.iter().chain(fraction).all(u8::is_ascii_digit) {
        return None;
    }
    let whole = &whole[whole.iter().take_while(|&&digit| digit == b'0').count()..];
    if whole.len() > MAX_WHOLE_DIGITS {
        return None;
    }
    let fraction = &fraction[..fraction.len().min(MAX_DIGITS - whole.len())];
    let digits = whole.iter().chain(fraction);
    let mantissa = digits.fold(0, |sum, digit| sum * 10 + i128::from(digit - b'0'));
    let mut number = Decimal::try_from_i128_with_scale(mantissa, fraction.len() as u32).ok()?;
    // Saxon reads `-0`, which has no decimal places, as a plain zero.
    number.set_sign_negative(is_negative && (mantissa != 0 || !fraction.is_empty()));
    Some(number)
}

/// Compares a number from the document with zero. `-0.00` is less than zero.
pub(crate) fn sign(written: Decimal) -> Ordering {
    if written.is_sign_negative() {
        Ordering::Less
    } else {
        written.mantissa().cmp(&0)
    }
}

/// Converts a number from the document to floating point, preserving the sign of a zero.
pub(crate) fn signed_float(written: Decimal) -> f64 {
    if written.is_sign_negative() {
        -float(written.abs())
    } else {
        float(written)
    }
}

/// Returns whether a number from the document equals a floating-point number, including the sign of a zero.
pub(crate) fn equals_float(written: Decimal, other: f64) -> bool {
    signed_float(written).total_cmp(&other).is_eq()
}

/// Returns whether at most two characters follow the first point. White space counts, as in the official rules.
pub(crate) fn has_two_decimals_at_most(text: &str) -> bool {
    let mut after_point = text.chars().skip_while(|&character| character != '.');
    after_point.nth(3).is_none()
}

/// Rounds to `decimals` decimal places. Halves round towards positive infinity, as in XPath.
pub(crate) fn round(value: Decimal, decimals: u32) -> Decimal {
    let strategy = if value.is_sign_negative() {
        RoundingStrategy::MidpointTowardZero
    } else {
        RoundingStrategy::MidpointAwayFromZero
    };
    value.round_dp_with_strategy(decimals, strategy)
}

/// Rounds to two decimal places.
pub(crate) fn cents(value: Decimal) -> Decimal {
    round(value, 2)
}

/// Rounds to an integer. Halves round towards positive infinity, as in XPath.
pub(crate) fn round_float(value: f64) -> f64 {
    let floor = value.floor();
    if value - floor < 0.5 {
        floor
    } else {
        (floor + 1.0).copysign(value)
    }
}

/// Returns the nearest floating-point number.
pub(crate) fn float(value: Decimal) -> f64 {
    // One division rounds correctly if both operands are exact.
    match (
        i32::try_from(value.mantissa()),
        10u32.checked_pow(value.scale()),
    ) {
        (Ok(mantissa), Some(power)) => f64::from(mantissa) / f64::from(power),
        _ => value.to_string().parse().unwrap_or(f64::NAN),
    }
}

/// Converts a floating-point number to a decimal, keeping its representation error, as Saxon does.
pub(crate) fn exact(value: f64) -> Option<Decimal> {
    Decimal::from_f64_retain(value)
}

pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text.trim_ascii() {
        "true" | "1" => Some(true),
        "false" | "0" => Some(false),
        _ => None,
    }
}

/// Parses `YYYY-MM-DD` with an optional time zone, and returns the minute at which that day starts in UTC.
pub(crate) fn date(text: &str) -> Option<i64> {
    let (date, zone) = text.as_bytes().trim_ascii().split_at_checked(10)?;
    let [year @ .., b'-', m1, m2, b'-', d1, d2] = date else {
        return None;
    };
    let year = natural(year)?;
    let month = natural(&[*m1, *m2])?;
    let day = natural(&[*d1, *d2])?;
    let date = Date::new(year as i16, month as i8, day as i8)
        .ok()
        .filter(|_| year > 0)?;
    Some(date.duration_since(Date::ZERO).as_mins() - zone_minutes(zone)?)
}

/// Returns whether a text is `hh:mm:ss`, optionally with a fraction and a time zone.
pub(crate) fn is_time(text: &str) -> bool {
    let [h1, h2, b':', m1, m2, b':', s1, s2, rest @ ..] = text.as_bytes() else {
        return false;
    };
    let zone = match rest {
        [b'.', b'0'..=b'9', more @ ..] => {
            &more[more.iter().take_while(|byte| byte.is_ascii_digit()).count()..]
        }
        _ => rest,
    };
    let parts = [[*h1, *h2], [*m1, *m2], [*s1, *s2]].map(|digits| natural(&digits));
    let is_clock = matches!(
        parts,
        [Some(0..24), Some(0..60), Some(0..60)] | [Some(24), Some(0), Some(0)]
    );
    is_clock && zone_minutes(zone).is_some()
}

pub(crate) fn is_date_time(text: &str) -> bool {
    let parts = text.split_once('T');
    parts.is_some_and(|(day, time)| day.len() == 10 && date(day).is_some() && is_time(time))
}

/// Returns whether a text is padded Base64, ignoring white space.
pub(crate) fn is_base64(text: &str) -> bool {
    let mut digits = 0_usize;
    let mut padding = 0;
    for byte in text.bytes().filter(|byte| !byte.is_ascii_whitespace()) {
        match byte {
            b'=' => padding += 1,
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'+' | b'/' if padding == 0 => digits += 1,
            _ => return false,
        }
    }
    padding <= 2 && (digits + padding).is_multiple_of(4)
}

fn zone_minutes(zone: &[u8]) -> Option<i64> {
    match *zone {
        [] | [b'Z'] => Some(0),
        [sign @ (b'+' | b'-'), h1, h2, b':', m1 @ b'0'..=b'5', m2] => {
            let minutes = natural(&[h1, h2])? * 60 + natural(&[m1, m2])?;
            (minutes <= 14 * 60).then_some(if sign == b'+' { minutes } else { -minutes })
        }
        _ => None,
    }
}

/// Returns whether a text has the form `YYYYMMDD`. Like the official rule, accepts up to 31 days in any month.
pub(crate) fn is_compact_date(text: &str) -> bool {
    let digits = text.as_bytes().trim_ascii();
    let number = if digits.len() == 8 {
        natural(digits)
    } else {
        None
    };
    number.is_some_and(|date| {
        (1..=12).contains(&(date / 100 % 100)) && (1..=31).contains(&(date % 100))
    })
}

/// Parses a short string of ASCII digits.
fn natural(digits: &[u8]) -> Option<i64> {
    let add = |sum, digit: &u8| {
        digit
            .is_ascii_digit()
            .then(|| sum * 10 + i64::from(digit - b'0'))
    };
    digits.iter().try_fold(0, add)
}
