//! Number parsing. Each function returns `None` if the next token is not a number or is out of range.

use super::cursor::{Cursor, is_in_word};

/// The maximum number of digits that always fit in a `u64`.
const MAX_DIGITS: usize = 19;

/// Powers of ten, all exactly representable.
const POWERS: [f64; MAX_DIGITS + 1] = [
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16,
    1e17, 1e18, 1e19,
];

/// A number with no exponent and at most [`MAX_DIGITS`] digits, which is the common case.
struct Plain {
    is_negative: bool,
    digits: u64,
    decimals: usize,
    length: usize,
}

impl Plain {
    /// Parses the next number without consuming it.
    #[inline(always)]
    fn next(cursor: &mut Cursor<'_>) -> Option<Plain> {
        let is_negative = cursor.peek()? == b'-';
        let bytes = cursor.rest();
        let start = usize::from(is_negative);
        let mut digits = 0u64;
        let mut run = |mut at: usize| {
            while let Some(digit @ b'0'..=b'9') = bytes.get(at) {
                digits = digits.wrapping_mul(10).wrapping_add((digit - b'0').into());
                at += 1;
            }
            at
        };
        let point = run(start);
        let (length, decimals) = match bytes.get(point) {
            Some(b'.') => {
                let end = run(point + 1);
                (end, end - point - 1)
            }
            _ => (point, 0),
        };
        let has_ended = bytes
            .get(length)
            .is_none_or(|byte| *byte == b',' || !is_in_word(*byte));
        (has_ended && (1..=MAX_DIGITS).contains(&(point - start + decimals))).then_some(Plain {
            is_negative,
            digits,
            decimals,
            length,
        })
    }

    /// Returns the value. It is correctly rounded if the digits fit in 53 bits, and otherwise within 2 ULP.
    #[inline(always)]
    fn value(&self) -> f64 {
        let size = self.digits as f64 / POWERS[self.decimals];
        f64::from_bits(size.to_bits() | u64::from(self.is_negative) << 63)
    }
}

/// Reads a 32-bit float, avoiding double rounding errors.
#[inline(always)]
pub(super) fn single(cursor: &mut Cursor<'_>) -> Option<f32> {
    if let Some(plain) = Plain::next(cursor) {
        // Narrowing drops 29 bits. An error in the lowest bits matters only near a rounding tie.
        let value = plain.value();
        if (value.to_bits() & ((1 << 29) - 1)).abs_diff(1 << 28) > 4 {
            cursor.advance(plain.length);
            return Some(value as f32);
        }
    }
    any_float(cursor)
}

/// Reads a 64-bit float.
#[inline]
pub(super) fn double(cursor: &mut Cursor<'_>) -> Option<f64> {
    match Plain::next(cursor) {
        Some(plain) if plain.digits < 1 << 53 => {
            cursor.advance(plain.length);
            Some(plain.value())
        }
        _ => any_float(cursor),
    }
}

/// Reads a 16-bit float, using the given conversions for its type.
pub(super) fn half(
    cursor: &mut Cursor<'_>,
    narrow: fn(f32) -> u16,
    widen: fn(u16) -> f32,
) -> Option<u16> {
    let value = double(cursor)?;
    let mut near = value as f32;
    // Round an inexact intermediate `f32` to odd, so that it cannot be a tie in the second rounding.
    if near.is_finite() && f64::from(near) != value && near.to_bits() & 1 == 0 {
        near = if f64::from(near) < value {
            near.next_up()
        } else {
            near.next_down()
        };
    }
    let bits = narrow(near);
    (widen(bits).is_finite() == value.is_finite()).then_some(bits)
}

/// Reads a float in any form. `null` is NaN, and the names of NaN and the infinities may be in quotes.
fn any_float<T: std::str::FromStr + Into<f64> + Copy>(cursor: &mut Cursor<'_>) -> Option<T> {
    if cursor.peek() == Some(b'"') {
        let text = cursor.text("").ok()?;
        return text.parse().ok().filter(|_| !has_digits(&text));
    }
    let word = cursor.word();
    let value: T = if word == "null" { "NaN" } else { word }.parse().ok()?;
    (value.into().is_finite() || !has_digits(word)).then_some(value)
}

fn has_digits(text: &str) -> bool {
    text.bytes().any(|byte| byte.is_ascii_digit())
}

/// Reads an integer. Also accepts forms such as `1.0` and `1e3`.
#[inline]
pub(super) fn integer<T: TryFrom<i128>>(cursor: &mut Cursor<'_>) -> Option<T> {
    let value = match Plain::next(cursor) {
        Some(plain) if plain.decimals == 0 => {
            cursor.advance(plain.length);
            let size = i128::from(plain.digits);
            if plain.is_negative { -size } else { size }
        }
        _ => any_integer(cursor.word())?,
    };
    value.try_into().ok()
}

/// Parses an integer digit by digit, because a float would lose the precision of a large one.
fn any_integer(word: &str) -> Option<i128> {
    let (sign, size) = word.strip_prefix('-').map_or((1, word), |size| (-1, size));
    let (mantissa, exponent) = size.split_once(['e', 'E']).unwrap_or((size, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let point = whole.len() as i64 + i64::from(exponent.parse::<i32>().ok()?);
    let mut value = 0i128;
    let mut count = 0i64;
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = digit.to_digit(10)?;
        if count < point {
            value = value.checked_mul(10)?.checked_add(digit.into())?;
        } else if digit != 0 {
            return None;
        }
        count += 1;
    }
    if value != 0 && count < point {
        value = value.checked_mul(10i128.checked_pow((point - count).try_into().ok()?)?)?;
    }
    (count > 0).then_some(sign * value)
}

/// Reads `true`, `false`, 1 or 0.
pub(super) fn boolean(cursor: &mut Cursor<'_>) -> Option<bool> {
    match cursor.word() {
        "true" | "1" => Some(true),
        "false" | "0" => Some(false),
        other => any_integer(other)
            .filter(|value| matches!(value, 0 | 1))
            .map(|value| value == 1),
    }
}
