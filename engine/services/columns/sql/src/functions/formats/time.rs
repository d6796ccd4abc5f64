//! `to_char` of timestamps and intervals.

use super::template::{Field, Item, ROMAN_MONTHS, items, ordinal_suffix, time_field};
use crate::{
    Error, Result, SessionZone, Subtype, Type, Value,
    functions::{
        dates::{iso_week, weekday},
        definition::{Call, invalid},
    },
    time::{DAY, HOUR, Interval, JULIAN_EPOCH, MINUTE, MONTHS, SECOND, WEEKDAYS, civil, first_of},
    zone::offset_text,
};

/// The fields of a timestamp or an interval.
struct Fields<'z> {
    /// The days since 1970, unless it is an interval.
    date: Option<i64>,
    year: i64,
    month: i64,
    day: i64,
    /// The microseconds after the day.
    time: i64,
    /// The zone and the time in UTC, for a `timestamptz`.
    zone: Option<(&'z SessionZone, i64)>,
}

/// Returns the length of the smallest unit that a template shows of a timestamp.
pub(super) fn resolution(call: &Call) -> i64 {
    let is_local = match call.types[1] {
        Type::Timestamp => true,
        Type::TimestampTz => call.session_zone().is_ok_and(SessionZone::is_utc),
        _ => return 1,
    };
    // A zone can change its offset at any second.
    let longest = if is_local { DAY } else { SECOND };

    let template = call.text(2);
    let units = items(&template, time_field)
        .into_iter()
        .map(|item| match item {
            Item::Plain(_) | Item::Quoted(_) => DAY,
            Item::Field(field) => match field.name {
                "HH24" | "HH12" | "HH" | "AM" | "PM" | "A.M." | "P.M." => HOUR,
                "MI" => MINUTE,
                "SS" | "SSSS" | "SSSSS" => SECOND,
                name if super::parse::fraction_digits(name).is_some() => 1,
                _ => DAY,
            },
        });
    units.fold(longest, i64::min)
}

pub(super) fn to_char(call: &mut Call) -> Result<Value> {
    let ty = call.types[1];
    let template = call.text(2);
    if call.values[1].is_null() || ty.is_infinite(call.values[1].int()) || template.is_empty() {
        return Ok(Value::Null);
    }

    let fields = if ty == Type::Interval {
        let Interval { months, micros } = Interval::unpack(call.values[1].int());
        let day = if call.subtypes[1] == Subtype::Hours {
            0
        } else {
            micros / DAY
        };
        Fields {
            date: None,
            year: (months / 12).into(),
            month: (months % 12).into(),
            day,
            time: micros - day * DAY,
            zone: None,
        }
    } else {
        let zone = (ty == Type::TimestampTz).then_some((call.session_zone()?, call.int(1)));
        let local = zone.map_or(call.int(1), |(zone, utc)| zone.to_local(utc));
        let date = local.div_euclid(DAY);
        let (year, month, day) = civil(date);
        Fields {
            date: Some(date),
            year,
            month,
            day,
            time: local.rem_euclid(DAY),
            zone,
        }
    };

    let mut result = String::new();
    for item in items(&template, time_field) {
        match item {
            Item::Plain(letter) | Item::Quoted(letter) => result.push(letter),
            Item::Field(Field { name: "", .. }) => {
                return Err(Error::unsupported(format!("to_char format \"{template}\"")));
            }
            Item::Field(field) => match fields.digits(field).or_else(|| fields.word(field)) {
                Some(text) => result += &text,
                None => {
                    return invalid(format!(
                        "the pattern {} is invalid for an interval",
                        field.written
                    ));
                }
            },
        }
    }
    Ok(result.into())
}

impl Fields<'_> {
    fn offset(&self) -> i64 {
        self.zone.map_or(0, |(zone, utc)| zone.to_local(utc) - utc)
    }

    /// Formats a field that is a number.
    fn digits(&self, field: Field<'_>) -> Option<String> {
        let Fields {
            date,
            year,
            month,
            day,
            time,
            ..
        } = *self;
        let last_digits = |year: i64| (year % 10i64.pow(field.name.len() as u32), field.name.len());
        let (number, width) = match field.name {
            "YYYY" => (year, 4),
            "YYY" | "YY" | "Y" => last_digits(year),
            "IYYY" | "IYY" | "IY" | "I" => last_digits(iso_week(date?).0),
            "Y,YYY" => {
                return Some(format!(
                    "{},{:03}{}",
                    year / 1000,
                    year % 1000,
                    ordinal_suffix(&year.to_string(), field.ordinal)
                ));
            }
            "CC" => (date.map_or(year / 100, |_| (year + 99) / 100), 2),
            "Q" => date.map(|_| ((month + 2) / 3, 1))?,
            "MM" => (month, 2),
            "IW" => (iso_week(date?).1, 2),
            "WW" => ((date? - first_of(year, 1)) / 7 + 1, 2),
            "W" => ((day - 1) / 7 + 1, 1),
            "DDD" => (date? - first_of(year, 1) + 1, 3),
            "IDDD" => ((iso_week(date?).1 - 1) * 7 + weekday(date?) + 1, 3),
            "DD" => (day, 2),
            "ID" => (weekday(date?) + 1, 1),
            "D" => ((weekday(date?) + 1) % 7 + 1, 1),
            "J" => (date? + JULIAN_EPOCH, 1),
            "HH24" => (time / HOUR, 2),
            "HH12" | "HH" => (
                Some(time / HOUR % 12)
                    .filter(|hour| *hour != 0)
                    .unwrap_or(12),
                2,
            ),
            "MI" => (time % HOUR / MINUTE, 2),
            "SS" => (time % MINUTE / SECOND, 2),
            "SSSS" | "SSSSS" => (time / SECOND, 1),
            "TZM" => date.map(|_| (self.offset().abs() % HOUR / MINUTE, 2))?,
            name => {
                let decimals = super::parse::fraction_digits(name)?;
                let digits = format!(
                    "{:0decimals$}",
                    time % SECOND / 10i64.pow(6 - decimals as u32)
                );
                return Some(format!(
                    "{digits}{}",
                    ordinal_suffix(&digits, field.ordinal)
                ));
            }
        };
        // Except in a number of days, a sign does not count towards the width.
        let width = if field.is_trimmed {
            0
        } else {
            width + usize::from(number < 0 && field.name != "DD")
        };
        let digits = format!("{number:0width$}");
        Some(format!(
            "{digits}{}",
            ordinal_suffix(&digits, field.ordinal)
        ))
    }

    /// Formats any other field.
    fn word(&self, field: Field<'_>) -> Option<String> {
        let is_morning = self.time % DAY < 12 * HOUR;
        let month = self.date.map(|_| self.month as usize - 1);
        let day = self.date.map(|date| WEEKDAYS[weekday(date) as usize]);
        let abbreviation = |(zone, utc): (&SessionZone, i64)| zone.abbreviation(utc);
        let (word, width) = match field.name {
            "FX" => (String::new(), 0),
            "AM" | "PM" => (if is_morning { "AM" } else { "PM" }.into(), 0),
            "A.M." | "P.M." => (if is_morning { "A.M." } else { "P.M." }.into(), 0),
            "AD" | "BC" => self.date.map(|_| ("AD".into(), 0))?,
            "A.D." | "B.C." => self.date.map(|_| ("A.D.".into(), 0))?,
            "MONTH" => (MONTHS[month?].into(), 9),
            "MON" => (MONTHS[month?][..3].into(), 0),
            "RM" => (ROMAN_MONTHS[month?].into(), 4),
            "DAY" => (day?.into(), 9),
            "DY" => (day?[..3].into(), 0),
            "TZ" => self
                .date
                .map(|_| (self.zone.map(abbreviation).unwrap_or_default(), 0))?,
            "TZH" => self
                .date
                .map(|_| (offset_text(self.offset())[..3].into(), 0))?,
            "OF" => {
                let text = self
                    .date
                    .map(|_| offset_text(self.offset() / MINUTE * MINUTE))?;
                (
                    if field.is_trimmed && &text[1..2] == "0" {
                        format!("{}{}", &text[..1], &text[2..])
                    } else {
                        text
                    },
                    0,
                )
            }
            _ => return None,
        };
        let word = match field.written {
            written if written == field.name => word.to_uppercase(),
            written if written.starts_with(char::is_lowercase) => word.to_lowercase(),
            _ => word,
        };
        let width = if field.is_trimmed { 0 } else { width };
        Some(format!("{word:width$}"))
    }
}
