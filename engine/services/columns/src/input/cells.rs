//! Numbers and dates as people write them.

use holdfast_columnar::sql::{
    ErrorKind, Result, Type, Value, excerpt,
    time::{self, DAY, MONTHS, SECOND, Written},
};
use std::borrow::Cow;

/// The cells that stand for no value, in a column that is not text.
const BLANKS: [&str; 14] = [
    "", "-", "–", "—", "n/a", "#n/a", "na", "nan", "nat", "null", "none", "#div/0!", "#ref!",
    "#value!",
];
pub(super) const CURRENCIES: [char; 5] = ['$', '€', '£', '¥', '₹'];

/// The way in which the cells of a column are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reading {
    /// As SQL reads texts.
    Strict,
    /// The same, and a timestamp may be seconds since 1970.
    ClickHouse,
    /// Numbers have this mark before their fraction. Dates may have their year last, if their order is known.
    Lenient {
        mark: u8,
        is_day_first: Option<bool>,
    },
}

/// True for a cell that stands for no value, such as `NA`.
pub fn is_blank(text: &str) -> bool {
    text.len() <= 7
        && !text.starts_with(|first: char| first.is_ascii_digit())
        && BLANKS.iter().any(|blank| blank.eq_ignore_ascii_case(text))
}

/// Rewrites a number as SQL has it. It may have a currency, groups of thousands, and parentheses for its minus.
pub fn number(text: &str, mark: u8) -> Option<Cow<'_, str>> {
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let (whole, fraction) = text
        .strip_prefix('-')
        .unwrap_or(text)
        .split_once('.')
        .filter(|_| mark == b'.')
        .unwrap_or((text.strip_prefix('-').unwrap_or(text), ""));
    if digits(whole) && digits(fraction) && whole.len() + fraction.len() > 0 {
        return Some(text.into());
    }
    let enclosed = text
        .strip_prefix('(')
        .and_then(|text| text.strip_suffix(')'));
    let bare = |text| str::trim(str::trim_matches(text, CURRENCIES));
    let signed = bare(enclosed.unwrap_or(text));
    let unsigned = signed.strip_prefix(['-', '−']);
    let is_negative = enclosed.is_some() != unsigned.is_some();
    let unsigned = bare(unsigned.or(signed.strip_prefix('+')).unwrap_or(signed));
    let (mantissa, exponent) = unsigned
        .split_once(['e', 'E'])
        .map_or((unsigned, None), |(mantissa, exponent)| {
            (mantissa, Some(exponent))
        });
    let (whole, fraction) = mantissa
        .split_once(char::from(mark))
        .unwrap_or((mantissa, ""));
    let groups: Vec<&str> = whole
        .split([',', '.', '\'', '’', ' ', '\u{a0}', '\u{202f}'])
        .collect();
    let is_grouped = groups.len() == 1
        || (1..=3).contains(&groups[0].len())
            && !groups[0].starts_with('0')
            && groups[1..].iter().all(|group| group.len() == 3);
    let is_number = is_grouped
        && groups.iter().all(|group| digits(group))
        && digits(fraction)
        && whole.len() + fraction.len() > 0
        && exponent.is_none_or(|exponent| exponent.parse::<i16>().is_ok());
    let (sign, point, exponent) = (
        if is_negative { "-" } else { "" },
        if fraction.is_empty() { "" } else { "." },
        exponent.map_or(String::new(), |exponent| format!("e{exponent}")),
    );
    is_number.then(|| format!("{sign}{}{point}{fraction}{exponent}", groups.concat()).into())
}

/// Reads a date in any usual order, with the time that may follow it.
pub(super) fn moment(text: &str, is_day_first: Option<bool>) -> Option<Written> {
    if let Some(written) = time::read_timestamp(text) {
        return Some(written);
    }
    let mut rest = text;
    let [one, two, three] = [(); 3].map(|()| {
        let trimmed = rest.trim_start_matches([' ', ',', '.', '/', '-']);
        let is_number = trimmed.starts_with(|first: char| first.is_ascii_digit());
        let (part, after) = trimmed.split_at(
            trimmed
                .find(|letter: char| {
                    if is_number {
                        !letter.is_ascii_digit()
                    } else {
                        !letter.is_alphabetic()
                    }
                })
                .unwrap_or(trimmed.len()),
        );
        rest = ["st", "nd", "rd", "th"]
            .into_iter()
            .find_map(|ending| after.strip_prefix(ending))
            .unwrap_or(after);
        part
    });
    let month = |name: &str| {
        (1..)
            .zip(MONTHS)
            .find(|(_, month)| {
                name.len() >= 3
                    && month
                        .get(..name.len())
                        .is_some_and(|begin| begin.eq_ignore_ascii_case(name))
            })
            .map(|(number, _)| number)
    };
    let small = |text: &str| text.parse::<i64>().ok().filter(|_| text.len() <= 2);
    let (year, month, day) = match (month(one), month(two), small(one), small(two)) {
        _ if !text.starts_with(one) => return None,
        (_, named, _, number) if one.len() == 4 && one.parse::<i64>().is_ok() => {
            (one, named.or(number)?, small(three)?)
        }
        (Some(month), _, _, Some(day)) | (_, Some(month), Some(day), _) => (three, month, day),
        // 1.2.10 is a version.
        _ if three.len() == 2 && !text.contains('/') && one.len() + two.len() < 4 => return None,
        (_, _, Some(first), Some(second))
            if is_day_first.unwrap_or(first > 12 || first == second) =>
        {
            (three, second, first)
        }
        (_, _, Some(first), Some(second)) if is_day_first.is_some() || second > 12 => {
            (three, first, second)
        }
        _ => return None,
    };
    let year = match (year.parse::<i64>().ok()?, year.len()) {
        (year, 4) => year,
        (year, 2) => year + if year < 69 { 2000 } else { 1900 },
        _ => return None,
    };
    time::read_after(time::date(year, month, day)?, rest)
}

impl Reading {
    /// Returns the value of a cell, and true if digits of it were lost.
    pub fn read(self, text: &str, ty: Type) -> Result<(Value, bool)> {
        let (mark, is_day_first) = match self {
            Reading::ClickHouse
                if ty.is_timestamp()
                    && let Ok(seconds) = text.parse::<u32>() =>
            {
                return Ok(((i64::from(seconds) * SECOND).into(), false));
            }
            Reading::Strict | Reading::ClickHouse => return Ok((ty.read(text)?, false)),
            Reading::Lenient { mark, is_day_first } => (mark, is_day_first),
        };
        let text = text.trim();
        let misfit = |advice: &str| {
            ErrorKind::Value.because(format!("\"{}\" is not a valid {ty}{advice}", excerpt(text)))
        };
        Ok(match ty {
            _ if is_blank(text) && !(ty.is_float() && text == "NaN") => (Value::Null, false),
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
                        Some(whole) => (ty.read(whole)?, false),
                        None => return Err(misfit("")),
                    },
                    false => (ty.read(&number)?, has_more && !ty.is_float()),
                }
            }
            _ if ty.is_number() && text.contains(|letter: char| letter.is_ascii_digit()) => {
                return Err(misfit(""));
            }
            Type::Date | Type::Timestamp | Type::TimestampTz => {
                match (moment(text, is_day_first), ty) {
                    (Some(written), Type::Date) => (
                        written.local.div_euclid(DAY).into(),
                        written.local % DAY != 0,
                    ),
                    (Some(written), _) if ty.holds(written.utc().into()) => {
                        (written.utc().into(), false)
                    }
                    _ if is_day_first.is_none() && moment(text, Some(true)).is_some() => {
                        return Err(misfit(
                            ": no date tells days from months, so say dates=dmy or dates=mdy",
                        ));
                    }
                    _ => return Err(misfit("")),
                }
            }
            _ => (ty.read(text)?, false),
        })
    }
}
