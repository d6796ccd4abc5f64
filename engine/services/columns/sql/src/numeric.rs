//! Conversions of decimals that lose no digit.

use crate::{Error, ErrorKind, Result, Type, Value, excerpt};

/// Removes trailing zeros from an unscaled value. Returns it with its new scale.
pub(crate) fn without_zeros(mut number: i128, mut scale: u8) -> (i128, u8) {
    // Dividing 128 bits is many times slower.
    if let Ok(mut narrow) = i64::try_from(number) {
        while scale > 0 && narrow % 10 == 0 {
            narrow /= 10;
            scale -= 1;
        }
        return (narrow.into(), scale);
    }
    while scale > 0 && number % 10 == 0 {
        number /= 10;
        scale -= 1;
    }
    (number, scale)
}

/// Returns the decimal places with which a valid number is written, and those that are left without its trailing zeros.
pub(crate) fn scales(text: &str) -> (i64, i64) {
    let text = text.trim_ascii();
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let fraction = mantissa
        .split_once('.')
        .map_or("", |(_, fraction)| fraction);
    let written = fraction.len() as i64 - i64::from(exponent.parse::<i16>().unwrap_or(0));

    let mut digits = mantissa.bytes().rev().filter(u8::is_ascii_digit);
    let needed = digits
        .position(|digit| digit != b'0')
        .map_or(0, |zeros| written - zeros as i64);
    (written.max(0), needed.max(0))
}

impl Type {
    /// Parses a value as [`read`](Self::read) does, but rejects a decimal that would have to be rounded, and keeps its scale.
    pub fn read_exactly(self, text: &str) -> Result<Value> {
        let value = self.read(text)?;
        if matches!(self, Type::Decimal(_, scale) if scales(text).1 > scale.into()) {
            return Err(ErrorKind::Range.because(format!(
                "{} has more than the {} decimal places of numeric without a precision; round it, or use a type such as numeric(38,20)",
                excerpt(text.trim_ascii()),
                self.scale()
            )));
        }
        Ok(self.with_scale_of(value, text))
    }

    /// Returns a value of a `numeric` without a precision that shows as many places as the number in `text`.
    pub fn with_scale_of(self, value: Value, text: &str) -> Value {
        self.with_scale(value, scales(text).0)
    }

    /// Parses a decimal, and returns it with the narrowest type that has its digits.
    pub fn read_decimal(text: &str) -> Result<(Type, Value)> {
        let widest = |decimals: i64| {
            let scale = u8::try_from(decimals)
                .ok()
                .filter(|scale| *scale <= Type::MAX_DIGITS)?;
            Some((
                scale,
                Type::Decimal(Type::MAX_DIGITS, scale).read(text).ok()?,
            ))
        };
        let (written, needed) = scales(text);
        let Some((scale, value)) = widest(written).or_else(|| widest(needed)) else {
            return Err(ErrorKind::Range.because(format!(
                "\"{}\" is not a finite number of at most {} digits; use double precision",
                excerpt(text),
                Type::MAX_DIGITS
            )));
        };
        let digits = value
            .int()
            .unsigned_abs()
            .checked_ilog10()
            .map_or(1, |exponent| exponent as u8 + 1);
        Ok((Type::decimal(digits.saturating_sub(scale), scale), value))
    }
}

pub(crate) fn division_by_zero() -> Error {
    ErrorKind::Division.because("division by zero")
}

/// Divides by a positive number, and rounds half away from zero.
pub(crate) fn round_division(number: i128, divisor: i128) -> i128 {
    let rest = (number % divisor).abs();
    number / divisor
        + if rest >= divisor - rest {
            number.signum()
        } else {
            0
        }
}
