//! Parses the text of `to_date` and `to_timestamp`.

use super::template::{Field, Item, ROMAN_MONTHS, items, time_field};
use crate::{
    Error, Result, excerpt,
    functions::{dates::weekday, definition::invalid},
    input::take_while,
    time::{self, DAY, HOUR, JULIAN_EPOCH, MINUTE, MONTHS, SECOND, WEEKDAYS, Written},
};
use std::collections::BTreeMap;

/// Returns the number of digits of a pattern for a fraction of a second.
pub(super) fn fraction_digits(name: &str) -> Option<usize> {
    match name {
        "MS" => Some(3),
        "US" => Some(6),
        _ => name.strip_prefix("FF")?.parse().ok(),
    }
}

/// Returns the words that a pattern matches, unless it matches a number.
fn words(name: &str) -> Option<Vec<&'static str>> {
    Some(match name {
        "MONTH" => MONTHS.into(),
        "MON" => MONTHS.map(|month| &month[..3]).into(),
        "RM" => ROMAN_MONTHS.into(),
        "DAY" => WEEKDAYS.into(),
        "DY" => WEEKDAYS.map(|day| &day[..3]).into(),
        "AM" | "PM" => vec!["AM", "PM"],
        "A.M." | "P.M." => vec!["A.M.", "P.M."],
        "AD" | "BC" => vec!["AD"],
        "A.D." | "B.C." => vec!["A.D."],
        _ => return None,
    })
}

struct Reader<'t> {
    rest: &'t str,
    /// The values that have been read, each under the name of its most usual pattern.
    values: BTreeMap<&'static str, i64>,
    /// Whether the template has `FX`, so that no spaces are skipped.
    is_exact: bool,
    /// The number of characters that have been skipped since the last field, less those in the template.
    surplus: i64,
}

pub(super) fn read(text: &str, template: &str) -> Result<Written> {
    let items = items(template, time_field);
    let has = |names: &[&str]| {
        items
            .iter()
            .any(|item| matches!(item, Item::Field(field) if names.contains(&field.name)))
    };
    let mixes_calendars = has(&["IYYY", "IYY", "IY", "I", "IW", "ID", "IDDD"])
        && has(&[
            "YYYY", "YYY", "YY", "Y", "MM", "MON", "MONTH", "DD", "DDD", "WW", "D",
        ]);
    if mixes_calendars || has(&["", "TZ", "OF", "CC", "W", "Y,YYY"]) {
        return Err(Error::unsupported(format!("date format \"{template}\"")));
    }

    let mut reader = Reader {
        rest: text,
        values: BTreeMap::new(),
        is_exact: false,
        surplus: 0,
    };
    match reader.read(text, &items).and_then(|()| reader.finish()) {
        Some(written) => Ok(written),
        None => invalid(format!(
            "\"{}\" is not a valid date in the format \"{}\"",
            excerpt(text),
            excerpt(template)
        )),
    }
}

impl Reader<'_> {
    fn skip_spaces(&mut self) {
        if !self.is_exact {
            self.surplus +=
                take_while(&mut self.rest, |letter| letter.is_ascii_whitespace()).len() as i64;
        }
    }

    fn skip_character(&mut self) {
        self.rest = self.rest.strip_prefix(|_| true).unwrap_or_default();
    }

    fn read(&mut self, text: &str, items: &[Item<'_>]) -> Option<()> {
        let is_separator = |letter: char| letter.is_ascii() && !letter.is_ascii_alphanumeric();
        for (index, item) in items.iter().enumerate() {
            if let Item::Field(Field { name: "FX", .. }) = item {
                self.is_exact = true;
                continue;
            }
            // Trailing fields may be missing.
            if self.rest.is_empty() {
                break;
            }
            if index == 0 || matches!(item, Item::Field(_)) {
                self.skip_spaces();
            }
            match item {
                Item::Field(field) => {
                    let has_skipped_minus =
                        self.surplus > 0 && text[..text.len() - self.rest.len()].ends_with('-');
                    if field.name == "TZH" {
                        let is_negative = self.rest.starts_with('-')
                            || has_skipped_minus && !self.rest.starts_with('+');
                        self.values.insert("sign", if is_negative { -1 } else { 1 });
                        self.rest = self.rest.strip_prefix(['+', '-']).unwrap_or(self.rest);
                    }
                    self.field(*field, items.get(index + 1))?;
                    self.surplus = 0;
                    self.skip_spaces();
                }
                _ if self.is_exact => self.skip_character(),
                Item::Plain(letter) if is_separator(*letter) => {
                    match self.rest.strip_prefix(is_separator) {
                        Some(rest) => self.rest = rest,
                        None => self.surplus -= 1,
                    }
                }
                _ if self.surplus > 0 => self.surplus -= 1,
                _ => self.skip_character(),
            }
        }
        Some(())
    }

    /// Records a value, unless another pattern has given a different one.
    fn set(&mut self, name: &'static str, value: i64) -> Option<()> {
        (*self.values.entry(name).or_insert(value) == value).then_some(())
    }

    fn field(&mut self, field: Field<'_>, next: Option<&Item<'_>>) -> Option<()> {
        if let Some(words) = words(field.name) {
            let is_next = |word: &str| {
                self.rest
                    .get(..word.len())
                    .is_some_and(|start| start.eq_ignore_ascii_case(word))
            };
            let (number, word) = (1..)
                .zip(words)
                .filter(|(_, word)| is_next(word))
                .max_by_key(|(_, word)| word.len())?;
            self.rest = &self.rest[word.len()..];
            return match field.name {
                "MONTH" | "MON" | "RM" => self.set("MM", number),
                "DAY" | "DY" => self.set("ID", number),
                name if name.contains('M') => self.set("PM", number - 1),
                _ => Some(()),
            };
        }

        let (number, length) = self.number(field, next)?;
        match field.name {
            "YYYY" | "IYYY" => self.set("YYYY", number),
            // An incomplete year is the one that is nearest to 2020.
            "YYY" | "YY" | "Y" | "IYY" | "IY" | "I" => self.set(
                "YYYY",
                number
                    + match number {
                        _ if length >= 4 => 0,
                        70..100 => 1900,
                        520.. => 1000,
                        _ => 2000,
                    },
            ),
            "HH" | "HH12" => self.set("HH12", number),
            "SSSSS" => self.set("SSSS", number),
            name if let Some(decimals) = fraction_digits(name) => {
                let micros = number * 10i64.pow(6u32.checked_sub(length as u32)?);
                let unit = 10i128.pow(6 - decimals as u32);
                (name != "MS" || length <= decimals).then_some(())?;
                self.set(
                    "US",
                    (crate::numeric::round_division(micros.into(), unit) * unit) as i64,
                )
            }
            name => self.set(name, number),
        }
    }

    /// Reads a number, and returns it with its number of digits. It has a fixed width if another number follows directly.
    fn number(&mut self, field: Field<'_>, next: Option<&Item<'_>>) -> Option<(i64, usize)> {
        let precedes_number = match next {
            Some(Item::Field(next)) => words(next.name).is_none() && next.name != "TZH",
            Some(Item::Plain(letter) | Item::Quoted(letter)) => letter.is_ascii_digit(),
            None => false,
        };
        let width = match field.name {
            "HH24" | "HH12" | "TZH" | "TZM" => 2,
            "IDDD" => 3,
            "ID" => 1,
            name => fraction_digits(name).unwrap_or(name.len()),
        };
        let is_fixed = precedes_number && !field.is_trimmed && field.ordinal.is_empty();

        self.rest = self.rest.trim_ascii_start();
        if !is_fixed {
            self.rest = self.rest.strip_prefix('+').unwrap_or(self.rest);
        }
        let before = self.rest.len();
        let number = time::number(&mut self.rest, if is_fixed { width..=width } else { 1..=9 })?;
        let length = before - self.rest.len();
        field.ordinal.chars().for_each(|_| self.skip_character());
        Some((number, length))
    }

    fn date(&self) -> Option<i64> {
        let get = |name| self.values.get(name).copied();
        if let Some(days) = get("J") {
            let (year, month, day) = time::civil(days - JULIAN_EPOCH);
            return time::date(year, month, day);
        }

        let year = get("YYYY")?;
        let day_of_week = get("ID").unwrap_or(1);
        if let Some(day) = get("IW")
            .map(|week| (week - 1) * 7 + day_of_week)
            .or(get("IDDD"))
        {
            let in_first_week = time::date(year, 1, 4)?;
            return (1..=371)
                .contains(&day)
                .then_some(in_first_week - weekday(in_first_week) + day - 1);
        }
        match get("WW").map(|week| (week - 1) * 7 + 1).or(get("DDD")) {
            Some(day) if get("MM").is_none() && get("DD").is_none() => {
                Some(time::date(year, 1, 1)? + day - 1).filter(|date| time::civil(*date).0 == year)
            }
            Some(_) => None,
            None => time::date(year, get("MM").unwrap_or(1), get("DD").unwrap_or(1)),
        }
    }

    fn finish(&self) -> Option<Written> {
        let get = |name| self.values.get(name).copied();
        let seconds = get("SSSS").unwrap_or(0);
        let mut hour = get("HH24").or(get("HH12")).unwrap_or(seconds / 3600);
        if get("HH12").or(get("PM")).is_some() {
            hour = (1..=12)
                .contains(&hour)
                .then_some(hour % 12 + 12 * get("PM").unwrap_or(0))?;
        }
        let minute = get("MI").unwrap_or(seconds / 60 % 60);
        let second = get("SS").unwrap_or(seconds % 60);
        let zone = [get("TZH"), get("TZM")];
        let [zone_hours, zone_minutes] = zone.map(Option::unwrap_or_default);
        if hour > 23 || minute > 59 || second > 59 || zone_hours > 15 || zone_minutes > 59 {
            return None;
        }

        let offset = get("sign").unwrap_or(1) * (zone_hours * HOUR + zone_minutes * MINUTE);
        Some(Written {
            local: self.date()? * DAY
                + hour * HOUR
                + minute * MINUTE
                + second * SECOND
                + get("US").unwrap_or(0),
            offset: (zone != [None, None]).then_some(offset),
        })
    }
}
