//! Parses numbers and dates in human-written formats.

use holdfast_sql::{
    ErrorKind, Result, SessionZone, Type, Value, excerpt,
    time::{self, DAY, SECOND, Written},
};
use holdfast_tabular::{DateOrder, Day, Mark, is_missing, number};

/// The rules for parsing the cells of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reading {
    /// The same rules as for SQL string literals.
    Strict,
    /// A decimal that must not be rounded.
    Exact,
    /// Like `Strict`, but a timestamp may also be given as seconds since 1970.
    ClickHouse,
    /// Numbers use this decimal mark. Dates may have the year last, if the day/month order is known.
    Lenient {
        mark: Mark,
        order: Option<DateOrder>,
    },
}

/// Parses a date in any common order, optionally followed by a time.
pub(super) fn moment(text: &str, order: Option<DateOrder>) -> Option<Written> {
    time::read_timestamp(text).or_else(|| {
        let (day, rest) = Day::split_prefix(text)?;
        let date = day.date(order)?;
        let days = time::date(date.year().into(), date.month().into(), date.day().into())?;
        time::read_after(days, rest)
    })
}

impl Reading {
    /// Returns the value of a cell, and whether precision was lost.
    pub fn read(self, text: &str, ty: Type, zone: &SessionZone) -> Result<(Value, bool)> {
        let (mark, order) = match self {
            Reading::ClickHouse
                if ty.is_timestamp()
                    && let Ok(seconds) = text.parse::<u32>() =>
            {
                return Ok(((i64::from(seconds) * SECOND).into(), false));
            }
            Reading::ClickHouse => return Ok((zone.read(ty, text)?, false)),
            Reading::Strict => return Ok((zone.read_postgres(ty, text)?, false)),
            Reading::Exact => return Ok((ty.read_exactly(text)?, false)),
            Reading::Lenient { mark, order } => (mark, order),
        };
        let text = text.trim();
        let invalid_value = |advice: &str| {
            ErrorKind::Value.because(format!("\"{}\" is not a valid {ty}{advice}", excerpt(text)))
        };
        Ok(match ty {
            _ if is_missing(text) && !(ty.is_float() && text == "NaN") => (Value::Null, false),
            _ if ty.is_number()
                && let Some(number) = number(text, mark) =>
            {
                let has_more = number.split_once('.').is_some_and(|(_, fraction)| {
                    fraction.trim_end_matches('0').len() > ty.scale().into()
                        && !fraction.contains('e')
                });
                match ty.is_integer() && number.contains(['.', 'e']) {
                    true => match Type::NUMERIC
                        .read(&number)
                        .map(|exact| Type::NUMERIC.show(&exact))
                        .ok()
                        .as_deref()
                        .and_then(|exact| exact.strip_suffix(".000000000"))
                    {
                        Some(integer) => (ty.read(integer)?, false),
                        None => return Err(invalid_value("")),
                    },
                    // The scale is dropped again unless the column has no precision.
                    false if ty == Type::NUMERIC && !has_more => {
                        (ty.with_scale_of(ty.read(&number)?, &number), false)
                    }
                    false => (ty.read(&number)?, has_more && !ty.is_float()),
                }
            }
            _ if ty.is_number() && text.contains(|letter: char| letter.is_ascii_digit()) => {
                return Err(invalid_value(""));
            }
            Type::Date | Type::Timestamp | Type::TimestampTz => match (moment(text, order), ty) {
                (Some(written), Type::Date) => (
                    written.local.div_euclid(DAY).into(),
                    written.local % DAY != 0,
                ),
                (Some(written), _) if ty.holds(written.utc().into()) => {
                    (written.utc().into(), false)
                }
                _ if order.is_none() && moment(text, Some(DateOrder::DayFirst)).is_some() => {
                    return Err(invalid_value(
                        ": the day/month order is ambiguous; set dates=dmy or dates=mdy",
                    ));
                }
                _ => return Err(invalid_value("")),
            },
            _ => (ty.read(text)?, false),
        })
    }
}
